package server

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
)

func TestBlockRouting(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, waitForStandby)
	pgtest.Step(t, "where", func(t *testing.T) { testWhereBlocksRun(t, r) })
	pgtest.Step(t, "warnings", func(t *testing.T) { testBlockWarnings(t, r) })
	pgtest.Step(t, "never stale", func(t *testing.T) { testBlocksAreNeverStale(t, r) })
	pgtest.Step(t, "commits", func(t *testing.T) { testCommitsAreRecorded(t, r) })
}

// testWhereBlocksRun checks on which node the statements of a block run.
func testWhereBlocksRun(t *testing.T, r *rig) {
	for _, c := range []struct {
		name, before, begin, statement, answer, after string
	}{
		{"reads only", "", "begin", "select 1", "T D:1 C:SELECT_1 Z:T", onStandbyInBlock},
		{"a write", "", "begin", "insert into t values ('w')", "C:INSERT_0_1 Z:T", onPrimaryInBlock},
		{"READ WRITE", "", "begin read write", "select 1", "T D:1 C:SELECT_1 Z:T", onPrimaryInBlock},
		{"SERIALIZABLE", "", "begin isolation level serializable read only", "select 1", "T D:1 C:SELECT_1 Z:T", onPrimaryInBlock},
		{"REPEATABLE READ", "", "begin isolation level repeatable read", "select 1", "T D:1 C:SELECT_1 Z:T", onPrimaryInBlock},
		{"REPEATABLE READ, READ ONLY", "", "begin isolation level repeatable read, read only", "select 1", "T D:1 C:SELECT_1 Z:T", onStandbyInBlock},
		{"READ ONLY", "", "begin read only", "savepoint a", "C:SAVEPOINT Z:T", onPrimaryInBlock},
		{"READ ONLY, reads only", "", "begin read only", "select 1", "T D:1 C:SELECT_1 Z:T", onStandbyInBlock},
		{"READ ONLY, asked for a standby", "set pgherd.route = 'standby'", "begin read only", "savepoint a", "C:SAVEPOINT Z:T", onStandbyInBlock},
		{"READ ONLY, with a hint", "", "begin read only", "/*pgherd: standby*/ select now() is null", "T D:f C:SELECT_1 Z:T", onStandbyInBlock},
		{"READ ONLY, in one query", "", "", "begin read only; select 1", "C:BEGIN T D:1 C:SELECT_1 Z:T", onPrimaryInBlock},
		{"one snapshot, in one query", "", "", repeatable + "; select 1", "C:BEGIN T D:1 C:SELECT_1 Z:T", onStandbyInBlock},
		{"one snapshot given up", "", repeatable, "set transaction isolation level read committed", "C:SET Z:T", onPrimaryInBlock},
		{"READ ONLY, for the primary", "", "begin read only", "show work_mem", "T D:4MB C:SHOW Z:T", onPrimaryInBlock},
		{"default SERIALIZABLE", "set default_transaction_isolation = 'serializable'", "begin", "select 1", "T D:1 C:SELECT_1 Z:T", onPrimaryInBlock},
		{"default REPEATABLE READ", "set default_transaction_isolation = 'Repeatable Read'", "begin", "select 1", "T D:1 C:SELECT_1 Z:T", onPrimaryInBlock},
		{"the default overruled", "set default_transaction_isolation = 'repeatable read'", "begin isolation level read committed", "select 1", "T D:1 C:SELECT_1 Z:T", onStandbyInBlock},
		{"default READ ONLY", "set default_transaction_isolation = 'repeatable read'; set default_transaction_read_only = on", "begin", "select 1", "T D:1 C:SELECT_1 Z:T", onStandbyInBlock},
		{"now()", "", "begin", "select now() is null", "T D:f C:SELECT_1 Z:T", onPrimaryInBlock},
		{"now() in READ ONLY", "", "begin read only", "select now() is null", "T D:f C:SELECT_1 Z:T", onPrimaryInBlock},
		{"a savepoint", "", "begin", "savepoint a", "C:SAVEPOINT Z:T", onPrimaryInBlock},
		{"a lock", "", "begin", "select a from t where false for update", "T C:SELECT_0 Z:T", onPrimaryInBlock},
		{"LOCK", "", "begin", "lock t", "C:LOCK_TABLE Z:T", onPrimaryInBlock},
		{"SET LOCAL", "", "begin", "set local work_mem = '2MB'", "C:SET Z:T", onStandbyInBlock},
		{"SET", "", "begin", "set work_mem = '2MB'", "C:SET Z:T", onPrimaryInBlock},
		{"set_config for the session", "", "begin", "select set_config('my.own', 'x', false)", "T D:x C:SELECT_1 Z:T", onPrimaryInBlock},
		{"set_config", "", "begin", "select set_config('my.own', 'x', true)", "T D:x C:SELECT_1 Z:T", onStandbyInBlock},
		{"set_config in READ ONLY", "", "begin read only", "select set_config('my.own', 'x', true)", "T D:x C:SELECT_1 Z:T", onStandbyInBlock},
		{"a refused read", "", "begin", "select f from writing", "T D:1 C:SELECT_1 Z:T", onPrimaryInBlock},
		{"two statements in one", "", "begin", "select 1; select 2", "T D:1 C:SELECT_1 T D:2 C:SELECT_1 Z:T", onPrimaryInBlock},
	} {
		t.Run(c.name, func(t *testing.T) {
			client := r.raw()
			client.t = t
			if c.before != "" {
				client.send(mQuery(c.before))
				client.until('Z')
			}
			if c.begin != "" {
				client.do(c.begin, begun)
			}
			client.do(c.statement, c.answer)
			client.do(whichNode, c.after)
			client.do("rollback", rolledBack)
			// The same statement also moves a block that began on the standby.
			if c.after == onPrimaryInBlock && c.begin == "begin" && c.before == "" {
				client = r.raw()
				client.do(c.begin, begun)
				client.do(whichNode, onStandbyInBlock)
				client.do(c.statement, c.answer)
				client.do(whichNode, onPrimaryInBlock)
				client.do("rollback", rolledBack)
			}
		})
	}
	await(t, func() bool { return r.openOnStandby() == 0 })
}

