package server

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// slowLocks lets the test delay the primary's pg_locks, after the query that reads it has taken its snapshot.
const slowLocks = `
	create table lock_delay as select 0.0::float as seconds;
	grant select on lock_delay to public;
	set allow_system_table_mods = on;
	create or replace view pg_catalog.pg_locks as select * from pg_lock_status()
		where (select pg_is_in_recovery() or pg_sleep(seconds)::text = '' from public.lock_delay)`

// migrationKind is DDL, and a query whose result it could change.
type migrationKind struct {
	before, ddl, after string
	table              string
	first, read        string // first is a report's first query, which locks the table.
}

const (
	customerIndex = "create index by_customer on orders (customer)"
	firstOrder    = "select count(*) from orders where id = 0"
	customerCount = "select count(*) from orders where customer = 7"
	dropIndexes   = "drop index if exists by_customer, by_customer_ccnew, by_customer_ccold"
)

var (
	buildIndex = migrationKind{"", "create index concurrently by_customer on orders (customer)", dropIndexes,
		"orders", firstOrder, customerCount}
	detachMonth = migrationKind{"", "alter table months detach partition february concurrently",
		"alter table months attach partition february for values in (2)",
		"months", "select count(*) from months where n = 1", "select count(*) from months"}
	migrationKinds = []migrationKind{
		buildIndex,
		{customerIndex, "drop index concurrently by_customer", dropIndexes, "orders", firstOrder, customerCount},
		{customerIndex, "reindex index concurrently by_customer", dropIndexes, "orders", firstOrder, customerCount},
		{customerIndex, "reindex table concurrently orders", dropIndexes, "orders", firstOrder, customerCount},
		detachMonth,
	}
)

// reportStart is a way in which drivers begin a report. startBySimpleQuery also prepares the statement "read".
type reportStart struct {
	name  string
	begin func(c *rawClient, begin, first, read string)
}

var (
	startBySimpleQuery = reportStart{"simple query", func(c *rawClient, begin, first, read string) {
		c.send(mQuery(begin), mQuery(first), mParse("read", read), mSync())
		c.replies(3)
	}}
	startByPrepare = reportStart{"Parse, Describe and Flush", func(c *rawClient, begin, first, read string) {
		c.firstValue(begin)
		c.send(concat(mParse("", first), mDescribe('S', ""), mFlush()))
		c.until('T')
	}}
	reportStarts = []reportStart{
		startBySimpleQuery,
		startByPrepare,
		{"one batch", func(c *rawClient, begin, first, read string) {
			c.send(concat(mUnnamed(begin), mUnnamed(first), mSync()))
			c.replies(1)
		}},
		{"SET LOCAL first", func(c *rawClient, begin, first, read string) {
			c.send(mQuery(begin), mQuery("set local work_mem = '5MB'"), concat(mUnnamed(first), mSync()))
			c.replies(3)
		}},
		{"suspended portal", func(c *rawClient, begin, first, read string) {
			c.firstValue(begin)
			c.send(concat(mParse("", first), mDescribe('S', ""), mFlush()))
			c.until('T')
			c.send(concat(mBind("p", ""), mExecute("p", 1), mFlush()))
			c.until('s')
		}},
	}
)

// reportKind says what a report's transaction keeps.
type reportKind string

const (
	keepsSnapshot reportKind = "snapshot"    // It is REPEATABLE READ.
	keepsPlan     reportKind = "plan"        // It is READ COMMITTED, and has run the read as a prepared statement.
	keepsCursor   reportKind = "cursor"      // Its cursor calls a function that plans the read only at FETCH.
	readsOthers   reportKind = "other table" // It is REPEATABLE READ, and never reads the DDL's table.
)

// reportTrial is one report during one migration.
type reportTrial struct {
	migrationKind
	kind     reportKind
	start    reportStart
	extended bool // extended is set if the DDL comes in the extended protocol.
	queued   bool // queued is set if the DDL waits for its lock while a slow query of pg_locks begins.
	fault    blockerFault
	step     int
}

func (x reportTrial) String() string {
	return fmt.Sprintf("%s (extended %t, queued %t); the report keeps: %s; it begins with: %s; %s at query %d",
		x.ddl, x.extended, x.queued, x.kind, x.start.name, x.fault, x.step)
}

