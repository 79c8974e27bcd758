package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

func TestConcurrentDDLWaitsForReports(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	migration := r.raw()
	migration.do("select pg_advisory_lock(1)", "T D: C:SELECT_1 Z:I") // Rails keeps its connection that way.
	const ofCustomer = "select count(*) from orders where customer = 7"
	for i, x := range []struct{ ddl, from, read, want string }{
		{"create index concurrently by_customer on orders (customer)", "place", ofCustomer, "10"},
		{"reindex index concurrently by_customer", "place", ofCustomer, "10"},
		{"reindex (concurrently) table orders", "place", ofCustomer, "10"},
		{"drop index concurrently by_customer", "orders", ofCustomer, "10"},
		{"alter table months detach partition february concurrently", "months where n = 1", "select count(*) from months", "2"},
	} {
		needsVersion14 := strings.Contains(x.ddl, "detach") || strings.Contains(x.ddl, "(concurrently)")
		if needsVersion14 && pgtest.Major(t) < 14 {
			continue
		}
		reporter := r.beginReport(x.from)
		r.raw().do("update orders set paid = not paid, id = id + 200 where customer = 7", "C:UPDATE_10 Z:I")
		migration.send([][]byte{mQuery(x.ddl), mStatements(x.ddl)}[i%2])
		waiter, all := r.awaitWaitingDDL()
		blocker := slices.IndexFunc(all, func(c report.Client) bool { return c.Node == 1 && c.Transaction })
		if blocker < 0 || !slices.Equal(waiter.BlockedBy, []uint32{all[blocker].PID}) || waiter.Statement == "" {
			t.Errorf("%s: the console shows %+v", x.ddl, waiter)
		}
		r.awaitCaughtUp()
		reporter.do(x.read, "T D:"+x.want+" C:SELECT_1 Z:T")
		reporter.do("commit", "C:COMMIT Z:I")
		if got := migration.until('Z'); strings.Contains(got, "E:") {
			t.Errorf("%s: %s", x.ddl, got)
		}
	}
}

// TestReadsDuringIndexBuild holds up a build on the primary, and checks where reads run before, during and after it.
func TestReadsDuringIndexBuild(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	c, idle, writer, migration := r.raw(), r.raw(), r.direct(), r.raw()
	wantOn := func(node string, queries ...string) {
		t.Helper()
		for _, sql := range queries {
			if got := c.firstValue(sql); got != node {
				t.Errorf("%s ran on the %s", sql, got)
			}
		}
	}
	const plain, late = whereRead + " from orders limit 1", whereRead + ", count_orders()"
	await(t, func() bool { return c.firstValue(late) == "standby" })
	idle.do("begin", "C:BEGIN Z:T")
	idle.do(plain, "T D:standby C:SELECT_1 Z:T") // As on the primary, the build does not wait for this transaction.

	writer.do("begin; update orders set paid = true where id = 1", "C:BEGIN C:UPDATE_1 Z:T")
	migration.send(mQuery("create index concurrently on orders (customer)"))
	r.awaitBlockedOnPrimary()
	wantOn("standby", plain, whereRead+", twice(1)")
	c.send(mParse("kept", plain), mRun("kept"), mSync())
	c.want(1, "1 2 D:standby C:SELECT_1 Z:I")
	r.pools.Pool(pool.Key{Node: 1, Database: "bench", User: "bench"}).Reconnect()
	c.send(mRun("kept"), mSync()) // The Bind waits until the new connection has described the statement.
	c.want(1, "2 D:standby C:SELECT_1 Z:I")
	wantOn("primary", late, "/*pgherd: node=1*/ "+late, plain+"; select 1")
	c.send(mQuery("copy (" + plain + ") to stdout")) // COPY takes its snapshot before its locks.
	_, _, _ = c.frame()
	if _, row, _ := c.frame(); string(row) != "primary\n" {
		t.Errorf("COPY ran on the %s", row)
	}
	c.until('Z')
	c.do("begin", "C:BEGIN Z:T")
	wantOn("standby", plain, plain)
	c.do("commit", "C:COMMIT Z:I")
	c.do("begin isolation level repeatable read, read only", "C:BEGIN Z:T")
	wantOn("primary", plain)
	c.do("commit", "C:COMMIT Z:I")

	// A session that accepts old data must not start a report on a standby that has yet to replay the end.
	c.do("set pgherd.consistency = 'eventual'", "C:SET Z:I")
	mustExec(t, r.cluster.Conn(1), "select pg_wal_replay_pause()")
	writer.do("commit", "C:COMMIT Z:I")
	migration.want(1, "C:CREATE_INDEX Z:I")
	wantOn("primary", late)
	wantOn("standby", plain)
	mustExec(t, r.cluster.Conn(1), "select pg_wal_replay_resume()")
	await(t, func() bool { return c.firstValue(late) == "standby" && !r.server.cluster.concurrent.Any() })
	idle.do(plain, "T D:standby C:SELECT_1 Z:T")
}

