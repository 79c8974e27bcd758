package pool

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
)

// SequenceValues records which session's values currval and lastval would return on a connection.
type SequenceValues struct {
	Session uint64 // Session is the last session that may have called nextval, or 0 for none.
	Mixed   bool   // Mixed is set if values of earlier sessions may also be present.
}

// KeepSequences tells the pool that its clients call currval or lastval. From then on, the pools of its database and
// user on all nodes prefer to lease connections that hold no session's sequence values.
func (p *Pool) KeepSequences() {
	if p.KeepsSequences() {
		return
	}
	p.keepsSequences.Store(true)
	p.shareSequenceUse(p.key)
}

// maxSequenceUsers limits Pools.sequenceUsers, to which short-lived roles would add without end.
const maxSequenceUsers = 10000

// shareSequenceUse applies KeepSequences to the present and future pools of k's database and user.
func (p *Pools) shareSequenceUse(k Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.sequenceUsers) >= maxSequenceUsers {
		clear(p.sequenceUsers)
	}
	p.sequenceUsers[databaseUser{k.Database, k.User}] = true
	for other, pool := range p.pools {
		if other.Database == k.Database && other.User == k.User {
			pool.keepsSequences.Store(true)
		}
	}
}

// JoinSequenceTrial reports whether a session on loop l should keep its connection after an INSERT, to find out whether
// currval or lastval follows. A pool has one trial of the given length. It begins with the first call that finds the
// connections contended.
func (p *Pool) JoinSequenceTrial(l *reactor.Loop, length time.Duration) bool {
	if end := p.sequenceTrialEnd.Load(); end != nil {
		return time.Until(*end) > 0
	}
	if !p.isContended(l) {
		return false
	}
	end := time.Now().Add(length)
	p.sequenceTrialEnd.Store(&end)
	return true
}

// isContended reports whether sessions wait for a connection, or several of them have leased the whole pool.
func (p *Pool) isContended(l *reactor.Loop) bool {
	if p.admissionQueue(l, Ordinary).limiter.waiting > 0 {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waiters.len() > 0 || p.leased >= max(p.limits.Size, 2)
}

// KeepsSequences reports whether KeepSequences was called.
func (p *Pool) KeepsSequences() bool { return p.keepsSequences.Load() }

// Reacquire leases the idle connection of loop l whose ID has the given low bits, if it still holds the session's
// sequence values. Otherwise it returns nil.
func (p *Pool) Reacquire(l *reactor.Loop, id uint32, session uint64) *Conn {
	a := p.admissionQueue(l, Ordinary)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.idle[l.Index()] {
		if uint32(c.ID) == id && c.Sequences.Session == session && !p.needsCheckLocked(c) {
			p.leaseIdleLocked(c)
			c.permit = a.acquirePermit()
			return c
		}
	}
	return nil
}

// acquireSparingSequencesLocked leases an idle connection without sequence values, or else the one with
// the oldest values. If recent values have to be discarded, the pool opens another connection in the
// background. The last connection in the list must be usable.
func (p *Pool) acquireSparingSequencesLocked(list []*Conn) *Conn {
	for _, c := range slices.Backward(list) {
		if c.Sequences.Session == 0 && !p.needsCheckLocked(c) {
			p.leaseIdleLocked(c)
			return c
		}
	}
	c := list[slices.IndexFunc(list, func(c *Conn) bool { return !p.needsCheckLocked(c) })]
	if p.tick()-c.releasedAt <= 1 && p.dialing == 0 && p.open < p.limits.Size {
		p.dialSpareLocked(c.Socket.Loop())
	}
	p.leaseIdleLocked(c)
	return c
}
