package cache

import (
	"slices"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// PostgreSQL does not parse a prepared statement again when a new table or function hides the one that it
// has found. A copy that is older than the last change of the catalog can therefore read other tables than
// the analysis lists. Likewise, a backend may ignore a change of the catalog until its transaction ends.

// parseFloors holds a parseFloor for each database, by OID.
type parseFloors struct {
	mu  sync.Mutex // mu guards all.
	all map[uint32]parseFloor
}

// parseFloor is a parse number that was drawn when every node showed a change of the catalog.
type parseFloor struct {
	change cluster.LSN
	number uint64
	since  time.Time // since is when the number was drawn.
}

// ParseFloor returns the number of the oldest Parse whose statement may run the request. next returns a
// number that is higher than that of any Parse so far. ReliesOnAnalysis must be true.
func (r *Read) ParseFloor(next func() uint64) uint64 { return r.floor(next).number }

// CatalogOlderThan reports whether every node showed the last change of the catalog at the given time.
// ReliesOnAnalysis must be true, and next is as for ParseFloor.
func (r *Read) CatalogOlderThan(at time.Time, next func() uint64) bool {
	return r.floor(next).since.Before(at)
}

func (r *Read) floor(next func() uint64) parseFloor {
	floors, database := &r.stream.parses, r.analysis.Database
	change := r.stream.lastCatalogChange(r.analysis)
	floors.mu.Lock()
	defer floors.mu.Unlock()
	if known := floors.all[database]; known.change == change {
		return known
	}
	topology := r.cache.deps.Topology
	snap := topology.Current()
	behind := slices.ContainsFunc(snap.Nodes, func(n cluster.NodeState) bool {
		return n.ID != snap.Primary && n.Status.InService() && topology.Position(n.ID).Load().LSN < change
	})
	floor := parseFloor{change, next(), time.Now()}
	if !behind && r.stream.Visible() >= change {
		if floors.all == nil {
			floors.all = map[uint32]parseFloor{}
		}
		floors.all[database] = floor
	}
	return floor
}
