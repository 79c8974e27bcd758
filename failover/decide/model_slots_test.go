package decide

import (
	"maps"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// modelSlots simulates a node's replication slots and the removal of its WAL, in a world with useSlots.
type modelSlots struct {
	slots  map[string]cluster.LSN
	redo   cluster.LSN // redo is the position of the last checkpoint, where a new slot begins.
	oldest cluster.LSN // oldest is where the node's WAL begins.
}

func (w *world) slotName(id cluster.NodeID) string { return w.config.Nodes[id].SlotName() }

// useSlots gives each standby a slot on node 0.
func (w *world) useSlots() {
	for i, n := range w.nodes {
		n.slots, n.redo = map[string]cluster.LSN{}, lsn(n)
		if i > 0 {
			w.nodes[0].createSlot(w.slotName(cluster.NodeID(i)))
		}
	}
}

func (m *modelSlots) createSlot(name string) {
	if _, exists := m.slots[name]; !exists && m.slots != nil {
		m.slots[name] = m.redo
	}
}

func (m *modelSlots) advanceSlot(name string, to cluster.LSN) {
	if _, exists := m.slots[name]; exists {
		m.slots[name] = to
	}
}

// checkpoint makes each running node remove the WAL that no slot retains. Like wal_keep_size, it spares the last
// records, which a standby that keeps up may lack at a crash.
func (w *world) checkpoint() {
	const kept = 2
	for _, n := range w.nodes {
		if n.running {
			n.redo = reportedLSN(n)
			n.oldest = max(n.oldest, slices.Min(append(slices.Collect(maps.Values(n.slots)), n.redo-kept)))
		}
	}
}

func (w *world) reportSlots(id cluster.NodeID, r *Report) {
	n := w.nodes[id]
	if n.slots != nil && !n.primary {
		r.SlotName = w.slotName(id)
	}
	for _, name := range slices.Sorted(maps.Keys(n.slots)) {
		slot := cluster.Slot{Name: name, RestartLSN: n.slots[name]}
		for i, other := range w.nodes {
			user := cluster.NodeID(i)
			slot.Active = slot.Active || (name == w.slotName(user) && other.follows == id && w.streams(user))
		}
		r.Slots = append(r.Slots, slot)
	}
}

// changeSlots does to the slots what the runner does for an action.
func (w *world) changeSlots(a Action) {
	n := w.nodes[a.Node]
	switch a.Kind {
	case PromoteNode:
		for _, name := range OptionsOf[PromoteOptions](a).Slots {
			n.createSlot(name)
		}
	case Repoint, Rejoin:
		w.nodes[a.To].createSlot(w.slotName(a.Node))
		maps.DeleteFunc(n.slots, func(name string, _ cluster.LSN) bool { return name != cluster.RetentionSlot })
	case ReleaseRewindSlot:
		delete(n.slots, cluster.RewindSlot)
	case RetainWAL:
		o := OptionsOf[RetainOptions](a)
		if len(o.Needed) == 0 {
			delete(n.slots, cluster.RetentionSlot)
			return
		}
		if !o.NoCreate {
			n.createSlot(cluster.RetentionSlot)
		}
		n.advanceSlot(cluster.RetentionSlot, max(n.slots[cluster.RetentionSlot], min(slices.Min(o.Needed), lsn(n))))
	}
}
