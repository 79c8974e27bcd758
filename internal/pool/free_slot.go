package pool

import (
	"context"
	"errors"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// The idle connections of another pgherd process must not keep a pool from getting its first connection.

// SlotLimit describes a login that a node has refused with too_many_connections. Other versions read its JSON.
type SlotLimit struct {
	Node     string `json:"Node"` // Node is an address, because processes may number their nodes differently.
	Database string `json:"Database"`
	User     string `json:"User"`
	Routine  string `json:"Routine"` // Routine is the field of the error that tells the limits apart.
}

// FreeSlotsElsewhere sets the function that calls FreeSlot in the other processes. It may block.
func (p *Pools) FreeSlotsElsewhere(free func(context.Context, SlotLimit) bool) {
	p.freeElsewhere.Store(&free)
}

// FreeSlot closes an idle connection that counts toward a limit, and reports whether there was one.
func (p *Pools) FreeSlot(l SlotLimit) bool {
	for _, n := range p.config().Nodes {
		if n.Address() == l.Node && !n.Removed {
			refusal := &wire.Error{Code: sqlstate.TooManyConnections, Routine: l.Routine}
			return p.evictIdle(slotCompetitors(Key{Node: n.ID, Database: l.Database, User: l.User}, refusal))
		}
	}
	return false
}

// evictElsewhere has another process free a slot for the pool k, unless that has a connection to wait for.
func (p *Pools) evictElsewhere(ctx context.Context, k Key, err error) bool {
	refusal, _ := errors.AsType[*wire.Error](err)
	free, empty := p.freeElsewhere.Load(), p.Pool(k).connections() == 0
	limit := SlotLimit{p.config().Nodes[k.Node].Address(), k.Database, k.User, refusal.Routine}
	return free != nil && empty && (*free)(ctx, limit)
}
