package recovery

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// refuseIfByOthers returns a refusal if another tool manages the cluster, and otherwise nil.
func (e *Engine) refuseIfByOthers(node cluster.NodeID) *RefusedError {
	if !e.topology.Current().ByOthers {
		return nil
	}
	return &RefusedError{Node: node, Obstacles: []report.Finding{{Problem: "another tool manages the cluster",
		Hint: "with failover.by: others, pgherd changes no node; recover it with that tool, such as patronictl reinit, and " +
			"pgherd uses it again once it streams"}}}
}
