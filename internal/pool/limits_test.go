package pool

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
)

// setLimits gives all pools of the fixture the same limits.
func (b *fixture) setLimits(l Limits, retry time.Duration) {
	c := *b.pools.config()
	c.Limits, c.LoginRetry = func(Key) Limits { return l }, retry
	b.pools.Configure(c)
}

func (b *fixture) poolOf(user string) *Pool { return b.pools.Pool(Key{0, "db", user}) }

func openOf(p *Pool) int {
	open, _, _, _ := countsOf(p)
	return open
}

// assertCountsAgree checks that the shared limits count exactly the connections that the pools have
// open.
func (b *fixture) assertCountsAgree() {
	b.Helper()
	b.await("the connection counts to agree", func() bool {
		open := 0
		for _, p := range b.pools.all() {
			open += openOf(p)
		}
		b.pools.shared.mu.Lock()
		defer b.pools.shared.mu.Unlock()
		return b.pools.shared.open[limitScope{0, "db", ""}] == open
	})
}

// TestGrowth checks that connections are opened one at a time, so that short transactions share a few.
// If none is released, every waiter gets a new connection at once.
func TestGrowth(t *testing.T) {
	b := newFixture(t, 10, 1)
	dials := func(n int) {
		t.Helper()
		hold := make(chan struct{})
		b.node.set(nil, hold)
		before := b.node.count(&b.node.logins)
		for range 5 {
			b.startClient(0)
		}
		b.await("a login", func() bool { return b.node.count(&b.node.logins) > before })
		if open, _, _, _ := b.counts(); open != n {
			t.Errorf("%d connections are open or being made, want %d", open, n)
		}
		b.node.set(nil, nil)
		close(hold)
		b.await("all clients to be served", func() bool { _, _, _, waiters := b.counts(); return waiters == 0 })
	}
	dials(1) // The duration of transactions is not known yet.
	dials(10)
}

// TestLimitEvictsIdle checks that when a database is at its limit, a pool takes the slot of the
// connection that has been idle longest in another pool.
func TestLimitEvictsIdle(t *testing.T) {
	b := newFixture(t, 5, 2)
	b.setLimits(Limits{Size: 5, MaxDatabase: 2}, 0)
	older, newer, third := b.poolOf("a"), b.poolOf("b"), b.poolOf("c")
	b.release(b.awaitConn(b.startClientOf(older, 0)))
	b.pools.ticks.Add(1)
	b.release(b.awaitConn(b.startClientOf(newer, 1)))
	s := b.awaitConn(b.startClientOf(third, 0))
	if openOf(older) != 0 || openOf(newer) != 1 {
		t.Errorf("open: %d of the older, %d of the newer", openOf(older), openOf(newer))
	}
	b.release(s)
	b.assertCountsAgree()
}

// TestFullNode checks that when a node has no free connection, an idle connection is closed to admit
// another user, and that idle connections are soon closed to leave room for clients that bypass pgherd.
func TestFullNode(t *testing.T) {
	b := newFixture(t, 5, 2)
	b.node.mu.Lock()
	b.node.slots = make(chan struct{}, 2)
	b.node.mu.Unlock()
	idle, busy, late := b.poolOf("a"), b.poolOf("b"), b.poolOf("c")
	b.release(b.awaitConn(b.startClientOf(idle, 0)))
	s := b.awaitConn(b.startClientOf(busy, 1))
	b.release(b.awaitConn(b.startClientOf(late, 0)))
	if openOf(idle) != 0 || openOf(busy) != 1 {
		t.Errorf("open: %d of the idle one, %d of the busy one", openOf(idle), openOf(busy))
	}
	b.release(s)
	b.pools.reapOnce(b.pools.ticks.Add(3))
	b.await("idle connections to end", func() bool { return openOf(busy)+openOf(late) == 0 })
	b.assertCountsAgree()
}

// TestSlowBackendExit checks that a login waits for the slot of a connection that was closed for it, but not
// forever, and not at all if none was closed.
func TestSlowBackendExit(t *testing.T) {
	for _, c := range []struct {
		name             string
		idle             bool
		exitAt, refusals int // The backend exits once exitAt logins have been refused.
	}{
		{"late exit", true, 2, 0},
		{"no exit", true, 0, 6},
		{"nothing to close", false, 0, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b, exited := newFixture(t, 5, 1), make(chan struct{})
			exit := sync.OnceFunc(func() { close(exited) })
			defer exit()
			b.node.mu.Lock()
			b.node.slots, b.node.exit = make(chan struct{}, 1), exited
			b.node.mu.Unlock()
			if held := b.awaitConn(b.startClientOf(b.poolOf("a"), 0)); c.idle {
				b.release(held)
			} else {
				defer b.release(held)
			}
			result := make(chan error, 1)
			go func() {
				in, err := b.pools.login(t.Context(), Key{0, "db", "b"})
				if err == nil {
					in.close()
				}
				result <- err
			}()
			later := func() int { return b.node.count(&b.node.logins) - 1 }
			if c.exitAt > 0 {
				b.await("the refusals", func() bool { return later() >= c.exitAt })
				exit()
			}
			if err := <-result; (err != nil) != (c.refusals > 0) || (err != nil && later() != c.refusals) {
				t.Errorf("after %d logins: %v", later(), err)
			}
		})
	}
}

