package cluster

import (
	"sync"
	"sync/atomic"
)

// hidingState says how a fleet member treats the primary. Without a lease, it must not let writes through.
type hidingState int32

const (
	primaryShown hidingState = iota
	primaryHeld
	primaryGivenUp
)

// primaryHiding is the state of HoldPrimary and HidePrimary.
type primaryHiding struct {
	mu       sync.Mutex   // mu serializes the changes of the state.
	notified atomic.Int32 // notified is the hidingState of which the watchers have been notified.
	state    hidingState  // Topology.mu guards state and reason.
	reason   string
	refusal  atomic.Int32 // refusal is the LoginRefusal.
}

// LoginRefusal says which new clients a member that is cut off from its fleet turns away, so that they try another.
type LoginRefusal int32

const (
	RefuseNone    LoginRefusal = iota
	RefuseWriters              // RefuseWriters admits only the clients that ask for a standby.
	RefuseAll
)

// SetLoginRefusal sets the refusal that applies while the primary is hidden.
func (t *Topology) SetLoginRefusal(r LoginRefusal) { t.hiding.refusal.Store(int32(r)) }

// LoginRefusal returns which new clients are turned away now. It does not apply to the console.
func (t *Topology) LoginRefusal() LoginRefusal {
	if !t.Current().PrimaryHidden {
		return RefuseNone
	}
	return LoginRefusal(t.hiding.refusal.Load())
}

// HidePrimary removes the primary from the current snapshot and from all later ones until UnhidePrimary
// is called, which stops all writes. reason becomes the Reason of the primary's node. All watchers have
// been notified when HidePrimary returns.
func (t *Topology) HidePrimary(reason string) { t.setHiding(primaryGivenUp, reason) }

// HoldPrimary is like HidePrimary, but the snapshots name the node as their HeldPrimary, so that its server
// connections are kept. It does nothing after HidePrimary.
func (t *Topology) HoldPrimary(reason string) { t.setHiding(primaryHeld, reason) }

// UnhidePrimary undoes HidePrimary and HoldPrimary.
func (t *Topology) UnhidePrimary() { t.setHiding(primaryShown, "") }

func (t *Topology) setHiding(state hidingState, reason string) {
	reached := func() bool {
		now := hidingState(t.hiding.notified.Load())
		return now == state || (now == primaryGivenUp && state == primaryHeld)
	}
	if reached() {
		return
	}
	t.hiding.mu.Lock()
	defer t.hiding.mu.Unlock()
	if !reached() {
		t.republish(state, reason)
		t.hiding.notified.Store(int32(state))
	}
}

// Published returns the newest snapshot as it was published, even if the primary is hidden.
func (t *Topology) Published() *Snapshot {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.published
}

// republish makes a copy of the published snapshot current, in the given state.
func (t *Topology) republish(state hidingState, reason string) {
	t.mu.Lock()
	t.hiding.state, t.hiding.reason = state, reason
	s := t.hiding.apply(t.published.Clone()) // Readers may still be using the original.
	s.Generation = t.current.Load().Generation + 1
	t.current.Store(s)
	t.mu.Unlock()
	t.notify()
}

// apply returns s, or a copy of it in which the primary is hidden.
func (h *primaryHiding) apply(s *Snapshot) *Snapshot {
	if h.state == primaryShown {
		return s
	}
	c := s.Clone()
	c.Primary, c.PrimaryHidden, c.FinalWAL = NoNode, true, FinalWAL{} // Other members may have resumed writes.
	c.holdsPrimary, c.heldPrimary = h.state == primaryHeld, s.Primary
	for i := range c.Nodes {
		if n := &c.Nodes[i]; n.Role == Primary {
			n.Role, n.Reason = RoleUnknown, h.reason
		}
	}
	return c
}

// HeldPrimary returns the primary that HoldPrimary has hidden, or NoNode.
func (s *Snapshot) HeldPrimary() NodeID {
	if s.holdsPrimary {
		return s.heldPrimary
	}
	return NoNode
}

// IsPrimaryOrHeld reports whether id, which must not be NoNode, is the primary or the HeldPrimary.
func (s *Snapshot) IsPrimaryOrHeld(id NodeID) bool { return id == s.Primary || id == s.HeldPrimary() }

// KeepsPrimaryOf reports whether the server connections that were held under the snapshot held are still good.
func (s *Snapshot) KeepsPrimaryOf(held *Snapshot) bool {
	id := held.HeldPrimary()
	sameServer := s.At(id).Status.InService() && !s.At(id).Started.Differs(held.At(id).Started)
	return s.Epoch == held.Epoch && s.IsPrimaryOrHeld(id) && sameServer
}
