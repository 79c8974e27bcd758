package routing

import "github.com/pgherd/pgherd/internal/cluster"

// NodeSet is a set of nodes. The zero value is empty.
type NodeSet [cluster.MaxNodes / 64]uint64

// Add puts a node into the set.
func (s *NodeSet) Add(id cluster.NodeID) { s[id/64] |= 1 << (id % 64) }

// Has reports whether a node is in the set.
func (s *NodeSet) Has(id cluster.NodeID) bool { return s[id/64]&(1<<(id%64)) != 0 }

// Union returns the nodes that are in either set.
func (s *NodeSet) Union(other NodeSet) NodeSet {
	for i := range s {
		other[i] |= s[i]
	}
	return other
}

// Covers reports whether the set has all nodes of another.
func (s *NodeSet) Covers(other NodeSet) bool { return s.Union(other) == *s }

// Empty reports whether the set has no nodes.
func (s *NodeSet) Empty() bool { return *s == NodeSet{} }

// Balances reports whether pgherd has chosen the node among several that could serve the read.
func (r Route) Balances() bool {
	switch r.Reason {
	case PrimaryShare, Balanced, KeptOnStandby, KeptUntilCaughtUp, TablesUnchanged:
		return true
	}
	return false
}

// LeaveFullNode reports whether a node outside in.Full can serve a read without much delay. If so, the
// session gives up its node, and Decide chooses another when it gets the same set.
func LeaveFullNode(in Input, s *Session) bool {
	r := readRouter{Input: &in, session: s, snap: in.Topology.Current()}
	r.preference, r.reason = in.preference(s)
	if !r.preferredNodeInUse() {
		r.preference = Preference{}
	}
	if !r.hasFreeNode() {
		return false
	}
	r.leaveNode()
	return true
}

// hasFreeNode reports whether a node that is not full shares the session's reads and is worth waiting for.
func (r *readRouter) hasFreeNode() bool {
	if r.sharesWithPrimary() && r.snap.Nodes[r.snap.Primary].Weight > 0 {
		return true
	}
	if !r.eventual() && r.snap.WritableNode() == cluster.NoNode { // The session could not get a new token.
		return false
	}
	for i := range r.snap.Nodes {
		if r.keepsUp(r.snap.Nodes[i].ID) {
			return true
		}
	}
	return false
}
