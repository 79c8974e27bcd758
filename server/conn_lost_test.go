package server

import (
	"syscall"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestBackendExitReasonReachesClient checks that a client gets PostgreSQL's SQLSTATE for the end of its
// backend, and that the session continues if only a transaction is lost.
func TestBackendExitReasonReachesClient(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "idle_session_timeout")
	r := newRig(t, withStandbys(1), trust, withPoolSize(3))
	r.cluster.Exec(0, "create table t (a text)")
	r.awaitCaughtUp()
	for _, c := range []struct{ name, limit, sql, begun, want string }{
		{"idle in a transaction", "idle_in_transaction_session_timeout", "begin; insert into t values ('x')", "C:BEGIN C:INSERT_0_1 Z:T", "E:25P03 Z:E"},
		{"idle in one that only reads", "idle_in_transaction_session_timeout", "begin; select count(*) from t", "C:BEGIN T D:0 C:SELECT_1 Z:T", "E:25P03 Z:E"},
		{"idle with a pin", "idle_session_timeout", "create temp table mine ()", "C:CREATE_TABLE Z:I", "E:57P05 closed"},
	} {
		client := r.raw()
		client.t = t
		client.do("set "+c.limit+" = '50ms'", "C:SET Z:I")
		client.do(c.sql, c.begun)
		if c.want[len(c.want)-1] == 'd' {
			if got := client.until('!'); got != c.want {
				t.Errorf("%s: got %s, want %s", c.name, got, c.want)
			}
			continue
		}
		await(t, func() bool { return r.leased() == 0 })
		client.do("select 1", c.want)
		client.do("select 1", "E:25P02 Z:E")
		client.do("rollback", rolledBack)
		client.do("select 1", "T D:1 C:SELECT_1 Z:I")
	}
}

// TestNodeStopsDuringTransactions checks that open transactions get a retryable error when their node
// stops or crashes, and that a running autocommit write gets 08007. This holds although PostgreSQL
// sends the same error as for pg_terminate_backend, and although the topology still shows the node as
// up.
func TestNodeStopsDuringTransactions(t *testing.T) {
	pgtest.Race(t)
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(3))
	for _, end := range []func(){func() { r.cluster.Stop(0) }, func() { r.cluster.Kill(0) }} {
		open, busy, write := r.raw(), r.raw(), r.raw()
		open.do("begin; insert into t values ('x')", "C:BEGIN C:INSERT_0_1 Z:T")
		busy.do("begin", begun)
		busy.send(mQuery("insert into t select pg_sleep(20) || 'ends'"))
		write.send(mQuery("insert into t select pg_sleep(20) || 'ends'"))
		conn := r.cluster.Conn(0)
		await(t, func() bool {
			return query[int](t, conn, "select count(*) from pg_stat_activity where query like '%ends%' and state = 'active' and pid <> pg_backend_pid()") == 2
		})
		end()
		open.do("select 1", "E:40001 Z:E")
		busy.want(1, "E:40001 Z:E")
		write.want(1, "E:08007 Z:I")
		r.cluster.Start(0)
		for _, c := range []*rawClient{open, busy} {
			c.do("rollback", rolledBack)
		}
	}
}

// TestCommitAfterConnectionLoss checks that COMMIT returns an error if the transaction wrote and then
// lost its server connection. The tag ROLLBACK would not be enough, because most clients treat it as
// success.
func TestCommitAfterConnectionLoss(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(3))
	c, admin := r.raw(), r.cluster.Conn(0)
	for _, x := range []struct {
		statement string
		end       []byte
		want      string
	}{
		{"insert into t values ('lost')", mQuery("commit"), "E:57P01 Z:I"},
		{"insert into t values ('lost')", mQuery("commit; select 1"), "E:57P01 Z:I"},
		{"insert into t values ('lost')", mQuery("commit and chain"), "E:57P01 Z:I"},
		{"insert into t values ('lost')", concat(mUnnamed("commit"), mUnnamed("select 1"), mSync()), "1 2 E:57P01 Z:I"},
		{"insert into t values ('lost')", mQuery("rollback"), rolledBack},
		{"lock t in access share mode", mQuery("rollback; select 1"), "C:ROLLBACK T D:1 C:SELECT_1 Z:I"},
	} {
		c.do("begin", begun)
		c.send(mQuery(x.statement))
		c.until('Z')
		query[int](t, admin, "select count(pg_terminate_backend(pid)) from pg_stat_activity where state = 'idle in transaction'")
		await(t, func() bool { return r.leased() == 0 })
		c.send(x.end)
		c.want(1, x.want)
		c.do("select count(*) from t where a = 'lost'", "T D:0 C:SELECT_1 Z:I")
	}
}

// TestImmediateStop checks that a read is retried transparently on another node when its standby is
// stopped in immediate mode.
func TestImmediateStop(t *testing.T) {
	t.Parallel()
	r := standbyRig(t)
	c := r.raw()
	c.send(mQuery("select pg_sleep(600 * standby::int), 'stopped' from place")) // Only the standby sleeps.
	r.awaitOnStandby(t, "%stopped%")
	if err := syscall.Kill(r.cluster.Postmaster(1), syscall.SIGQUIT); err != nil {
		t.Fatal(err)
	}
	r.changeTopology(func(s *cluster.Snapshot) { s.Nodes[1].Status = cluster.Down })
	c.want(1, "T D:,stopped C:SELECT_1 Z:I")
}

// TestDetachEndsRunningRead checks that a read does not go on computing on a standby after it has been retried elsewhere.
func TestDetachEndsRunningRead(t *testing.T) {
	t.Parallel()
	r := standbyRig(t)
	c, standby := r.raw(), r.cluster.Conn(1)
	c.send(mQuery("select pg_sleep(600 * standby::int), 'detached' from place")) // Only the standby sleeps.
	r.awaitOnStandby(t, "%detached%")
	r.changeTopology(func(s *cluster.Snapshot) {
		s.Nodes[1].Status = cluster.Down
		s.Nodes[1].PGUp = true
	})
	c.want(1, "T D:,detached C:SELECT_1 Z:I")
	await(t, func() bool {
		return query[int](t, standby, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'") == 0
	})
}

// TestDisconnectOnLostTransaction checks that on_lost_transaction ends only the sessions that have lost something.
func TestDisconnectOnLostTransaction(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.pools.Size, s.Pool.OnLostTransaction = config.AuthTrust, 4, config.LossDisconnect
	})
	r.cluster.Exec(0, "create table t (a text)")
	idle, reader, open, write := r.raw(), r.raw(), r.raw(), r.raw()
	idle.do("insert into t values ('x')", "C:INSERT_0_1 Z:I")
	reader.do("begin", begun)
	reader.do("select 1", "T D:1 C:SELECT_1 Z:T")
	open.do("begin; insert into t values ('x')", "C:BEGIN C:INSERT_0_1 Z:T")
	write.send(mQuery("insert into t select pg_sleep(60)"))
	conn := r.cluster.Conn(0)
	await(t, func() bool {
		return query[int](t, conn, "select count(*) from pg_stat_activity where wait_event = 'PgSleep'") == 1
	})
	r.server.DisconnectNode(0)
	if got := open.until('!') + ", " + write.until('!'); got != "E:40001 closed, E:08007 closed" {
		t.Errorf("the open transaction and the running write got %s", got)
	}
	idle.do("select 1", "T D:1 C:SELECT_1 Z:I")
	reader.do("select 1", "T D:1 C:SELECT_1 Z:T")
}
