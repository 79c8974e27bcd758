package pool

import (
	"slices"

	"github.com/pgherd/pgherd/internal/reactor"
)

// Waiter is a queued request for a connection. It belongs to its task's loop.
type Waiter struct {
	pool       *Pool
	task       *reactor.Task
	class      Class
	admitted   bool   // admitted is set once the waiter has passed the admission queue and waits for a connection.
	permit     permit // permit is zero unless a connection is on its way to this waiter.
	conn       *Conn
	err        error
	phase      phase
	sequence   uint64 // sequence orders the waiters of all pools.
	enqueuedAt uint32 // enqueuedAt is the tick at which the wait began.
}

type phase int

const (
	phaseWaiting  phase = iota
	phaseDone           // A connection or an error has been delivered.
	phaseCanceled       // The task has stopped waiting.
)

// Done reports whether a connection or an error has been delivered.
func (w *Waiter) Done() bool { return w.phase == phaseDone }

// Result returns the delivered connection or error. The error is ErrRetired, a *DialError, or an error
// from moving the connection between loops.
func (w *Waiter) Result() (*Conn, error) { return w.conn, w.err }

// Cancel removes w from its queue. A connection that has been or will be delivered to w is released.
func (w *Waiter) Cancel() {
	was := w.phase
	w.phase = phaseCanceled
	switch {
	case was == phaseWaiting:
		a := w.admissionQueue()
		a.waiters.remove(w)
		a.publishStats()
		w.pool.removeWaiter(w)
		w.permit.release()
		a.finishWait(w)
	case was == phaseDone && w.conn != nil:
		w.pool.Release(w.conn)
	}
}

func (w *Waiter) admissionQueue() *admissionQueue {
	return w.pool.admissionQueue(w.task.Loop(), w.class)
}

func (p *Pool) removeWaiter(w *Waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters[w.class].remove(w)
}

// deliver completes the wait with a connection or an error. It must be called on the task's loop.
func (w *Waiter) deliver(c *Conn, err error) {
	if w.phase == phaseCanceled {
		if c != nil {
			w.pool.Release(c)
		}
		return
	}
	w.conn, w.err, w.phase = c, err, phaseDone
	a := w.admissionQueue()
	switch {
	case c == nil:
		w.permit.release()
	case w.permit.limiter == nil:
		c.permit = a.acquirePermit()
	default:
		c.permit, w.permit = w.permit, permit{}
	}
	if c != nil {
		w.pool.assignClass(c, w.class)
	}
	w.task.Wake()
	a.finishWait(w)
}

// waitQueue is a FIFO queue of waiters. Removing the first waiter takes constant time.
type waitQueue struct {
	items []*Waiter
	head  int // head is the index of the first waiter; earlier elements have been popped.
}

func (q *waitQueue) len() int { return len(q.items) - q.head }

func (q *waitQueue) push(w *Waiter) {
	if q.head > len(q.items)/2 {
		q.items = slices.Delete(q.items, 0, q.head)
		q.head = 0
	}
	q.items = append(q.items, w)
}

// first returns the oldest waiter. The queue must not be empty.
func (q *waitQueue) first() *Waiter { return q.items[q.head] }

// pop removes and returns the oldest waiter. The queue must not be empty.
func (q *waitQueue) pop() *Waiter {
	w := q.first()
	q.items[q.head] = nil
	q.head++
	return w
}

func (q *waitQueue) remove(w *Waiter) {
	q.items = slices.DeleteFunc(q.items, func(x *Waiter) bool { return x == w })
}
