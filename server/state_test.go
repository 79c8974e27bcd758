package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/config"
)

// TestPinsEnd checks that a session releases its server connection when the reason for its pin is gone,
// so that the only connection can serve another session.
func TestPinsEnd(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	holder, other := r.raw(), r.raw()
	for _, c := range []struct{ begin, end string }{
		{"create temp table mine (a int)", "drop table mine"},
		{"create temp table mine (a int)", "discard temp"},
		{"begin; create temp table mine (a int)", "rollback"},
		{"select pg_advisory_lock(1), pg_advisory_lock(2)", "select pg_advisory_unlock_all()"},
		{"select pg_advisory_lock(1)", "select pg_advisory_unlock(1)"},
		{"declare c cursor with hold for select 1", "close c"},
		{"listen l", "unlisten *"},
		{"begin; set work_mem = '2MB'", "commit"},
		{"begin; select set_config('my.own', 'x', false)", "rollback"},
		{"set role postgres", "reset role"},
		{"prepare p as select 1", "execute p"},
	} {
		holder.send(mQuery(c.begin))
		holder.until('Z')
		holder.send(mQuery(c.end))
		holder.until('Z')
		other.do("select 'free'", "T D:free C:SELECT_1 Z:I")
		if t.Failed() {
			t.Fatalf("after %s; %s", c.begin, c.end)
		}
		holder.send(mQuery("discard all"))
		holder.until('Z')
	}
}

// TestResultTypeChanges checks that a statement works for a session that prepares it after its result
// type changed, even if another session prepared it before the change. That other session can prepare
// it again.
func TestResultTypeChanges(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	old, fresh := r.raw(), r.raw()
	run := concat(mBind("", "s"), mExecute("", 0), mSync())
	old.do("create table wide (a int)", "C:CREATE_TABLE Z:I")
	old.do("insert into wide values (1)", "C:INSERT_0_1 Z:I")
	for i, statement := range []string{"select * from wide", "update wide set a = a returning *"} {
		one, more := "D:1", "D:1,null"
		if i > 0 {
			one, more = "D:1,null", "D:1,null,null"
		}
		end := []string{" C:SELECT_1 Z:I", " C:UPDATE_1 Z:I"}[i]
		old.send(concat(mParse("s", statement), run))
		old.want(1, "1 2 "+one+end)
		old.do(fmt.Sprintf("alter table wide add b%d int", i), "C:ALTER_TABLE Z:I")
		fresh.send(concat(mParse("s", statement), mSync()))
		fresh.want(1, "1 Z:I")
		fresh.send(run)
		fresh.want(1, "2 "+more+end)
		old.send(concat(mClose('S', "s"), mParse("s", statement), run))
		old.want(1, "3 1 2 "+more+end)
		old.send(concat(mClose('S', "s"), mSync()))
		fresh.send(concat(mClose('S', "s"), mSync()))
		old.until('Z')
		fresh.until('Z')
	}
}

