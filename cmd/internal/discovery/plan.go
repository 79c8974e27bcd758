package discovery

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// restTime is how long the number of a removed node stays unused while there are other numbers. A node
// that is only restarting gets its number back, and metrics show a gap between two nodes.
const restTime = time.Minute

// Facts describes a cluster before a change of its nodes.
type Facts struct {
	Nodes    []cluster.Node // Nodes has the current and the removed nodes, by number.
	Snapshot *cluster.Snapshot
	InUse    []cluster.NodeID // InUse lists the removed nodes to which server connections still lead.
	Now      time.Time
}

// Change is what Plan has decided.
type Change struct {
	Leave   []cluster.NodeID
	Join    []Joiner // Join lists new numbers in ascending order.
	Waiting []string // Waiting lists the hosts for which no number is free.
}

// Joiner is a new node.
type Joiner struct {
	ID   cluster.NodeID
	Host string
}

// Plan returns the change that makes hosts the nodes of a cluster. Without hosts, it changes nothing.
func Plan(hosts []string, f Facts) (c Change) {
	if len(hosts) == 0 {
		return c
	}
	for _, n := range f.Nodes {
		stays := f.isOnlyPrimary(n.ID, hosts) || f.Snapshot.At(n.ID).Stopping // Transactions may still be finishing there.
		if !n.Removed && !slices.Contains(hosts, n.Host) && !stays {
			c.Leave = append(c.Leave, n.ID)
		}
	}
	free := f.freeNumbers(hosts)
	for _, host := range hosts {
		switch known := slices.IndexFunc(f.Nodes, func(n cluster.Node) bool { return n.Host == host }); {
		case known >= 0 && !f.Nodes[known].Removed:
		case known >= 0:
			c.Join = append(c.Join, Joiner{cluster.NodeID(known), host})
		case len(free) > 0:
			c.Join, free = append(c.Join, Joiner{free[0], host}), free[1:]
		default:
			c.Waiting = append(c.Waiting, host)
		}
	}
	return c
}

// isOnlyPrimary reports whether a node is the primary and answers, and no node among hosts claims to be
// a primary too. Such a node stays although DNS omits it, because its removal would stop all writes.
func (f Facts) isOnlyPrimary(id cluster.NodeID, hosts []string) bool {
	hasRival := slices.ContainsFunc(f.Snapshot.ConfiguredNodes(), func(n cluster.NodeState) bool {
		return n.PGUp && n.PGRole == cluster.Primary && slices.Contains(hosts, n.Host)
	})
	return id == f.Snapshot.Primary && f.Snapshot.At(id).PGUp && !hasRival
}

// freeNumbers returns the numbers that new nodes may get, in the order of preference: those that have
// rested, those that were never used, and the others, longest unused first. Low numbers are preferred
// because routing looks at every number up to the highest.
func (f Facts) freeNumbers(hosts []string) []cluster.NodeID {
	var free, recent []cluster.NodeID
	removedAt := func(id cluster.NodeID) time.Time { return f.Snapshot.At(id).Since }
	for id := range cluster.NodeID(cluster.MaxNodes) {
		switch {
		case int(id) >= len(f.Nodes):
			free = append(free, id)
		case !f.Nodes[id].Removed, slices.Contains(hosts, f.Nodes[id].Host):
		case f.Snapshot.At(id).Status != cluster.Unused, slices.Contains(f.InUse, id): // Sessions can still reach the former node.
		case f.Now.Sub(removedAt(id)) >= restTime:
			free = append(free, id)
		default:
			recent = append(recent, id)
		}
	}
	slices.SortStableFunc(recent, func(a, b cluster.NodeID) int { return removedAt(a).Compare(removedAt(b)) })
	return append(free, recent...)
}
