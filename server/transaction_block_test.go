package server

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
)

// blockCases are protocol sequences in transaction blocks, with PostgreSQL's replies.
var blockCases = []protocolCase{
	{"nothing in it", []step{
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("commit"), "C:COMMIT Z:I"},
		{mQuery("start transaction isolation level serializable, read only, deferrable"), "C:START_TRANSACTION Z:T"},
		{mQuery("abort"), "C:ROLLBACK Z:I"},
		{mQuery("end"), "C:COMMIT Z:I"}}},
	{"in the extended protocol", []step{
		{concat(mUnnamed("begin"), mSync()), "1 2 C:BEGIN Z:T"},
		{concat(mUnnamed("select 1"), mSync()), "1 2 D:1 C:SELECT_1 Z:T"},
		{concat(mParse("", "commit"), mDescribe('S', ""), mBind("", ""), mDescribe('P', ""), mExecute("", 0), mSync()), "1 t n 2 n C:COMMIT Z:I"},
		{concat(mParse("", "begin"), mDescribe('S', ""), mBind("", ""), mDescribe('P', ""), mExecute("", 0), mSync()), "1 t n 2 n C:BEGIN Z:T"},
		{concat(mUnnamed("rollback"), mSync()), "1 2 C:ROLLBACK Z:I"}}},
	{"named statements", []step{
		{concat(mParse("b", "begin"), mParse("c", "commit"), mParse("i", "insert into t values ('n')"), mParse("s", "select 's'"), mSync()), "1 1 1 1 Z:I"},
		{concat(mBind("", "b"), mExecute("", 0), mSync()), "2 C:BEGIN Z:T"},
		{concat(mBind("", "s"), mExecute("", 0), mSync()), "2 D:s C:SELECT_1 Z:T"},
		{concat(mBind("", "i"), mExecute("", 0), mSync()), "2 C:INSERT_0_1 Z:T"},
		{concat(mBind("", "s"), mExecute("", 0), mSync()), "2 D:s C:SELECT_1 Z:T"},
		{concat(mBind("", "c"), mExecute("", 0), mSync()), "2 C:COMMIT Z:I"},
		{concat(mBind("", "b"), mExecute("", 0), mBind("", "s"), mExecute("", 0), mSync()), "2 C:BEGIN 2 D:s C:SELECT_1 Z:T"},
		{concat(mBind("", "i"), mExecute("", 0), mBind("", "c"), mExecute("", 0), mSync()), "2 C:INSERT_0_1 2 C:COMMIT Z:I"}}},
	{"BEGIN and its first statement in one batch", []step{
		{concat(mUnnamed("begin"), mUnnamed("select 1"), mSync()), "1 2 C:BEGIN 1 2 D:1 C:SELECT_1 Z:T"},
		{concat(mUnnamed("select 2"), mSync()), "1 2 D:2 C:SELECT_1 Z:T"},
		{concat(mUnnamed("insert into t values ('b')"), mSync()), "1 2 C:INSERT_0_1 Z:T"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"},
		{concat(mUnnamed("begin"), mUnnamed("insert into t values ('b')"), mSync()), "1 2 C:BEGIN 1 2 C:INSERT_0_1 Z:T"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"}}},
	{"pipelined", []step{
		{concat(mQuery("begin"), mQuery("select 1"), mQuery("select 2"), mQuery("commit"), mQuery("select 3")),
			"C:BEGIN Z:T T D:1 C:SELECT_1 Z:T T D:2 C:SELECT_1 Z:T C:COMMIT Z:I T D:3 C:SELECT_1 Z:I"},
		{concat(mQuery("begin"), mQuery("select 1"), mQuery("insert into t values ('p')"), mQuery("select 2"), mQuery("commit"), mQuery("begin"), mQuery("commit")),
			"C:BEGIN Z:T T D:1 C:SELECT_1 Z:T C:INSERT_0_1 Z:T T D:2 C:SELECT_1 Z:T C:COMMIT Z:I C:BEGIN Z:T C:COMMIT Z:I"},
		{concat(mUnnamed("begin"), mSync(), mUnnamed("select 1"), mSync(), mUnnamed("commit"), mSync()), "1 2 C:BEGIN Z:T 1 2 D:1 C:SELECT_1 Z:T 1 2 C:COMMIT Z:I"}}},
	{"pipelined behind the end", []step{
		{mQuery("begin read only"), "C:BEGIN Z:T"},
		{mQuery("savepoint a"), "C:SAVEPOINT Z:T"},
		{concat(mQuery("commit"), mQuery("insert into t values ('w')")), "C:COMMIT Z:I C:INSERT_0_1 Z:I"},
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("select 1/0"), "E:22012 Z:E"},
		{concat(mQuery("rollback"), mQuery("begin isolation level serializable"), mQuery("select 1"), mQuery("commit")),
			"C:ROLLBACK Z:I C:BEGIN Z:T T D:1 C:SELECT_1 Z:T C:COMMIT Z:I"}}},
	{"several statements in one text", []step{
		{mQuery("begin; select 1"), "C:BEGIN T D:1 C:SELECT_1 Z:T"},
		{mQuery("commit; select 2"), "C:COMMIT T D:2 C:SELECT_1 Z:I"},
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("select 1; insert into t values ('m'); commit"), "T D:1 C:SELECT_1 C:INSERT_0_1 C:COMMIT Z:I"}}},
	{"chained", []step{
		{mQuery("begin read only"), "C:BEGIN Z:T"},
		{mQuery("commit and chain"), "C:COMMIT Z:T"},
		{mQuery("show transaction_read_only"), "T D:on C:SHOW Z:T"},
		{mQuery("select 1"), "T D:1 C:SELECT_1 Z:T"},
		{mQuery("rollback and chain"), "C:ROLLBACK Z:T"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"}}},
	{"chained behind a failure, with modes", []step{
		{mQuery("begin isolation level repeatable read, read only"), "C:BEGIN Z:T"},
		{mQuery("select 1/0"), "E:22012 Z:E"},
		{concat(mUnnamed("rollback and chain"), mUnnamed("begin isolation level repeatable read"), mSync()), "1 2 C:ROLLBACK 1 2 C:BEGIN Z:T"},
		{mQuery("select current_setting('transaction_isolation') = 'repeatable read'"), "T D:t C:SELECT_1 Z:T"},
		{mQuery("show transaction_read_only"), "T D:off C:SHOW Z:T"},
		{mQuery("insert into t values ('chained')"), "C:INSERT_0_1 Z:T"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"}}},
	{"modes that come too late", []step{
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("select 1"), "T D:1 C:SELECT_1 Z:T"},
		{mQuery("set transaction isolation level serializable"), "E:25001 Z:E"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"},
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("select 1"), "T D:1 C:SELECT_1 Z:T"},
		{mQuery("insert into t values ('late')"), "C:INSERT_0_1 Z:T"},
		{mQuery("begin isolation level serializable"), "E:25001 Z:E"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"},
		{concat(mUnnamed("begin"), mUnnamed("select 1"), mSync()), "1 2 C:BEGIN 1 2 D:1 C:SELECT_1 Z:T"},
		{mQuery("set transaction isolation level repeatable read"), "E:25001 Z:E"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"}}},
	{"modes", []step{
		{mQuery("begin isolation level repeatable read, read only, deferrable"), "C:BEGIN Z:T"},
		{mQuery("select current_setting('transaction_isolation') = 'repeatable read'"), "T D:t C:SELECT_1 Z:T"},
		{mQuery("show transaction_deferrable"), "T D:on C:SHOW Z:T"},
		{mQuery("insert into t values ('r')"), "E:25006 Z:E"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"},
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("set transaction isolation level serializable"), "C:SET Z:T"},
		{mQuery("show transaction_isolation"), "T D:serializable C:SHOW Z:T"},
		{mQuery("insert into t values ('s')"), "C:INSERT_0_1 Z:T"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"}}},
	{"errors", []step{
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("select 1/0"), "E:22012 Z:E"},
		{mQuery("select 1"), "E:25P02 Z:E"},
		{concat(mParse("", "select 1"), mSync()), "E:25P02 Z:E"},
		{mQuery("commit"), "C:ROLLBACK Z:I"},
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("selec"), "E:42601 Z:E"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"},
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("select 1"), "T D:1 C:SELECT_1 Z:T"},
		{concat(mUnnamed("select 1/0"), mUnnamed("select 2"), mSync()), "1 E:22012 Z:E"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"}}},
	{"savepoints and SET LOCAL", []step{
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("select 1"), "T D:1 C:SELECT_1 Z:T"},
		{mQuery("savepoint a"), "C:SAVEPOINT Z:T"},
		{mQuery("set local work_mem = '2MB'"), "C:SET Z:T"},
		{mQuery("select 1/0"), "E:22012 Z:E"},
		{mQuery("rollback to a"), "C:ROLLBACK Z:T"},
		{mQuery("show work_mem"), "T D:4MB C:SHOW Z:T"},
		{mQuery("commit"), "C:COMMIT Z:I"}}},
	{"cursors and portals", []step{
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("select 0"), "T D:0 C:SELECT_1 Z:T"},
		{mQuery("declare c cursor for select generate_series(1, 3)"), "C:DECLARE_CURSOR Z:T"},
		{mQuery("fetch 2 c"), "T D:1 D:2 C:FETCH_2 Z:T"},
		{concat(mParse("", "select generate_series(1,3)"), mBind("p", ""), mExecute("p", 2), mSync()), "1 2 D:1 D:2 s Z:T"},
		{concat(mExecute("p", 2), mSync()), "D:3 C:SELECT_1 Z:T"},
		{mQuery("commit"), "C:COMMIT Z:I"},
		{mQuery("begin read only"), "C:BEGIN Z:T"},
		{mQuery("declare c cursor for select generate_series(1, 3)"), "C:DECLARE_CURSOR Z:T"},
		{mQuery("fetch 2 c"), "T D:1 D:2 C:FETCH_2 Z:T"},
		{concat(mParse("", "select generate_series(1,3)"), mBind("p", ""), mExecute("p", 2), mSync()), "1 2 D:1 D:2 s Z:T"},
		{mQuery("commit"), "C:COMMIT Z:I"},
		{mQuery("begin"), "C:BEGIN Z:T"},
		{concat(mParse("", "select generate_series(1,3)"), mBind("", ""), mExecute("", 1), mSync()), "1 2 D:1 s Z:T"},
		{mQuery("commit"), "C:COMMIT Z:I"}}},
	{"flushed", []step{
		{concat(mUnnamed("begin"), mFlush()), "1 2 C:BEGIN"},
		{concat(mUnnamed("select 1"), mFlush()), "1 2 D:1 C:SELECT_1"},
		{concat(mUnnamed("commit"), mSync()), "1 2 C:COMMIT Z:I"}}},
	{"a large statement", []step{
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("select 1"), "T D:1 C:SELECT_1 Z:T"},
		{mQuery("select length('" + strings.Repeat("x", 2000000) + "')"), "T D:2000000 C:SELECT_1 Z:T"},
		{mQuery("commit"), "C:COMMIT Z:I"},
		{mQuery("begin"), "C:BEGIN Z:T"},
		{concat(mParse("", "select length($1)"), mBind("", "", strings.Repeat("x", 2000000)), mExecute("", 0), mSync()), "1 2 D:2000000 C:SELECT_1 Z:T"},
		{mQuery("commit"), "C:COMMIT Z:I"}}},
	{"copy", []step{
		{mQuery("begin"), "C:BEGIN Z:T"},
		{mQuery("copy (select 1) to stdout"), "H d c C:COPY_1 Z:T"},
		{mQuery("copy t from stdin"), "G"},
		{concat(mData("x\n"), mDone()), "C:COPY_1 Z:T"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"}}},
	{"reads that a standby refuses", []step{
		{concat(mQuery("begin"), mQuery("select 1"), mQuery("select f, 1 from writing"), mQuery("select 2"), mQuery("rollback")),
			"C:BEGIN Z:T T D:1 C:SELECT_1 Z:T T D:1,1 C:SELECT_1 Z:T T D:2 C:SELECT_1 Z:T C:ROLLBACK Z:I"},
		{concat(mUnnamed("begin"), mUnnamed("select 1"), mUnnamed("select f, 2, 2 from writing"), mSync(), mUnnamed("rollback"), mSync()),
			"1 2 C:BEGIN 1 2 D:1 C:SELECT_1 1 2 D:1,2,2 C:SELECT_1 Z:T 1 2 C:ROLLBACK Z:I"},
		{mQuery("begin isolation level repeatable read, read only"), "C:BEGIN Z:T"},
		{mQuery("select f, 3, 3, 3 from writing"), "T E:25006 Z:E"},
		{mQuery("rollback"), "C:ROLLBACK Z:I"}}},
	{"begin twice, and something odd", []step{
		{concat(mUnnamed("begin"), mUnnamed("begin"), mSync()), "1 2 C:BEGIN 1 2 C:BEGIN Z:T"},
		{mQuery("begin"), "C:BEGIN Z:T"},
		{concat(mParse("", "commit"), mSync()), "1 Z:T"},
		{concat(mBind("", ""), mExecute("", 0), mSync()), "2 C:COMMIT Z:I"},
		{concat(mParse("", "begin"), mBind("", "", "surplus"), mExecute("", 0), mSync()), "1 E:08P01 Z:I"},
		{mQuery("prepare transaction 'x'"), "C:ROLLBACK Z:I"}}},
}

// Ensure that transaction blocks are answered as PostgreSQL answers them, with and
// without standbys.
func TestBlocks(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, withStandbys(2))
	for _, x := range blockCases {
		pgtest.Step(t, x.name, func(t *testing.T) {
			for _, send := range []func(*rawClient, []byte){sendWhole, sendBytewise} {
				if x.name == "a large statement" {
					send = sendWhole
				}
				c := r.raw()
				c.t = t
				x.run(c, send)
				c.conn.Close()
			}
		})
	}
	pgtest.Step(t, "on one node, directly", func(t *testing.T) {
		for _, x := range blockCases {
			c := r.direct()
			c.t = t
			x.run(c, sendWhole)
			c.conn.Close()
		}
	})
}

// TestReadingBlockNeedsNoServer checks that a block that has only read can continue and end after it
// loses its server connection, also on the primary.
func TestReadingBlockNeedsNoServer(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, withStandbys(0))
	r.cluster.Exec(0, "insert into t values ('1')")
	c := r.raw()
	loseServers := func() {
		t.Helper()
		direct := r.cluster.Conn(0)
		pgtest.Await(t, 10*time.Second, "the backends to exit", func() bool {
			return query[int](t, direct, "select count(pg_terminate_backend(pid)) from pg_stat_activity where query like '%from t%' and pid <> pg_backend_pid()") == 0
		})
	}
	for _, end := range []string{"commit", "rollback"} {
		c.do("begin", "C:BEGIN Z:T")
		c.do("select a from t", "T D:1 C:SELECT_1 Z:T")
		loseServers()
		c.do("select a || 1 from t", "T D:11 C:SELECT_1 Z:T")
		loseServers()
		c.do(end, "C:"+strings.ToUpper(end)+" Z:I")
	}
	c.do("begin", "C:BEGIN Z:T")
	c.do("select a from t", "T D:1 C:SELECT_1 Z:T")
	c.do("update t set a = '2'", "C:UPDATE_1 Z:T")
	c.do("select a from t", "T D:2 C:SELECT_1 Z:T")
	c.do("rollback", "C:ROLLBACK Z:I")
	c.do("select a from t", "T D:1 C:SELECT_1 Z:I")
	c.send(concat(mQuery("begin"), mQuery("select a from t"), mQuery("select a || 1 from t"), mQuery("commit"), mQuery("select a || 2 from t")))
	c.want(5, "C:BEGIN Z:T T D:1 C:SELECT_1 Z:T T D:11 C:SELECT_1 Z:T C:COMMIT Z:I T D:12 C:SELECT_1 Z:I")
}

// TestBeginAfterHiddenDeallocate checks that a block can begin on a backend on which a function has
// deallocated pgherd's prepared BEGIN.
func TestBeginAfterHiddenDeallocate(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, withStandbys(0), withPoolSize(1))
	r.cluster.Exec(0, "create function forget() returns text language plpgsql as $$ begin execute 'deallocate all'; return 'done'; end $$")
	c := r.raw()
	for range 2 {
		c.do("begin", "C:BEGIN Z:T")
		c.do("insert into t values ('1')", "C:INSERT_0_1 Z:T")
		c.do("rollback", "C:ROLLBACK Z:I")
		c.do("select forget()", "T D:done C:SELECT_1 Z:I")
	}
}

// TestReadingBlockLeavesNothing checks that a setting that a read changes inside a block does not reach
// other sessions after the block ends.
func TestReadingBlockLeavesNothing(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, withStandbys(0), withPoolSize(1))
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	r.cluster.Exec(0, "create function tenant() returns text stable language sql as $$ select set_config('app.tenant', 'acme', false) $$")
	r.cluster.Exec(0, "create view mine as select tenant() as tenant")
	r.awaitFirstCatalog()
	one, two := r.raw(), r.raw()
	for _, c := range []*rawClient{one, two} {
		c.do("select coalesce(current_setting('app.tenant', true), '')", "T D: C:SELECT_1 Z:I")
	}
	one.do("begin", "C:BEGIN Z:T")
	one.do("select * from mine", "T D:acme C:SELECT_1 Z:T")
	one.do("commit", "C:COMMIT Z:I")
	two.do("select coalesce(current_setting('app.tenant', true), '')", "T D: C:SELECT_1 Z:I")
	one.do("select current_setting('app.tenant')", "T D:acme C:SELECT_1 Z:I")
}
