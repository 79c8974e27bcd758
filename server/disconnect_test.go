package server

import (
	"net"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestDisconnectIsPassedOn checks that client_connection_check_interval decides whether the statement
// of a disconnected client is stopped or runs to completion.
func TestDisconnectIsPassedOn(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "client_connection_check_interval")
	r := singleNodeRig(t, withPoolSize(2))
	watch := r.cluster.Conn(0)
	for _, reset := range []bool{false, true} {
		for interval, rows := range map[string]int{"0": 1, "20": 0} {
			mustExec(t, watch, "truncate t")
			query[string](t, watch, "select pg_advisory_lock(1)::text")
			c := r.raw()
			c.do("set client_connection_check_interval = "+interval, "C:SET Z:I")
			c.send(mQuery("insert into t select 'marked' from pg_advisory_xact_lock(1)"))
			await(t, func() bool { return r.busyBackends("marked") == 1 })
			if reset {
				_ = c.conn.(*net.TCPConn).SetLinger(0)
			}
			c.conn.Close()
			await(t, func() bool { return r.forwardedDisconnects() == 1 || r.busyBackends("marked") == 0 })
			if rows == 0 {
				await(t, func() bool { return r.busyBackends("marked") == 0 })
			}
			query[bool](t, watch, "select pg_advisory_unlock(1)")
			await(t, func() bool { return r.leased() == 0 })
			if got := query[int](t, watch, "select count(*) from t"); got != rows {
				t.Errorf("interval %s, reset %t: %d rows, want %d", interval, reset, got, rows)
			}
		}
	}
}

// forwardedDisconnects counts the sessions whose disconnect has been forwarded to their server
// connection.
func (r *rig) forwardedDisconnects() (count int) {
	err := r.server.eachWorker(r.Context(), func(w *worker) {
		for s := range w.sessions {
			if s.exchange != nil && s.exchange.disconnectForwarded() {
				count++
			}
		}
	})
	if err != nil {
		r.Fatal(err)
	}
	return count
}

// TestIdleSessionTimeoutIsRemoved checks that a session's idle_session_timeout does not stay on a
// pooled connection.
func TestIdleSessionTimeoutIsRemoved(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "idle_session_timeout")
	r := singleNodeRig(t, withPoolSize(1))
	a := r.raw()
	a.do("set idle_session_timeout = '1h'", "C:SET Z:I")
	a.do("show idle_session_timeout", "T D:1h C:SHOW Z:I")
	watch := r.cluster.Conn(0)
	await(t, func() bool {
		return query[bool](t, watch, "select exists (select from pg_stat_activity where query = 'SET idle_session_timeout = 0')")
	})
	r.raw().do("show idle_session_timeout", "T D:0 C:SHOW Z:I")
}

// TestIdleSessionTimeoutOfRole checks that a write runs exactly once if the role's idle_session_timeout
// closes its pooled connection just as the write is sent.
func TestIdleSessionTimeoutOfRole(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	pgtest.Requires(t, 14, "idle_session_timeout")
	r := singleNodeRig(t, withPoolSize(1))
	watch := r.cluster.Conn(0)
	mustExec(t, watch, "alter role bench set idle_session_timeout = '20ms'")
	c := r.raw()
	const writes = 100
	for i := range writes {
		c.do("insert into t values ('x')", "C:INSERT_0_1 Z:I")
		// The delays sweep across the moment of the timeout.
		time.Sleep(18*time.Millisecond + time.Duration(i)*30*time.Microsecond)
	}
	if got := query[int](t, watch, "select count(*) from t"); got != writes {
		t.Errorf("%d rows after %d writes", got, writes)
	}
}

// TestTimeoutsCoverUnfinishedRequests checks that the transaction timeouts apply to a client that stops
// before Sync or within a message.
func TestTimeoutsCoverUnfinishedRequests(t *testing.T) {
	t.Parallel()
	update := mUnnamed("insert into t values ('x')")
	large := mQuery("select '" + string(make([]byte, 3<<20)))[:2<<20]
	for code, p := range map[string]Profile{
		"25P03": {IdleTransactionTimeout: 200 * time.Millisecond},
		"25P04": {TransactionTimeout: 200 * time.Millisecond},
	} {
		r := profileRig(t, p, withPoolSize(1))
		r.cluster.Exec(0, "create table if not exists t (a text)")
		for name, request := range map[string][]byte{
			"Flush":                concat(update, mFlush()),
			"no Flush":             update,
			"half a message":       concat(mQuery("begin"), mQuery("select 1")[:7]),
			"half a large message": concat(mQuery("begin"), large),
		} {
			c := r.raw()
			_, _ = c.conn.Write(request) // The timeout may end the session before a large request is written.
			if got := c.until('E'); got[max(0, len(got)-5):] != code {
				t.Errorf("%s: got %s, want error %s", name, got, code)
			}
		}
		r.switchProfile(Profile{})
		r.raw().do("select count(*) from t", "T D:0 C:SELECT_1 Z:I")
	}
}

// TestRetryKeepsTheConnection checks that the standby connection stays open when an error sends a read
// to the primary.
func TestRetryKeepsTheConnection(t *testing.T) {
	t.Parallel()
	r := standbyRig(t)
	c := r.raw()
	backend := func() string {
		var answer string
		await(t, func() bool {
			c.send(mQuery("select standby, pg_backend_pid() + 0 from place"))
			answer = c.until('Z')
			return answer[:5] == "T D:t"
		})
		return answer
	}
	before := backend()
	c.do("select * from missing", "E:42P01 Z:I")
	backend()
	c.send(mParse("p", "select * from missing"), mBind("", "p"), mExecute("", 0), mSync())
	c.want(1, "E:42P01 Z:I")
	backend()
	c.do("begin", begun)
	c.do("select * from missing", "E:42P01 Z:E")
	c.do("rollback", rolledBack)
	if after := backend(); after != before {
		t.Errorf("the standby answered %s, and after the errors %s", before, after)
	}
}
