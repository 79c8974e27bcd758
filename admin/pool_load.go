package admin

import (
	"context"
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
)

// poolLoad shows how each node does with the reads of this instance.
func poolLoad(d Deps) view {
	return view{name: "pool_load", help: "reads, latency and errors of each node, and whether load balancing avoids it", privilege: privilegeStats,
		columns: columns("node_id:i role:s balancing:s effective_weight:f reads:q errors:q read_time:v running:i reads_per_second:f p50:v p99:v reason:s"),
		rows: func(context.Context) (rows [][]any, err error) {
			for _, n := range d.Topology.Current().ConfiguredNodes() {
				l, balancing := d.Counters.NodeLoad(n.ID), "normal"
				switch {
				case l.Avoided():
					balancing = "avoided"
				case l.Reduction > 0:
					balancing = "reduced"
				}
				rows = append(rows, []any{int(n.ID), role(n), balancing, n.Weight * (1 - l.Reduction), l.Reads, l.Errors, l.Time, l.Running, l.Rate,
					nullIfZero(l.P50), nullIfZero(l.P99), nullIfZero(l.Reason + withPrefix(": ", l.Example))})
			}
			return rows, nil
		}}
}

// describeAvoidance returns the problem and the hint for a standby that reads avoid.
func (c *checker) describeAvoidance(id cluster.NodeID) (problem, hint string) {
	return "load balancing avoids the standby, because " + c.Counters.NodeLoad(id).Reason,
		fmt.Sprintf("see SHOW POOL_LOAD, and check the server log, disks and network of node %d; it returns by itself after a good trial read", id)
}
