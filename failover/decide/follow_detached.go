package decide

import (
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// DETACH NODE is the only thing that pgherd remembers across a restart about a cluster that another tool manages. A node
// from the configuration is known by its address. DNS gives addresses to other servers, so a node that was found there is
// also known by its server's start.

// detachedServers returns what the next process must keep out of service.
func (s *State) detachedServers() []cluster.DetachedServer {
	servers := slices.Clone(s.followed.detached)
	for i := range s.nodes {
		if server, ok := s.asDetachedServer(&s.nodes[i]); ok {
			servers = append(servers, server)
		}
	}
	return servers
}

// asDetachedServer returns false unless n is detached and could be recognized later.
func (s *State) asDetachedServer(n *nodeView) (cluster.DetachedServer, bool) {
	discovered := s.followed.listing.last != nil
	if !n.Detached || n.isRemoved() || (discovered && n.Last.Started == 0) {
		return cluster.DetachedServer{}, false
	}
	return cluster.NewDetachedServer(n.Address(), n.Last.Started, discovered), true
}

// rememberDetached is for a node that is about to be removed. Its server stays detached if DNS lists it again.
func (s *stepper) rememberDetached(n *nodeView) {
	if server, ok := s.asDetachedServer(n); ok && server.Started != 0 {
		s.followed.detached = append(slices.Clone(s.followed.detached), server)
	}
}

// restoreDetached detaches the nodes whose servers were detached earlier.
func (s *stepper) restoreDetached() {
	var undecided []cluster.DetachedServer
	for _, server := range s.followed.detached {
		i := slices.IndexFunc(s.nodes, func(n nodeView) bool { return !n.isRemoved() && n.Address() == server.Address })
		switch {
		case server.Started != 0 && (i < 0 || s.nodes[i].Last.Started == 0):
			undecided = append(undecided, server)
		case i >= 0 && (server.Started == 0 || server.Started == s.nodes[i].Last.Started):
			s.nodes[i].Detached = true
			s.setStatus(s.nodes[i].ID, cluster.Down, reasonDetached)
		}
	}
	s.followed.detached = undecided
}