// TestLimitIsFirstComeFirstServed checks that a freed slot goes to the client that has waited longest,
// in whichever pool it waits.
func TestLimitIsFirstComeFirstServed(t *testing.T) {
	for _, limits := range []Limits{{Size: 5, MaxDatabase: 1}, {Size: 5, MaxDatabase: 1, MaxUser: 1}} {
		b := newFixture(t, 5, 2)
		b.setLimits(limits, 0)
		one, two := b.poolOf("a"), b.poolOf("b")
		held := b.awaitConn(b.startClientOf(one, 0))
		first, second, third := b.startClientOf(two, 1), b.startClientOf(one, 0), b.startClientOf(two, 0)
		b.assertWaiting(first)
		b.release(held)
		held = b.awaitConn(first)
		b.assertWaiting(second)
		b.release(held)
		held = b.awaitConn(second)
		b.assertWaiting(third)
		b.discard(held)
		b.release(b.awaitConn(third))
		b.assertCountsAgree()
	}
}

// TestLimitIgnoresCanceledWaiter checks that a waiter that gives up does not keep other clients from
// getting connections.
func TestLimitIgnoresCanceledWaiter(t *testing.T) {
	b := newFixture(t, 5, 1)
	b.setLimits(Limits{Size: 5, MaxUser: 1}, 0)
	one := b.pools.Pool(Key{0, "x", "u"})
	two := b.pools.Pool(Key{0, "y", "u"})
	held := b.awaitConn(b.startClientOf(one, 0))
	canceled := b.startClientOf(two, 0)
	canceled.giveUp()
	b.awaitErr(canceled)
	next := b.startClientOf(one, 0)
	b.release(held)
	b.release(b.awaitConn(next))
	b.release(b.awaitConn(b.startClientOf(two, 0)))
	b.release(b.awaitConn(b.startClientOf(one, 0)))
}

// TestLimitWakesWaiters checks that raising a limit, or a failed connection attempt, wakes the clients
// that the limit had blocked.
func TestLimitWakesWaiters(t *testing.T) {
	b := newFixture(t, 5, 1)
	b.setLimits(Limits{Size: 5, MaxDatabase: 1}, 0)
	held := b.awaitConn(b.startClientOf(b.poolOf("a"), 0))
	waiting := b.startClientOf(b.poolOf("b"), 0)
	b.assertWaiting(waiting)
	b.setLimits(Limits{Size: 5, MaxDatabase: 2}, 0)
	b.release(b.awaitConn(waiting))
	b.release(held)

	b.pools.Retire(0)
	b.await("all to be closed", func() bool { return openOf(b.poolOf("a"))+openOf(b.poolOf("b")) == 0 })
	b.setLimits(Limits{Size: 5, MaxDatabase: 1}, 0)
	hold := make(chan struct{})
	b.node.set(wire.Fatalf("28P01", "no"), hold)
	failing := b.startClientOf(b.poolOf("a"), 0)
	waiting = b.startClientOf(b.poolOf("b"), 0)
	b.await("the login", func() bool { return b.node.count(&b.node.logins) == 3 })
	b.node.set(nil, nil)
	close(hold)
	if err := b.awaitErr(failing); err == nil {
		t.Error("no error")
	}
	b.release(b.awaitConn(waiting))
	b.assertCountsAgree()
}

// TestLimitUnderStress checks that no wakeup is lost when pools on two loops compete for two slots.
func TestLimitUnderStress(t *testing.T) {
	b := newFixture(t, 5, 2)
	b.setLimits(Limits{Size: 5, MaxDatabase: 2}, 0)
	var wg sync.WaitGroup
	for i := range 12 {
		p, loop := b.poolOf(string(rune('a'+i%4))), b.group.Loops()[i%2]
		wg.Add(1)
		loop.Post(func() { loop.Go(func(task *reactor.Task) { defer wg.Done(); work(t, p, task, 25) }) })
	}
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatalf("clients are still waiting: %+v", b.pools.shared.blocked)
	}
	b.assertCountsAgree()
}

