package admin

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// nodeRow is a row of the views that list the nodes.
type nodeRow struct {
	cluster.NodeState
	snap     *cluster.Snapshot
	lagBytes uint64
	lag      time.Duration
	lagKnown bool // lagKnown is false for a node that is out of service, whose position may be outdated.

	// Only the views that show these fields fill them in.
	load   report.NodeLoad
	health report.Health
	stats  report.NodeStats
}

// nodeRows returns the source of the configured nodes. complete may be nil, or add to each row.
func nodeRows(d Deps, complete func(*nodeRow)) source[nodeRow] {
	return listed(func() (rows []nodeRow) {
		snap := d.Topology.Current()
		for _, n := range snap.ConfiguredNodes() {
			bytes, lag, known := d.Topology.Lag(snap.Primary, n.ID)
			row := nodeRow{NodeState: n, snap: snap, lagBytes: bytes, lag: lag, lagKnown: known && n.Status.InService()}
			if complete != nil {
				complete(&row)
			}
			rows = append(rows, row)
		}
		return rows
	})
}

// These are the columns that several views of the nodes have.
var (
	nodeIDColumn = column[nodeRow]{"node_id", typeInt4, "Number of the node.",
		func(n *nodeRow) any { return int(n.ID) }}
	hostColumn = column[nodeRow]{"hostname", typeText, "Host of the node.",
		func(n *nodeRow) any { return n.Host }}
	portColumn = column[nodeRow]{"port", typeInt4, "Port of the node.",
		func(n *nodeRow) any { return n.Port }}
	statusColumn = column[nodeRow]{"status", typeText,
		"[Status](#node-statuses) in pgherd: `up`, `waiting`, `down`, `quarantine` or `recovering`.",
		func(n *nodeRow) any { return n.Status.String() }}
	roleColumn = column[nodeRow]{"role", typeText, "Role in pgherd: `primary`, or `standby` for any other node.",
		func(n *nodeRow) any { return role(n.NodeState) }}
	exactRoleColumn = column[nodeRow]{"role", typeText, "`primary`, `standby`, `former primary` or `unknown`.",
		func(n *nodeRow) any { return describeRole(n.snap, n.NodeState) }}
	statusChangeColumn = column[nodeRow]{"last_status_change", typeTime, "When the status last changed.",
		func(n *nodeRow) any { return n.Since }}
)
