package pool

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pgherd/pgherd/internal/cluster"
)

// limitScope is the group of pools that a shared limit covers: one database or one user on one node.
// The unused name is "".
type limitScope struct {
	node           cluster.NodeID
	database, user string
}

func (k Key) scopes() [2]limitScope {
	return [2]limitScope{{k.Node, k.Database, ""}, {k.Node, "", k.User}}
}

// sharedLimits counts connections across pools, and tracks the pools that the connection limit of their
// database or user prevents from dialing. While a pool is blocked, connections that block it are closed
// instead of becoming idle; see Pool.mustYieldLocked. Pools call sharedLimits with their mutex held,
// and sharedLimits never calls a pool.
type sharedLimits struct {
	numBlocked atomic.Int32  // numBlocked is len(blocked), readable without the mutex.
	sequence   atomic.Uint64 // sequence numbers the waiters of all pools.

	mu      sync.Mutex // mu guards the fields below.
	open    map[limitScope]int
	blocked []blockedPool
}

// blockedPool is a pool that a shared limit prevents from dialing.
type blockedPool struct {
	pool         *Pool
	oldestWaiter uint64       // oldestWaiter is the sequence number of the pool's oldest waiter.
	fullScopes   []limitScope // fullScopes are the scopes that have reached their limit.
}

// reserve counts one more connection for p. If a limit is reached, it records p as blocked instead;
// first then reports whether p was not already blocked.
func (g *sharedLimits) reserve(p *Pool, l Limits, oldestWaiter uint64) (ok, first bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	blocked := g.tryCountLocked(p.key, l)
	if len(blocked) > 0 {
		return false, g.markBlockedLocked(blockedPool{p, oldestWaiter, blocked})
	}
	g.removeBlockedLocked(func(s blockedPool) bool { return s.pool == p })
	return true, false
}

// reserveSpare counts one more connection that no client is waiting for, if the limits allow it.
func (g *sharedLimits) reserveSpare(k Key, l Limits) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.tryCountLocked(k, l)) == 0
}

// tryCountLocked counts one more connection, or returns the scopes that have reached their limit.
func (g *sharedLimits) tryCountLocked(k Key, l Limits) (blocked []limitScope) {
	scopes := k.scopes()
	for i, limit := range [2]int{l.MaxDatabase, l.MaxUser} {
		if limit > 0 && g.open[scopes[i]] >= limit {
			blocked = append(blocked, scopes[i])
		}
	}
	if len(blocked) == 0 {
		g.open[scopes[0]]++
		g.open[scopes[1]]++
	}
	return blocked
}

func (g *sharedLimits) markBlockedLocked(s blockedPool) (first bool) {
	i := slices.IndexFunc(g.blocked, func(x blockedPool) bool { return x.pool == s.pool })
	if i >= 0 {
		g.blocked[i] = s
		return false
	}
	g.blocked = append(g.blocked, s)
	slices.SortFunc(g.blocked, func(a, b blockedPool) int { return cmp.Compare(a.oldestWaiter, b.oldestWaiter) })
	g.numBlocked.Store(int32(len(g.blocked)))
	return true
}

// release counts one connection fewer and returns the pools that may dial as a result, oldest waiter
// first. Those pools are no longer recorded as blocked.
func (g *sharedLimits) release(k Key) []blockedPool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range k.scopes() {
		g.open[s]--
		if g.open[s] == 0 {
			delete(g.open, s)
		}
	}
	return g.removeBlockedLocked(func(s blockedPool) bool { return s.blockedBy(k) })
}

func (g *sharedLimits) removeBlockedLocked(match func(blockedPool) bool) (removed []blockedPool) {
	g.blocked = slices.DeleteFunc(g.blocked, func(s blockedPool) bool {
		if match(s) {
			removed = append(removed, s)
			return true
		}
		return false
	})
	g.numBlocked.Store(int32(len(g.blocked)))
	return removed
}

// blocksOlderWaiter reports whether a connection of pool k blocks a pool whose oldest waiter is older
// than the given sequence number.
func (g *sharedLimits) blocksOlderWaiter(k Key, waiter uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(g.blocked, func(s blockedPool) bool { return s.oldestWaiter < waiter && s.blockedBy(k) })
}

// blockers returns a predicate that reports whether closing a connection of pool k would help p.
func (g *sharedLimits) blockers(p *Pool) func(k Key) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.blocked {
		if s.pool == p {
			return s.blockedBy
		}
	}
	return func(Key) bool { return false }
}

// blockedBy reports whether closing a connection of pool k would help the blocked pool.
func (s blockedPool) blockedBy(k Key) bool {
	for _, x := range k.scopes() {
		if slices.Contains(s.fullScopes, x) && s.pool.key != k {
			return true
		}
	}
	return false
}
