package cluster

import (
	"slices"
	"strings"
)

// WithLocalNodes returns a copy of another member's snapshot that has this member's node configuration.
// A node whose address differs between the two members is marked Down, with mismatchReason as its
// Reason.
func (s *Snapshot) WithLocalNodes(nodes []Node, mismatchReason string) *Snapshot {
	next, _ := s.translate(nodes, mismatchReason, func(n Node) NodeID {
		if remote := s.At(n.ID); int(n.ID) < len(s.Nodes) && (remote.Status == Unused || remote.Address() == n.Address()) {
			return n.ID
		}
		return NoNode
	})
	return next
}

// RenumberByAddress translates the snapshot of a process that numbers its nodes differently. A node
// that the other process does not have is marked Down, with the given reason.
func (s *Snapshot) RenumberByAddress(nodes []Node, reason string) *Snapshot {
	next, idMap := s.translate(nodes, reason, func(n Node) NodeID { return s.NodeAt(n.Address()) })
	for i := range next.Nodes {
		next.Nodes[i].Upstream = idMap.mapID(next.Nodes[i].Upstream)
	}
	next.Switches = idMap.mapSwitches(next.Switches)
	return next
}

// translate returns a copy of s that has the given nodes, and the new IDs of the nodes of s. find
// returns a node's ID in s, or NoNode.
func (s *Snapshot) translate(nodes []Node, reason string, find func(Node) NodeID) (*Snapshot, nodeIDMap) {
	next, idMap := s.Clone(), slices.Repeat(nodeIDMap{NoNode}, len(s.Nodes))
	next.Nodes = next.Nodes[:0]
	for _, n := range nodes {
		state := NodeState{Status: Down, Upstream: NoNode, Reason: reason}
		if id := find(n); n.Removed || (id != NoNode && s.Nodes[id].Status == Unused) {
			state = NodeState{Status: Unused, Upstream: NoNode}
		} else if id != NoNode {
			state, idMap[id] = s.Nodes[id], n.ID
		}
		state.Node = n
		next.Nodes = append(next.Nodes, state)
	}
	next.Primary = idMap.mapID(s.Primary)
	return next, idMap
}

// NodeAt returns the configured node that has the given address, or NoNode.
func (s *Snapshot) NodeAt(address string) NodeID {
	for _, n := range s.ConfiguredNodes() {
		if strings.EqualFold(n.Address(), address) {
			return n.ID
		}
	}
	return NoNode
}
