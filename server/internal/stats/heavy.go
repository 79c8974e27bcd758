package stats

import (
	"hash/maphash"
	"sync/atomic"
)

// lightRuns is how many light executions in a row make a statement light again. It is also the mask of their count in a slot.
const lightRuns = 3

// HeavyReads remembers the statements whose executions were long or large. All event loops share it, and it outlives the
// sessions, because an export often runs only once on its connection. A statement may displace another.
type HeavyReads struct {
	slots [4096]atomic.Uint64 // Each slot has a hash, and in its lowest bits the light executions that remain.
}

func (h *HeavyReads) slot(database, id string) (*atomic.Uint64, uint64) {
	hash := maphash.Comparable(recentSeed, [2]string{database, id})
	return &h.slots[hash%uint64(len(h.slots))], hash &^ lightRuns
}

func holds(slot, hash uint64) bool { return slot&^lightRuns == hash && slot&lightRuns > 0 }

// Record notes one execution of the statement with this ID.
func (h *HeavyReads) Record(database, id string, heavy bool) {
	slot, hash := h.slot(database, id)
	if heavy {
		slot.Store(hash | lightRuns)
	} else if old := slot.Load(); holds(old, hash) {
		slot.CompareAndSwap(old, old-1)
	}
}

// Has reports whether one of the statement's last executions was heavy.
func (h *HeavyReads) Has(database, id string) bool {
	slot, hash := h.slot(database, id)
	return holds(slot.Load(), hash)
}
