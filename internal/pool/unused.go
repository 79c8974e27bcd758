package pool

// Any client that can log in can request any database name, and each name creates a pool. Unused pools
// are therefore removed, as with PgBouncer's autodb_idle_timeout.

// minSweepThreshold is the smallest number of pools at which unused pools are removed immediately,
// without waiting for the reaper.
const minSweepThreshold = 1000

// unusedLocked reports whether removing the pool would lose nothing but its cached rejection. The pool
// must have no connections, no waiters, no pending state waits and no MinSize to maintain.
func (p *Pool) unusedLocked() bool {
	keepsMinSize := p.limits.MinSize > 0 && p.dialLoop != nil && p.rejection.err == nil
	return p.open+len(p.dedicated)+p.dialingDedicated == 0 && p.waiters.len() == 0 && len(p.stateWaits) == 0 && !keepsMinSize
}

// removeIfUnused marks the pool as removed if it is unused, and reports whether it did. A later Enqueue
// fails with ErrRetired, and the session then gets a new pool for the same key. Unless force is set, a
// pool that was just requested or has a cached rejection is kept.
func (p *Pool) removeIfUnused(force bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	oldEnough := p.tick()-p.lastRequestAt > 1 && p.tick() >= p.rejection.until
	if !p.unusedLocked() || (!oldEnough && !force) {
		return false
	}
	p.removed = true
	p.shared.forget(p)
	return true
}

// sweepLocked removes unused pools and their entries in loggedErrors.
func (p *Pools) sweepLocked(force bool) {
	for k, pool := range p.pools {
		if pool.removeIfUnused(force) {
			delete(p.pools, k)
			delete(p.loggedErrors, k)
		}
	}
}

// sweep removes unused pools. The reaper calls it.
func (p *Pools) sweep() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sweepLocked(false)
}

// limitPoolCountLocked keeps the number of pools proportional to the number in use, however many names
// clients request between two ticks.
func (p *Pools) limitPoolCountLocked() {
	if len(p.pools) >= p.sweepThreshold {
		p.sweepLocked(true)
		p.sweepThreshold = max(minSweepThreshold, 2*len(p.pools))
	}
}

// forget removes p from the blocked pools.
func (sl *sharedLimits) forget(p *Pool) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.removeBlockedLocked(func(s blockedPool) bool { return s.pool == p })
}
