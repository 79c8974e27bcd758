package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// nodeList holds the nodes, indexed by ID. Its methods see and change nothing else. Those in stream.go derive which
// node streams from which.
type nodeList []nodeView

// listedCount returns the number of nodes that have not been removed.
func (nodes nodeList) listedCount() (count int) {
	for _, n := range nodes {
		if !n.isRemoved() {
			count++
		}
	}
	return count
}

// hasStandby reports whether a standby that answers streams from the given node.
func (nodes nodeList) hasStandby(id cluster.NodeID, primary cluster.NodeID) bool {
	return slices.ContainsFunc(nodes, func(n nodeView) bool {
		return n.ID != primary && n.isLiveStandby() && !n.Detached && nodes.streamsFrom(&n, id)
	})
}

// replicationRow returns standby n's row in its upstream node's pg_stat_replication. The rows of an
// upstream node that is out of service are ignored, unless that node still answers and streams, as a
// detached standby does.
func (nodes nodeList) replicationRow(n nodeView, primary cluster.NodeID) (Follower, bool) {
	if primary == cluster.NoNode || n.ID == primary || n.Link.From == cluster.NoNode {
		return Follower{}, false
	}
	from := nodes[n.Link.From]
	if !from.Status.InService() && (from.Last.Outcome != Alive || !nodes.streamsFrom(&from, primary)) {
		return Follower{}, false
	}
	return from.Last.followerByPID(n.Link.Sender)
}

func (nodes nodeList) isValidID(id cluster.NodeID) bool {
	return id >= cluster.NoNode && int(id) < len(nodes)
}

func (nodes nodeList) checkExists(e Requested) error {
	if e.Node < 0 || int(e.Node) >= len(nodes) {
		return Refuse(fmt.Sprintf("Nodes are numbered from 0 to %d.", len(nodes)-1), "there is no node %d", e.Node)
	}
	if nodes[e.Node].isRemoved() && e.Kind != RequestDrained {
		return Refuse("SHOW POOL_NODES lists the existing nodes.", "there is no node %d: it %s", e.Node, reasonRemoved)
	}
	return nil
}

// setWeights applies the node weights from a reload.
func (nodes nodeList) setWeights(weights []float64) {
	for i := range min(len(weights), len(nodes)) {
		nodes[i].Weight = weights[i]
	}
}

// canFence reports whether pgherd can stop a node through its host, and so even if the node does not answer.
func (nodes nodeList) canFence(id cluster.NodeID) bool {
	return id != cluster.NoNode && nodes[id].Access.HasHostAccess()
}

// unstoppable reports whether pgherd cannot stop a node even while it answers.
func (nodes nodeList) unstoppable(id cluster.NodeID) bool {
	return id != cluster.NoNode && !nodes[id].Access.CanStop()
}

// isIsolated reports whether pgherd can reach no node at all. Its own network is then the likely cause,
// and the probes say nothing about the nodes.
func (nodes nodeList) isIsolated() bool {
	return !slices.ContainsFunc(nodes, func(n nodeView) bool {
		return n.Last.Outcome != TimedOut && n.Last.Outcome != Broken
	})
}

func (nodes nodeList) allHaveVerdict(c Config, now time.Time) bool {
	for _, n := range nodes {
		if !n.hasVerdict(c, now) {
			return false
		}
	}
	return true
}

// alwaysPrimary returns the node with the flag ALWAYS_PRIMARY, or NoNode.
func (nodes nodeList) alwaysPrimary() cluster.NodeID {
	for _, n := range nodes {
		if n.Flag == cluster.AlwaysPrimary {
			return n.ID
		}
	}
	return cluster.NoNode
}

// rejectionReason describes a node that rejects the health check and so might be the primary, or
// returns "".
func (nodes nodeList) rejectionReason() string {
	for _, n := range nodes {
		if n.Last.Outcome == Rejected {
			return fmt.Sprintf("node %d rejects pgherd's health check: %s", n.ID, n.Last.Detail)
		}
	}
	return ""
}
