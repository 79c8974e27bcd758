package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

// withQuietFleet makes a rig a fleet member whose siblings are quiet.
func withQuietFleet(p *fakePromises) rigOption {
	p.since.Store(new(time.Now()))
	return func(c *rigConfig) { c.Shared, c.promises = true, p }
}

// TestResetsSpareThePrimary sends what pools and drivers send around a read.
func TestResetsSpareThePrimary(t *testing.T) {
	t.Parallel()
	p := &fakePromises{}
	r := schemaRig(t, ordersSchema, withStandbys(1), waitForStandby, withQuietFleet(p))
	r.cluster.Set(1, "test.node", "standby")
	c := r.raw()
	await(t, func() bool { return c.firstValue(whereRead+" from place") == "standby" })
	r.pools.Pool(pool.Key{Database: "bench", User: "bench"}).Reconnect()
	await(t, func() bool { return len(r.pools.Backends(0)) == 0 })
	limited := func(sql string) []byte { return concat(mParse("", sql), mBind("", ""), mExecute("", 1), mSync()) }
	for name, batches := range map[string][][]byte{
		"asyncpg":        {mQuery("SELECT pg_advisory_unlock_all();\nCLOSE ALL;\nUNLISTEN *;\nRESET ALL;")},
		"Npgsql":         {mQuery("DISCARD ALL"), mStatements("table place")},
		"Npgsql, kept":   {mQuery("SET SESSION AUTHORIZATION DEFAULT;RESET ALL;CLOSE ALL;UNLISTEN *;SELECT pg_advisory_unlock_all();DISCARD SEQUENCES;DISCARD TEMP")},
		"Django":         {mQuery("SELECT set_config('TimeZone', 'UTC', false)")},
		"a tenant":       {concat(mParse("", "SELECT set_config('app.tenant', $1, false)"), mBind("", "", "a"), mExecute("", 0), mSync())},
		"psycopg":        {mStatements("DEALLOCATE ALL")},
		"ping":           {mQuery("begin"), limited(";"), mQuery("rollback")},
		"the first rows": {mQuery("begin"), limited("table orders"), limited("select count_orders()"), mQuery("commit")},
	} {
		before := r.newestWrite()
		c.send(batches...)
		if got := c.replies(len(batches)); strings.Contains(got, "E:") {
			t.Errorf("%s: %s", name, got)
		}
		if onPrimary := r.pools.Backends(0); len(onPrimary) > 0 || r.newestWrite() != before || p.writes.Load() > 0 {
			t.Errorf("%s: the primary has the backends %v, or a write was recorded", name, onPrimary)
		}
	}

	// These need the primary, and still commit nothing.
	null := wire.AppendFrame(nil, wire.Bind, "\x00\x00\x00\x00\x00\x01\xff\xff\xff\xff\x00\x00")
	c.send(concat(mParse("", "SELECT set_config('test.node', $1, false)"), null, mExecute("", 0), mSync()))
	if got := c.replies(1); strings.Contains(got, "standby") {
		t.Errorf("the session has taken a standby's default: %s", got)
	}
	c.do("create temp table pin (); set app.tenant = 'a'", "C:CREATE_TABLE C:SET Z:I")
	before := r.newestWrite()
	p.writes.Store(0)
	c.do("prepare p as select 1", "C:PREPARE Z:I")
	c.do("begin read write; select 1; commit", "C:BEGIN T D:1 C:SELECT_1 C:COMMIT Z:I")
	c.do("discard all", "C:DISCARD_ALL Z:I")
	if r.newestWrite() != before || p.writes.Load() > 0 {
		t.Error("a statement that commits nothing was recorded as a write")
	}
	c.do(whereRead+", current_setting('app.tenant')", "T D:standby, C:SELECT_1 Z:I")
}