func randomReportTrial(random *rand.Rand, migrations []migrationKind) reportTrial {
	x := reportTrial{migrationKind: migrations[random.IntN(len(migrations))], start: reportStarts[random.IntN(len(reportStarts))],
		extended: random.IntN(2) == 0, queued: random.IntN(5) == 0, step: random.IntN(14)}
	x.kind = []reportKind{keepsSnapshot, keepsSnapshot, keepsPlan, keepsCursor, readsOthers}[random.IntN(5)]
	x.fault = []blockerFault{noFault, noFault, faultPause, faultCut, faultSilent, faultEmpty}[random.IntN(6)]
	if x.migrationKind == detachMonth && x.kind != readsOthers { // At READ COMMITTED, the result depends on timing.
		x.kind = keepsSnapshot
	}
	return x
}

// TestRandomReports runs reports during concurrent DDL, first on the primary alone and then through pgherd, where
// the blocker has a fault at one of its queries. A report must get the same rows. It may get 40001 instead only after
// a fault.
func TestRandomReports(t *testing.T) {
	t.Parallel()
	w := newReportWorld(t)
	migrations := migrationKinds
	trials := []reportTrial{
		{migrationKind: buildIndex, kind: keepsSnapshot, start: startByPrepare, fault: noFault},
		{migrationKind: buildIndex, kind: keepsSnapshot, start: startBySimpleQuery, fault: faultSilent, step: 4},
		{migrationKind: buildIndex, kind: keepsSnapshot, start: startBySimpleQuery, fault: faultEmpty},
		{migrationKind: detachMonth, kind: keepsSnapshot, start: startBySimpleQuery, fault: noFault, queued: true},
	}
	if pgtest.Major(t) < 14 {
		migrations, trials = migrations[:len(migrations)-1], trials[:len(trials)-1]
	}
	random := rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	for range pgtest.Rounds(10, 150) {
		trials = append(trials, randomReportTrial(random, migrations))
	}
	failed := 0
	for _, x := range trials {
		want, got := w.run(x, false), w.run(x, true)
		switch refused := strings.Contains(got, "E:40001") && !strings.Contains(got, "D:"); {
		case got == want:
		case !refused:
			t.Errorf("wrong result: %s\ngot  %s\nwant %s", x, got, want)
		case x.fault == noFault:
			t.Errorf("needless failure: %s\ngot  %s\nwant %s", x, got, want)
		default:
			failed++
		}
	}
	t.Logf("%d of %d reports failed after a fault", failed, len(trials))
	if failed == 0 {
		t.Error("no fault has had an effect")
	}
}

type reportWorld struct {
	*rig
	relay            *blockerRelay
	primary, standby *pgx.Conn
}

func newReportWorld(t *testing.T) *reportWorld {
	w := &reportWorld{relay: &blockerRelay{}}
	w.rig = schemaRig(t, ordersSchema+`;
		create function count_of_customer() returns bigint language plpgsql stable
			as 'begin return (`+customerCount+`); end'`,
		withStandbys(1), withPoolSize(4), withCluster(pgtest.WithSetting("hot_standby_feedback", "on")), waitForStandby,
		w.relay.beforeNodes(t))
	w.cluster.Exec(0, slowLocks)
	w.primary, w.standby = w.cluster.Conn(0), w.cluster.Conn(1)
	return w
}

// run returns the reply to the report's last read.
func (w *reportWorld) run(x reportTrial, pooled bool) string {
	connect := w.direct
	if pooled {
		connect = func() *rawClient { return w.raw("options", "-c pgherd.route=standby") }
	}
	mustExec(w.T, w.primary, x.before)
	w.awaitCaughtUp()
	injected, resume := w.relay.arm(x.fault, x.step)
	defer resume()
	reporter, migration := w.begin(x, connect, pooled), connect()
	defer reporter.conn.Close()
	defer migration.conn.Close()

	const rewrite = "with gone as (delete from orders where customer = 7 returning *) insert into orders select * from gone"
	mustExec(w.T, w.primary, rewrite)
	finished := w.migrate(x, migration)
	if pooled {
		w.giveTimeToOvertake(x, injected, finished)
	}
	if x.kind == keepsPlan { // An index that is no longer maintained lacks these rows.
		mustExec(w.T, w.primary, rewrite)
	}
	w.giveTimeToReplay()
	reporter.send(lastRead(x))
	late := time.AfterFunc(overtakeTime, resume)
	defer late.Stop()
	reply := reporter.until('Z')
	resume()
	reporter.firstValue("rollback")
	if got := <-finished; strings.Contains(got, "E:") || !strings.HasSuffix(got, "Z:I") {
		w.Fatalf("%s: the DDL got %s", x, got)
	}
	mustExec(w.T, w.primary, "update lock_delay set seconds = 0; "+x.after)
	return reply
}

