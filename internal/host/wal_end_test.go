package host_test

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

func walEnd(t *testing.T, i *host.Instance) host.WALEnd {
	t.Helper()
	e, err := i.WALEnd(t.Context())
	must(t, err)
	return e
}

// TestWALEnd checks that WALEnd finds the end of the last WAL record after a crash and after a clean
// stop, on a primary and on a standby, and across a promotion.
func TestWALEnd(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 1, pgtest.WithSetting("autovacuum", "off"))
	c.Exec(0, "CREATE TABLE t AS SELECT g FROM generate_series(1, 1000) g")
	c.Exec(0, "SELECT pg_switch_wal()")
	c.Exec(0, "CREATE TABLE t2 ()")
	c.AwaitCaughtUp(0, 1)
	before := c.Position(0)
	c.Exec(0, "CREATE TABLE t3 ()")
	c.AwaitCaughtUp(0, 1)
	c.Kill(0)
	end := c.Position(1)
	crashed := walEnd(t, c.Instance(0))
	if crashed.Timeline != c.Shape.Timeline(0) || crashed.End <= before || crashed.End > end || (len(crashed.History) > 0) != c.Shape.Old {
		t.Errorf("after the crash %+v, want more than %s and %s at most", crashed, before, end)
	}
	c.Exec(1, "SELECT pg_promote()")
	c.Exec(1, "CHECKPOINT") // Otherwise the checkpoint of the promotion may write after the switch.
	// The background writer may log the running transactions at any time.
	var writer int
	must(t, c.Conn(1).QueryRow(t.Context(), "SELECT pid FROM pg_stat_activity WHERE backend_type = 'background writer'").Scan(&writer))
	must(t, syscall.Kill(writer, syscall.SIGSTOP))
	c.Exec(1, "SELECT pg_switch_wal()")
	switched := c.Position(1)
	c.Freeze(1) // The postmaster must not react to the death of a child.
	c.Crash(1)
	if e := walEnd(t, c.Instance(1)); e.End != switched {
		t.Errorf("after a switch %+v, want %s", e, switched)
	}
	c.Start(1)
	c.Exec(1, "CREATE TABLE t4 ()")
	c.Stop(1)
	shutdown, err := c.Instance(1).ShutdownLSN(t.Context())
	must(t, err)
	e := walEnd(t, c.Instance(1))
	if e.Timeline != c.Shape.Timeline(1) || e.End <= control(t, c.Instance(1)).CheckpointLSN || e.End > shutdown {
		t.Errorf("after the stop %+v, want %s or a little less", e, shutdown)
	}
	if fmt.Sprint(e.History) != fmt.Sprint(append(crashed.History, cluster.Ancestor{Timeline: crashed.Timeline, Switch: end})) {
		t.Errorf("history %v, want one more switch at %s", e.History, end)
	}
	wal := filepath.Join(c.Node(1).DataDirectory, "pg_wal", e.Timeline.HistoryFile())
	must(t, os.Remove(wal))
	if _, err := c.Instance(1).WALEnd(t.Context()); err == nil {
		t.Error("a timeline without a history is accepted")
	}
}
