package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// startTroubledRig starts a cluster with the function troubled(), which sleeps or fails as test.trouble says, and returns its node.
func startTroubledRig(t *testing.T, standbys int, opts ...pgtest.Option) *rig {
	r := startRig(t, standbys, "routing: {catchup_wait: 1s}", append(opts, pgtest.WithSetting("test.trouble", "none"))...)
	r.awaitStreaming()
	r.mustPSQL("bench", `CREATE FUNCTION troubled() RETURNS int STABLE LANGUAGE plpgsql AS $$
		DECLARE trouble text := current_setting('test.trouble');
		BEGIN
			IF trouble = 'slow' THEN PERFORM pg_sleep(0.8);
			ELSIF trouble <> 'none' THEN
				IF trouble = 'XX001' THEN RAISE WARNING 'wrong checksum' USING ERRCODE = trouble; PERFORM pg_sleep(0.05); END IF;
				RAISE 'trouble' USING ERRCODE = trouble;
			END IF;
			RETURN current_setting('test.node');
		END $$`)
	for _, n := range r.cluster.Nodes() {
		r.cluster.Set(n.ID, "test.node", fmt.Sprint(int(n.ID)))
	}
	c := r.client()
	pgtest.Await(t, 15*time.Second, "a read on a standby", func() bool { return r.nodeOf(c, "SELECT troubled()") != 0 })
	return r
}

// nodeOf returns the last value of a query's last row.
func (r *rig) nodeOf(c *pgx.Conn, sql string) (node int) {
	r.Helper()
	results, err := c.PgConn().Exec(r.Context(), sql).ReadAll()
	if err != nil {
		r.Fatalf("%s: %v", sql, err)
	}
	for _, result := range results {
		for _, row := range result.Rows {
			node = int(row[len(row)-1][0] - '0')
		}
	}
	return node
}

// keepRunning repeats statements on long-lived connections until stop is called.
func (r *rig) keepRunning(clients int, statements ...string) (stop func()) {
	ctx, cancel := context.WithCancel(r.Context())
	var all sync.WaitGroup
	for range clients {
		c := r.client()
		r.nodeOf(c, "SET pgherd.consistency = global")
		all.Go(func() {
			for i := 0; i > 0 || sleep.For(ctx, 20*time.Millisecond); i = (i + 1) % len(statements) {
				sql := statements[i]
				if _, err := c.Exec(r.Context(), sql); err != nil {
					r.Errorf("%s: %v", sql, err)
					return
				}
			}
		})
	}
	return func() { cancel(); all.Wait() }
}

func (r *rig) awaitLoad(node int, condition string) {
	r.Helper()
	console := r.open("pgpool", "")
	defer func() {
		if r.Failed() {
			r.Log(r.mustPSQL("pgpool", "SHOW POOL_LOAD; SHOW POOL_ROUTES"), r.mustPSQL("bench", "EXPLAIN ROUTE SELECT troubled()"))
		}
	}()
	pgtest.Await(r, 15*time.Second, condition, func() bool {
		return r.nodeOf(console, fmt.Sprintf("SELECT count(*) FROM pool_load WHERE node_id = %d AND %s", node, condition)) == 1
	})
}

// TestStandbyTroubles checks which errors of a standby reach the client, and which reads avoid a standby without feedback.
func TestStandbyTroubles(t *testing.T) {
	t.Parallel()
	r := startTroubledRig(t, 1, pgtest.WithSetting("hot_standby_feedback", "off"))
	c := r.client()
	const large = "SELECT repeat('x', 2000000), troubled()"
	for _, step := range []struct {
		sql  string
		node int
	}{
		{large, 1}, {large, 0}, {"/*pgherd: standby*/ " + large, 1},
		{"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", 0}, {"SELECT troubled()", 0}, {"COMMIT", 0},
		{"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT troubled()", 0}, {"COMMIT", 0},
		{"SELECT troubled()", 1},
	} {
		if got := r.nodeOf(c, step.sql); got != step.node {
			t.Errorf("%s ran on node %d", step.sql, got)
		}
	}
	const export = "COPY (SELECT troubled()) TO STDOUT"
	r.expect("bench", export, "0\n")
	r.cluster.Set(1, "hot_standby_feedback", "on")
	pgtest.Await(t, 15*time.Second, "an export on the standby", func() bool { return r.mustPSQL("bench", export) == "1\n" })

	for i, step := range []struct{ code, hint, want string }{
		{sqlstate.ConfigurationLimitExceeded, "", sqlstate.ConfigurationLimitExceeded}, {sqlstate.QueryCanceled, "", sqlstate.QueryCanceled},
		{sqlstate.IOError, "", ""}, {sqlstate.DataCorrupted, "", ""}, {sqlstate.IndexCorrupted, "/*pgherd: node=1*/", sqlstate.IndexCorrupted},
	} {
		r.cluster.Set(1, "test.trouble", step.code)
		if _, err := c.Exec(t.Context(), fmt.Sprintf("%s SELECT troubled() AS n%d", step.hint, i)); sqlstate.Of(err) != step.want {
			t.Errorf("after %s on the standby, the client got %v", step.code, err)
		}
	}
	r.awaitLoad(1, "errors = 4")
}

