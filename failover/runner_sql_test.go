package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sql"
)

func sqlAccess(c *decide.Config) {
	c.Functions = c.Monitor
	for i := range c.Nodes {
		c.Nodes[i].Access = cluster.AccessSQL
	}
}

// newSQLRig returns a rig with access sql. Its shape is fixed, because that access cannot raise a parameter that
// differs between the nodes, and because a synchronous cluster refuses a failover right after a switchover.
func newSQLRig(t *testing.T, standbys int, layout pgtest.Layout) *rig {
	shape := pgtest.Shape{Name: "sql-access", Layout: layout}
	return newRigOn(t, pgtest.Cluster(t, standbys, pgtest.WithShape(shape)), sqlAccess)
}

// installFunctions installs the SQL functions and start scripts that access sql needs on all nodes.
func (r *rig) installFunctions() {
	r.t.Helper()
	r.pg.Exec(0, sql.RecoveryFunctions)
	r.pg.AwaitCaughtUp(0, 1)
	for _, n := range r.pg.Nodes() {
		r.installStartScript(n.ID)
	}
}

// installStartScript installs a start script like the one in Pgpool-II's documentation, adapted to
// nodes on a single host. pg_ctl restart repeats the options that say where the configuration files are.
func (r *rig) installStartScript(id cluster.NodeID) {
	r.t.Helper()
	text := "#!/bin/sh\nexec " + r.pg.BinDir() + `/pg_ctl -w -D "$2" -l "$2/log" restart </dev/null >/dev/null 2>&1` + "\n"
	if err := os.WriteFile(filepath.Join(r.pg.Node(id).DataDirectory, cluster.RemoteStartScript), []byte(text), 0o755); err != nil {
		r.t.Fatal(err)
	}
}

// mustPromote runs PROMOTE NODE id and returns its progress messages.
func (r *rig) mustPromote(id cluster.NodeID) string {
	r.t.Helper()
	var progress []string
	began := time.Now()
	err := r.engine.Promote(r.t.Context(), id, decide.Switchover, func(text string) { progress = append(progress, text) })
	r.t.Logf("PROMOTE NODE %d took %v: %v", id, time.Since(began), err)
	if err != nil {
		r.t.Fatal(err)
	}
	return strings.Join(progress, "\n")
}

// TestSwitchoverBySQL checks a switchover with access sql. The primary is stopped through an SQL
// function, and a script on the new primary starts it as a standby.
func TestSwitchoverBySQL(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newSQLRig(t, 2, pgtest.Outside)
	r.write(0, 1, 2)
	err := r.engine.Promote(t.Context(), 1, decide.Switchover, nil)
	if err == nil || !strings.Contains(err.Error(), "node 0: function pgpool_pgctl does not exist or is not owned by a superuser: run CREATE EXTENSION") {
		t.Errorf("without the functions: %v", err)
	}
	r.await("node 0 to remain the primary", func(s *cluster.Snapshot) bool { return s.WritableNode() == 0 && s.Hold == cluster.HoldNone })
	r.installFunctions()

	stopLoad := r.startLoad(0, 4)
	r.mustPromote(1)
	stopLoad()
	r.await("node 0 follows node 1", func(s *cluster.Snapshot) bool { return s.WritableNode() == 1 && r.allUp(s) && r.streaming(s, 0, 2) })
	if s := r.topology.Current(); s.Epoch != 2 || !s.Switches[0].Complete {
		t.Errorf("after the switchover: %s", describeSnapshot(s))
	}
	if old, now := r.countRows(0), r.countRows(1); old != now {
		t.Errorf("node 0 has %d rows, node 1 %d", old, now)
	}
	r.write(1, 0, 2)

	if _, err := r.promoteAndCancelAt(0, "switchover: stopping node 1"); err == nil {
		t.Error("the switchover succeeded although it was canceled")
	}
	r.await("node 1 to be the primary again", func(s *cluster.Snapshot) bool {
		return s.WritableNode() == 1 && s.Hold == cluster.HoldNone && r.streaming(s, 0, 2)
	})
	r.write(1, 0, 2)
	r.mustPromote(0)
	r.await("node 1 follows node 0", func(s *cluster.Snapshot) bool { return s.WritableNode() == 0 && r.allUp(s) && r.streaming(s, 1, 2) })

	r.pg.Kill(0)
	r.await("a failover", func(s *cluster.Snapshot) bool { return s.WritableNode() > 0 })
}

