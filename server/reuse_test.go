package server

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/catalog"
)

// mUnnamedWithParam returns a batch that executes sql as the unnamed statement with one parameter.
func mUnnamedWithParam(sql string) []byte {
	return concat(mParse("", sql), mBind("", "", "1"), mDescribe('P', ""), mExecute("", 0), mSync())
}

// TestUnnamedStatementIsReused checks that a backend parses an unnamed statement once for all sessions
// with the same settings, and that the statement still works after DEALLOCATE ALL.
func TestUnnamedStatementIsReused(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "plan counts in pg_prepared_statements")
	r := reusingRig(t)
	const sql = "select $1::int + 1"
	one, two := r.raw(), r.raw()
	for range 3 {
		for _, c := range []*rawClient{one, two} {
			c.send(mUnnamedWithParam(sql))
			c.want(1, "1 2 T D:2 C:SELECT_1 Z:I")
		}
	}
	used := func() int64 {
		return query[int64](t, r.connect("default_query_exec_mode=simple_protocol"),
			"select coalesce(sum(generic_plans + custom_plans), 0)::int8 from pg_prepared_statements where statement = '"+sql+"'")
	}
	if n := used(); n != 6 {
		t.Errorf("a server has used a statement %d times, want 6", n)
	}
	two.do("set datestyle to german", "C:SET Z:I")
	two.send(mUnnamedWithParam(sql))
	two.want(1, "1 2 T D:2 C:SELECT_1 Z:I")
	if n := used(); n != 7 {
		t.Errorf("with other settings they were used %d times, want 7", n)
	}
	one.do("deallocate all", "C:DEALLOCATE_ALL Z:I")
	one.send(mUnnamedWithParam(sql))
	one.want(1, "1 2 T D:2 C:SELECT_1 Z:I")
}

// TestRelativeTimeLiterals checks that literals such as 'today' are detected, so that their statements
// are parsed on every use.
func TestRelativeTimeLiterals(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]bool{
		"select $1 > 'today'::date":          true,
		"select $1 > 'allballs Tomorrow'":    true,
		"update t set at = now() where a=$1": false,
		"select 'a' = $1 and b = 'todays'":   false,
	} {
		if got := relativeTimeLiteral.MatchString(sql); got != want {
			t.Errorf("%s: %t", sql, got)
		}
	}
}

// TestReusedStatementFollowsTables checks that a reused unnamed statement follows table changes made by
// any session, and finds the session's temporary tables.
func TestReusedStatementFollowsTables(t *testing.T) {
	t.Parallel()
	r := reusingRig(t)
	const sql = "select * from changing where $1 = 1"
	r.cluster.Exec(0, "create table changing as select 1 as a")
	one, two := r.raw(), r.raw()
	want := func(c *rawClient, want string) {
		t.Helper()
		c.send(mUnnamedWithParam(sql))
		c.want(1, want)
	}
	want(one, "1 2 T D:1 C:SELECT_1 Z:I")
	r.cluster.Exec(0, "alter table changing add b int default 2")
	want(one, "1 2 T D:1,2 C:SELECT_1 Z:I")
	one.do("alter table changing add c int default 3", "C:ALTER_TABLE Z:I")
	want(two, "1 2 T D:1,2,3 C:SELECT_1 Z:I")
	two.do("create temp table changing as select 4 as a", "C:SELECT_1 Z:I")
	want(two, "1 2 T D:4 C:SELECT_1 Z:I")
	two.do("drop table changing", "C:DROP_TABLE Z:I")
	one.do("begin", "C:BEGIN Z:T")
	want(one, "1 2 T D:1,2,3 C:SELECT_1 Z:T")
	one.do("drop table changing; create table changing as select 5 as a", "C:DROP_TABLE C:SELECT_1 Z:T")
	want(one, "1 2 T D:5 C:SELECT_1 Z:T")
	one.do("rollback", "C:ROLLBACK Z:I")
	want(one, "1 2 T D:1,2,3 C:SELECT_1 Z:I")
}

// TestReusedStatementHasNoName checks that errors refer to a reused statement as unnamed, as PostgreSQL
// does.
func TestReusedStatementHasNoName(t *testing.T) {
	t.Parallel()
	r := reusingRig(t)
	c := r.raw()
	for range 2 {
		c.send(concat(mParse("", "select $1::int"), mBind("", "", "1", "2"), mExecute("", 0), mSync()))
		if e := c.readError(); e.Message != `bind message supplies 2 parameters, but prepared statement "" requires 1` {
			t.Error(e.Message)
		}
		c.until('Z')
	}
}