// testBlockWarnings checks that redundant BEGIN, COMMIT and ROLLBACK get the same warnings as from
// PostgreSQL.
func testBlockWarnings(t *testing.T, r *rig) {
	var notices []string
	c, err := pgconn.ParseConfig(r.dsn())
	if err != nil {
		t.Fatal(err)
	}
	c.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { notices = append(notices, n.Severity+" "+n.Code) }
	conn, err := pgconn.ConnectConfig(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	for _, sql := range []string{"begin", "begin", "commit", "commit", "begin", "select 1", "start transaction", "rollback", "rollback"} {
		if _, err := conn.Exec(t.Context(), sql).ReadAll(); err != nil {
			t.Fatal(err)
		}
	}
	if got := strings.Join(notices, ", "); got != "WARNING 25001, WARNING 25P01, WARNING 25001, WARNING 25P01" {
		t.Errorf("the client received %s", got)
	}
}

// TestShutdownWaitsForBlock checks that a shutdown waits for a transaction block even if the block
// holds no server connection.
func TestShutdownWaitsForBlock(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	c := r.raw()
	c.do("begin", begun)
	c.do("select 1", "T D:1 C:SELECT_1 Z:T")
	c.do("commit", committed)
	c.do("begin", begun)
	limit, stop := context.WithTimeout(t.Context(), testTimeout)
	defer stop()
	var done sync.WaitGroup
	done.Go(func() { r.server.Shutdown(limit) })
	await(t, r.server.draining.Load)
	c.do("insert into t values ('late')", "C:INSERT_0_1 Z:T")
	c.do("commit", committed)
	if got := c.until('!'); got != "E:57P01 closed" {
		t.Errorf("got %s", got)
	}
	done.Wait()
}

// TestDefaultIsolationOfDatabase checks that routing respects a default isolation level that is
// configured in PostgreSQL.
func TestDefaultIsolationOfDatabase(t *testing.T) {
	t.Parallel()
	r := standbyRig(t)
	r.cluster.Exec(0, "alter database bench set default_transaction_isolation = 'repeatable read'")
	r.awaitCaughtUp()
	c := r.raw()
	c.do("begin", begun)
	c.do(whichNode, onPrimaryInBlock)
	c.do("show transaction_isolation", "T D:repeatable read C:SHOW Z:T")
	c.do("commit", committed)
	if _, reported := c.params[pool.DefaultIsolation]; reported {
		t.Error("default_transaction_isolation was reported to the client")
	}
}

// TestSerializableByDefault checks that a session that defaults to SERIALIZABLE reads on the primary
// without trying a standby first. It reads on standbys after it sets another level.
func TestSerializableByDefault(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, waitForStandby)
	r.cluster.Exec(0, "create role plain login password 'bench'; alter role plain set default_transaction_isolation = 'serializable'; grant select on place to plain")
	r.awaitCaughtUp()
	c := r.rawIn("bench", "plain")
	c.do(whichNode, "T D:f C:SELECT_1 Z:I")
	if n := r.server.Routes(); len(n) != 1 || n[0].Reason != routing.SessionBound {
		t.Errorf("the read was routed %v", n)
	}
	c.do("set default_transaction_isolation = 'read committed'", "C:SET Z:I")
	c.do(whichNode, "T D:t C:SELECT_1 Z:I")
}

