package cluster

import (
	"sync"
	"sync/atomic"
)

// primaryHiding is the state of HidePrimary. A fleet member hides the primary while it has no lease and
// therefore must not let writes through.
type primaryHiding struct {
	mu     sync.Mutex  // mu serializes HidePrimary and UnhidePrimary.
	active atomic.Bool // active is set once the primary is hidden and the watchers have been notified.
	reason string      // reason is "" while the primary is not hidden. Topology.mu guards it.
}

// HidePrimary removes the primary from the current snapshot and from all later ones until UnhidePrimary
// is called, which stops all writes. reason becomes the Reason of the primary's node. All watchers have
// been notified when HidePrimary returns.
func (b *Topology) HidePrimary(reason string) {
	if b.hiding.active.Load() {
		return
	}
	b.hiding.mu.Lock()
	defer b.hiding.mu.Unlock()
	if !b.hiding.active.Load() {
		b.republish(reason)
		b.hiding.active.Store(true)
	}
}

// UnhidePrimary undoes HidePrimary.
func (b *Topology) UnhidePrimary() {
	if !b.hiding.active.Load() {
		return
	}
	b.hiding.mu.Lock()
	defer b.hiding.mu.Unlock()
	if b.hiding.active.Load() {
		b.republish("")
		b.hiding.active.Store(false)
	}
}

// Published returns the newest snapshot as it was published, even if the primary is hidden.
func (b *Topology) Published() *Snapshot {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.published
}

// republish makes a copy of the published snapshot current. It hides the primary unless reason is "".
func (b *Topology) republish(reason string) {
	b.mu.Lock()
	b.hiding.reason = reason
	s := b.published.Clone() // Readers may still be using the original.
	if reason != "" {
		s = s.withoutPrimary(reason)
	}
	s.Generation = b.current.Load().Generation + 1
	b.current.Store(s)
	b.mu.Unlock()
	b.notify()
}

// withoutPrimary returns a copy of s in which the primary is hidden.
func (s *Snapshot) withoutPrimary(reason string) *Snapshot {
	h := s.Clone()
	h.Primary, h.PrimaryHidden, h.FinalWAL = NoNode, true, FinalWAL{} // Other members may have resumed writes.
	for i := range h.Nodes {
		if n := &h.Nodes[i]; n.Role == Primary {
			n.Role, n.Reason = RoleUnknown, reason
		}
	}
	return h
}
