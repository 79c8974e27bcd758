package server

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// beginExport starts a plain SELECT on the standby that is too large for the sockets' buffers, and reads its first row.
func (r *rig) beginExport() *rawClient {
	c := r.raw()
	await(r.T, func() bool { return c.firstValue(whereRead+" from orders limit 1") == "standby" })
	c.send(mQuery(whereRead + ", repeat('x', 1000) from orders, generate_series(1, 200)"))
	c.next()
	if first := c.next(); !strings.HasPrefix(first, "D:standby,") {
		r.Fatalf("the export began with %.40s", first)
	}
	return c
}

func (c *rawClient) finishExport() {
	c.t.Helper()
	for {
		typ, body, err := c.frame()
		if typ == 'D' {
			continue
		}
		if got := describe(typ, body); got != "C:SELECT_40000" {
			c.t.Fatalf("the export ended with %s, %v", got, err)
		}
		c.want(1, "Z:I")
		return
	}
}

// TestDropWaitsForExport starts an export while the DDL is held up on the primary, beside a stream of short reads.
func TestDropWaitsForExport(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	var stopped atomic.Bool
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stopped.Store(true)
	for _, c := range []*rawClient{r.raw("options", "-c pgherd.consistency=eventual"), r.raw("options", "-c pgherd.consistency=eventual")} {
		await(t, func() bool { return c.firstValue(whereRead+" from orders limit 1") == "standby" })
		readers.Go(func() {
			for !stopped.Load() && !t.Failed() {
				if got := c.firstValue(whereRead + " from orders, pg_sleep(0.02) limit 1"); got == "none" {
					t.Error("a short read has failed")
				}
			}
		})
	}
	migration, writer := r.raw(), r.direct()
	primary, standby := r.cluster.Conn(0), r.cluster.Conn(1)
	for _, ddl := range []string{"reindex index concurrently by_id", "reindex schema concurrently public", "drop index concurrently by_id"} {
		writer.do("begin; update orders set paid = true where id = 1", "C:BEGIN C:UPDATE_1 Z:T")
		migration.send(mQuery(ddl))
		r.awaitBlockedOnPrimary()
		export := r.beginExport()
		const holds = `select exists (select from pg_stat_activity where application_name = 'pgherd standby reads'
			and state = 'idle in transaction' and xact_start < now() - interval '100 ms')`
		await(t, func() bool { return query[bool](t, primary, holds) })
		writer.do("commit", "C:COMMIT Z:I")
		backend := query[uint32](t, standby, "select pid from pg_stat_activity where state = 'active' and query ~ 'generate[_]series'")
		await(t, func() bool {
			waiter, _ := r.awaitWaitingDDL()
			return slices.Contains(waiter.BlockedBy, backend)
		})
		export.finishExport()
		if got := migration.until('Z'); strings.Contains(got, "E:") {
			t.Errorf("%s: %s", ddl, got)
		}
		migration.do("begin; lock orders nowait; rollback", "C:BEGIN C:LOCK_TABLE C:ROLLBACK Z:I")
	}
}

// TestNoLockOutlastsDrop has a blocker whose backends are slow to exit. The migration's next statement does not wait for
// locks, whether it is sent after the reply or before it.
func TestNoLockOutlastsDrop(t *testing.T) {
	t.Parallel()
	relay := &blockerRelay{exitDelay: 200 * time.Millisecond}
	relay.arm(noFault, 0)
	r := schemaRig(t, ordersSchema, withStandbys(1), withPoolSize(4), relay.beforeNodes(t))
	r.cluster.Set(1, "test.node", "standby")
	r.reconfigure(waitForStandby)
	const lock, locked = "begin; lock orders nowait; rollback", "C:BEGIN C:LOCK_TABLE C:ROLLBACK Z:I"
	migration := r.raw()
	for _, pipelined := range []bool{false, true} {
		migration.do("create index by_customer on orders (customer)", "C:CREATE_INDEX Z:I")
		export := r.beginExport()
		migration.send(mQuery("drop index concurrently by_customer"))
		if pipelined {
			migration.send(mQuery(lock))
		}
		r.awaitWaitingDDL()
		export.finishExport()
		migration.want(1, "C:DROP_INDEX Z:I")
		if !pipelined {
			migration.send(mQuery(lock))
		}
		migration.want(1, locked)
	}
}

// TestDropBesideOtherTables checks that nothing holds up a drop while the reads use other tables.
func TestDropBesideOtherTables(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	r.cluster.Exec(0, "create index by_one on place (one)")
	export := r.beginExport()
	r.raw("options", "-c lock_timeout=1").do("drop index concurrently by_one", "C:DROP_INDEX Z:I")
	export.finishExport()
}

