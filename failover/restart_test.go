package failover

import (
	"errors"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestRestartDuringSwitchover checks that, if pgherd stops at any stage of a switchover, its next run
// rolls the switchover back or completes it. There must be one primary that all other nodes follow, and
// no lost rows.
func TestRestartDuringSwitchover(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 2)
	r.write(0, 1, 2)
	rows := 1
	for _, stage := range []string{"checkpoint", "holding writes", "stopping", "to replay up to", "promoting", "is the primary"} {
		from := r.awaitPrimary()
		to := 1 - from
		// pgherd has just restarted, so the preflight checks wait for the standby to stream.
		err := r.engine.Promote(t.Context(), to, decide.Switchover, func(text string) {
			if strings.Contains(text, stage) {
				r.stop()
			}
		})
		if err != nil && !errors.Is(err, ErrStopped) {
			t.Fatalf("%s: %v", stage, err)
		}
		r.stop()
		r.start()
		r.await("recovery from a stop at "+stage, func(s *cluster.Snapshot) bool {
			return s.WritableNode() != cluster.NoNode && r.allUp(s)
		})
		r.awaitIdle()
		p := r.awaitPrimary()
		t.Logf("stopped at %q on the way from node %d to %d: the primary is %d", stage, from, to, p)
		r.write(p, otherNodes(p)...)
		rows++
		var n int
		if err := r.pg.Conn(2).QueryRow(t.Context(), "SELECT count(*) FROM t").Scan(&n); err != nil || n != rows {
			t.Fatalf("%d rows, want %d: %v", n, rows, err)
		}
	}
}

// TestRestartWakesStandbys checks that synchronous commits do not wait for wal_retrieve_retry_interval after a restart.
func TestRestartWakesStandbys(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed())), func(c *decide.Config) { c.Synchronous = 1 })
	r.pg.Exec(1, "ALTER SYSTEM SET wal_retrieve_retry_interval = '1h'")
	r.pg.Reload(1)
	if err := r.engine.Restart(t.Context(), 0, nil); err != nil {
		t.Fatal(err)
	}
	r.pg.AwaitCaughtUp(0, 1)
}