// TestDeferBegin checks that BEGIN is deferred until the first statement, unless DeferBegin is off.
func TestDeferBegin(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	holder, c := r.raw(), r.raw()
	holder.do("begin; select 1", "C:BEGIN T D:1 C:SELECT_1 Z:T")
	c.do("begin", begun) // Another session holds the only server connection.
	c.do("commit", committed)
	c.send(mQuery("begin"), mQuery("select 1"))
	c.want(1, begun)
	holder.do("rollback", rolledBack)
	c.want(1, "T D:1 C:SELECT_1 Z:T")
	c.do("commit", committed)

	eager := standbyRig(t, func(s *rigConfig) {
		waitForStandby(s)
		s.Routing.DeferBegin = false
	})
	c = eager.raw()
	c.do("begin", begun)
	if n := query[int](t, eager.cluster.Conn(0), "select count(*) from pg_stat_activity where state = 'idle in transaction'"); n != 1 {
		t.Errorf("%d transactions are open on the primary", n)
	}
	c.do(whichNode, onPrimaryInBlock)
	c.do("commit", committed)
	c.do(repeatable, begun)
	c.do(whichNode, onStandbyInBlock)
}

// TestBlockWithoutServer checks that a block without a server connection fails when a statement cannot
// get one, and that the idle transaction timeout applies to such a block.
func TestBlockWithoutServer(t *testing.T) {
	t.Parallel()
	r := profileRig(t, Profile{}, withPoolSize(1))
	c := r.raw()
	r.switchProfile(Profile{QueryWaitTimeout: time.Second})
	r.publish(cluster.NoNode)
	const write = "create table u ()"
	c.do("begin", begun)
	c.do(write, "E:57P03 Z:E")
	c.do("select 1", "E:25P02 Z:E")
	c.do("commit", rolledBack)
	c.do("begin", begun)
	c.send(concat(mUnnamed(write), mSync()))
	c.want(1, "E:57P03 Z:E")
	c.do("rollback", rolledBack)
	r.switchProfile(Profile{})
	r.publish(0)
	c.do("begin", begun)
	c.do("select 1", "T D:1 C:SELECT_1 Z:T")
	c.do("commit", committed)
	r.switchProfile(Profile{IdleTransactionTimeout: time.Second})
	c.do("begin", begun)
	if got := c.until('!'); got != "E:25P03 closed" {
		t.Errorf("an idle client got %s", got)
	}
}

// TestBlockLosesStandby checks that a movable block survives the loss of its standby connection, and
// that a block tied to the connection fails.
func TestBlockLosesStandby(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, waitForStandby)
	kill := func() { r.terminateBackends(1) }
	c := r.raw()
	c.do("begin", begun)
	c.do(whichNode, onStandbyInBlock)
	kill()
	c.do(whichNode, onStandbyInBlock)
	kill()
	c.do("commit", committed)
	c.do("begin isolation level repeatable read, read only", begun)
	c.do(whichNode, onStandbyInBlock)
	kill()
	c.do(whichNode, "E:57P01 Z:E")
	c.do("commit", rolledBack)
	c.do("begin", begun)
	kill()
	c.do(whichNode, onStandbyInBlock)
	c.do("insert into t values ('x')", "C:INSERT_0_1 Z:T")
	kill()
	c.do("select a from t", "T D:x C:SELECT_1 Z:T")
	c.do("commit", committed)
}

// testBlocksAreNeverStale checks that a block's reads see the session's earlier writes on every node.
func testBlocksAreNeverStale(t *testing.T, r *rig) {
	r.cluster.Exec(0, "create table counter (n int)")
	r.cluster.Exec(0, "insert into counter values (0)")
	r.awaitCaughtUp()
	c := r.raw()
	standby := 0
	for i := range 100 {
		c.do("begin", begun)
		c.do("select n from counter", fmt.Sprintf("T D:%d C:SELECT_1 Z:T", i))
		c.send(mQuery(whichNode))
		if c.replies(1) == onStandbyInBlock {
			standby++
		}
		c.do("update counter set n = n + 1", "C:UPDATE_1 Z:T")
		c.do("select n from counter", fmt.Sprintf("T D:%d C:SELECT_1 Z:T", i+1))
		c.do("commit", committed)
	}
	if standby < 50 {
		t.Errorf("only %d of 100 blocks began on the standby", standby)
	}
}

// TestShutdownNotifiesRemainingClients checks that a shutdown that times out sends an error to each
// remaining client: one that runs a query, one that is idle in a transaction and one whose login is
// queued.
func TestShutdownNotifiesRemainingClients(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	busy, open := r.raw(), r.raw()
	open.do("begin", begun)
	busy.send(mQuery("select pg_sleep(60)"))
	await(t, func() bool { return r.busyBackends("sleep(60)") == 1 })
	login := r.dialRaw()
	login.send(wire.AppendStartup(nil, "user", "bench", "database", "bench", "work_mem", "3MB"))
	await(t, func() bool {
		pools := r.server.Pools()
		return len(pools) == 1 && pools[0].Waiting == 1
	})
	limit, stop := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer stop()
	began := time.Now()
	r.server.Shutdown(limit)
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("it took %v", took)
	}
	for name, c := range map[string]*rawClient{"busy": busy, "in a block": open, "at login": login} {
		if got := c.until('!'); !strings.HasSuffix(got, "E:57P01 closed") {
			t.Errorf("%s: got %s", name, got)
		}
	}
}
