package pool

import (
	"cmp"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Limits holds the limits of one pool. The comments give PgBouncer's names. 0 means no limit, except
// for Size.
type Limits struct {
	Size           int           // default_pool_size, pool_size
	MinSize        int           // min_pool_size
	ReserveSize    int           // reserve_pool_size
	ReserveTimeout time.Duration // reserve_pool_timeout
	Adaptive       bool          // Adaptive enables the host's adaptive concurrency limit.
	MaxPinned      int           // max_pinned; see Pin
	MaxDatabase    int           // max_db_connections, across the database's pools on the node
	MaxUser        int           // max_user_connections, across the user's pools on the node
	Lifetime       time.Duration // server_lifetime
	CheckDelay     time.Duration // server_check_delay: the idle time after which a connection is checked
	CheckQuery     string        // server_check_query; "" disables the check
	Login          LoginOptions
}

// LoginOptions controls how a pool's connections log in.
type LoginOptions struct {
	Database string   // Database is the name on the node; "" means the pool's database.
	Password string   // Password is the user's password; "" means that Secrets provides it.
	Params   []string // Params has alternating names and values for the startup packet.
	Query    string   // Query runs before the connection is first used (connect_query).

	Source cluster.PasswordSource // Source replaces Password unless it is nil.

	verifying bool // verifying is set if the login only tests Password, which the node must then ask for.
}

// seconds converts d to ticks, rounding up.
func seconds(d time.Duration) uint32 { return uint32((d + time.Second - 1) / time.Second) }

// capacityLocked returns the maximum number of open connections. It includes the reserve once the
// oldest waiter has waited for ReserveTimeout.
func (p *Pool) capacityLocked() int {
	l := p.limits
	if l.ReserveSize > 0 && p.waiters.len() > 0 && p.tick()-p.waiters.first().enqueuedAt >= seconds(l.ReserveTimeout) {
		return l.Size + l.ReserveSize + p.pinnedAllowanceLocked()
	}
	return l.Size + p.pinnedAllowanceLocked()
}

// growLocked dials for the waiters as far as the limits allow. It normally dials one connection at a
// time, so that short transactions share a few connections, because a new backend is expensive for the
// node. If the pool is stalled, it dials for all waiters at once. It does not dial if the node has just
// rejected a login and there are open connections to wait for.
func (p *Pool) growLocked(l *reactor.Loop) {
	maxDialing := p.waiters.len() - p.checking
	switch {
	case p.paused || (p.open > 0 && p.tick() < p.rejection.until):
		return
	case p.unreachable || !p.stalled:
		maxDialing = min(maxDialing, 1)
	}
	for p.dialing < maxDialing && p.open < p.capacityLocked() && p.reserveLocked(l) {
		p.dialLocked(l)
	}
}

func (p *Pool) dialLocked(l *reactor.Loop) {
	p.open++
	p.dialing++
	p.releasedSinceDial = false
	p.dial(l)
}

// reserveLocked reserves a slot for one more connection in the shared limits. If a shared limit is
// reached, it arranges for an idle connection of another pool to be closed.
func (p *Pool) reserveLocked(l *reactor.Loop) bool {
	ok, first := p.shared.reserve(p, p.limits, p.waiters.first().sequence)
	if first {
		post(l, func() { p.makeRoom(p) })
	}
	return ok
}

// grow locks the pool and calls growLocked.
func (p *Pool) grow(l *reactor.Loop) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.growLocked(l)
}

// mustYieldLocked reports whether a released connection must be closed to free its slot. That is the
// case if it blocks another pool whose oldest waiter is older than all of p's waiters.
func (p *Pool) mustYieldLocked() bool {
	if p.shared.numBlocked.Load() == 0 {
		return false
	}
	oldest := uint64(math.MaxUint64)
	if p.waiters.len() > 0 {
		oldest = p.waiters.first().sequence
	}
	return p.shared.blocksOlderWaiter(p.key, oldest)
}

// releaseSlot frees the slot of a closed connection in the shared limits. It offers the slot to the
// pools that were blocked and to p itself, oldest waiter first.
func (p *Pool) releaseSlot(l *reactor.Loop) {
	p.mu.Lock()
	own := blockedPool{pool: p, oldestWaiter: math.MaxUint64}
	if p.waiters.len() > 0 {
		own.oldestWaiter = p.waiters.first().sequence
	}
	p.mu.Unlock()
	next := append(p.shared.release(p.key), own)
	slices.SortStableFunc(next, func(a, b blockedPool) int { return cmp.Compare(a.oldestWaiter, b.oldestWaiter) })
	for _, s := range next {
		s.pool.grow(l)
	}
}

// releaseFailedSlot frees the slot of a failed dial and offers it to the blocked pools. p itself
// retries on the next Enqueue or the next tick.
func (p *Pool) releaseFailedSlot(l *reactor.Loop) {
	for _, s := range p.shared.release(p.key) {
		s.pool.grow(l)
	}
}

// evict closes candidate if it is still idle.
func (p *Pool) evict(candidate *Conn) {
	if p.leaseIfIdle(candidate) {
		post(candidate.Socket.Loop(), func() { p.Discard(candidate) })
	}
}

// longestIdle returns the least recently used idle connection, or nil if there is none.
func (p *Pool) longestIdle() (c *Conn, releasedAt uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, list := range p.idle {
		if len(list) > 0 && (c == nil || list[0].releasedAt < c.releasedAt) {
			c, releasedAt = list[0], list[0].releasedAt
		}
	}
	return c, releasedAt
}

