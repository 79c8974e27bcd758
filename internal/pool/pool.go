package pool

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
)

// ErrRetired is delivered to waiters when their node or pool is taken out of use. The session must
// choose a node again.
var ErrRetired = errors.New("the node is no longer in use")

// Key identifies a pool.
type Key struct {
	Node           cluster.NodeID
	Database, User string
}

// Pool holds the connections to one node for one database and user.
type Pool struct {
	key         Key
	dial        func(*reactor.Loop) // dial starts a connection attempt, which ends by calling finishDial.
	tick        func() uint32       // tick returns a coarse clock, in seconds.
	shared      *sharedLimits
	makeRoom    func(*Pool)
	reportLost  func(*Conn, error) // reportLost reports a connection that failed unexpectedly.
	closeSocket func(*reactor.Conn)
	log         hclog.Logger

	shareSequenceUse func(Key)

	terminations *terminations
	dials        *dialResults
	holdGroup    *reactor.HoldGroup

	limiters hostLimiters     // limiters are the concurrency limiters of the node's host, indexed by loop.
	queues   []admissionQueue // queues are the admission queues, one for each loop and class.
	adaptive atomic.Bool      // adaptive is set if the host's concurrency limit applies to this pool.

	keepsSequences     atomic.Bool // keepsSequences is set by KeepSequences.
	sequenceTrialEnd   atomic.Pointer[time.Time]
	isolation          atomic.Pointer[Isolation]
	positionsRefusedAt atomic.Pointer[time.Time]

	mu                sync.Mutex // mu guards the fields below.
	limits            Limits
	idle              [][]*Conn  // idle has the idle connections of each loop, most recently used last.
	waiters           waitQueues // waiters wait for a connection, oldest first.
	open              int        // open counts the open connections plus those being dialed.
	shares            shares
	dialing           int
	releasedSinceDial bool // releasedSinceDial is set if a connection has been released since the last dial began.
	stalled           bool // stalled is set if connections are leased, but none was released during or after the last dial.
	checking          int  // checking counts the leased connections that are running server_check_query.
	leased            int
	pinned            []*Conn // pinned has the leased connections that are pinned; see Pin.
	dedicated         []*Conn // dedicated has the connections from ConnectDedicated. They do not count in open.
	dialingDedicated  int     // dialingDedicated counts the dedicated connections being dialed.
	generation        int
	outdated          int // outdated counts the open connections from earlier generations.
	paused            bool
	stateWaits        []stateWait
	cancelCallbacks   map[*Conn][]func() // cancelCallbacks are called when a connection's cancel requests have finished.
	activeQueues      []*admissionQueue  // activeQueues has the elements of queues that have been used.
	// dialLoop is the loop of the most recent waiter. It is nil while the node is not in use.
	dialLoop      *reactor.Loop
	lastRequestAt uint32 // lastRequestAt is the tick of the most recent waiter, or of the pool's creation.
	removed       bool   // removed is set by removeIfUnused. Another Pool may then have the same key.

	unreachable bool // unreachable is set if the last dial could not reach the node.
	rejection   rejection
}

// TryAcquire leases an idle connection of loop l. It returns nil if there is none or if the session has
// to queue.
func (p *Pool) TryAcquire(l *reactor.Loop) *Conn { return p.TryAcquireFor(l, 0, Ordinary) }

// TryAcquireFor is TryAcquire for a session, and prefers a connection that needs no reset for it.
func (p *Pool) TryAcquireFor(l *reactor.Loop, session uint64, class Class) *Conn {
	a := p.admissionQueue(l, class)
	if a.mustQueue() {
		return nil
	}
	c := p.acquireIdle(l, session)
	if c != nil {
		c.permit = a.acquirePermit()
		p.assignClass(c, class)
	}
	return c
}

func (p *Pool) acquireIdle(l *reactor.Loop, session uint64) *Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiters.len() > 0 {
		return nil // Queued waiters take precedence.
	}
	if c := p.acquireOwnLocked(l.Index(), session); c != nil {
		return c
	}
	return p.acquireIdleLocked(l.Index())
}