// TestConstantsIgnoreOtherSessions checks that constants are interpreted with the session's own
// settings, even if another session parsed the same SQL in a transaction with different settings.
func TestConstantsIgnoreOtherSessions(t *testing.T) {
	t.Parallel()
	r := reusingRig(t)
	const sql = "select $1::int, extract(epoch from timestamptz '2020-01-01 00:00')::int"
	const here, there = "1 2 D:1,1577836800 C:SELECT_1 Z:I", "1 2 D:1,1577804400 C:SELECT_1 Z:T"
	one, two := r.raw(), r.raw()
	for _, c := range []*rawClient{one, two} {
		c.do("set timezone to 'UTC'", "C:SET Z:I")
	}
	for _, set := range []string{"set local timezone to 'Asia/Tokyo'", "set timezone to 'Asia/Tokyo'", "select set_config('timezone', 'Asia/Tokyo', true)"} {
		for _, name := range []string{"", "p"} {
			batch := concat(mClose('S', name), mParse(name, sql), mBind("", name, "1"), mExecute("", 0), mSync())
			two.send(batch)
			two.want(1, "3 "+here)
			one.do("begin", "C:BEGIN Z:T")
			one.send(concat(mQuery(set), batch)) // Both are pipelined, so the SET may not be answered yet.
			one.until('Z')
			one.want(1, "3 "+there)
			one.do("commit; set timezone to 'UTC'", "C:COMMIT C:SET Z:I")
			two.send(concat(mBind("", name, "1"), mExecute("", 0), mSync()))
			two.want(1, strings.TrimPrefix(here, "1 "))
			two.send(batch)
			two.want(1, "3 "+here)
		}
	}
}

// TestPreparedConstantsIgnoreOtherSessions checks that the constants of a statement made with PREPARE
// are not affected by the settings in another session's transaction.
func TestPreparedConstantsIgnoreOtherSessions(t *testing.T) {
	t.Parallel()
	r := reusingRig(t)
	const prepare = "prepare p as select extract(epoch from timestamptz '2020-01-01 00:00')::int"
	one, two := r.raw(), r.raw()
	for _, c := range []*rawClient{one, two} {
		c.do("set timezone to 'UTC'", "C:SET Z:I")
	}
	two.do(prepare, "C:PREPARE Z:I")
	one.do("begin", "C:BEGIN Z:T")
	one.do("set local timezone to 'Asia/Tokyo'", "C:SET Z:T")
	one.do(prepare, "C:PREPARE Z:T")
	one.do("commit", "C:COMMIT Z:I")
	two.do("execute p", "T D:1577836800 C:SELECT_1 Z:I")
}

// TestConstantsOnAnotherServer checks that constants are not affected if a transaction with different
// settings is the first to use the statement on a server connection.
func TestConstantsOnAnotherServer(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust, withPoolSize(2))
	holder, one, two := r.raw(), r.raw(), r.raw()
	holder.do("begin", "C:BEGIN Z:T")
	holder.do("select 1 for update", "T D:1 C:SELECT_1 Z:T")
	for _, c := range []*rawClient{one, two} { // Both sessions use the remaining server connection.
		c.do("set timezone to 'UTC'", "C:SET Z:I")
		c.send(concat(mParse("p", "select extract(epoch from timestamptz '2020-01-01 00:00')::int"), mSync()))
		c.want(1, "1 Z:I")
	}
	holder.do("commit", "C:COMMIT Z:I") // The next session gets this server connection.
	one.do("begin", "C:BEGIN Z:T")
	one.do("set local timezone to 'Asia/Tokyo'", "C:SET Z:T")
	one.send(concat(mRun("p"), mSync()))
	one.until('Z')
	one.do("commit", "C:COMMIT Z:I")
	two.send(concat(mRun("p"), mSync()))
	two.want(1, "2 D:1577836800 C:SELECT_1 Z:I")
}

