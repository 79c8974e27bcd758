package recovery

import (
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// A node whose files are being copied must keep its server and its data directory. It therefore cannot
// be recovered at the same time, and a node that is being recovered cannot be copied.

// nodesCopyingFrom returns the nodes whose running jobs have node as their source.
func (e *Engine) nodesCopyingFrom(node cluster.NodeID) (nodes []cluster.NodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, n := range e.topology.Current().Nodes {
		if j := e.running[n.ID]; j != nil && j.copySource() == node {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}

// commitPlan publishes the preflight's decision to the other jobs. It fails if the decision conflicts
// with another job or if the primary has changed since the preflight.
func (e *Engine) commitPlan(j *job, p jobPlan) error {
	if obstacles := e.claimNodes(j, p); len(obstacles) > 0 {
		return &RefusedError{p.node.ID, obstacles}
	}
	if e.topology.Current().Primary != p.primary.ID {
		return fmt.Errorf("cannot recover node %d: %w", p.node.ID, ErrPrimaryChanged)
	}
	return nil
}

// claimNodes records the job's plan, unless another job is already copying the node to recover or
// recovering the node to copy. The first job wins.
func (e *Engine) claimNodes(j *job, p jobPlan) []report.Finding {
	e.mu.Lock()
	defer e.mu.Unlock()
	if j.yielded {
		return oneObstacle(errYielded.Error(), "")
	}
	for id, other := range e.running {
		copied := other.copySource()
		switch {
		case other == j || copied == cluster.NoNode:
		case copied == p.node.ID:
			return beingCopiedObstacle(p.node.ID, id)
		case id == p.source.ID:
			return oneObstacle(fmt.Sprintf("source node %d is being recovered", id), "choose another standby as the source, or "+
				"omit source to copy the primary")
		}
	}
	j.setPlan(p.procedure, p.primary.ID, p.source.ID)
	return nil
}

func beingCopiedObstacle(node, copier cluster.NodeID) []report.Finding {
	return oneObstacle(fmt.Sprintf("node %d is being copied for the recovery of node %d", node, copier),
		fmt.Sprintf("wait for that recovery to finish (SHOW POOL_RECOVERY), or cancel it with KILL RECOVERY %d", copier))
}