// TestReadBehindResetIsFresh pipelines a read behind batches that need no fresh standby.
func TestReadBehindResetIsFresh(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, ordersSchema+"; create table visits (n int)", withStandbys(1), func(c *rigConfig) { c.Routing.CatchupWait = 0 })
	r.cluster.Set(1, "test.node", "standby")
	c, writer := r.raw(), r.raw()
	for i, first := range []string{"", "close all", "select pg_advisory_unlock_all()", "commit"} {
		r.cluster.Exec(1, "select pg_wal_replay_resume()")
		await(t, func() bool { return c.firstValue(whereRead+" from place") == "standby" })
		if first == "commit" {
			c.do("begin", "C:BEGIN Z:T")
			c.firstValue("select count(*) from visits")
		}
		r.cluster.Exec(1, "select pg_wal_replay_pause()")
		writer.do("insert into visits values (1)", "C:INSERT_0_1 Z:I")
		c.send(concat(mQuery(first), mQuery("select 'rows' || count(*) from visits")))
		if got := c.replies(2); !strings.Contains(got, fmt.Sprint("D:rows", i+1)) {
			t.Errorf("behind %q: %s", first, got)
		}
	}
}

// TestSettingsAfterResets compares rare orders of changes with PostgreSQL's results.
func TestSettingsAfterResets(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create procedure fail() language plpgsql as $$ begin commit; raise 'late'; end $$", withPoolSize(1))
	other := r.raw()
	afterFailedCall := "9MB"
	if pgtest.Major(t) >= 18 { // A pipeline is a transaction block there, so the procedure cannot commit.
		afterFailedCall = "4MB"
	}
	for _, each := range []struct {
		batch      []byte
		name, want string
	}{
		{mQuery("reset all; select set_config('app.tenant', 'new', false)"), "app.tenant", "new"},
		{mQuery("select set_config('app.tenant', 'new', false); reset all"), "app.tenant", "start"},
		{mStatements("discard all; select set_config('app.tenant', 'new', false)"), "app.tenant", "new"},
		{mQuery("set sort_mem = '7MB'; reset work_mem"), "work_mem", "4MB"},
		{mQuery("select set_config('seed', '0.5', false)"), "app.tenant", "start"},
		{mStatements("set work_mem = '9MB'; call fail()"), "work_mem", afterFailedCall},
		{mQuery("reset session authorization"), "role", "bench"},
	} {
		c := r.raw("options", "-c app.tenant=start -c role=bench")
		c.send(each.batch)
		c.until('Z')
		other.firstValue("select 1 from place")
		if got := c.firstValue("select current_setting('" + each.name + "')"); got != each.want {
			t.Errorf("%q: %s is %s, want %s", each.batch, each.name, got, each.want)
		}
	}
}

// TestResetOnStandbyEndsSequenceValues checks the one state that a session has on the primary without being pinned.
func TestResetOnStandbyEndsSequenceValues(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create sequence s", withStandbys(1), withPoolSize(1), waitForStandby)
	c := r.raw()
	for i, reset := range []string{"discard all", "close all; discard sequences"} {
		c.firstValue("select nextval('s')")
		c.do("select lastval()", fmt.Sprintf("T D:%d C:SELECT_1 Z:I", i+1))
		c.firstValue(reset)
		c.do("select lastval()", "T E:55000 Z:I")
	}
}