// TestDetachLocksItsParent detaches a partition of a table that refers to itself, which takes an exclusive lock at the end.
func TestDetachLocksItsParent(t *testing.T) {
	t.Parallel()
	if pgtest.Major(t) < 14 {
		t.Skip("DETACH PARTITION CONCURRENTLY needs PostgreSQL 14")
	}
	r := ordersRig(t)
	r.cluster.Exec(0, "alter table months add primary key (n), add previous int references months")
	r.awaitCaughtUp()
	reporter, migration := r.beginReport("months"), r.raw()
	migration.send(mQuery("alter table months detach partition february concurrently"))
	r.awaitWaitingDDL()
	reporter.do("commit", "C:COMMIT Z:I")
	migration.want(1, "C:ALTER_TABLE Z:I")
	if log := r.log.String(); strings.Contains(log, "could not make concurrent DDL wait") {
		t.Errorf("the DDL has waited, but the log has %s", log)
	}
}

func (r *rig) awaitLockOfBlocker(table string) {
	conn := r.cluster.Conn(0)
	await(r.T, func() bool { return query[string](r.T, conn, lockedByBlockers) == table })
}

const lockedByBlockers = `select coalesce(string_agg(distinct relation::regclass::text, ' '), '')
	from pg_locks join pg_stat_activity using (pid) where application_name = 'pgherd standby reads' and relation >= 16384`

// TestDropLocksOneTable drops an index that every tenant has. The role of the report can name neither table, and the
// server has no XML functions.
func TestDropLocksOneTable(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	for _, tenant := range []string{"acme", `"Bölt"`} {
		r.cluster.Exec(0, fmt.Sprintf(`create schema %[1]s; create table %[1]s.items as select 1 as id;
			create index "é" on %[1]s.items (id)`, tenant))
	}
	r.cluster.Exec(0, `create role plain login password 'bench'; create view visible as table "Bölt".items;
		grant select on visible to plain; revoke execute on function table_to_xmlschema from public`)
	r.awaitCaughtUp()
	reporter := r.raw("user", "plain")
	await(t, func() bool {
		reporter.send(mQuery("rollback"), mQuery("begin isolation level repeatable read, read only"))
		reporter.replies(2)
		return reporter.firstValue(whereRead+" from visible") == "standby"
	})
	migration := r.raw("client_encoding", "LATIN1")
	migration.firstValue("select pg_advisory_lock(1), set_config('search_path', 'missing, \"B\xf6lt\", acme', false)")
	migration.send(mStatements("drop index concurrently \"\xe9\""))
	r.awaitWaitingDDL()
	r.awaitLockOfBlocker(`"Bölt".items`)
	r.raw().do("alter table acme.items add note text", "C:ALTER_TABLE Z:I")
	reporter.do("table visible; commit", "T D:1 C:SELECT_1 C:COMMIT Z:I")
	migration.want(1, "1 2 C:DROP_INDEX Z:I")

	// Without a lock, pgherd cannot know better than PostgreSQL why the statement fails.
	r.raw("user", "plain").do(`drop index concurrently acme."é"`, "E:42501 Z:I")
}

// TestQueuedDrops has two statements queue for one table, behind a job that has locked it.
func TestQueuedDrops(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	r.cluster.Exec(0, "create index by_customer on orders (customer)")
	r.awaitCaughtUp()
	reporter, job, first, second, primary := r.beginReport("place"), r.direct(), r.raw(), r.raw(), r.cluster.Conn(0)
	awaitQueued := func(n int) {
		const queued = "select count(*) from pg_locks where not granted and mode = 'ShareUpdateExclusiveLock'"
		await(t, func() bool { return query[int](t, primary, queued) == n })
	}
	job.do("begin; lock orders", "C:BEGIN C:LOCK_TABLE Z:T")
	r.raw("options", "-c lock_timeout=50").do("drop index concurrently by_id", "E:55P03 Z:I")
	first.send(mQuery("drop index concurrently by_id"))
	awaitQueued(1)
	second.send(mQuery("drop index concurrently by_customer"))
	awaitQueued(2)
	reporter.do("table place", "T D:1 C:SELECT_1 Z:T")
	job.do("commit", "C:COMMIT Z:I")
	first.want(1, "C:DROP_INDEX Z:I")
	second.want(1, "C:DROP_INDEX Z:I")
	reporter.do(whereRead+", count(*) from orders", "T D:standby,200 C:SELECT_1 Z:T")
	await(t, func() bool {
		return query[int](t, primary, "select count(*) from pg_stat_activity where application_name = 'pgherd standby reads'") == 0
	})
}

// TestReplaceIndexInOneBatch sends what JDBC makes of a migration file with two statements.
func TestReplaceIndexInOneBatch(t *testing.T) {
	t.Parallel()
	r := ordersRig(t)
	reporter, migration := r.beginReport("orders"), r.raw("options", "-c app.tenant=a")
	migration.send(mStatements("create index concurrently if not exists by_id on orders (id); drop index concurrently by_id"))
	r.awaitLockOfBlocker("orders")
	r.awaitWaitingDDL()
	reporter.do("select count(*) from orders; commit", "T D:200 C:SELECT_1 C:COMMIT Z:I")
	migration.want(1, "1 2 C:CREATE_INDEX 1 2 C:DROP_INDEX Z:I")
}