// TestKeyLookupIsReused checks that with ReuseLookups, a backend parses a lookup by key only once. It
// parses a statement every time if the best plan may depend on the values, or if reuse could make a
// transaction fail.
func TestKeyLookupIsReused(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(s *rigConfig) {
		s.Auth, s.pools.Size, s.Pool.ReuseKeyLookups = config.AuthTrust, 1, time.Hour
	})
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	for _, sql := range []string{
		"create table one (id int primary key, a int, b int, unique (a, b))",
		"insert into one values (1, 1, 1)",
		"create table parted (id int primary key) partition by range (id)",
		"create schema other",
		"create table twice (id int primary key, a int unique)",
		"create table other.twice (id int unique, a int)",
	} {
		r.cluster.Exec(0, sql)
	}
	c, asking := r.raw(), r.connect("default_query_exec_mode=simple_protocol")
	isPrepared := func(sql string, batch []byte) bool {
		c.send(batch)
		c.until('Z')
		return query[bool](t, asking, "select exists (select from pg_prepared_statements where statement = '"+sql+"')")
	}
	const byKey = "select a from one where id = $1"
	pgtest.Await(t, 20*time.Second, "the catalog to be read", func() bool { return isPrepared(byKey, mUnnamedWithParam(byKey)) })
	for sql, want := range map[string]bool{
		"select * from public.one where id = $1 limit 1": true,
		"select * from one where b = $1 and a = 1":       true,
		"select * from one where a = $1":                 false,
		"select * from one where id > $1":                false,
		"select * from parted where id = $1":             false,
		"select * from twice where id = $1":              true,
		"select * from twice where a = $1":               false, // other.twice has no such key.
		"update one set b = 1 where id = $1":             false,
	} {
		if got := isPrepared(sql, mUnnamedWithParam(sql)); got != want {
			t.Errorf("%s: %t", sql, got)
		}
	}
	const typed = "select b from one where id = $1"
	numeric := concat(wire.AppendFrame(nil, wire.Parse, "\x00"+typed+"\x00\x00\x01\x00\x00\x06\xa4"), mBind("", "", "1"), mExecute("", 0), mSync())
	if isPrepared(typed, numeric) {
		t.Error("a lookup with a type that does not match the index was reused")
	}
	c.do("begin", "C:BEGIN Z:T")
	c.send(mUnnamedWithParam(typed))
	c.until('Z')
	if isPrepared(typed, mQuery("commit")) {
		t.Error("a lookup in a transaction was reused")
	}

	const all = "select * from one where id = $1"
	for range 2 {
		c.send(mUnnamedWithParam(all))
		c.want(1, "1 2 T D:1,1,1 C:SELECT_1 Z:I")
	}
	r.cluster.Exec(0, "alter table one drop a")
	c.send(mUnnamedWithParam(all))
	c.want(1, "1 2 T D:1,1 C:SELECT_1 Z:I")
}

// TestReuseKeepsColumnTypes checks that a value gets the type of the column that it is meant for, wherever the client
// has set search_path.
func TestReuseKeepsColumnTypes(t *testing.T) {
	t.Parallel()
	r := reusingRig(t)
	r.cluster.Exec(0, `create table t as select 1 as v; create schema b; create table b.t as select 1.5 as v;
create table shifts (length interval hour)`)
	c := r.raw()
	read := concat(mParse("", "select pg_typeof(coalesce($1, v)), pg_typeof($1) from t"), mBind("", "", "1"), mExecute("", 0), mSync())
	const set, inB = "select set_config('search_path', 'b', true)", "1 2 D:numeric,numeric C:SELECT_1"
	for range 4 {
		c.send(read)
		c.want(1, "1 2 D:integer,integer C:SELECT_1 Z:I")
		c.send(concat(mParse("", set), mBind("", ""), mExecute("", 0), read))
		c.want(1, "1 2 D:b C:SELECT_1 "+inB+" Z:I")
		c.do("begin", begun)
		c.do("set local search_path = b", "C:SET Z:T")
		c.send(read)
		c.want(1, inB+" Z:T")
		c.do("commit", committed)
		c.do("insert into shifts values ('5') returning length", "T D:05:00:00 C:INSERT_0_1 Z:I")
	}
}

// TestReusedReadWaitsForMigration checks that a read gets the column that was added while it waited for its lock, even if
// the client has sent another request since.
func TestReusedReadWaitsForMigration(t *testing.T) {
	t.Parallel()
	r := reusingRig(t)
	r.cluster.Exec(0, "create table t as select 1 as id")
	c, migration := r.raw(), newRigOn(t, r.cluster, trust).connect()
	read := mUnnamedWithParam("select * from t where id = $1")
	c.send(read)
	c.want(1, "1 2 T D:1 C:SELECT_1 Z:I")
	mustExec(t, migration, "begin; alter table t add b int default 2")
	c.send(read)
	await(t, func() bool {
		return query[bool](t, migration, "select exists (select from pg_locks where relation = 't'::regclass and not granted)")
	})
	c.send(mQuery("select 3"))
	mustExec(t, migration, "commit")
	c.want(2, "1 2 T D:1,2 C:SELECT_1 Z:I T D:3 C:SELECT_1 Z:I")
}