func (p *Pool) acquireIdleLocked(loop int) *Conn {
	if list := p.idle[loop]; len(list) == 0 || p.needsCheckLocked(list[len(list)-1]) {
		return nil
	}
	if p.KeepsSequences() {
		return p.acquireSparingSequencesLocked(p.idle[loop])
	}
	return p.popLocked(loop)
}

// popLocked leases the most recently used idle connection of a loop.
func (p *Pool) popLocked(loop int) *Conn {
	list := p.idle[loop]
	c := list[len(list)-1]
	p.idle[loop] = list[:len(list)-1]
	p.leaseLocked(c)
	return c
}

func (p *Pool) leaseLocked(c *Conn) {
	c.state = stateLeased
	c.leaseCount++
	p.leased++
	c.share = share{tick: p.tick()}
	p.shares.add(c.share)
}

// Enqueue queues task t for a connection. The returned Waiter wakes the task when it is Done. spare is
// nil, or a Waiter that is Done and can be reused. A canceled Waiter must not be reused, because the
// pool may still refer to it.
func (p *Pool) Enqueue(t *reactor.Task, spare *Waiter, class Class) *Waiter {
	w := spare
	if w == nil {
		w = new(Waiter)
	}
	*w = Waiter{pool: p, task: t, class: class, enqueuedAt: p.tick()}
	a := w.admissionQueue()
	a.limiter.waiting++
	if a.mustQueue() {
		a.push(w)
	} else {
		a.admit(w)
	}
	return w
}

// enqueueWaiter gives w an idle connection from any loop, or else adds w to the pool's wait queue.
// connExpected reports whether a connection is on its way in addition to those in use, either from
// another loop or from a dial.
func (p *Pool) enqueueWaiter(w *Waiter) (connExpected bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.stealLocked(); c != nil {
		post(c.Socket.Loop(), func() { p.moveToWaiterLoop(c, w) })
		return true, nil
	}
	if p.removed {
		return false, ErrRetired
	}
	p.dialLoop, p.lastRequestAt = w.task.Loop(), p.tick()
	if err := p.cachedRejectionLocked(); err != nil {
		p.dials.note(p.key, err)
		return false, err
	}
	w.sequence = p.shared.sequence.Add(1)
	p.waiters[w.class].push(w)
	p.startChecksLocked()
	p.growLocked(p.dialLoop)
	return p.dialing > 0, nil
}

// stealLocked leases an idle connection from any loop.
func (p *Pool) stealLocked() *Conn {
	if p.waiters.len() > 0 {
		return nil
	}
	for i := range p.idle {
		if c := p.acquireIdleLocked(i); c != nil {
			return c
		}
	}
	return nil
}

// post runs f on loop l, which may be the current loop. If l has ended, f is dropped, which is harmless
// because the loop's tasks have ended too.
func post(l *reactor.Loop, f func()) { _ = l.Post(f) }

// Release returns a connection to the pool. It closes one that is in a transaction or may still owe a reply.
func (p *Pool) Release(c *Conn) {
	if !c.ledger.settled() {
		p.log.Warn("closing a server connection that may still owe a reply", "node", int(c.Node()), "backend_pid", c.PID)
		p.Discard(c)
		return
	}
	heldPermit := c.permit
	defer heldPermit.release()
	c.permit = permit{}
	c.Socket.Idle(c.idleHandler)
	p.mu.Lock()
	p.endLeaseLocked(c)
	w := p.reassignLocked(c)
	mustClose := c.state == stateClosed
	p.mu.Unlock()
	switch {
	case w != nil:
		p.handToWaiter(c, w)
	case mustClose:
		p.closeConn(c)
	}
}

// rollbackTimeout is how long a server may take to roll back a transaction that has not written.
const rollbackTimeout = 5 * time.Second

