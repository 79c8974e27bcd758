package failover

import (
	"context"
	"slices"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
)

// Change removes and adds nodes atomically. A new node has the next ID, or its former ID if it was
// listed before. It is down until it is attached, recovered or seen to stream. A removed node is no
// longer probed, and its sessions may finish. Unless another tool manages the cluster, Change is
// refused during a change of primary, and while no node is reachable.
func (e *Engine) Change(ctx context.Context, leave []cluster.NodeID, join []cluster.Node) error {
	err := e.request(ctx, decide.Requested{Kind: decide.RequestChange, Remove: leave, Add: join}, nil)
	if err != nil {
		return err
	}
	nodes := slices.Clone(e.Nodes())
	for _, id := range leave {
		nodes[id].Removed = true
	}
	for _, n := range join {
		if int(n.ID) == len(nodes) {
			nodes = append(nodes, n)
		}
		nodes[n.ID] = n
	}
	e.storeNodes(nodes)
	return nil
}

// storeNodes sets the node list with which the next Run or Follow starts.
func (e *Engine) storeNodes(nodes []cluster.Node) {
	c := *e.config.Load()
	c.Nodes = nodes
	e.config.Store(&c)
}

// monitor returns a node's monitor, or nil if the node is not monitored yet.
func (e *Engine) monitor(node cluster.NodeID) *monitor {
	if node < 0 || int(node) >= len(e.monitors) {
		return nil
	}
	return e.monitors[node].Load()
}

// NoteLookup passes on the result of a lookup of nodes.dns.
func (e *Engine) NoteLookup(ctx context.Context, result decide.LookedUp) { e.post(ctx, result) }
