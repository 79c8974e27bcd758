package server

import (
	"strconv"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
)

// TestKeptStandby checks the statements of sessions that cannot leave their standby, while another client
// commits writes that the standby has not replayed.
func TestKeptStandby(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, func(s *rigConfig) {
		waitForStandby(s)
		s.Consistency = config.ConsistencyGlobal
	})
	writer, standby := r.raw(), r.cluster.Conn(1)
	const count = "select count(*) from t"
	rows := 0
	counted := func(n int) string { return "T D:" + strconv.Itoa(n) + " C:SELECT_1 Z:T" }
	writeBehindPause := func() {
		r.cluster.PauseReplay(1)
		writer.do("insert into t values ('new')", "C:INSERT_0_1 Z:I")
		rows++
	}
	resume := func() { mustExec(t, standby, "select pg_wal_replay_resume()") }
	waiting := func(u *exchange) bool { return u.meter.Waiting() }
	begin := func(c *rawClient, statements ...string) {
		for _, sql := range statements {
			c.send(mQuery(sql))
			c.until('Z')
		}
	}

	asked := r.raw("pgherd.route", "standby")
	begin(asked, "begin read only", "savepoint a")
	writeBehindPause()
	asked.send(mQuery(count))
	r.awaitExchange(waiting)
	r.server.Cancel(asked.pid, asked.secret)
	asked.want(1, "E:57014 Z:E")
	asked.do(count, "E:25P02 Z:E") // A failed transaction reads nothing, so it does not wait.
	asked.send(mStatements(count))
	asked.want(1, "E:25P02 Z:E")
	asked.send(mQuery("rollback to a; " + count))
	r.awaitExchange(waiting)
	r.server.Cancel(asked.pid, asked.secret)
	asked.want(1, "E:57014 Z:E")
	asked.do("rollback to a", "C:ROLLBACK Z:T")
	asked.send(mStatements(count))
	r.awaitExchange(waiting)
	resume()
	asked.want(1, "1 2 D:1 C:SELECT_1 Z:T")
	asked.do(whichNode, onStandbyInBlock)
	asked.do("select pg_try_advisory_xact_lock(1)", "E:25006 Z:E")
	asked.do("select pg_try_advisory_xact_lock(1)", "E:25P02 Z:E")
	asked.do("rollback to a", "C:ROLLBACK Z:T")
	asked.send(mStatements("select pg_advisory_lock(1)"))
	asked.want(1, "1 E:25006 Z:E")
	asked.do("rollback; select pg_try_advisory_xact_lock(1)", "C:ROLLBACK T D:t C:SELECT_1 Z:I")

	// A transaction with one snapshot waits only until it has taken that snapshot.
	c := r.raw()
	begin(c, repeatable, "set local work_mem = '2MB'")
	writeBehindPause()
	c.send(mQuery(count))
	r.awaitExchange(waiting)
	resume()
	c.want(1, counted(rows))
	writeBehindPause()
	c.do(count, counted(rows-1))
	c.do(whichNode, onStandbyInBlock)
	c.do("commit and chain", "C:COMMIT Z:T")
	c.send(mQuery(count))
	r.awaitExchange(waiting)
	resume()
	c.want(1, counted(rows))
	c.do("commit", committed)

	// A read that is pipelined behind a running one does not inherit its standby.
	mustExec(t, r.cluster.Conn(0), "create view blocked as select 1 from pg_advisory_xact_lock_shared(2)")
	r.awaitCaughtUp()
	mustExec(t, standby, "select pg_advisory_lock(2)")
	c.send(mQuery("table blocked"))
	await(t, func() bool { return query[int](t, standby, "select count(*) from pg_locks where not granted") == 1 })
	writeBehindPause()
	c.send(mQuery(count))
	r.awaitExchange(func(u *exchange) bool { return len(u.input.Pending()) > 0 })
	mustExec(t, standby, "select pg_advisory_unlock(2)")
	c.want(1, "T D:1 C:SELECT_1 Z:I")
	resume()
	c.want(1, "T D:"+strconv.Itoa(rows)+" C:SELECT_1 Z:I")
}
