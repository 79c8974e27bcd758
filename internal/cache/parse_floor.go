package cache

import (
	"slices"
	"sync"

	"github.com/pgherd/pgherd/internal/cluster"
)

// PostgreSQL does not parse a prepared statement again when a new table or function hides the one that it
// has found. A copy that is older than the last change of the catalog can therefore read other tables than
// the analysis lists.

// parseFloors holds a parseFloor for each database, by OID.
type parseFloors struct {
	mu  sync.Mutex // mu guards all.
	all map[uint32]parseFloor
}

// parseFloor is a parse number that was drawn when every node showed a change of the catalog.
type parseFloor struct {
	change cluster.LSN
	number uint64
}

// ParseFloor returns the number of the oldest Parse whose statement may run the request. next returns a
// number that is higher than that of any Parse so far. ReliesOnAnalysis must be true.
func (r *Read) ParseFloor(next func() uint64) uint64 {
	floors, database := &r.stream.parses, r.analysis.Database
	change := r.stream.lastCatalogChange(r.analysis)
	floors.mu.Lock()
	defer floors.mu.Unlock()
	if known := floors.all[database]; known.change == change {
		return known.number
	}
	topology := r.cache.deps.Topology
	snap := topology.Current()
	behind := slices.ContainsFunc(snap.Nodes, func(n cluster.NodeState) bool {
		return n.ID != snap.Primary && n.Status.InService() && topology.Position(n.ID).Load().LSN < change
	})
	number := next()
	if !behind && r.stream.Visible() >= change {
		if floors.all == nil {
			floors.all = map[uint32]parseFloor{}
		}
		floors.all[database] = parseFloor{change, number}
	}
	return number
}
