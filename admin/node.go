package admin

import (
	"strconv"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// findNode returns the configured node with the given number, or an error that lists the valid numbers.
func findNode(topology *cluster.Topology, number token) (cluster.NodeID, error) {
	nodes := topology.Current().ConfiguredNodes()
	var known []string
	for _, n := range nodes {
		known = append(known, strconv.Itoa(int(n.ID)))
		if id, err := strconv.Atoi(number.text); err == nil && cluster.NodeID(id) == n.ID {
			return n.ID, nil
		}
	}
	e := wire.NewError(sqlstate.UndefinedObject, "node %s does not exist", number.text).WithHint(listNodes(known))
	e.Position = number.position
	return cluster.NoNode, e
}

func listNodes(known []string) string {
	switch len(known) {
	case 0:
		return "there are no nodes"
	case 1:
		return "the only node is " + known[0]
	}
	return "nodes are " + joinList(known, "and")
}
