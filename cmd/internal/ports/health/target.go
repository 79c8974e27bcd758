package health

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"

	"github.com/pgherd/pgherd/internal/cluster"
)

// targetNodes returns the nodes that a check applies to: the node that ?node= names, or else the nodes
// at the local address of the request, or else all nodes. It fails if the address could belong to a
// node whose host name does not resolve.
func (h *handler) targetNodes(r *http.Request, snap *cluster.Snapshot) ([]cluster.NodeState, error) {
	if name := r.URL.Query().Get("node"); name != "" {
		return filterNodes(snap.Nodes, func(n cluster.NodeState) bool {
			return slices.Contains([]string{strconv.Itoa(int(n.ID)), n.Name, n.Host, n.Address()}, name)
		}), nil
	}
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !ok {
		return snap.Nodes, nil
	}
	var resolveErr error
	localNodes := filterNodes(snap.ConfiguredNodes(), func(n cluster.NodeState) bool {
		addresses, known := h.resolver.addresses(r.Context(), n.Host)
		if !known && n.PGUp {
			resolveErr = fmt.Errorf("could not resolve the host name of node %d; select a node with ?node=", n.ID)
		}
		return slices.ContainsFunc(addresses, local.IP.Equal)
	})
	if len(localNodes) > 0 {
		return localNodes, nil
	}
	return snap.Nodes, resolveErr
}

func filterNodes(nodes []cluster.NodeState, wanted func(cluster.NodeState) bool) (matches []cluster.NodeState) {
	for _, n := range nodes {
		if wanted(n) {
			matches = append(matches, n)
		}
	}
	return matches
}
