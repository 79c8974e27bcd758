package pool

import (
	"errors"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
)

// newAdaptiveFixture returns a fixture with adaptive admission and more idle connections than the
// initial limit, which it also returns.
func newAdaptiveFixture(t *testing.T) (b *fixture, limit int) {
	b = newFixture(t, 20, 1)
	var all []*Conn
	for range 12 {
		all = append(all, b.awaitConn(b.startClient(0)))
	}
	for _, s := range all {
		b.release(s)
	}
	b.setLimits(Limits{Size: 20, Adaptive: true}, 0)
	l := b.group.Loops()[0]
	b.runOn(l, func() { limit = b.pool.admissionQueue(l, Ordinary).limiter.limit.Max() })
	if limit == 0 || limit >= len(all) {
		t.Fatalf("the initial limit is %d", limit)
	}
	return b, limit
}

// acquireN acquires n connections within one iteration of the loop.
func (b *fixture) acquireN(n int) (all []*Conn) {
	for range n {
		s := b.pool.TryAcquire(b.group.Loops()[0])
		if s == nil {
			b.Errorf("acquired only %d of %d connections", len(all), n)
			break
		}
		all = append(all, s)
	}
	return all
}

// TestAdmission checks that the limit applies even when connections are idle, that waiters are admitted
// in order, and that no new client overtakes them.
func TestAdmission(t *testing.T) {
	b, limit := newAdaptiveFixture(t)
	l := b.group.Loops()[0]
	b.runOn(l, func() {
		l.Go(func(task *reactor.Task) {
			all := b.acquireN(limit)
			if b.pool.TryAcquire(l) != nil {
				t.Error("more clients than the limit were admitted")
			}
			queue := []*Waiter{b.pool.Enqueue(task, nil, Ordinary), b.pool.Enqueue(task, nil, Ordinary), b.pool.Enqueue(task, nil, Ordinary)}
			queue[0].Cancel()
			b.pool.Release(all[0])
			if b.pool.TryAcquire(l) != nil || !queue[1].Done() || queue[2].Done() {
				t.Error("a client other than the first waiter was admitted")
			}
			b.pool.Discard(all[1])
			if !queue[2].Done() {
				t.Error("discarding a connection admitted no waiter")
			}
			for _, w := range queue[1:] {
				if s, err := w.Result(); err != nil {
					t.Error(err)
				} else {
					b.pool.Release(s)
				}
			}
			for _, s := range all[2:] {
				b.pool.Release(s)
			}
			if h := b.pool.admissionQueue(l, Ordinary).limiter; h.permits != 0 || h.recent != [2]int{} || h.waiting != 0 {
				t.Errorf("%d permits are left, %d of them recent, and %d clients wait", h.permits, h.recent, h.waiting)
			}
		})
	})
}

// TestAdmissionIgnoresLongTransactions checks that clients that hold their connections do not block
// others for long, because the holders may be waiting for those others.
func TestAdmissionIgnoresLongTransactions(t *testing.T) {
	b, limit := newAdaptiveFixture(t)
	var held []*Conn
	b.runOn(b.group.Loops()[0], func() { held = b.acquireN(limit) })
	for range 2 * limit {
		if len(held) < 20 {
			held = append(held, b.awaitConn(b.startClient(0)))
		}
	}
	for _, s := range held {
		b.release(s)
	}
}

// TestAdmissionAfterAStall checks that when no transaction ends, all queued clients are admitted
// together, not one limit's worth at a time.
func TestAdmissionAfterAStall(t *testing.T) {
	b, limit := newAdaptiveFixture(t)
	l := b.group.Loops()[0]
	queued := make(chan int, 1)
	b.runOn(l, func() {
		l.Go(func(task *reactor.Task) {
			b.acquireN(limit)
			b.pool.setLimits(Limits{Size: 10 * limit, Adaptive: true})
			var waiters []*Waiter
			for range limit + 4 { // Four of these find an idle connection.
				waiters = append(waiters, b.pool.Enqueue(task, nil, Ordinary))
			}
			for !waiters[0].Done() {
				task.Wait(time.Time{})
			}
			queued <- b.pool.admissionQueue(l, Ordinary).waiters.len()
			for _, w := range waiters {
				w.Cancel()
			}
		})
	})
	if n := <-queued; n != 0 {
		t.Errorf("%d clients are still queued behind transactions that only wait", n)
	}
}

// TestAdmissionEndsWhenNodeIsRetired checks that queued clients get ErrRetired when their node goes out
// of use.
func TestAdmissionEndsWhenNodeIsRetired(t *testing.T) {
	b, limit := newAdaptiveFixture(t)
	l := b.group.Loops()[0]
	got := make(chan error, 1)
	b.runOn(l, func() {
		l.Go(func(task *reactor.Task) {
			b.acquireN(limit)
			w := b.pool.Enqueue(task, nil, Ordinary)
			b.pools.Retire(0)
			for !w.Done() {
				task.Wait(time.Time{})
			}
			_, err := w.Result()
			got <- err
		})
	})
	if err := <-got; !errors.Is(err, ErrRetired) {
		t.Errorf("got %v", err)
	}
}
