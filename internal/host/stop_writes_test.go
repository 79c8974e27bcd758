package host_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestStopWrites checks that only a process that could still write makes the shutdown unclean.
func TestStopWrites(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 1, pgtest.WithHost(nil))
	i := c.Instance(0)
	query := func(text string) (n int) {
		must(t, c.Conn(0).QueryRow(t.Context(), text).Scan(&n))
		return n
	}
	stop := func(what string, grace time.Duration, want host.StopResult) {
		if got, err := i.StopWrites(t.Context(), grace); got != want || err != nil {
			t.Fatalf("%s: the result is %d, want %d: %v", what, got, want, err)
		}
	}
	restart := func(what string, wantRows int) {
		pgtest.Await(t, 40*time.Second, "the exit", func() bool { // This is shorter than wal_sender_timeout.
			pids, err := i.Host().ServerProcesses(i.DataDirectory())
			return err == nil && len(pids) == 0
		})
		stop("a stopped server", time.Minute, host.NotRunning)
		must(t, i.Start(t.Context()))
		if rows := query("SELECT count(*) FROM carts"); rows != wantRows {
			t.Errorf("%s: the unlogged table has %d rows", what, rows)
		}
	}
	_, err := c.Conn(0).Exec(t.Context(), "CREATE UNLOGGED TABLE carts AS SELECT 1")
	must(t, err)

	c.Freeze(1)
	stop("a silent standby", time.Minute, host.ShuttingDown)
	restart("a silent standby", 1)
	c.Kill(1)

	checkpointer := query("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
	must(t, syscall.Kill(checkpointer, syscall.SIGSTOP))
	stop("a slow checkpoint", time.Minute, host.ShuttingDown)
	stop("a slow checkpoint without time", 0, host.ShuttingDown)
	must(t, syscall.Kill(checkpointer, syscall.SIGCONT))
	restart("a slow checkpoint", 1)

	must(t, syscall.Kill(query("SELECT pg_backend_pid()"), syscall.SIGSTOP))
	stop("a hung session", 200*time.Millisecond, host.Killed)
	restart("a hung session", 0)

	must(t, syscall.Kill(c.Postmaster(0), syscall.SIGSTOP))
	stop("a hung postmaster", 200*time.Millisecond, host.Killed)
	restart("a hung postmaster", 0)
}
