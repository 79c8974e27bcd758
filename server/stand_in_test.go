package server

import (
	"testing"
	"time"
)

// TestWritesKeepTheirShare checks that a write does not wait behind all reads that fall back to the primary, and that
// those which wait return to a standby that has caught up.
func TestWritesKeepTheirShare(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create table t (a int); create table slow as select 1 as a", withStandbys(1), withPoolSize(4))
	r.reconfigure(func(c *rigConfig) { c.Routing.CatchupWait = time.Millisecond })
	r.cluster.PauseReplay(1)
	writer, admin := r.raw(), r.cluster.Conn(0)
	writer.do("insert into t values (1)", "C:INSERT_0_1 Z:I")

	// No connection is kept free, so an application can use the whole pool.
	var blocks []*rawClient
	for range 4 {
		c := r.raw()
		c.do("begin", begun)
		c.do("table t", "T D:1 C:SELECT_1 Z:T")
		blocks = append(blocks, c)
	}
	for _, c := range blocks {
		c.do("commit", committed)
	}

	const sleepers = "from pg_stat_activity where wait_event = 'PgSleep' and query like '%as report'"
	awaitSleepers := func() {
		await(t, func() bool { return query[int](t, admin, "select count(*) "+sleepers) == 4 })
	}
	for range 4 {
		r.raw().send(mQuery("select pg_sleep(600) as report"))
	}
	awaitSleepers()
	defer mustExec(t, admin, "select pg_cancel_backend(pid) "+sleepers)
	r.raw().send(mQuery("select pg_sleep(600) as report"))
	await(t, func() bool { return r.queued() == 1 })
	writer.send(mQuery("insert into t values (2)"))
	await(t, func() bool { return r.queued() == 2 })
	mustExec(t, admin, "select pg_cancel_backend(min(pid)) "+sleepers)
	writer.want(1, "C:INSERT_0_1 Z:I")
	awaitSleepers()

	for _, c := range blocks {
		c.send(mQuery("table slow"))
	}
	await(t, func() bool { return r.queued() == len(blocks) })
	before := r.server.Selects(1)
	r.cluster.ResumeReplay(1)
	for _, c := range blocks {
		c.want(1, "T D:1 C:SELECT_1 Z:I")
	}
	if n := r.server.Selects(1) - before; n != uint64(len(blocks)) {
		t.Errorf("the standby has served %d of the waiting reads", n)
	}
}
