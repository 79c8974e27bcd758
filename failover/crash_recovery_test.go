package failover

import (
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestFailedCrashRecoveryIsNoRestart checks that pgherd waits for a primary after the crash of a backend, but not
// after its postmaster has given up.
func TestFailedCrashRecoveryIsNoRestart(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *decide.Config) { c.RestartGrace = time.Hour })
	slow, crashing := int(r.pg.Conn(0).PgConn().PID()), int(r.pg.Conn(0).PgConn().PID())
	if syscall.Kill(slow, syscall.SIGSTOP) != nil || syscall.Kill(crashing, syscall.SIGKILL) != nil { // The recovery waits for the first.
		t.Fatal("could not signal the backends")
	}
	pgtest.Await(t, 10*time.Second, "the grace period", func() bool { return r.hasEvent("failover.restart_grace") })
	r.pg.Crash(0)
	r.await("the failover", func(s *cluster.Snapshot) bool { return s.WritableNode() == 1 })
}