// TestPortalOutlivesMove has a transaction write while its portal is suspended on the standby.
func TestPortalOutlivesMove(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	c, standby := r.raw(), r.cluster.Conn(1)
	await(t, func() bool { return c.firstValue(whereRead+" from place") == "standby" })
	const inTransaction = "from pg_stat_activity where state like 'idle in transaction%'"
	suspendAndWrite := func(read, first string) {
		c.do("begin", "C:BEGIN Z:T")
		c.send(mParse("", read), mBind("", ""), mExecute("", 1), mSync())
		c.want(1, "1 2 D:"+first+" s Z:T")
		c.send(mParse("", "delete from place"), mBind("write", ""), mExecute("write", 0), mSync())
		c.want(1, "1 2 C:DELETE_1 Z:T")
	}
	rollBack := func() {
		c.do("rollback", "C:ROLLBACK Z:I")
		await(t, func() bool { return query[int](t, standby, "select count(*) "+inTransaction) == 0 })
	}
	const read = whereRead + ", n from place, generate_series(1, 3) n"
	suspendAndWrite(read, "standby,1")
	c.send(mExecute("", 0), mSync())
	c.want(1, "D:standby,2 D:standby,3 C:SELECT_2 Z:T")
	rollBack()

	suspendAndWrite("select repeat('x', (n - 1) * 3000000) from generate_series(1, 2) n", "")
	c.send(mExecute("", 0), mSync())
	if got := c.until('Z'); got != "D:"+strings.Repeat("x", 3_000_000)+" C:SELECT_1 Z:T" {
		t.Errorf("a large row came as %.50s, with %d bytes", got, len(got))
	}
	rollBack()

	suspendAndWrite(read, "standby,1")
	mustExec(t, standby, "select pg_terminate_backend(pid) "+inTransaction)
	await(t, func() bool { return query[int](t, standby, "select count(*) "+inTransaction) == 0 })
	c.send(mExecute("", 0), mSync())
	c.want(1, "E:40001 Z:E")
	rollBack()

	suspendAndWrite("select n from generate_series(1, 2) n where pg_sleep((n - 1) * 600)::text = ''", "1")
	c.send(mExecute("", 0), mSync())
	await(t, func() bool {
		return query[bool](t, standby, "select exists (select from pg_stat_activity where wait_event = 'PgSleep')")
	})
	r.server.Cancel(c.pid, c.secret)
	c.want(1, "E:57014 Z:E")
	rollBack()

	suspendAndWrite(read, "standby,1")
	c.conn.Close()
	await(t, func() bool { return query[int](t, standby, "select count(*) "+inTransaction) == 0 })
}

// TestNotificationCountsAsWrite has a client that bypasses pgherd send the notification, so that nothing else records it.
func TestNotificationCountsAsWrite(t *testing.T) {
	t.Parallel()
	p := &fakePromises{confirmed: make(chan struct{})}
	defer close(p.confirmed)
	r := standbyRig(t, withQuietFleet(p))
	direct, reader := r.cluster.Conn(0), r.raw()
	r.reconfigure(func(c *rigConfig) { c.Routing.CatchupWait = 20 * time.Millisecond })
	for i, listen := range []string{"listen news", "create temp table pin (); listen news; " + manyChannels()} {
		listener := r.raw()
		listener.firstValue(listen)
		r.awaitCaughtUp()
		await(t, func() bool { return reader.firstValue("/*pgherd: standby*/ select standby from place") == "t" })
		r.cluster.PauseReplay(1)
		p.bound.Store(true)
		before := r.newestWrite()
		mustExec(t, direct, "insert into t values ('announced'); notify news")
		await(t, func() bool { return p.writers.Load() == 1 })
		p.bound.Store(false)
		p.confirmed <- struct{}{}
		listener.until('A')
		if r.newestWrite() == before { // A poll that happened to follow the commit would hide the fault from the read.
			t.Error("the notification was not recorded as a write")
		}
		reader.do("/*pgherd: standby*/ select count(*) from t", fmt.Sprintf("T D:%d C:SELECT_1 Z:I", i+1))
		r.cluster.ResumeReplay(1)
		listener.firstValue("discard all")
	}
}

// manyChannels returns SQL after which a session listens on its own server connection.
func manyChannels() string {
	return fmt.Sprintf("do $$ begin for i in 1..%d loop execute 'listen c' || i; end loop; end $$", maxSessionChannels)
}

// TestUnseenStatementCountsAsWrite binds a statement that only the backend knows.
func TestUnseenStatementCountsAsWrite(t *testing.T) {
	t.Parallel()
	r := standbyRig(t, func(c *rigConfig) { c.Pool.Mode = config.PoolSession })
	c := r.raw()
	c.do("do $$ begin execute 'prepare w as insert into t values (1)'; end $$", "C:DO Z:I")
	before := r.newestWrite()
	c.send(mRun("w"), mSync())
	c.want(1, "2 C:INSERT_0_1 Z:I")
	if r.newestWrite() == before {
		t.Error("the write was not recorded")
	}
}