// begin returns a session with an open report, which runs on the standby if pooled is set.
func (w *reportWorld) begin(x reportTrial, connect func() *rawClient, pooled bool) (c *rawClient) {
	begin, first, table := "begin isolation level repeatable read, read only", x.first, x.table
	switch x.kind {
	case keepsPlan, keepsCursor:
		begin, first = "begin read only", "select now(), ("+x.first+")"
	case readsOthers:
		first, table = "table place", "place"
	}
	if x.kind == keepsPlan || x.kind == keepsCursor { // At READ COMMITTED, only the primary takes a batch with a Flush.
		x.start = startBySimpleQuery
	}
	await(w.T, func() bool {
		c = connect()
		c.firstValue("set enable_seqscan = off")
		x.start.begin(c, begin, first, x.read)
		switch x.kind {
		case keepsPlan:
			c.send(concat(mRun("read"), mSync()))
			c.replies(1)
		case keepsCursor:
			c.firstValue("declare c cursor for select count_of_customer()")
		}
		const locked = "select exists (select from pg_locks where relation = $1::text::regclass and mode = 'AccessShareLock')"
		if pooled && !query[bool](w.T, w.standby, locked, table) {
			c.conn.Close()
			return false
		}
		return true
	})
	return c
}

func lastRead(x reportTrial) []byte {
	switch x.kind {
	case keepsPlan:
		return concat(mRun("read"), mSync())
	case keepsCursor:
		return mQuery("fetch c")
	case readsOthers:
		return concat(mUnnamed("table place"), mSync())
	}
	return concat(mUnnamed(x.read), mSync())
}

// migrate starts the DDL, and returns the channel for its reply.
func (w *reportWorld) migrate(x reportTrial, c *rawClient) chan string {
	if x.queued {
		mustExec(w.T, w.primary, "update lock_delay set seconds = 0.1")
		mustExec(w.T, w.primary, "begin; lock only "+x.table+" in share update exclusive mode")
	}
	if x.extended {
		c.send(mStatements(x.ddl))
	} else {
		c.send(mQuery(x.ddl))
	}
	finished := make(chan string, 1)
	go func() { finished <- c.until('Z') }()
	if x.queued {
		const slowQuery = "select exists (select from pg_stat_get_activity(null) where wait_event = 'PgSleep' and state = 'active')" +
			" and exists (select from pg_lock_status() where not granted)"
		giveTime(func() bool {
			mustExec(w.T, w.primary, "select pg_stat_clear_snapshot()")
			return query[bool](w.T, w.primary, slowQuery)
		})
		mustExec(w.T, w.primary, "commit")
	}
	return finished
}

// overtakeTime is how long DDL that does not wait for a report is given to finish. A busy host can only hide a fault.
const overtakeTime = 300 * time.Millisecond

// giveTime returns when something has happened that need not happen, or after overtakeTime.
func giveTime(happened func() bool) {
	for end := time.Now().Add(overtakeTime); time.Now().Before(end) && !happened(); {
		time.Sleep(5 * time.Millisecond)
	}
}

func (w *reportWorld) giveTimeToOvertake(x reportTrial, injected <-chan struct{}, finished chan string) {
	ended := func() bool { return len(finished) > 0 }
	if slices.Contains([]blockerFault{faultPause, faultCut, faultSilent}, x.fault) || x.queued {
		giveTime(func() bool {
			select {
			case <-injected:
				return !x.queued
			default:
				return ended()
			}
		})
	}
	giveTime(ended)
}

// giveTimeToReplay does not insist, because replay may wait for a lock of the report.
func (w *reportWorld) giveTimeToReplay() {
	written := query[string](w.T, w.primary, "select pg_current_wal_flush_lsn()::text")
	giveTime(func() bool {
		return query[bool](w.T, w.standby, "select pg_last_wal_replay_lsn() >= $1::text::pg_lsn", written)
	})
}