// TestTransactionOutlivesDroppedIndex stops DROP INDEX CONCURRENTLY where the index exists and is no longer maintained.
// The read is prepared, because PostgreSQL notices the change when it parses a statement.
func TestTransactionOutlivesDroppedIndex(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	c, first, second, migration := r.raw("options", "-c enable_seqscan=off"), r.direct(), r.direct(), r.raw()
	const read = whereRead + ", count(*) from orders where id = 1000"
	await(t, func() bool { return c.firstValue(read) == "standby" })
	c.do("begin", "C:BEGIN Z:T")
	c.send(concat(mParse("read", read), mRun("read"), mSync()))
	c.want(1, "1 2 D:standby,0 C:SELECT_1 Z:T")
	first.do("begin; lock orders in access share mode", "C:BEGIN C:LOCK_TABLE Z:T")
	migration.send(mQuery("drop index concurrently by_id"))
	r.awaitBlockedOnPrimary()
	second.do("begin; lock orders in access share mode", "C:BEGIN C:LOCK_TABLE Z:T")
	first.do("commit", "C:COMMIT Z:I")
	primary := r.cluster.Conn(0)
	await(t, func() bool {
		return query[bool](t, primary, "select not indislive from pg_index where indexrelid = 'by_id'::regclass")
	})
	r.raw().do("insert into orders values (1000)", "C:INSERT_0_1 Z:I")
	r.awaitCaughtUp()
	c.send(concat(mRun("read"), mSync()))
	c.want(1, "2 D:standby,1 C:SELECT_1 Z:T")
	c.do("commit", "C:COMMIT Z:I")
	second.do("commit", "C:COMMIT Z:I")
	migration.want(1, "C:DROP_INDEX Z:I")
}

func TestWaitOfConcurrentDDLEnds(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	const build = "create index concurrently on orders (customer)"
	reporter, c := r.beginReport("place"), r.raw()
	c.do("begin", "C:BEGIN Z:T")
	c.do(build, "E:25001 Z:E")
	c.do("rollback", "C:ROLLBACK Z:I")
	c.do("set lock_timeout = '50ms'", "C:SET Z:I")
	c.do(build, "E:55P03 Z:I")
	c.send(mStatements(build))
	c.want(1, "1 2 E:55P03 Z:I")
	c.do("set lock_timeout = '1h'", "C:SET Z:I")
	c.send(mQuery("select set_config('lock_timeout', '0.05s', false)"), mQuery("reindex table concurrently orders"))
	c.want(2, "T D:50ms C:SELECT_1 Z:I E:55P03 Z:I")

	r.raw("options", "-c statement_timeout=200").do(build, "E:57014 Z:I")

	canceled, failed := r.connect(), make(chan error)
	go func() {
		_, err := canceled.Exec(t.Context(), build)
		failed <- err
	}()
	r.awaitWaitingDDL()
	r.cancel(canceled)
	if err := <-failed; code(err) != "57014" {
		t.Errorf("after a cancel request: %v", err)
	}

	r.cluster.Exec(0, "create database other")
	r.rawIn("other", "bench").do("create table t (n int)", "C:CREATE_TABLE Z:I")
	r.rawIn("other", "bench").do("create index concurrently on t (n)", "C:CREATE_INDEX Z:I")
	reporter.do("select count(*) from pg_index where indrelid = 'orders'::regclass", "T D:1 C:SELECT_1 Z:T")
}

