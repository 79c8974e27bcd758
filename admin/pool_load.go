package admin

import (
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// poolLoad shows how each node does with the reads of this instance.
func poolLoad(d Deps) view {
	v := view{name: "pool_load", privilege: privilegeStats,
		help:  "reads, latency and errors of each node, and whether load balancing avoids it",
		notes: "Reads that need the primary do not count."}
	return withColumns(v, nodeRows(d, func(n *nodeRow) { n.load = d.Counters.NodeLoad(n.ID) }), []column[nodeRow]{
		nodeIDColumn, roleColumn,
		{"balancing", typeText, "How [load balancing](routing.md#load-balancing) uses the node: `normal`, " +
			"`reduced` or `avoided`.",
			func(n *nodeRow) any { return balancing(n.load) }},
		{"effective_weight", typeDecimal(6), "The node's weight after that reduction.",
			func(n *nodeRow) any { return n.Weight * (1 - n.load.Reduction) }},
		{"reads", typeInt8, "Reads since pgherd started.", func(n *nodeRow) any { return n.load.Reads }},
		{"errors", typeInt8, "Canceled reads, and errors that the node may have caused.",
			func(n *nodeRow) any { return n.load.Errors }},
		{"read_time", typeInterval, "Total duration of the reads.", func(n *nodeRow) any { return n.load.Time }},
		{"running", typeInt4, "Reads in progress.", func(n *nodeRow) any { return n.load.Running }},
		{"reads_per_second", typeDecimal(6), "Rate in the last 10 s.", func(n *nodeRow) any { return n.load.Rate }},
		{"p50", typeInterval, "Median latency in the last 10 s.",
			func(n *nodeRow) any { return nullIfZero(n.load.P50) }},
		{"p99", typeInterval, "99th percentile of that latency.",
			func(n *nodeRow) any { return nullIfZero(n.load.P99) }},
		{"reason", typeText, "Why the weight is reduced.",
			func(n *nodeRow) any { return nullIfZero(n.load.Reason + withPrefix(": ", n.load.Example)) }},
	})
}

func balancing(l report.NodeLoad) string {
	switch {
	case l.Avoided():
		return "avoided"
	case l.Reduction > 0:
		return "reduced"
	}
	return "normal"
}

// describeAvoidance returns the problem and the hint for a standby that reads avoid.
func (c *checker) describeAvoidance(id cluster.NodeID) (problem, hint string) {
	return "load balancing avoids the standby, because " + c.Counters.NodeLoad(id).Reason,
		fmt.Sprintf("see SHOW POOL_LOAD, and check the server log, disks and network of node %d; it returns by itself after a good trial read", id)
}