// work acquires and releases a connection n times, and occasionally discards one.
func work(t *testing.T, p *Pool, task *reactor.Task, n int) {
	for i := range n {
		s := p.TryAcquire(task.Loop())
		if s == nil {
			w := p.Enqueue(task, nil, Ordinary)
			for !w.Done() {
				task.Wait(time.Time{})
			}
			var err error
			if s, err = w.Result(); err != nil {
				t.Error(err)
				return
			}
		}
		if i%7 == 3 {
			p.Discard(s)
		} else {
			p.Release(s)
		}
	}
}

// TestReserve checks that the reserve is used only for clients that have waited long enough.
func TestReserve(t *testing.T) {
	b := newFixture(t, 1, 1)
	b.setLimits(Limits{Size: 1, ReserveSize: 1, ReserveTimeout: 5 * time.Second}, 0)
	held := b.awaitConn(b.startClient(0))
	waiting := b.startClient(0)
	b.pools.ticks.Store(4)
	b.pools.reapOnce(4)
	b.assertWaiting(waiting)
	b.pools.ticks.Store(5)
	b.pools.reapOnce(5)
	extra := b.awaitConn(waiting)
	late := b.startClient(0)
	b.assertWaiting(late)
	b.release(extra)
	b.release(b.awaitConn(late))
	b.release(held)
}

// TestMinSize checks that a pool in use keeps its minimum size and closes the other idle connections.
func TestMinSize(t *testing.T) {
	b := newFixture(t, 5, 1)
	b.setLimits(Limits{Size: 5, MinSize: 2}, 0)
	b.pools.reapOnce(1)
	if n := b.node.count(&b.node.logins); n != 0 {
		t.Errorf("%d connections before the first client", n)
	}
	b.release(b.awaitConn(b.startClient(0)))
	b.pools.reapOnce(1)
	b.await("two connections", func() bool { open, _, idle, _ := b.counts(); return open == 2 && idle == 2 })
	b.release(b.awaitConn(b.startClient(0)))
	b.pools.reapOnce(5000)
	if open, _, idle, _ := b.counts(); open != 2 || idle != 2 {
		t.Errorf("open %d, idle %d; want 2 of each", open, idle)
	}
	b.pools.Retire(0)
	b.await("all connections to be closed", func() bool { open, _, _, _ := b.counts(); return open == 0 })
	b.pools.reapOnce(5001)
	if open, _, _, _ := b.counts(); open != 0 {
		t.Error("connections were opened to a retired node")
	}
}

// TestLifetime checks that a connection past its lifetime is replaced, whether or not it is idle.
func TestLifetime(t *testing.T) {
	b := newFixture(t, 1, 1)
	b.setLimits(Limits{Size: 1, Lifetime: 10 * time.Second}, 0)
	s := b.awaitConn(b.startClient(0))
	if s.expiresAt < 9 || s.expiresAt > 10 {
		t.Errorf("expires at %d, want 9 to 10", s.expiresAt)
	}
	b.pools.ticks.Store(11)
	waiting := b.startClient(0)
	b.release(s)
	next := b.awaitConn(waiting)
	if next == s {
		t.Error("the expired connection was reused")
	}
	b.release(next)
	b.pools.ticks.Store(30)
	b.pools.reapOnce(30)
	b.await("the idle one to be closed", func() bool { open, _, _, _ := b.counts(); return open == 0 })
}

// TestLoginRetry checks that a login failure is returned to later clients without contacting the node
// again.
func TestLoginRetry(t *testing.T) {
	b := newFixture(t, 3, 1)
	b.setLimits(Limits{Size: 3}, 15*time.Second)
	b.node.set(wire.Fatalf("28P01", "password authentication failed"), nil)
	for range 3 {
		var serverErr *wire.Error
		if err := b.awaitErr(b.startClient(0)); !errors.As(err, &serverErr) || serverErr.Code != "28P01" {
			t.Errorf("got %v", err)
		}
	}
	if n := b.node.count(&b.node.logins); n != 1 {
		t.Errorf("the node was asked %d times", n)
	}
	b.node.set(nil, nil)
	b.pools.ticks.Store(15)
	b.release(b.awaitConn(b.startClient(0)))
}

// TestUnreachableIsTriedOnce checks that only one connection attempt at a time is made to an
// unreachable node.
func TestUnreachableIsTriedOnce(t *testing.T) {
	b := newFixture(t, 5, 1)
	b.node.set(wire.Fatalf("57P03", "starting up"), nil)
	b.awaitErr(b.startClient(0))
	hold := make(chan struct{})
	b.node.set(nil, hold)
	clients := []*client{b.startClient(0), b.startClient(0), b.startClient(0)}
	b.await("a login", func() bool { return b.node.count(&b.node.logins) == 2 })
	if open, _, _, _ := b.counts(); open != 1 {
		t.Errorf("%d connections are being made", open)
	}
	close(hold)
	for _, c := range clients {
		defer b.release(b.awaitConn(c))
	}
}
