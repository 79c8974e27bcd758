package server

import (
	"context"
	"errors"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/notify"
)

// wantSilence checks that the client receives nothing for a moment.
func (c *rawClient) wantSilence() {
	c.t.Helper()
	_ = c.conn.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if n, err := c.conn.Read(make([]byte, 1)); n > 0 || err == nil {
		c.t.Errorf("got something while suspended: %v", err)
	}
}

// suspendRig returns a rig with two event loops and two server connections.
func suspendRig(t *testing.T, timeout time.Duration) *rig {
	return newRig(t, func(c *rigConfig) {
		trust(c)
		c.pools.Size, c.Pool.SuspendTimeout, c.loops = 2, timeout, 2
	})
}

// TestSuspendHoldsAllClients checks that SUSPEND holds clients in every state while the node keeps
// working, and that no request or reply is lost.
func TestSuspendHoldsAllClients(t *testing.T) {
	t.Parallel()
	r := suspendRig(t, 5*time.Second)
	idle, inside, working, waiting, halfway := r.raw(), r.raw(), r.raw(), r.raw(), r.raw()
	inside.do("begin; create temp table x (a int)", "C:BEGIN C:CREATE_TABLE Z:T")
	blocker := r.cluster.Conn(0)
	mustExec(t, blocker, "select pg_advisory_lock(1)")
	working.send(mQuery("select 'worked', pg_advisory_xact_lock(1)"))
	await(t, func() bool { return r.busyBackends("'worked'") == 1 })
	waiting.send(mQuery("select 'waited'"))
	await(t, func() bool { return r.queued() == 1 })
	request := mQuery("select 'whole'")
	halfway.send(request[:9])
	if dropped, err := r.server.Suspend(t.Context(), ""); dropped > 0 || err != nil || !r.server.Gate("").Suspended {
		t.Fatalf("%d dropped, %v", dropped, err)
	}
	idle.send(mQuery("select 'rested'"))
	inside.send(mQuery("select 'inside'"))
	halfway.send(request[9:])
	newcomer := make(chan *rawClient, 1)
	go func() { c := r.dialRaw(); newcomer <- c }()
	mustExec(t, blocker, "select pg_advisory_unlock(1)")
	await(t, func() bool { return r.busyBackends("'worked'") == 0 })
	for _, c := range []*rawClient{idle, inside, working, waiting, halfway} {
		c.wantSilence()
	}
	if _, err := r.server.Suspend(t.Context(), ""); !errors.Is(err, ErrSuspended) {
		t.Errorf("suspended twice: %v", err)
	}
	if !r.server.Resume("") {
		t.Error("nothing to resume")
	}
	for c, want := range map[*rawClient]string{inside: "inside", working: "worked,"} {
		if got := c.until('Z'); !strings.HasPrefix(got, "T D:"+want+" C:SELECT_1") {
			t.Errorf("%s: %s", want, got)
		}
	}
	inside.do("commit", "C:COMMIT Z:I")
	for c, want := range map[*rawClient]string{idle: "rested", waiting: "waited", halfway: "whole"} {
		if got := c.until('Z'); got != "T D:"+want+" C:SELECT_1 Z:I" {
			t.Errorf("%s: %s", want, got)
		}
	}
	c := <-newcomer
	c.login("bench", "bench", "bench")
	c.do("select 'new'", "T D:new C:SELECT_1 Z:I")
}

// blocked counts the clients that have output waiting because they do not read.
func (r *rig) blocked() (n int) {
	err := r.server.eachWorker(r.Context(), func(w *worker) {
		for c := range w.sessions {
			if c.exchange != nil && !c.exchange.output.Flushed() {
				n++
			}
		}
	})
	if err != nil {
		r.Error(err)
	}
	return n
}

