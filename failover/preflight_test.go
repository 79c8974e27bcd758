package failover

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestPromoteRightAfterARestart checks that a switchover waits for a standby that has just restarted,
// instead of being refused.
func TestPromoteRightAfterARestart(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 1)
	r.write(0, 1)
	r.pg.Stop(1)
	r.await("node 1 down", func(s *cluster.Snapshot) bool { return s.Nodes[1].Status == cluster.Down })
	r.pg.Start(1)
	began := time.Now()
	if err := r.engine.Promote(t.Context(), 1, decide.Switchover, nil); err != nil {
		t.Fatal(err)
	}
	t.Logf("the switchover took %v", time.Since(began))
	// The same applies right after a restart of pgherd.
	r.stop()
	r.start()
	began = time.Now()
	if err := r.engine.Promote(t.Context(), 0, decide.Switchover, nil); err != nil {
		t.Fatal(err)
	}
	t.Logf("the switchover back took %v", time.Since(began))
}

// TestPromoteTellsAllObstacles checks that a refused PROMOTE reports all obstacles in one error, with a
// hint for each.
func TestPromoteTellsAllObstacles(t *testing.T) {
	pgtest.Timed(t)
	t.Parallel()
	r := newRig(t, 1)
	r.write(0, 1)
	r.pg.Exec(1, "ALTER SYSTEM SET recovery_min_apply_delay = '2min'")
	r.pg.Reload(1)
	conn := r.pg.Conn(1)
	pgtest.Await(t, 10*time.Second, "the delay", func() bool {
		var delay string
		err := conn.QueryRow(t.Context(), "SELECT current_setting('recovery_min_apply_delay')").Scan(&delay)
		return err == nil && delay == "2min"
	})
	r.pg.PauseReplay(1)
	began := time.Now()
	err := r.engine.Promote(t.Context(), 1, decide.Switchover, nil)
	took := time.Since(began)
	var refused *decide.RefusedError
	if !errors.As(err, &refused) || refused.SQLState() != "55000" {
		t.Fatalf("got %v", err)
	}
	t.Logf("after %v:\nERROR:  %v\nHINT:  %s", took, refused, refused.Hint())
	for _, want := range []string{"paused on node 1", "recovery_min_apply_delay = 120s"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not in the error: %v", want, err)
		}
	}
	for _, want := range []string{"pg_wal_replay_resume()", "SET recovery_min_apply_delay = 0"} {
		if !strings.Contains(refused.Hint(), want) {
			t.Errorf("%q is not in the hint: %s", want, refused.Hint())
		}
	}
	pgtest.Measured(t, "PROMOTE with obstacles that are permanent", took, decide.PreflightTimeout)
	if s := r.topology.Current(); s.WritableNode() != 0 || s.Epoch != 1 {
		t.Errorf("after the refusal: %s", describeSnapshot(s))
	}
	// Following the hints must remove the obstacles.
	r.pg.ResumeReplay(1)
	r.pg.Exec(1, "ALTER SYSTEM SET recovery_min_apply_delay = 0")
	r.pg.Reload(1)
	pgtest.Await(t, 10*time.Second, "the promotion", func() bool {
		err = r.engine.Promote(t.Context(), 1, decide.Switchover, nil)
		return err == nil
	})
}

// TestPromoteOfADeadStandby checks that PROMOTE waits for a candidate that is down, and is refused if
// the candidate does not return.
func TestPromoteOfADeadStandby(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.pg.Kill(1)
	began := time.Now()
	err := r.engine.Promote(t.Context(), 1, decide.Switchover, nil)
	took := time.Since(began)
	var refused *decide.RefusedError
	if !errors.As(err, &refused) || !strings.Contains(err.Error(), "node 1 does not answer (refused") {
		t.Errorf("got %v", err)
	}
	if took < decide.PreflightTimeout {
		t.Errorf("refused after %v", took)
	}
	t.Logf("after %v:\nERROR:  %v\nHINT:  %s", took, err, refused.Hint())
}
