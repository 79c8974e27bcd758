package server

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/server/catalog"
)

// fakePromises is a member that must warn before each write while bound is set. A warning lasts until the test confirms it.
type fakePromises struct {
	bound           atomic.Bool
	writes, writers atomic.Int32
	confirmed       chan struct{}
	since           atomic.Pointer[time.Time]
}

func (p *fakePromises) QuietSince(time.Time) (time.Time, bool) { return *p.since.Load(), true }
func (p *fakePromises) NoteRead(bool)                          {}
func (p *fakePromises) BeginWrite() bool {
	p.writes.Add(1)
	p.writers.Add(1)
	return p.bound.Load()
}
func (p *fakePromises) Warn()           { <-p.confirmed }
func (p *fakePromises) EndWrite()       { p.writers.Add(-1) }
func (p *fakePromises) Suspend() func() { return func() {} }

// TestWriteWaitsForWarning checks when a session counts as a writer, and that its write does not overtake the warning.
func TestWriteWaitsForWarning(t *testing.T) {
	t.Parallel()
	p := &fakePromises{confirmed: make(chan struct{})}
	defer close(p.confirmed)
	p.since.Store(new(time.Now()))
	r := newRig(t, withStandbys(1), func(s *rigConfig) {
		s.Auth, s.Shared, s.promises, s.Routing.CatchupWait = config.AuthTrust, true, p, 100*time.Millisecond
	})
	r.cluster.Exec(0, "create table t (n int)")
	r.awaitCaughtUp()
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	r.awaitFirstCatalog()
	c, direct := r.raw("pgherd.route", "primary"), r.cluster.Conn(0)
	begin := func(sql string) {
		c.send(mQuery(sql))
		r.awaitExchange(func(ex *exchange) bool { return ex.progress.warning })
	}
	wantWriters := func(n int32) {
		t.Helper()
		await(t, func() bool { return p.writers.Load() == n })
	}

	for _, healthCheck := range []string{"", "select 1", "select count(*) from t", "show transaction_read_only", "select now(), version()",
		"select pg_is_in_recovery()", "begin; select 1; commit", "set application_name = 'x'",
		"select count(*) from pg_stat_activity"} {
		c.send(mQuery(healthCheck))
		if c.until('Z'); p.writes.Swap(0) != 0 {
			t.Errorf("%q counts as a write", healthCheck)
		}
	}
	p.bound.Store(true)

	begin("insert into t values (1)")
	if n := query[int](t, direct, "select count(*) from t"); n != 0 {
		t.Error("the write has overtaken the warning")
	}
	p.confirmed <- struct{}{}
	c.want(1, "C:INSERT_0_1 Z:I")
	wantWriters(0)

	begin("begin; create temp table pin (); insert into t values (2)")
	p.confirmed <- struct{}{}
	c.until('Z')
	c.do("select 1", "T D:1 C:SELECT_1 Z:T")
	wantWriters(1)
	c.do("commit", "C:COMMIT Z:I")
	wantWriters(0)

	begin("insert into t values (3)")
	r.server.Cancel(c.pid, c.secret)
	r.awaitExchange(func(ex *exchange) bool { return len(ex.heldCancels) == 1 })
	if _, err := r.server.AnswerSibling(t.Context(), SiblingRequest{Cluster: config.DefaultCluster, Terminate: c.pid}); err != nil {
		t.Fatal(err)
	}
	r.awaitExchange(func(ex *exchange) bool { return ex.session.terminateErr != nil })
	p.confirmed <- struct{}{}
	wantWriters(0)
}

// TestReadAfterOthersBecameQuiet checks that a read relies on no poll from before the other members' last write.
func TestReadAfterOthersBecameQuiet(t *testing.T) {
	t.Parallel()
	p := &fakePromises{}
	r := standbyRig(t, func(s *rigConfig) { s.Shared, s.promises, s.Routing.CatchupWait = true, p, 100*time.Millisecond })
	p.since.Store(new(time.Now()))
	const read = "/*pgherd: standby*/ select count(*) from t"
	before, after, direct := r.connect(), r.raw(), r.cluster.Conn(0)
	await(t, func() bool { return query[bool](t, before, "/*pgherd: standby*/ select standby from place") })
	r.polling.Lock() // A poll that happened to follow the write would hide the fault.
	defer r.polling.Unlock()
	r.cluster.PauseReplay(1)
	mustExec(t, direct, "insert into t values ('late')")
	p.since.Store(new(time.Now()))
	after.do(read, "T D:1 C:SELECT_1 Z:I")
}

// TestWriteOnPromotedStandby checks that other sessions and members learn of a write on a server connection that was leased
// while its node was a standby.
func TestWriteOnPromotedStandby(t *testing.T) {
	t.Parallel()
	p := &fakePromises{}
	p.since.Store(new(time.Now()))
	r := newRig(t, withStandbys(1), func(s *rigConfig) { s.Auth, s.promises = config.AuthTrust, p })
	r.cluster.Exec(0, "create table t (n int)")
	r.awaitCaughtUp()
	c := r.raw("pgherd.route", "standby", "pgherd.consistency", "eventual")
	c.do("begin read only", "C:BEGIN Z:T")
	c.do("savepoint a", "C:SAVEPOINT Z:T")
	c.do("select pg_is_in_recovery()", "T D:t C:SELECT_1 Z:T")
	r.cluster.Exec(1, "select pg_promote()")
	r.publish(1)
	began, tracker := time.Now(), r.server.cluster.writes
	c.do("commit; insert into t values (1)", "C:COMMIT C:INSERT_0_1 Z:I")
	if _, pollAfter := tracker.Before(tracker.Newest()); pollAfter.Before(began) || p.writes.Load() == 0 {
		t.Errorf("reads need a poll after %v instead of %v; the fleet knows of %d writes", pollAfter, began, p.writes.Load())
	}
}
