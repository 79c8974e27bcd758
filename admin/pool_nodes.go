package admin

import (
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// poolNodes has the 14 columns of Pgpool-II 4.7. pg_status and pg_role come from the last health check.
// No node is queried, so a node that hangs cannot block the command.
func poolNodes(d Deps) view {
	v := view{name: "pool_nodes", privilege: privilegeNone, style: pgpoolStyle,
		help: "the nodes, their roles and statuses"}
	return withColumns(v, nodeRows(d, nil), []column[nodeRow]{
		nodeIDColumn, hostColumn, portColumn, statusColumn,
		{"pg_status", typeText, "What the last health check found: `up`, `down` or `unknown`.",
			func(n *nodeRow) any { return pgStatus(n.NodeState) }},
		{"lb_weight", typeDecimal(6), "The node's fraction of the configured weights.",
			func(n *nodeRow) any { return weightShare(n.Weight, totalWeight(n.snap.ConfiguredNodes())) }},
		roleColumn,
		{"pg_role", typeText, "Role that the last health check found.",
			func(n *nodeRow) any { return pgRole(n.NodeState) }},
		{"select_cnt", typeInt8, "Reads sent to the node, except those that needed the primary. `pool_backend_stats` counts those too.",
			func(n *nodeRow) any { return d.Counters.Selects(n.ID) }},
		{"load_balance_node", typeBool, "Always false.", always[nodeRow](false)},
		{"replication_delay", typeInt8, "Lag in bytes. It **is also 0 if the lag is unknown**; `pool_node_states` " +
			"shows null instead.",
			func(n *nodeRow) any { return n.lagBytes }},
		{"replication_state", typeText, "`state` in `pg_stat_replication`.",
			func(n *nodeRow) any { return n.ReplicationState }},
		{"replication_sync_state", typeText, "`sync_state` in `pg_stat_replication`.",
			func(n *nodeRow) any { return n.SyncState }},
		statusChangeColumn,
	})
}

func totalWeight(nodes []cluster.NodeState) float64 {
	total := 0.0
	for _, n := range nodes {
		total += n.Weight
	}
	return total
}

// weightShare returns a node's fraction of the total weight.
func weightShare(weight, total float64) float64 {
	if total == 0 {
		return 0
	}
	return weight / total
}

func pgStatus(n cluster.NodeState) string {
	switch {
	case !n.Probed:
		return "unknown"
	case n.PGUp:
		return "up"
	}
	return "down"
}

// role returns the role that pgherd assigns to a node. As in Pgpool-II, every node other than the
// primary is called a standby.
func role(n cluster.NodeState) string {
	if n.Role == cluster.Primary {
		return cluster.Primary.String()
	}
	return cluster.Standby.String()
}

func pgRole(n cluster.NodeState) string {
	if pgStatus(n) != "up" {
		return cluster.RoleUnknown.String()
	}
	return n.PGRole.String()
}

// replicationDelay returns the bytes of WAL that the node has yet to replay. As in Pgpool-II, the
// result is 0 if either position is unknown, so it must be read together with the node's status.
func replicationDelay(topology *cluster.Topology, primary, node cluster.NodeID) uint64 {
	bytes, _, _ := topology.Lag(primary, node)
	return bytes
}

// poolNodeStates shows what the fixed columns of pool_nodes cannot: why a node is out of service, that
// it is a former primary, and that its lag is unknown.
func poolNodeStates(d Deps) view {
	v := view{name: "pool_node_states", privilege: privilegeStats,
		help: "the nodes, with their lag and the reason for their status"}
	return withColumns(v, nodeRows(d, nil), []column[nodeRow]{
		nodeIDColumn, hostColumn, portColumn, exactRoleColumn, statusColumn,
		{"reason", typeText, "Why the node has this status.", func(n *nodeRow) any { return nullIfZero(n.Reason) }},
		{"since", typeTime, "When the status last changed.", func(n *nodeRow) any { return n.Since }},
		{"timeline", typeInt8, "Timeline of the node.", func(n *nodeRow) any { return nullIfZero(uint64(n.Timeline)) }},
		{"upstream", typeInt4, "Node from which it streams.", func(n *nodeRow) any { return nullNode(n.Upstream) }},
		{"replication_state", typeText, "`state` in `pg_stat_replication`.",
			func(n *nodeRow) any { return nullIfZero(n.ReplicationState) }},
		{"replication_sync_state", typeText, "`sync_state` in `pg_stat_replication`.",
			func(n *nodeRow) any { return nullIfZero(n.SyncState) }},
		{"behind_bytes", typeInt8, "WAL that the node has yet to replay, or null if unknown.",
			func(n *nodeRow) any { return nullUnless(n.lagKnown, n.lagBytes) }},
		{"behind", typeInterval, "Lag as a time, or null if unknown.",
			func(n *nodeRow) any { return nullUnless(n.lagKnown, n.lag) }},
		{"zone", typeText, "Zone of the node.",
			func(n *nodeRow) any { return nullIfZero(zoneOf(d.Config(), &n.NodeState)) }},
	})
}

const formerPrimary = "former primary"

// describeRole returns a node's role. A node that was the primary is called "former primary" while it is
// out of service and does not answer as a standby.
func describeRole(snap *cluster.Snapshot, n cluster.NodeState) string {
	wasReplaced := slices.ContainsFunc(snap.Switches, func(w cluster.Switch) bool { return w.Cause.Kind != "" && w.Cause.From == n.ID })
	if wasReplaced && n.Role != cluster.Primary && !n.Status.InService() && n.PGRole != cluster.Standby {
		return formerPrimary
	}
	return n.Role.String()
}
