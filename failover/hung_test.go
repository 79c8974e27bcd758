package failover

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestPrimaryHung checks a failover from a primary whose processes all hang, under load and with the
// default health check. The primary is fenced before the promotion, so none of its processes remain.
func TestPrimaryHung(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, defaultProbeTimeout)
	r.write(0, 1, 2)
	stopLoad := r.startLoad(0, 4)
	pgtest.Await(t, 10*time.Second, "some load", func() bool { return r.pg.Position(0) > 0 })
	began := time.Now()
	r.pg.Freeze(0)
	r.await("a new primary", func(s *cluster.Snapshot) bool { return s.WritableNode() > 0 })
	open := time.Since(began)
	p := r.awaitPrimary()
	r.write(p)
	written := time.Since(began)
	stopLoad()
	r.await("the other following", func(s *cluster.Snapshot) bool { return s.Nodes[3-p].ReplicationState == "streaming" })
	t.Logf("writes open after %v, first row written after %v, standby follows after %v", open, written, time.Since(began))
	i := r.pg.Instance(0)
	if running, err := i.Running(); running || err != nil {
		t.Errorf("the old primary: Running() = %v, %v", running, err)
	}
	if pids, err := i.Host().ServerProcesses(i.DataDirectory()); len(pids) > 0 || err != nil {
		t.Errorf("processes %v of the old primary are left, %v", pids, err)
	}
	r.startFormerPrimary(0) // The node must be able to start, but must not be used.
	r.await("node 0 refused", func(s *cluster.Snapshot) bool {
		return s.Nodes[0].Status == cluster.Down && strings.Contains(s.Nodes[0].Reason, "claims to be primary")
	})
}

// manyRetries gives a test enough time to end a hang between the first failed probe and the last retry.
func manyRetries(c *decide.Config) { c.HealthCheck.MaxRetries = 50 }

// TestPrimaryHungForAMoment checks that a hang that ends before the last retry causes no failover.
func TestPrimaryHungForAMoment(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, defaultProbeTimeout, manyRetries)
	r.pg.Freeze(0)
	r.await("a failed probe", func(s *cluster.Snapshot) bool { return !s.Nodes[0].PGUp })
	r.pg.Thaw(0)
	r.await("a good probe", func(s *cluster.Snapshot) bool { return s.Nodes[0].PGUp })
	r.write(0, 1)
	if s := r.topology.Current(); s.WritableNode() != 0 || s.Epoch != 1 {
		t.Errorf("after the hang: %s", describeSnapshot(s))
	}
}

// customConninfo holds the parameters that a standby's primary_conninfo has in addition to the address.
var customConninfo = map[string]string{"user": "replicator", "password": `it's a \ one`, "sslmode": "disable", "keepalives_idle": "77"}

// TestPrimaryConninfoIsKept checks that a node keeps its own replication user and libpq parameters when
// it is repointed in a failover, and when it is started as a standby after a switchover.
func TestPrimaryConninfoIsKept(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.pg.Exec(0, `CREATE ROLE replicator LOGIN REPLICATION PASSWORD 'it''s a \ one'`)
	r.write(0, 1, 2)
	for _, id := range []cluster.NodeID{1, 2} {
		r.useCustomConninfo(id)
	}
	r.await("both streaming", func(s *cluster.Snapshot) bool { return r.streaming(s, 1, 2) })
	r.pg.Kill(0)
	r.await("a new primary", func(s *cluster.Snapshot) bool { return s.WritableNode() > 0 })
	p := r.awaitPrimary()
	r.await("the other following", func(s *cluster.Snapshot) bool { return r.streaming(s, 3-p) })
	r.awaitIdle()
	r.checkCustomConninfo(3 - p)

	if err := r.engine.Promote(t.Context(), 3-p, decide.Switchover, nil); err != nil {
		t.Fatal(err)
	}
	r.await("the old primary following", func(s *cluster.Snapshot) bool { return r.streaming(s, p) })
	r.checkCustomConninfo(p)
}

func (r *rig) streaming(s *cluster.Snapshot, ids ...cluster.NodeID) bool {
	for _, id := range ids {
		if s.Nodes[id].ReplicationState != "streaming" || s.Nodes[id].Status != cluster.Up {
			return false
		}
	}
	return true
}

// useCustomConninfo makes a standby stream from node 0 with the parameters in customConninfo.
func (r *rig) useCustomConninfo(id cluster.NodeID) {
	r.t.Helper()
	c := r.pg.Node(0).WithAddress(cluster.Conninfo{}).Set("application_name", r.pg.Node(id).Name)
	for key, value := range customConninfo {
		c = c.Set(key, value)
	}
	conn := r.pg.Conn(id)
	if err := alterSystem(context.Background(), conn, map[string]string{"primary_conninfo": c.String()}); err != nil {
		r.t.Fatal(err)
	}
	direct := r.pg.Conn(0)
	pgtest.Await(r.t, 10*time.Second, "the WAL receiver to connect with its own user", func() bool {
		var n int
		err := direct.QueryRow(r.t.Context(),
			"SELECT count(*) FROM pg_stat_replication WHERE usename = 'replicator' AND application_name = $1", r.pg.Node(id).Name).Scan(&n)
		return err == nil && n == 1
	})
}

func (r *rig) checkCustomConninfo(id cluster.NodeID) {
	r.t.Helper()
	text, err := currentConninfo(r.t.Context(), r.pg.Conn(id))
	if err != nil {
		r.t.Fatal(err)
	}
	c, err := cluster.ParseConninfo(text)
	if err != nil {
		r.t.Fatal(err)
	}
	for key, want := range customConninfo {
		if got := c.Get(key); got != want {
			r.t.Errorf("node %d: %s is %q, want %q", id, key, got, want)
		}
	}
}
