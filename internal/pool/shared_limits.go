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
func (sl *sharedLimits) reserve(p *Pool, l Limits, oldestWaiter uint64) (ok, first bool) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	blocked := sl.tryCountLocked(p.key, l)
	if len(blocked) > 0 {
		return false, sl.markBlockedLocked(blockedPool{p, oldestWaiter, blocked})
	}
	sl.removeBlockedLocked(func(s blockedPool) bool { return s.pool == p })
	return true, false
}

// reserveSpare counts one more connection that no client is waiting for, if the limits allow it.
func (sl *sharedLimits) reserveSpare(k Key, l Limits) bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return len(sl.tryCountLocked(k, l)) == 0
}

// tryCountLocked counts one more connection, or returns the scopes that have reached their limit.
func (sl *sharedLimits) tryCountLocked(k Key, l Limits) (blocked []limitScope) {
	scopes := k.scopes()
	for i, limit := range [2]int{l.MaxDatabase, l.MaxUser} {
		if limit > 0 && sl.open[scopes[i]] >= limit {
			blocked = append(blocked, scopes[i])
		}
	}
	if len(blocked) == 0 {
		sl.open[scopes[0]]++
		sl.open[scopes[1]]++
	}
	return blocked
}

func (sl *sharedLimits) markBlockedLocked(s blockedPool) (first bool) {
	i := slices.IndexFunc(sl.blocked, func(x blockedPool) bool { return x.pool == s.pool })
	if i >= 0 {
		sl.blocked[i] = s
		return false
	}
	sl.blocked = append(sl.blocked, s)
	slices.SortFunc(sl.blocked, func(a, b blockedPool) int { return cmp.Compare(a.oldestWaiter, b.oldestWaiter) })
	sl.numBlocked.Store(int32(len(sl.blocked)))
	return true
}

// release counts one connection fewer and returns the pools that may dial as a result, oldest waiter
// first. Those pools are no longer recorded as blocked.
func (sl *sharedLimits) release(k Key) []blockedPool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	for _, s := range k.scopes() {
		sl.open[s]--
		if sl.open[s] == 0 {
			delete(sl.open, s)
		}
	}
	return sl.removeBlockedLocked(func(s blockedPool) bool { return s.blockedBy(k) })
}

func (sl *sharedLimits) removeBlockedLocked(match func(blockedPool) bool) (removed []blockedPool) {
	sl.blocked = slices.DeleteFunc(sl.blocked, func(s blockedPool) bool {
		if match(s) {
			removed = append(removed, s)
			return true
		}
		return false
	})
	sl.numBlocked.Store(int32(len(sl.blocked)))
	return removed
}

// blocksOlderWaiter reports whether a connection of pool k blocks a pool whose oldest waiter is older
// than the given sequence number.
func (sl *sharedLimits) blocksOlderWaiter(k Key, waiter uint64) bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return slices.ContainsFunc(sl.blocked, func(s blockedPool) bool { return s.oldestWaiter < waiter && s.blockedBy(k) })
}

// blockers returns a predicate that reports whether closing a connection of pool k would help p.
func (sl *sharedLimits) blockers(p *Pool) func(k Key) bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	for _, s := range sl.blocked {
		if s.pool == p {
			return s.blockedBy
		}
	}
	return func(Key) bool { return false }
}

// blockedBy reports whether closing a connection of pool k would help the blocked pool.
func (p blockedPool) blockedBy(k Key) bool {
	for _, x := range k.scopes() {
		if slices.Contains(p.fullScopes, x) && p.pool.key != k {
			return true
		}
	}
	return false
}
