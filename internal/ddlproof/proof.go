// Package ddlproof decides whether a standby's reply may reach its client although DDL has run CONCURRENTLY.
//
// Package server/internal/concurrent makes such DDL wait for the reads on standbys. This package does not trust it to
// succeed. A reply passes its Gate only if the read is of a safe kind, or if one of these holds for every such statement
// that has run in its database during its lease:
//
//  1. After the reply had arrived, the primary still showed a transaction that the statement must wait for, and that was
//     in place before the statement was sent. The statement had therefore changed nothing yet (Proof.Held).
//  2. The primary showed that transaction after the statement had ended, so it never will (Proof.Harmless).
//  3. While 1 held, the standby had replayed the statement's first step and showed that the read had no lock on its
//     table (Gate.Exempt).
//
// A transaction that is missing, late, lost or released too early therefore costs an error, and never a wrong result.
// The package does no I/O.
package ddlproof

import (
	"sync"
	"sync/atomic"
	"time"
)

// Log lists the statements in the order of their announcements. It refers only to the newest, so a Proof is freed once
// no older lease is left. A Log is safe for concurrent use, and its zero value is empty.
type Log struct {
	newest atomic.Pointer[Proof]
	mu     sync.Mutex // mu serializes Add.
}

// Add appends a statement of which nothing is proven yet.
func (l *Log) Add(database string) *Proof {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := &Proof{database: database}
	l.Newest().next.Store(p)
	l.newest.Store(p)
	return p
}

// Newest returns the entry after which later statements will be added.
func (l *Log) Newest() *Proof {
	if l.newest.Load() == nil {
		l.newest.CompareAndSwap(nil, new(Proof))
	}
	return l.newest.Load()
}

// Proof holds what is known about one statement. It is safe for concurrent use.
type Proof struct {
	database string
	next     atomic.Pointer[Proof]

	mu       sync.Mutex
	request  chan<- struct{}
	inTime   bool
	heldAt   time.Time
	harmless bool
	ended    error
}

// RequestFrom names the channel that is signaled when a reply waits for Held. It must have a buffer.
func (p *Proof) RequestFrom(prover chan<- struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.request = prover
}

// InTime records that the transaction was in place before the statement was sent. Until then, nothing is proven.
func (p *Proof) InTime() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inTime = true
}

// Held records that the primary has shown the transaction to a query that was sent at the given time. It reports
// whether that proves anything.
func (p *Proof) Held(asked time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.countsLocked() {
		return false
	}
	p.heldAt = asked
	return true
}

// Harmless is Held for a query that was sent after the statement had ended.
func (p *Proof) Harmless() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.harmless = p.harmless || p.countsLocked()
}

func (p *Proof) countsLocked() bool { return p.inTime && p.ended == nil }

// End records that nothing more will be proven. cause is for the clients of the reads that lack a proof. Only the first
// call has an effect.
func (p *Proof) End(cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended == nil {
		p.ended = cause
	}
}

func (p *Proof) isHarmless() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.harmless
}

// covers reports whether rule 1 holds for a reply that had arrived at the given time. never says why it cannot hold
// later either.
func (p *Proof) covers(arrived time.Time) (covered bool, never error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.harmless || p.heldAt.After(arrived) {
		return true, nil
	}
	return false, p.ended
}

func (p *Proof) requestHeld() {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case p.request <- struct{}{}:
	default:
	}
}
