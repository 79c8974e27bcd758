package failover

import (
	"context"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Follow monitors the nodes until ctx ends while another fleet member is the leader. Sessions still
// need positions, and the next leader should know which nodes have answered. Follow does not publish
// snapshots. It must not be called while Run is active.
func (e *Engine) Follow(ctx context.Context) {
	e.beginRun()() // Mark the engine as stopped, so that requests get ErrStopped.
	defer e.currentRun.Store(&runState{make(chan struct{})})
	defer e.KeepWatching()()
	e.updateWatchers(e.Nodes())
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.events: // Only the leader processes events.
		case <-e.nodesChanged:
			e.updateWatchers(e.Nodes())
		}
	}
}

// Relist is a follower's equivalent of Change. nodes holds the leader's current and removed nodes,
// indexed by ID. It must not be called while Run is active.
func (e *Engine) Relist(nodes []cluster.Node) {
	e.storeNodes(nodes)
	select {
	case e.nodesChanged <- struct{}{}:
	default:
	}
}