// TestMissedConcurrentDDL is about a process that learns of a sibling's statement only while that runs.
func TestMissedConcurrentDDL(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	reporter := r.beginReport("place")
	announce := func(id uint64, stage DDLStage) string {
		reply, err := r.server.AnswerSibling(t.Context(), SiblingRequest{Cluster: r.server.name,
			Concurrent: &ConcurrentDDL{Database: "bench", ID: id, Stage: stage}})
		return fmt.Sprint(len(reply.Backends), err)
	}
	if got := announce(1, ddlWaits) + ", " + announce(2, ddlRuns); got != "1 <nil>, 0 <nil>" {
		t.Errorf("the replies were %s", got)
	}
	reporter.do("select count(*) from orders", "E:40001 Z:E")
	announce(1, ddlEnded)
	announce(2, ddlEnded)
	r.beginReport("place")
}

// TestLateAnnouncement is about a process that was frozen, so that its blocker begins after the statement has ended.
func TestLateAnnouncement(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	for id, inTime := range []bool{true, false} {
		reporter := r.beginReport("place")
		d := ConcurrentDDL{Database: "bench", ID: uint64(id + 1), Stage: ddlBegins, Backend: 1}
		reply, _ := r.server.AnswerSibling(t.Context(), SiblingRequest{Cluster: r.server.name, Concurrent: &d})
		want := "E:40001 Z:E"
		if inTime {
			d.Ready, want = reply.Backends, "T D:200 C:SELECT_1 Z:T"
		}
		d.Stage = ddlEnded
		_, _ = r.server.AnswerSibling(t.Context(), SiblingRequest{Cluster: r.server.name, Concurrent: &d})
		reporter.do("select count(*) from orders", want)
		reporter.do("rollback", "C:ROLLBACK Z:I")
	}
}

// TestConcurrentDDLWaitsOnlyAsOnPrimary runs DDL beside sessions on the standby for which PostgreSQL would not wait.
func TestConcurrentDDLWaitsOnlyAsOnPrimary(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	migration := r.raw("options", "-c lock_timeout=30s")
	const count = whereRead + ", count(*) from orders"
	pgtest.Step(t, "report on another table", func(t *testing.T) {
		reporter := r.beginReport("place")
		migration.do("create index concurrently if not exists by_id on orders (id)", "C:CREATE_INDEX Z:I")
		migration.do("create index concurrently on missing (id)", "E:42P01 Z:I")
		migration.do("drop index concurrently if exists missing", "C:DROP_INDEX Z:I")
		migration.send(mStatements("set lock_timeout = '30s'; drop index concurrently by_id"))
		migration.want(1, "1 2 C:SET 1 2 E:25001 Z:I")
		migration.do("begin; lock orders", "C:BEGIN C:LOCK_TABLE Z:T")
		migration.send(mStatements("commit; drop index concurrently public.by_id"))
		migration.want(1, "1 2 C:COMMIT 1 2 C:DROP_INDEX Z:I")
		if pgtest.Major(t) >= 14 {
			migration.do("alter table months detach partition february concurrently", "C:ALTER_TABLE Z:I")
		}
		reporter.do(count, "T D:standby,200 C:SELECT_1 Z:T")
		reporter.do("commit", "C:COMMIT Z:I")
	})
	pgtest.Step(t, "idle after Describe", func(t *testing.T) {
		c := r.beginReport("place")
		c.do("commit", "C:COMMIT Z:I")
		c.send(concat(mParse("find", "select one from place"), mDescribe('S', "find"), mFlush()))
		c.until('T')
		migration.do("create index concurrently on orders (customer)", "C:CREATE_INDEX Z:I")
		c.send(concat(mRun("find"), mSync()))
		c.want(1, "2 D:1 C:SELECT_1 Z:I")
	})
	pgtest.Step(t, "idle without a snapshot", func(t *testing.T) {
		c := r.raw("options", "-c pgherd.route=standby")
		await(t, func() bool {
			c.firstValue("rollback")
			c.firstValue("begin read only")
			return c.firstValue(whereRead+", now() from orders limit 1") == "standby"
		})
		migration.do("create index concurrently on orders (paid)", "C:CREATE_INDEX Z:I")
		c.do(count, "T D:standby,200 C:SELECT_1 Z:T")
		r.server.cluster.concurrent.Record("bench", 1, time.Now().Add(time.Hour))
		r.server.cluster.proofs.Add("bench")
		standbyReads{r.server}.Restrict(t.Context(), standbyReads{r.server}.Reads(t.Context(), "bench"))
		c.do("select count_orders()", "E:40001 Z:E")
	})
}