// TestBadStandbyIsAvoided checks that reads leave a slow or failing standby, that operators can see why, and that the reads return.
func TestBadStandbyIsAvoided(t *testing.T) {
	pgtest.Race(t)
	t.Parallel()
	r := startTroubledRig(t, 1)
	defer r.keepRunning(6, "SELECT troubled()")()
	for _, trouble := range []string{"slow", sqlstate.DiskFull} {
		r.awaitLoad(1, "balancing = 'normal' AND reads > 100")
		r.cluster.Set(1, "test.trouble", trouble)
		r.awaitLoad(1, "balancing = 'avoided'")
		if got := r.mustPSQL("bench", "EXPLAIN ROUTE SELECT 1"); !strings.Contains(got, "Route: node 0") || !strings.Contains(got, "avoided, because a read") {
			t.Errorf("EXPLAIN ROUTE: %s", got)
		}
		r.expect("pgpool", "SELECT verdict, subject FROM pool_health WHERE finding LIKE '%avoids the standby%'", "degraded|node 1\n")
		r.cluster.Set(1, "test.trouble", "none")
	}
}

// TestTrialInTransaction checks that a slow standby is found out by reads that follow their transaction's settings.
func TestTrialInTransaction(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startTroubledRig(t, 1)
	defer r.keepRunning(6, "BEGIN", "SET LOCAL work_mem = '2MB'", "SELECT troubled()", "COMMIT")()
	r.awaitLoad(1, "reads > 300")
	r.cluster.Set(1, "test.trouble", "slow")
	r.awaitLoad(1, "balancing = 'avoided'")
}

// TestCascadingStandbyGetsItsShare checks the share under steady writes, when only the other standby can prove its freshness.
func TestCascadingStandbyGetsItsShare(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startTroubledRig(t, 2)
	r.cluster.Cascade(2, 1)
	r.mustPSQL("bench", "CREATE TABLE written (n int)")
	pgtest.Await(t, 15*time.Second, "the cascade", func() bool {
		return r.mustPSQL("pgpool", "SELECT upstream FROM pool_node_states WHERE node_id = 2") == "1\n"
	})
	defer r.keepRunning(4, "INSERT INTO written VALUES (1)")()
	// Of only 10 consecutive sessions, routing.Place may give the standby 2.
	defer r.keepRunning(30, "SELECT troubled()")()
	r.awaitLoad(2, "reads > 500 AND 4 * reads_per_second > (SELECT sum(reads_per_second) FROM pool_load)") // It has a third of the weight.
}

// TestReadLeavesReplayedLock checks that a read does not wait on a standby for a lock that the primary has released.
func TestReadLeavesReplayedLock(t *testing.T) {
	t.Parallel()
	r := startTroubledRig(t, 1)
	r.mustPSQL("bench", "CREATE TABLE migrated AS SELECT 1 AS n")
	reader, migration, standby := r.client(), r.cluster.Conn(0), r.cluster.Conn(1)
	const read = "SELECT troubled() FROM migrated"
	pgtest.Await(t, 15*time.Second, "a read on the standby", func() bool { return r.nodeOf(reader, read) == 1 })
	r.nodeOf(reader, "SET pgherd.consistency = eventual")
	r.nodeOf(migration, "BEGIN; LOCK migrated; SELECT pg_switch_wal()")
	pgtest.Await(t, 15*time.Second, "the lock", func() bool {
		return r.nodeOf(standby, "SELECT count(*) FROM pg_locks WHERE relation = 'migrated'::regclass AND mode = 'AccessExclusiveLock'") == 1
	})
	var replay int
	if err := standby.QueryRow(t.Context(), "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'").Scan(&replay); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(replay, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer syscall.Kill(replay, syscall.SIGCONT)
	r.nodeOf(migration, "COMMIT")
	r.nodeOf(reader, "SET statement_timeout = '30s'")
	if node := r.nodeOf(reader, read); node != 0 {
		t.Errorf("the read ran on node %d", node)
	}
}