// TestResultTypeChangesInBlocks checks that a result type change causes no error in a block or pipeline
// for sessions that prepared the statement after the change. A session that prepared it earlier gets
// PostgreSQL's error.
func TestResultTypeChangesInBlocks(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	old, fresh, piped := r.raw(), r.raw(), r.raw()
	run := concat(mBind("", "s"), mExecute("", 0))
	old.do("create table wide (a int)", "C:CREATE_TABLE Z:I")
	old.do("insert into wide values (1)", "C:INSERT_0_1 Z:I")
	old.send(concat(mParse("s", "select * from wide"), run, mSync()))
	old.want(1, "1 2 D:1 C:SELECT_1 Z:I")
	old.do("alter table wide add b int", "C:ALTER_TABLE Z:I")
	for _, c := range []*rawClient{fresh, piped} {
		c.send(concat(mParse("s", "select * from wide"), mSync()))
		c.want(1, "1 Z:I")
	}
	fresh.do("begin", "C:BEGIN Z:T")
	fresh.send(concat(run, mSync()))
	fresh.want(1, "2 D:1,null C:SELECT_1 Z:T") // As in PostgreSQL, because this session never saw the old columns.
	fresh.do("rollback", "C:ROLLBACK Z:I")
	for _, begin := range []string{"begin", "rollback"} {
		fresh.send(mQuery(begin))
		fresh.until('Z')
		fresh.send(concat(run, mSync()))
		if got := fresh.until('Z'); !strings.HasPrefix(got, "2 D:1,null C:SELECT_1") {
			t.Errorf("after %s: %s", begin, got)
		}
	}
	old.do("begin", "C:BEGIN Z:T") // This session saw the old type, so PostgreSQL would fail too.
	old.send(concat(run, mSync()))
	old.want(1, "E:0A000 Z:E")
	old.do("rollback", "C:ROLLBACK Z:I")
	old.do("begin", "C:BEGIN Z:T")
	old.send(concat(mClose('S', "s"), mParse("s", "select * from wide"), run, mSync()))
	old.want(1, "3 1 2 D:1,null C:SELECT_1 Z:T")
	old.do("commit", "C:COMMIT Z:I")
	piped.send(concat(run, run, mUnnamed("select 5"), mSync()))
	piped.want(1, "2 D:1,null C:SELECT_1 2 D:1,null C:SELECT_1 1 2 D:5 C:SELECT_1 Z:I")
}

// TestOldResultTypeIsAnError checks that a session that prepared a statement before its result type
// changed gets an error.
func TestOldResultTypeIsAnError(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	c := r.raw()
	c.do("create table wide (a int)", "C:CREATE_TABLE Z:I")
	run := concat(mBind("", "s"), mExecute("", 0), mSync())
	c.send(concat(mParse("s", "select * from wide"), run))
	c.want(1, "1 2 C:SELECT_0 Z:I")
	c.do("alter table wide add b int", "C:ALTER_TABLE Z:I")
	c.send(run)
	c.want(1, "E:0A000 Z:I")
	c.send(concat(mClose('S', "s"), mParse("s", "select * from wide"), run))
	c.want(1, "3 1 2 C:SELECT_0 Z:I")
}

// Ensure that statements that a function has deallocated are prepared again.
func TestStatementGoneFromServer(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(1))
	c := r.raw()
	run := concat(mBind("", "s"), mExecute("", 0), mSync())
	c.send(concat(mParse("s", "select 7"), run))
	c.want(1, "1 2 D:7 C:SELECT_1 Z:I")
	c.do("do $$ begin execute 'deallocate all'; end $$", "C:DO Z:I")
	c.send(run)
	c.want(1, "2 D:7 C:SELECT_1 Z:I")
}

// TestSessionModeProcessID checks that a client in session mode gets its backend's real process ID, and
// that terminating that backend ends the session.
func TestSessionModeProcessID(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) { s.Auth, s.Pool.Mode = config.AuthTrust, config.PoolSession })
	c := r.raw("search_path", "pg_catalog")
	c.do("select pg_backend_pid()", fmt.Sprintf("T D:%d C:SELECT_1 Z:I", c.pid))
	c.do("set search_path = public", "C:SET Z:I")
	c.do("reset all", "C:RESET Z:I")
	c.do("show search_path", "T D:pg_catalog C:SHOW Z:I")
	c.do("discard all", "C:DISCARD_ALL Z:I")
	c.do("show search_path", "T D:pg_catalog C:SHOW Z:I")
	r.cluster.Exec(0, "select pg_terminate_backend($1)", int(c.pid))
	if got := c.until('E'); got != "E:57P01" {
		t.Errorf("got %s", got)
	}
	if got := c.next(); got != "closed" {
		t.Errorf("got %s", got)
	}
}

