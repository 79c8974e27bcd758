package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestReadersPassStalledReplay checks that readers do not queue behind WAL replay that waits for the
// lock of an idle transaction. Replay would wait forever here, so the test does not depend on how fast
// pgherd reacts.
func TestReadersPassStalledReplay(t *testing.T) {
	t.Parallel()
	r := startRig(t, 1, "")
	r.awaitStreaming()
	r.cluster.Exec(1, "ALTER SYSTEM SET max_standby_streaming_delay = -1")
	r.cluster.Reload(1)
	r.cluster.Exec(0, "CREATE TABLE accounts AS SELECT 1 AS n")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	exec := func(c *pgx.Conn, sql string) {
		t.Helper()
		if _, err := c.Exec(ctx, sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
	onStandby := func(condition string) (found bool) {
		err := r.queryNode(1, "SELECT EXISTS (SELECT FROM pg_locks WHERE relation = to_regclass('accounts') AND "+condition+")", &found)
		return err == nil && found
	}
	holder, reader := r.client(), r.client()
	exec(reader, "SET pgherd.consistency = eventual") // Only the stall can now keep this reader off the standby.
	holdLock := func(begin string) {
		pgtest.Await(t, time.Minute, "a transaction on the standby", func() bool {
			exec(holder, "ROLLBACK")
			exec(holder, begin)
			exec(holder, "SELECT n FROM accounts")
			return onStandby("mode = 'AccessShareLock'")
		})
	}

	holdLock("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY") // This transaction cannot leave the standby.
	r.cluster.Exec(0, "ALTER TABLE accounts ADD a int")
	pgtest.Await(t, time.Minute, "replay to wait", func() bool { return onStandby("NOT granted") })
	for range 3 {
		exec(reader, "SELECT n FROM accounts")
	}
	exec(holder, "COMMIT")

	holdLock("BEGIN") // This transaction can leave the standby, so replay continues.
	r.cluster.Exec(0, "ALTER TABLE accounts ADD b int")
	r.cluster.AwaitCaughtUp(0, 1)
	exec(holder, "SELECT n FROM accounts")
	exec(holder, "COMMIT")
}