// TestSwitchoverBySQLWithoutScript checks that the old primary stays down if there is no start script,
// and rejoins as a standby when it is started manually.
func TestSwitchoverBySQLWithoutScript(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newSQLRig(t, 1, pgtest.Inside)
	r.installFunctions()
	r.write(0, 1)
	if err := os.Remove(filepath.Join(r.pg.Node(1).DataDirectory, cluster.RemoteStartScript)); err != nil {
		t.Fatal(err)
	}
	if progress := r.mustPromote(1); !strings.Contains(progress, "warning: node 0 does not follow node 1: could not start node 0 with the script") {
		t.Error(progress)
	}
	r.await("advice on how to rejoin node 0", func(s *cluster.Snapshot) bool {
		return s.Nodes[0].Status == cluster.Down && strings.Contains(s.Nodes[0].Reason, "start its server, which comes up as a standby")
	})
	r.write(1)
	if err := r.pg.Instance(0).Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.await("node 0 follows node 1", func(s *cluster.Snapshot) bool { return r.allUp(s) && r.streaming(s, 0) })
	r.write(1, 0)
}

// TestKilledAfterStopBySQL checks that pgherd restores the old primary if it was killed after stopping
// that node and before raising the epoch.
func TestKilledAfterStopBySQL(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 1, sqlAccess)
	r.installFunctions()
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
	pgtest.Await(t, 10*time.Second, "node 0 to finish its shutdown", func() bool {
		running, err := r.pg.Instance(0).Running()
		return !running && err == nil
	})
	r.crashStore = nil
	r.start()
	r.await("the old primary", func(s *cluster.Snapshot) bool {
		return s.WritableNode() == 0 && s.Hold == cluster.HoldNone && r.streaming(s, 1)
	})
	r.write(0, 1)
	if s := r.topology.Current(); s.Epoch != 1 {
		t.Errorf("epoch %d", s.Epoch)
	}
	if _, err := os.Stat(fmt.Sprintf("%s/standby.signal", r.pg.Node(0).DataDirectory)); err == nil {
		t.Error("it is still marked as a standby")
	}
}

// TestSwitchoverBySQLStartedAtOnce checks that the old primary comes up as a standby if a service
// manager restarts it as soon as it has stopped.
func TestSwitchoverBySQLStartedAtOnce(t *testing.T) {
	t.Parallel()
	r := newSQLRig(t, 1, pgtest.Directory)
	r.installFunctions()
	r.write(0, 1)
	dir, ctl := r.pg.Node(0).DataDirectory, r.pg.BinDir()+"/pg_ctl"
	manager := filepath.Join(r.pg.Dir(), "manager")
	text := fmt.Sprintf("#!/bin/sh\n%s -w \"$@\" && exec %s -w -D %s -l %s/log restart\n", ctl, ctl, dir, dir)
	if err := os.WriteFile(manager, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "postgresql.auto.conf"), []byte("pgpool.pg_ctl = '"+manager+"'\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, n := range r.pg.Nodes() {
		if err := os.Remove(filepath.Join(n.DataDirectory, cluster.RemoteStartScript)); err != nil {
			t.Fatal(err)
		}
	}
	if progress := r.mustPromote(1); strings.Contains(progress, "warning") {
		t.Logf("it was not started yet:\n%s", progress)
	}
	r.await("node 0 follows node 1", func(s *cluster.Snapshot) bool { return s.WritableNode() == 1 && r.allUp(s) && r.streaming(s, 0) })
	r.write(1, 0)
}
