package pool

import (
	"testing"

	"github.com/pgherd/pgherd/internal/reactor"
)

// TestHostIsShared checks that pools whose nodes are on the same host share that host's limit and are
// served in turn.
func TestHostIsShared(t *testing.T) {
	b, limit := newAdaptiveFixture(t)
	l := b.group.Loops()[0]
	other := b.pools.Pool(Key{0, "other", "u"})
	s := b.awaitConn(b.startClientOf(other, 0))
	b.release(s)
	b.runOn(l, func() {
		l.Go(func(task *reactor.Task) {
			all := b.acquireN(limit)
			if other.TryAcquire(l) != nil {
				t.Error("another pool got more than the limit")
			}
			mine := []*Waiter{b.pool.Enqueue(task, nil, Ordinary), b.pool.Enqueue(task, nil, Ordinary)}
			theirs := other.Enqueue(task, nil, Ordinary)
			for i, s := range all[:2] {
				b.pool.Release(s)
				if !mine[0].Done() || theirs.Done() != (i == 1) || mine[1].Done() {
					t.Errorf("after %d releases: %v, %v, %v", i+1, mine[0].Done(), mine[1].Done(), theirs.Done())
				}
			}
			for _, s := range all[2:] {
				b.pool.Release(s)
			}
			for _, w := range append(mine, theirs) {
				w.Cancel()
			}
			if h := b.pool.admissionQueue(l, Ordinary).limiter; h.permits != 0 || h.recent != [2]int{} || h.waiting != 0 {
				t.Errorf("%d permits are left, %d of them recent, and %d clients wait", h.permits, h.recent, h.waiting)
			}
		})
	})
}

// TestFullPoolDoesNotBlockHost checks that clients that wait for an exhausted pool do not block other
// pools on the same host.
func TestFullPoolDoesNotBlockHost(t *testing.T) {
	b, limit := newAdaptiveFixture(t)
	l := b.group.Loops()[0]
	small := b.pools.Pool(Key{0, "small", "u"})
	small.setLimits(Limits{Size: 1, Adaptive: true})
	only := b.awaitConn(b.startClientOf(small, 0))
	b.runOn(l, func() {
		l.Go(func(task *reactor.Task) {
			var waiters []*Waiter
			for range 3 * limit {
				waiters = append(waiters, small.Enqueue(task, nil, Ordinary))
			}
			for _, s := range b.acquireN(limit - 1) {
				b.pool.Release(s)
			}
			small.Release(only)
			for _, w := range waiters {
				if !w.Done() {
					t.Error("a waiter is still queued after the connection was released")
				}
				w.Cancel()
			}
		})
	})
}
