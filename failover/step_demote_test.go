package failover

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

func noAccess(c *decide.Config) {
	for i := range c.Nodes {
		c.Nodes[i].Access = cluster.AccessNone
	}
}

// TestSwitchoverWithoutAccess checks a switchover from a primary that pgherd cannot stop, with clients
// that bypass pgherd. Their sessions are terminated, and their writes are on the new primary. The other
// standby is repointed, and the old primary keeps running read-only.
func TestSwitchoverWithoutAccess(t *testing.T) {
	t.Parallel()
	// The nodes have equal parameters, because pgherd cannot raise any without access.
	r := newRigOn(t, pgtest.Cluster(t, 2, pgtest.WithSetting("max_connections", "100")), noAccess)
	r.write(0, 1, 2)
	if _, err := r.promoteAndCancelAt(1, "switchover: node 0 cannot be stopped"); err == nil {
		t.Fatal("the switchover succeeded although it was canceled")
	}
	r.await("all standbys to stream", func(s *cluster.Snapshot) bool { return s.WritableNode() == 0 && r.streaming(s, 1, 2) })
	r.write(0, 1, 2)

	r.pg.Exec(1, "ALTER SYSTEM SET default_transaction_read_only = on") // This mimics an earlier demotion.
	r.pg.Reload(1)
	stopLoad := r.startLoad(0, 4)
	var progress []string
	began := time.Now()
	if err := r.engine.Promote(t.Context(), 1, decide.Switchover, func(text string) { progress = append(progress, text) }); err != nil {
		t.Fatal(err)
	}
	t.Logf("the switchover took %v:\n%s", time.Since(began), strings.Join(progress, "\n"))
	stopLoad()
	if !strings.Contains(strings.Join(progress, "\n"), "warning: node 0 is still running") {
		t.Error("there is no warning that the old primary is still running")
	}
	s := r.topology.Current()
	if s.WritableNode() != 1 || s.Epoch != 2 || !s.Switches[0].Complete || s.Nodes[0].Status != cluster.Down {
		t.Errorf("after the switchover: %s", describeSnapshot(s))
	}
	if old, now := r.countRows(0), r.countRows(1); old != now {
		t.Errorf("node 0 has %d rows, node 1 %d", old, now)
	}
	r.write(1, 2)
	_, err := r.pg.Conn(0).Exec(t.Context(), "INSERT INTO t VALUES (9)")
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != "25006" {
		t.Errorf("a write to the old primary: %v", err)
	}
	r.await("advice on how to rejoin node 0", func(s *cluster.Snapshot) bool {
		return s.Nodes[0].Status == cluster.Down && strings.Contains(s.Nodes[0].Reason, "claims to be primary, but node 1 is "+
			"the primary; stop it")
	})
}

func (r *rig) countRows(node cluster.NodeID) (n int) {
	r.t.Helper()
	if err := r.pg.Conn(node).QueryRow(r.t.Context(), "SELECT count(*) FROM t").Scan(&n); err != nil {
		r.t.Fatal(err)
	}
	return n
}

// TestKilledAfterDemotion checks that pgherd makes the old primary writable again if it was killed
// after making that node read-only and before raising the epoch.
func TestKilledAfterDemotion(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 1, noAccess)
	r.write(0, 1)
	r.stop()
	r.crashStore = &crashingStore{}
	r.start()
	r.await("all nodes up", r.allUp)
	r.crashStore.remaining.Store(2) // Record 1 is the intent, and record 2 the raised epoch.
	if err := r.engine.Promote(t.Context(), 1, decide.Switchover, nil); err != ErrStopped {
		t.Errorf("the engine was killed: %v", err)
	}
	r.stop()
	r.crashStore = nil
	r.start()
	r.await("the old primary", func(s *cluster.Snapshot) bool { return s.WritableNode() == 0 && s.Hold == cluster.HoldNone })
	r.write(0, 1)
	if s := r.topology.Current(); s.Epoch != 1 {
		t.Errorf("epoch %d", s.Epoch)
	}
}