// makeRoom closes the longest-idle connection that blocks the given pool. If there is none, the next
// such connection to be released is closed; see mustYieldLocked.
func (p *Pools) makeRoom(blocked *Pool) { p.evictIdle(p.shared.blockers(blocked)) }

// evictIdle closes the longest-idle connection among the pools that match blocks, and reports whether
// there was one.
func (p *Pools) evictIdle(blocks func(Key) bool) bool {
	var oldest *Conn
	var oldestAt uint32
	for _, pool := range p.all() {
		if !blocks(pool.key) {
			continue
		}
		if c, returned := pool.longestIdle(); c != nil && (oldest == nil || returned < oldestAt) {
			oldest, oldestAt = c, returned
		}
	}
	if oldest != nil {
		oldest.pool.evict(oldest)
	}
	return oldest != nil
}

// slotCompetitors returns a predicate for the pools that compete with k for the limit that err reports:
// max_connections, or the CONNECTION LIMIT of a role or database. It returns nil if err is not a
// too_many_connections error.
func slotCompetitors(k Key, err error) func(Key) bool {
	var serverErr *wire.Error
	if !errors.As(err, &serverErr) || serverErr.Code != sqlstate.TooManyConnections {
		return nil
	}
	return func(other Key) bool {
		switch serverErr.Routine {
		case "InitializeSessionUserId":
			return other.Node == k.Node && other.User == k.User
		case "CheckMyDatabase":
			return other.Node == k.Node && other.Database == k.Database
		}
		return other.Node == k.Node
	}
}

// rejection is a cached login error from a node.
type rejection struct {
	err   error
	until uint32 // until is the first tick at which the login may be retried.
}

// cachedRejectionLocked returns the error with which a client fails immediately, or nil. That happens
// if the node has just rejected a login and the pool has no open connection to wait for.
func (p *Pool) cachedRejectionLocked() error {
	if p.rejection.err != nil && p.open == 0 && p.tick() < p.rejection.until && !LacksKey(p.rejection.err) {
		return p.rejection.err
	}
	return nil
}

// recordDialResultLocked records whether a dial found the node unreachable or was rejected.
func (p *Pool) recordDialResultLocked(err error, retry time.Duration) {
	p.unreachable, p.rejection = false, rejection{}
	if err == nil {
		return
	}
	if isUnreachable(err) {
		p.unreachable = true
	} else if serverErr, ok := errors.AsType[*wire.Error](err); ok {
		p.rejection = rejection{err, p.tick() + seconds(retryDelay(serverErr.Code, retry))}
	}
}

// retryDelay returns how long a login rejection is cached. An authorization error (class 28) is cached
// for server_login_retry, and a lack of resources (class 53) for at most a second. Other errors are
// cheap to retry and are not cached; for example, a missing database may be created at any time.
func retryDelay(code string, retry time.Duration) time.Duration {
	switch {
	case len(code) == 5 && code[:2] == "28":
		return retry
	case len(code) == 5 && code[:2] == "53":
		return min(retry, time.Second)
	}
	return 0
}

// expiry returns the tick at which a connection opened now expires, or 0 for never. It subtracts a
// random jitter of up to 10%, so that connections opened together do not expire together.
func (p *Pool) expiry() uint32 {
	life := p.limits.Lifetime
	if life <= 0 {
		return 0
	}
	return p.tick() + max(1, seconds(life-rand.N(life/10+1)))
}

// maintain closes idle connections that have expired, and those released before the tick idleBefore as
// long as MinSize connections remain. It then dials for waiters and for MinSize.
func (p *Pool) maintain(idleBefore uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	spare := p.open - p.pinnedAllowanceLocked() - p.limits.MinSize
	for i, list := range p.idle {
		p.idle[i] = slices.DeleteFunc(list, func(c *Conn) bool {
			unused := c.releasedAt < idleBefore && spare > 0 && p.tick() >= c.keptUntil
			if !unused && !c.expired(p.tick()) {
				return false
			}
			spare--
			p.leaseLocked(c)
			post(c.Socket.Loop(), func() { p.Discard(c) })
			return true
		})
	}
	if p.dialLoop != nil {
		p.growLocked(p.dialLoop)
		p.fillToMinSizeLocked()
	}
}

// fillToMinSizeLocked dials until MinSize connections are open, as long as the node accepts logins.
func (p *Pool) fillToMinSizeLocked() {
	missing := min(p.limits.MinSize, p.limits.Size) - p.open + p.pinnedAllowanceLocked()
	for missing > 0 && p.dialSpareLocked(p.dialLoop) {
		missing--
	}
}

// dialSpareLocked starts a connection that no client waits for, if the node and the limits allow it.
func (p *Pool) dialSpareLocked(l *reactor.Loop) bool {
	if p.paused || p.unreachable || p.rejection.err != nil || !p.shared.reserveSpare(p.key, p.limits) {
		return false
	}
	p.dialLocked(l)
	return true
}

// setLimits applies new limits. Excess connections are closed when they are released.
func (p *Pool) setLimits(l Limits) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limits, p.rejection = l, rejection{}
	p.adaptive.Store(l.Adaptive)
	if p.dialLoop != nil {
		p.growLocked(p.dialLoop)
	}
}