// TestSuspendTimeout checks that suspend_timeout disconnects a client that does not read its reply, and
// no other client.
func TestSuspendTimeout(t *testing.T) {
	t.Parallel()
	r := suspendRig(t, 100*time.Millisecond)
	patient, notReading := r.raw(), r.raw()
	notReading.send(mQuery("select repeat('x', 1000) from generate_series(1, 100000)"))
	// As long as the client's socket has room, the session can be suspended like any other.
	await(t, func() bool {
		dropped, err := r.server.Suspend(t.Context(), "")
		if dropped > 1 || err != nil {
			t.Fatalf("%d dropped, %v", dropped, err)
		}
		if dropped == 0 {
			r.server.Resume("")
		}
		return dropped == 1
	})
	patient.send(mQuery("select 'patient'"))
	r.server.Resume("")
	if got := patient.until('Z'); got != "T D:patient C:SELECT_1 Z:I" {
		t.Error(got)
	}
	got := notReading.next()
	for got != "closed" && !strings.HasPrefix(got, "failed") && got[0] != 'C' { // The connection ends within a frame.
		got = notReading.next()
	}
	if got[0] == 'C' {
		t.Error("the disconnected client got its complete reply")
	}
}

// TestSuspendEncrypted checks that SUSPEND also holds TLS clients.
func TestSuspendEncrypted(t *testing.T) {
	t.Parallel()
	r := newTLSRig(t, certs.Require, certs.VerifyFull)
	c, err := pgx.Connect(t.Context(), r.secureDSN())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(context.Background())
	exec := func(sql string) error { _, err := c.Exec(t.Context(), sql); return err }
	if err := errors.Join(exec("begin"), exec("create table t (a int)")); err != nil {
		t.Fatal(err)
	}
	if _, err := r.server.Suspend(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- exec("commit") }()
	select {
	case err := <-done:
		t.Errorf("answered while suspended: %v", err)
	case <-time.After(50 * time.Millisecond):
		r.server.Resume("")
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// TestSuspendEndsWithLastAdmin checks that clients are resumed when the last administrator leaves the
// console.
func TestSuspendEndsWithLastAdmin(t *testing.T) {
	t.Parallel()
	r := suspendRig(t, time.Minute)
	c := r.raw()
	r.server.adminConsoles.Add(1)
	if _, err := r.server.Suspend(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	c.send(mQuery("select 1"))
	c.wantSilence()
	r.server.onAdminDisconnect()
	if got := c.until('Z'); got != "T D:1 C:SELECT_1 Z:I" {
		t.Error(got)
	}
	r.raw().do("select 2", "T D:2 C:SELECT_1 Z:I")
}

// TestSuspendCancelled checks that SUSPEND is undone when its context ends.
func TestSuspendCancelled(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := suspendRig(t, time.Minute)
	notReading := r.raw()
	notReading.send(mQuery("select repeat('x', 1000) from generate_series(1, 100000)"))
	var err error
	// As long as the client's socket has room, the session can be suspended like any other.
	await(t, func() bool {
		if r.blocked() != 1 {
			return false
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err = r.server.Suspend(ctx, ""); err == nil {
			r.server.Resume("")
		}
		return err != nil
	})
	if !errors.Is(err, context.DeadlineExceeded) || r.server.Gate("").Suspended {
		t.Errorf("suspended: %v, %v", r.server.Gate("").Suspended, err)
	}
	r.raw().do("select 1", "T D:1 C:SELECT_1 Z:I")
	if got := notReading.until('Z'); !strings.HasSuffix(got, "C:SELECT_100000 Z:I") {
		t.Error("the slow client has lost its answer")
	}
}

// TestSuspendDatabase checks that SUSPEND of a database holds only that database's clients, including
// those that connect later.
func TestSuspendDatabase(t *testing.T) {
	t.Parallel()
	r := suspendRig(t, time.Minute)
	here, elsewhere := r.raw(), r.raw("database", "postgres")
	if dropped, err := r.server.Suspend(t.Context(), "bench"); dropped > 0 || err != nil {
		t.Fatal(dropped, err)
	}
	later := r.raw()
	here.send(mQuery("select 1"))
	later.send(mQuery("select 2"))
	here.wantSilence()
	later.wantSilence()
	elsewhere.do("select 3", "T D:3 C:SELECT_1 Z:I")
	if _, err := r.server.Suspend(t.Context(), "bench"); !errors.Is(err, ErrSuspended) {
		t.Errorf("suspended twice: %v", err)
	}
	if _, err := r.server.Suspend(t.Context(), ""); err != nil {
		t.Error(err)
	}
	elsewhere.send(mQuery("select 4"))
	elsewhere.wantSilence()
	if !r.server.Resume("") || r.server.Resume("bench") {
		t.Error("RESUME without a database did not resume all databases")
	}
	for c, want := range map[*rawClient]string{here: "1", later: "2", elsewhere: "4"} {
		if got := c.until('Z'); got != "T D:"+want+" C:SELECT_1 Z:I" {
			t.Errorf("%s: %s", want, got)
		}
	}
}

// TestResumeDatabase checks that RESUME of a database undoes SUSPEND of that database.
func TestResumeDatabase(t *testing.T) {
	t.Parallel()
	r := suspendRig(t, time.Minute)
	c := r.raw()
	if _, err := r.server.Suspend(t.Context(), "bench"); err != nil {
		t.Fatal(err)
	}
	c.send(mQuery("select 1"))
	c.wantSilence()
	if r.server.Resume("postgres") || !r.server.Resume("bench") || r.server.Gate("bench").Suspended {
		t.Error("RESUME did not affect exactly the named database")
	}
	if got := c.until('Z'); got != "T D:1 C:SELECT_1 Z:I" {
		t.Error(got)
	}
}

// TestSuspendWhileReplyAwaitsListener suspends a session between the server's reply and the release of its connection.
// That connection must work afterwards.
func TestSuspendWhileReplyAwaitsListener(t *testing.T) {
	t.Parallel()
	r := suspendRig(t, time.Minute)
	c := r.raw()
	c.do("listen news", "C:LISTEN Z:I")
	c.do("begin; select 1", "C:BEGIN T D:1 C:SELECT_1 Z:T")
	listener := query[int](t, r.cluster.Conn(0), "select pid from pg_stat_activity where application_name = $1", notify.ApplicationName)
	if err := syscall.Kill(listener, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	c.send(mQuery("commit"))
	c.until('C')
	dropped, err := r.server.Suspend(t.Context(), "")
	if err = errors.Join(err, syscall.Kill(listener, syscall.SIGCONT)); err != nil || dropped > 0 {
		t.Fatalf("%d dropped, %v", dropped, err)
	}
	if got := c.until('Z'); got != "Z:I" {
		t.Fatal(got)
	}
	r.server.Resume("")
	c.do("select 2", "T D:2 C:SELECT_1 Z:I")
}

// TestSuspendWithUnsentRequest suspends a session that pgherd itself holds back. SUSPEND must not take it for a client
// that does not read.
func TestSuspendWithUnsentRequest(t *testing.T) {
	t.Parallel()
	p := &fakePromises{confirmed: make(chan struct{})}
	p.since.Store(new(time.Now()))
	r := singleNodeRig(t, func(c *rigConfig) { c.promises = p })
	c := r.raw()
	p.bound.Store(true)
	c.send(mQuery("insert into t values ('held')"))
	r.awaitExchange(func(ex *exchange) bool { return ex.progress.warning })
	var suspending sync.WaitGroup
	suspending.Go(func() {
		if dropped, err := r.server.Suspend(t.Context(), ""); dropped > 0 || err != nil {
			t.Errorf("%d dropped, %v", dropped, err)
		}
	})
	await(t, func() bool { return r.server.Gate("").Suspended })
	close(p.confirmed)
	suspending.Wait()
	if n := query[int](t, r.cluster.Conn(0), "select count(*) from t"); n != 0 {
		t.Error("the write has run during SUSPEND")
	}
	r.server.Resume("")
	c.want(1, "C:INSERT_0_1 Z:I")
}