// EndAndRelease is Release for a connection with a transaction that request ends. It does not wait for the server, and must
// be called on the connection's loop.
func (p *Pool) EndAndRelease(c *Conn, request []byte) {
	c.Socket.Loop().Go(func(t *reactor.Task) {
		c.Socket.Attach(t)
		_, status, err := c.roundTrip(t, request, maxParameterBytes, time.Now().Add(rollbackTimeout))
		if err != nil || status != wire.TxIdle {
			p.Discard(c)
			return
		}
		p.Release(c)
	})
}

// endLeaseLocked records that c is no longer leased.
func (p *Pool) endLeaseLocked(c *Conn) {
	p.leased--
	p.shares.remove(c.share)
	if c.share.class == StandIn {
		p.shares.rest(c.share, time.Now())
	}
	if c.leaseCount > 1 { // The first lease only adds a new connection to the pool.
		p.releasedSinceDial, p.stalled = true, false
	}
	p.unpinLocked(c)
	p.notifyStateWaitsLocked()
}

// reassignLocked decides what happens to the released connection c. It leases c to the next waiter
// and returns that waiter, or else makes c idle, holds it back for a cancel request, or marks it for
// closing.
func (p *Pool) reassignLocked(c *Conn) *Waiter {
	switch {
	case c.generation != p.generation || c.Socket.Closed() || c.expired(p.tick()) || p.open > p.limits.Size+p.limits.ReserveSize+p.pinnedAllowanceLocked():
		c.state = stateClosed
	case c.pendingCancels > 0:
		c.state = stateHeld
	case p.mustYieldLocked():
		c.state = stateClosed
	case p.waiters.len() > 0:
		w := p.popWaiterLocked()
		p.leaseLocked(c)
		return w
	default:
		c.state, c.releasedAt = stateIdle, p.tick()
		i := c.Socket.Loop().Index()
		p.idle[i] = append(p.idle[i], c)
	}
	return nil
}

// Discard closes a leased connection that must not be used again.
func (p *Pool) Discard(c *Conn) {
	defer c.permit.release()
	p.mu.Lock()
	if c.state == stateLeased {
		p.endLeaseLocked(c)
	}
	c.state = stateClosed
	p.mu.Unlock()
	p.closeConn(c)
}

// DiscardIdleOf closes the idle connections that a session has used last.
func (p *Pools) DiscardIdleOf(session uint64) {
	for _, pool := range p.all() {
		pool.mu.Lock()
		for _, c := range slices.Concat(pool.idle...) {
			if c.LastSession == session {
				pool.leaseIdleLocked(c)
				post(c.Socket.Loop(), func() { pool.Discard(c) })
			}
		}
		pool.mu.Unlock()
	}
}

func (p *Pool) closeConn(c *Conn) {
	l := c.Socket.Loop()
	p.closeSocket(c.Socket)
	p.mu.Lock()
	p.countClosedLocked(c.generation)
	p.mu.Unlock()
	p.releaseSlot(l)
}

// leaseIfIdle leases c if it is idle, and reports whether it was.
func (p *Pool) leaseIfIdle(c *Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.state != stateIdle {
		return false
	}
	p.leaseIdleLocked(c)
	return true
}

// leaseIdleLocked removes c from the idle list and leases it.
func (p *Pool) leaseIdleLocked(c *Conn) {
	i := c.Socket.Loop().Index()
	p.idle[i] = slices.DeleteFunc(p.idle[i], func(x *Conn) bool { return x == c })
	p.leaseLocked(c)
}

// handToWaiter delivers c, which is already leased, to w.
func (p *Pool) handToWaiter(c *Conn, w *Waiter) {
	if c.Socket.Loop() == w.task.Loop() {
		w.deliver(c, nil)
		return
	}
	p.moveToWaiterLoop(c, w)
}

