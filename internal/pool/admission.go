package pool

import (
	"sync/atomic"

	"github.com/pgherd/pgherd/internal/reactor"
)

// admissionQueue queues the requests of one loop and class before they may ask one pool for a connection.
// Sessions wait here while the host is at its concurrency limit, or while that many sessions are
// already waiting for a connection of the pool. Only the owning loop modifies the queue.
type admissionQueue struct {
	pool       *Pool
	limiter    *hostLimiter // limiter is nil until the queue is first used.
	waiters    waitQueue
	registered bool // registered is set while the queue is in limiter.queues.
	admitted   int  // admitted counts the admitted sessions that still wait for a connection.

	length   atomic.Int32  // length is the number of waiters. Any goroutine may read it.
	oldestAt atomic.Uint32 // oldestAt is the enqueuedAt of the first waiter.
}

// publishStats updates length and oldestAt after the queue has changed.
func (a *admissionQueue) publishStats() {
	if a.waiters.len() > 0 {
		a.oldestAt.Store(a.waiters.first().enqueuedAt)
	}
	a.length.Store(int32(a.waiters.len()))
}

func (a *admissionQueue) pop() *Waiter {
	defer a.publishStats()
	return a.waiters.pop()
}

func (p *Pool) admissionQueue(l *reactor.Loop, class Class) *admissionQueue {
	a := &p.queues[l.Index()*int(numClasses)+int(class)]
	if a.limiter == nil {
		a.pool, a.limiter = p, p.limiters.forLoop(l)
		p.mu.Lock()
		p.activeQueues = append(p.activeQueues, a)
		p.mu.Unlock()
	}
	return a
}

// mustQueue reports whether a new request has to wait in the admission queue.
func (a *admissionQueue) mustQueue() bool { return a.waiters.len() > 0 || a.atLimit() }

func (a *admissionQueue) atLimit() bool {
	return a.pool.adaptive.Load() && (a.limiter.atLimit() || a.admitted >= a.limiter.limit.Max())
}

// acquirePermit counts a new lease toward the host's limit. It returns the zero permit if the pool is
// not adaptive.
func (a *admissionQueue) acquirePermit() permit {
	if !a.pool.adaptive.Load() {
		return permit{}
	}
	return a.limiter.acquirePermit()
}

// push appends w to the queue.
func (a *admissionQueue) push(w *Waiter) {
	a.waiters.push(w)
	a.publishStats()
	if !a.registered {
		a.registered = true
		a.limiter.registerQueue(a)
	}
}

// admit requests a connection for w, and delivers it immediately if one is idle.
func (a *admissionQueue) admit(w *Waiter) {
	w.admitted = true
	a.admitted++
	if c := a.pool.acquireIdle(a.limiter.loop, 0); c != nil {
		w.deliver(c, nil)
	} else if connExpected, err := a.pool.enqueueWaiter(w); err != nil {
		w.deliver(nil, err)
	} else if connExpected {
		w.permit = a.acquirePermit()
	}
}

// finishWait records that w has stopped waiting.
func (a *admissionQueue) finishWait(w *Waiter) {
	a.limiter.waiting--
	if w.admitted {
		a.admitted--
		a.limiter.admitQueued()
	}
}

// failAll delivers err to all queued waiters.
func (a *admissionQueue) failAll(err error) {
	for a.waiters.len() > 0 {
		a.pop().deliver(nil, err)
	}
}

// Occupancy says how long a new request for a pool's connection would wait.
type Occupancy int

const (
	Free     Occupancy = iota // Free means that a connection is idle or can be opened.
	Full                      // Full means that the request would be the first to wait for another session.
	Queueing                  // Queueing means that other requests are waiting, or that no connection can be opened.
)

// Occupancy returns the pool's occupancy for a session of loop l. It must be called on that loop.
func (p *Pool) Occupancy(l *reactor.Loop) Occupancy {
	a := p.admissionQueue(l, Ordinary)
	if a.waiters.len()+p.admissionQueue(l, StandIn).waiters.len() > 0 {
		return Queueing
	}
	atHostLimit := a.atLimit()
	p.mu.Lock()
	defer p.mu.Unlock()
	canGrow := p.open < p.capacityLocked()
	switch idle := p.open - p.dialing - p.leased; {
	case p.waiters.len() > 0 && (p.dialing == 0 || !canGrow):
		return Queueing
	case idle <= 0 && (p.paused || p.unreachable || p.tick() < p.rejection.until):
		return Queueing
	case atHostLimit || (idle <= 0 && !canGrow):
		return Full
	}
	return Free
}