// TestUnprotectedReportsFail has the cases in which DDL cannot go on waiting for a report.
func TestUnprotectedReportsFail(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	migration := r.raw()
	const build = "create index concurrently on orders (customer)"
	pgtest.Step(t, "blocker terminated", func(t *testing.T) {
		reporter := r.beginReport("place")
		migration.send(mQuery(build))
		r.awaitWaitingDDL()
		r.cluster.Exec(0, "select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'pgherd standby reads'")
		migration.want(1, "C:CREATE_INDEX Z:I")
		reporter.send(mQuery("select count(*) from orders"))
		if _, body, _ := reporter.frame(); !strings.Contains(wire.ParseError(body).Message, "CONCURRENTLY could not wait") {
			t.Errorf("the report got %q", body)
		}
		reporter.want(1, "Z:E")
	})
	pgtest.Step(t, "deadlock across nodes", func(t *testing.T) {
		reporter, locker := r.beginReport("place"), r.direct()
		migration.send(mQuery(build))
		r.awaitWaitingDDL()
		locker.do("begin; lock months", "C:BEGIN C:LOCK_TABLE Z:T")
		r.cluster.Exec(0, "update place set one = 1") // The commit takes the lock to the standby.
		r.awaitCaughtUp()
		locker.send(mQuery("lock orders; commit"))
		reporter.do("table months", "E:40001 Z:E")
		migration.want(1, "C:CREATE_INDEX Z:I")
		locker.want(1, "C:LOCK_TABLE C:COMMIT Z:I")
	})
}

// TestIndexBuildWithoutAnnouncements is about a build whose pgherd process has died.
func TestIndexBuildWithoutAnnouncements(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	c, writer, migration, tracker := r.raw(), r.direct(), r.direct(), &r.server.cluster.concurrent
	r.server.monitor = r.cluster.Credentials
	const late = whereRead + ", count_orders()"
	for name, learn := range map[string]func(){
		"after a start":         func() { tracker.Doubt(time.Now()) },
		"after a sibling's end": func() { tracker.Record("bench", 1, time.Now()) },
	} {
		writer.do("begin; update orders set paid = true where id = 1", "C:BEGIN C:UPDATE_1 Z:T")
		migration.send(mQuery("create index concurrently on orders (customer)"))
		r.awaitBlockedOnPrimary()
		learn()
		learned := time.Now()
		await(t, func() bool { return !tracker.Overdue(learned) })
		if _, ended := tracker.Exposed("bench", r.topology, time.Now()); ended || c.firstValue(late) != "primary" {
			t.Errorf("%s, the build counts as finished", name)
		}
		writer.do("commit", "C:COMMIT Z:I")
		migration.want(1, "C:CREATE_INDEX Z:I")
		await(t, func() bool { return c.firstValue(late) == "standby" })
	}
}