// moveToWaiterLoop moves c to the waiter's loop and delivers it there. It must be called on c's current
// loop.
func (p *Pool) moveToWaiterLoop(c *Conn, w *Waiter) {
	c.Socket.Idle(nil)
	c.Socket.Leave()
	post(w.task.Loop(), func() {
		if err := c.Socket.Join(w.task.Loop()); err != nil {
			p.Discard(c)
			w.deliver(nil, err)
			return
		}
		w.deliver(c, nil)
	})
}

// finishDial handles the result of a dial. It runs on the loop l that requested the dial.
func (p *Pool) finishDial(l *reactor.Loop, c *Conn, generation int, err error, retry time.Duration) {
	p.mu.Lock()
	p.dialing--
	p.recordDialResultLocked(err, retry)
	if err != nil {
		p.countClosedLocked(generation)
		var failed waitQueues
		if p.open == p.dialing { // No open connection could be released to the waiters either.
			failed, p.waiters = p.waiters, waitQueues{}
		}
		p.mu.Unlock()
		failAll(failed, err)
		p.releaseFailedSlot(l)
		return
	}
	c.generation, c.expiresAt = generation, p.expiry()
	p.stalled = p.leased > 0 && !p.releasedSinceDial
	p.leaseLocked(c)
	p.mu.Unlock()
	p.Release(c)
	p.grow(l) // Dials may have been limited to one at a time, so start the next.
}

func failAll(queues waitQueues, err error) {
	for _, waiters := range queues {
		for waiters.len() > 0 {
			w := waiters.pop()
			post(w.task.Loop(), func() { w.deliver(nil, err) })
		}
	}
}

// countClosedLocked decrements the count of open connections.
func (p *Pool) countClosedLocked(generation int) {
	p.open--
	if generation != p.generation {
		p.outdated--
		p.notifyStateWaitsLocked()
	}
}

// retire invalidates the connections of a node that is taken out of use, and fails all waiters with
// ErrRetired.
func (p *Pool) retire() {
	p.mu.Lock()
	p.invalidateLocked()
	p.dialLoop = nil
	failed, admitting := p.waiters, p.activeQueues
	p.waiters = waitQueues{}
	p.mu.Unlock()
	failAll(failed, ErrRetired)
	for _, a := range admitting {
		post(a.limiter.loop, func() { a.failAll(ErrRetired) })
	}
}

// invalidateLocked starts a new generation of connections. Idle and dedicated connections are closed
// immediately, and leased connections when they are released.
func (p *Pool) invalidateLocked() {
	p.generation++
	p.outdated = p.open
	p.unreachable, p.rejection = false, rejection{}
	p.shutdownDedicatedLocked()
	for i := range p.idle {
		for _, c := range p.idle[i] {
			p.leaseLocked(c)
			post(c.Socket.Loop(), func() { p.Discard(c) })
		}
		p.idle[i] = nil
	}
}

// stateWait is a pending wait for the pool to reach a certain state.
type stateWait struct {
	condition func(*Pool) bool // condition is called with the pool's mutex held.
	done      chan struct{}
}

func (p *Pool) drainedLocked() bool {
	return p.leased == 0 && (!p.paused || len(p.dedicated)+p.dialingDedicated == 0)
}
func (p *Pool) noOutdatedLocked() bool { return p.outdated == 0 && !p.hasOutdatedDedicatedLocked() }

// notifyStateWaitsLocked completes each stateWait whose condition holds.
func (p *Pool) notifyStateWaitsLocked() {
	if len(p.stateWaits) == 0 {
		return
	}
	p.stateWaits = slices.DeleteFunc(p.stateWaits, func(w stateWait) bool {
		if !w.condition(p) {
			return false
		}
		close(w.done)
		return true
	})
}

// awaitState returns a channel that is closed as soon as condition holds.
func (p *Pool) awaitState(condition func(*Pool) bool) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := stateWait{condition, make(chan struct{})}
	p.stateWaits = append(p.stateWaits, w)
	p.notifyStateWaitsLocked()
	return w.done
}