// TestPreparedEverywhere checks that every execution mode of pgx survives thousands of executions on
// changing server connections, inside and outside transactions.
func TestPreparedEverywhere(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) { s.pools.Size, s.Pool.MaxPreparedStatements = 2, 5 })
	var all []*pgx.Conn
	for _, mode := range []string{"simple_protocol", "exec", "describe_exec", "cache_describe", "cache_statement"} {
		all = append(all, r.connect("default_query_exec_mode="+mode))
	}
	for i := range 400 {
		for k, c := range all {
			sql := fmt.Sprintf("select $1::int + %d", i%9)
			if got := query[int](t, c, sql, k); got != k+i%9 {
				t.Fatalf("connection %d, round %d: got %d", k, i, got)
			}
			if i%50 == 49 {
				mustExec(t, c, "begin")
				query[int](t, c, sql, k)
				mustExec(t, c, "commit")
			}
		}
	}
}

// TestUnnamedSurvivesStateQueries checks that pgherd's own queries do not destroy a session's unnamed
// statement.
func TestUnnamedSurvivesStateQueries(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(1))
	c := r.raw("options", "-c work_mem=1MB")
	c.do("listen x", "C:LISTEN Z:I")
	c.send(concat(mParse("", "select pg_advisory_lock(1)"), mRun(""), mSync()))
	c.want(1, "1 2 D: C:SELECT_1 Z:I")
	c.send(concat(mRun(""), mSync()))
	c.want(1, "2 D: C:SELECT_1 Z:I")
	c.send(concat(mParse("r", "reset work_mem"), mParse("", "select 1"), mRun("r"), mSync()))
	c.want(1, "1 1 2 C:RESET Z:I")
	c.send(concat(mParse("bad", "set pgherd.route = 'nowhere'"), mSync(), mParse("bad", "explain route"), mSync()))
	c.want(2, "E:22023 Z:I E:42601 Z:I")
	c.send(concat(mRun(""), mSync()))
	c.want(1, "2 D:1 C:SELECT_1 Z:I")
}

// TestSetRoleNone checks that SET ROLE NONE affects only its own session if the login role has a
// default for the setting role.
func TestSetRoleNone(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(3))
	r.cluster.Exec(0, "create role reader")
	r.cluster.Exec(0, "alter role bench set role = 'reader'")
	client, others := r.raw(), []*rawClient{r.raw(), r.raw()}
	client.do("set role none", "C:SET Z:I")
	for _, other := range others { // Each transaction takes the server connection that the client used last.
		other.do("begin; select current_user", "C:BEGIN T D:reader C:SELECT_1 Z:T")
		client.do("select current_user", "T D:bench C:SELECT_1 Z:I")
	}
	client.do("reset role", "C:RESET Z:I")
	client.do("select current_user", "T D:reader C:SELECT_1 Z:I")
}

// TestRoleOfStartupPacket checks that SET ROLE works in a session whose startup packet sets another
// role, and that RESET ROLE returns to that role.
func TestRoleOfStartupPacket(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	r.cluster.Exec(0, "create role reader; create role writer")
	c := r.raw("options", "-c role=reader")
	for _, step := range []struct{ sql, tag, user string }{
		{"select 1", "SELECT_1", "reader"}, {"set role none", "SET", "bench"}, {"reset role", "RESET", "reader"},
		{"set role writer", "SET", "writer"}, {"discard all", "DISCARD_ALL", "reader"},
	} {
		c.send(mQuery(step.sql))
		if got := c.until('Z'); !strings.HasSuffix(got, "C:"+step.tag+" Z:I") {
			t.Fatalf("%s: %s", step.sql, got)
		}
		c.do("select current_user", "T D:"+step.user+" C:SELECT_1 Z:I")
		holder := r.holdConns(1)[0]
		c.do("select current_user", "T D:"+step.user+" C:SELECT_1 Z:I")
		holder.conn.Close()
	}
}
