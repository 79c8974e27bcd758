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

// The other tool knows nothing of DETACH NODE, and may promote a detached standby. But administrators also detach a node to
// make an independent copy of it, or to decide against a second primary. Those must get no write when the primary fails.

// standing is what a node was when the primary last answered.
type standing int

const (
	standingUnknown standing = iota
	standingStreams          // standingStreams means that the node streamed from the primary.
	standingRival            // standingRival means that it was out of recovery too, or was detached in that state.
)

// recordStandings is called with each answer of the primary p.
func (nodes nodeList) recordStandings(p *nodeView) {
	for i := range nodes {
		switch n := &nodes[i]; {
		case n.Last.Role == cluster.Primary:
			n.Standing = standingRival
		case n.isLiveStandby() && nodes.streamsFrom(n, p.ID):
			n.Standing = standingStreams
		default:
			n.Standing = standingUnknown
		}
	}
}

// attachSuccessor attaches a detached node that the other tool has made the primary.
func (s *stepper) attachSuccessor() {
	var found []*nodeView
	for i := range s.nodes {
		n := &s.nodes[i]
		if n.Detached && !n.isRemoved() && n.claimsPrimary() && n.Last.SystemID == s.systemID && s.claims().isSuccessor(n) {
			found = append(found, n)
		}
	}
	if len(found) != 1 {
		return
	}
	n := found[0]
	n.Detached, n.Diverged = false, false
	s.out.note("attaching node %d: it was detached, but has been promoted and is the only primary", n.ID)
	s.save()
}

// isSuccessor reports whether the detached primary n is the only one, and continues the cluster's history.
func (c claims) isSuccessor(n *nodeView) bool {
	contests := func(other *nodeView) bool {
		runs := other.Last.Role == cluster.Primary && !other.isDead(c.config, c.now) && !other.isSameServer(n)
		return !other.Diverged && (runs || other.Last.Timeline > n.Last.Timeline)
	}
	staysApart := func(other nodeView) bool {
		return !other.Detached && !other.isRemoved() && !(other.isLiveStandby() && c.nodes.streamsFrom(&other, n.ID))
	}
	switch {
	case n.Last.Timeline <= c.highWater.Timeline || slices.ContainsFunc(c.members, contests):
		return false
	case c.hasGainedStandby(n) && !slices.ContainsFunc(c.nodes, staysApart): // This needs no memory of the last primary.
		return true
	case n.Standing == standingRival || n.Diverged || n.Forked || c.highWater.Timeline == 0:
		return false
	}
	seenAsStandby := n.Standby.started == n.Last.Started && n.Standby.timeline == c.highWater.Timeline
	keptUp := n.Standing == standingStreams || n.Last.Resumed >= c.highWater.End
	return (seenAsStandby && keptUp) || c.hasGainedStandby(n)
}
