package succession

import (
	"encoding/json"
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/routing"
)

// Two processes may number their nodes differently, because a removed node keeps its number only until the next
// restart. Every node number that arrives from another process is therefore translated here, by the node's address.
// TestNodeReferences lists the fields that have one.

// decodeSnapshot reads the result of the other process's encodeSnapshot.
func decodeSnapshot(data []byte) (*cluster.Snapshot, error) {
	snap := &cluster.Snapshot{}
	if err := json.Unmarshal(data, snap); err != nil {
		return nil, err
	}
	for i, n := range snap.Nodes {
		if int(n.ID) != i {
			return nil, fmt.Errorf("node %d of the snapshot has the number %d", i, n.ID)
		}
	}
	return snap, nil
}

// nodeAddresses has a process's nodes in the order of their numbers. A removed node has "".
type nodeAddresses []string

func addressesOf(snap *cluster.Snapshot) nodeAddresses {
	all := make(nodeAddresses, len(snap.Nodes))
	for _, n := range snap.ConfiguredNodes() {
		all[n.ID] = n.Address()
	}
	return all
}

// addressesIn returns the nodes of an encoded snapshot. If that is invalid, all nodes count as removed.
func addressesIn(data []byte) nodeAddresses {
	snap, err := decodeSnapshot(data)
	if err != nil {
		return nil
	}
	return addressesOf(snap)
}

// translation turns the old process's node numbers of one cluster into those of this process.
type translation struct {
	theirs   nodeAddresses
	own      *cluster.Snapshot
	followed bool // followed is Process.Followed.
}

// translation returns the translation for a message that came with these nodes. Release 0.6.0 and earlier send none,
// but they keep the numbers of their first snapshot.
func (p *Predecessor) translation(self Process, theirs nodeAddresses) translation {
	if theirs == nil && self.Cluster == config.DefaultCluster {
		theirs = p.firstNodes
	}
	return translation{theirs, self.Topology.Current(), self.Followed}
}

// node returns NoNode for a number that is invalid, or whose node this process does not have.
func (t translation) node(id cluster.NodeID) cluster.NodeID {
	if id < 0 || int(id) >= len(t.theirs) {
		return cluster.NoNode
	}
	return t.own.NodeAt(t.theirs[id])
}

// session translates a routing history, such that the session's reads do not go back in time if its standby is gone.
func (t translation) session(past *routing.SessionRecord) {
	if t.followed { // Each process counts its own epochs, so the session needs a new token.
		past.Wrote = past.Wrote || past.Token.LSN != 0 // Like a write, what it has seen must survive a later failover.
		past.Token, past.Epoch, past.Seen, past.Standby, past.Shown = cluster.Token{}, t.own.Epoch, true, cluster.NoNode, false
	}
	if past.Standby != cluster.NoNode {
		past.Standby = t.node(past.Standby)
		past.Seen = past.Seen || past.Standby == cluster.NoNode // The primary's position covers what the standby has shown.
	}
	past.ShownBy = t.node(past.ShownBy)
	if past.ShownBy == cluster.NoNode {
		past.ShownBy = cluster.FormerNode
	}
}

func (t translation) reply(r *takeoverReply) {
	for i, c := range r.Clients {
		r.Clients[i].Node = int(t.node(cluster.NodeID(c.Node)))
	}
	for i, s := range r.Servers {
		r.Servers[i].Node = int(t.node(cluster.NodeID(s.Node)))
	}
}

func (t translation) member(s *fleet.TakeoverState) {
	var known []cluster.NodeID
	for _, id := range s.FormerPrimaries {
		if own := t.node(id); own != cluster.NoNode {
			known = append(known, own)
		}
	}
	s.FormerPrimaries = known
}
