package cluster

import "time"

// Visibility states that every commit that was visible on a standby before Until is also visible
// on the primary of Epoch.
//
// A commit can become visible on a standby first. The standby replays the commit record as soon as it
// arrives, while the committing backend on the primary is still waiting to learn that the record was
// flushed or replicated.
type Visibility struct {
	Epoch Epoch
	Until time.Time // Until is an exclusive bound.
}

// Covers reports whether the primary of an epoch shows what the standby had shown at the given time.
func (v Visibility) Covers(at time.Time, epoch Epoch) bool {
	return v.Epoch == epoch && v.Until.After(at)
}

// FormerNode stands for a standby that a session has read from in another process, and that this process does not
// have. It is in no snapshot. It has only a Visibility, which is found as for a standby that is down.
const FormerNode NodeID = MaxNodes

// Visibility returns the standby's latest proof, or the zero value if there is none.
func (p *Position) Visibility() Visibility {
	if c := p.proof.Load(); c != nil {
		return *c
	}
	return Visibility{}
}

// SetVisibility stores the proof for a standby and notifies the watchers.
func (t *Topology) SetVisibility(id NodeID, c Visibility) {
	t.positions[id].proof.Store(&c)
	t.notify()
}

// RequestVisibilityCheck asks for a proof for a standby whose Until is later than at.
func (t *Topology) RequestVisibilityCheck(id NodeID, at time.Time) {
	t.raise(&t.positions[id].proofRequestedAt, at)
	select {
	case t.proofRequests <- struct{}{}:
	default:
	}
}

// VisibilityPending reports whether a proof was requested for a standby and the stored proof does
// not satisfy that request in the given epoch.
func (t *Topology) VisibilityPending(id NodeID, epoch Epoch) bool {
	n := t.positions[id].proofRequestedAt.Load()
	c := t.positions[id].Visibility()
	return n != 0 && (c.Epoch != epoch || int64(c.Until.Sub(t.createdAt)) <= n)
}

// VisibilityRequests returns a channel that is signalled by RequestVisibilityCheck. The channel
// has one slot and is meant for one receiver.
func (t *Topology) VisibilityRequests() <-chan struct{} { return t.proofRequests }
