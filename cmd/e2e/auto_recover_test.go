package e2e

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestAutoRecoverRewindsAnOldPrimary kills a primary that has unreplicated rows. It checks that
// enabling auto_recover brings the node back as a standby without a further command.
func TestAutoRecoverRewindsAnOldPrimary(t *testing.T) {
	t.Parallel()
	r := startRig(t, 1, "",
		pgtest.WithSetting("wal_log_hints", "on"), pgtest.WithSetting("wal_keep_size", "256MB"))
	r.awaitStreaming()
	r.cluster.Exec(0, "CREATE TABLE sent AS SELECT 1")
	r.cluster.AwaitCaughtUp(0, 1)
	r.cluster.Exec(1, "ALTER SYSTEM SET primary_conninfo = ''")
	r.cluster.Reload(1)
	old := r.cluster.Conn(0)
	pgtest.Await(t, 10*time.Second, "the standby to disconnect", func() bool {
		var n int
		return old.QueryRow(t.Context(), "SELECT count(*) FROM pg_stat_replication").Scan(&n) == nil && n == 0
	})
	r.cluster.Exec(0, "CREATE TABLE lost AS SELECT 1")
	r.cluster.Kill(0)
	r.awaitPrimary(0)
	r.mustPSQL("pgpool", "SET failover.auto_recover = 'rewind'")
	r.awaitStreaming()
	conn := r.cluster.Conn(0)
	pgtest.Await(t, 10*time.Second, "node 0 to have the new primary's data", func() bool {
		var there string
		err := conn.QueryRow(t.Context(), "SELECT pg_is_in_recovery() || ' ' || (to_regclass('sent') IS NOT NULL) || ' ' || (to_regclass('lost') IS NULL)").Scan(&there)
		return err == nil && there == "true true true"
	})
	for _, part := range []string{"auto_recover (rewind): node 0 is back in service", "1 committed transaction"} {
		// The node returns to service before the event is recorded.
		pgtest.Await(t, 10*time.Second, "the event: "+part, func() bool {
			return strings.Contains(r.mustPSQL("pgpool", "SELECT event FROM pool_events WHERE kind = 'recovery'"), part)
		})
	}
}

// TestShutdownEndsAutoRecover checks that SHUTDOWN stops automatic recovery, although it does not
// cancel the context as a signal does.
func TestShutdownEndsAutoRecover(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 0), log: &logTail{}}
	r.build(r.writeConfig("failover: {auto_recover: rebuild}\n"))
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- r.app.Run(ctx) }()
	r.awaitPrimary(cluster.NoNode)
	r.app.Shutdown(admin.WaitForServers)
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		stop()
		t.Errorf("pgherd did not exit before its context was canceled: %v", <-done)
	}
}
