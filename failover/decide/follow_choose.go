package decide

import (
	"fmt"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// members returns the nodes that belonged to the cluster when they last answered, except detached ones.
func (s *State) members() (list []*nodeView) {
	for i := range s.nodes {
		if n := &s.nodes[i]; !n.Detached && s.systemID != "" && n.Last.SystemID == s.systemID {
			list = append(list, n)
		}
	}
	return list
}

// identifyCluster determines the system identifier at startup, and again once the cluster has been
// replaced by another, as in a major upgrade.
func (s *stepper) identifyCluster() {
	id := s.successorSystemID()
	if id == "" || id == s.systemID {
		return
	}
	if s.systemID != "" {
		s.noteReplaced(id)
		for i := range s.nodes {
			s.nodes[i].Diverged = false
		}
	}
	s.systemID, s.primary, s.wal.highWater = id, cluster.NoNode, cluster.History{}
}

func (s *stepper) noteReplaced(id string) {
	s.note("the cluster has been replaced: the system identifier has changed from %s to %s", s.systemID, id)
}

// successorSystemID returns the system identifier to use from now on, or "" for no change. An unrelated
// server in the list must never inherit the clients. So the cluster counts as replaced only if none of
// its nodes runs, and the primary itself has become another cluster or is no longer listed.
func (s *stepper) successorSystemID() string {
	members := s.members()
	if s.primary != cluster.NoNode {
		runs := func(n *nodeView) bool { return !n.isDead(s.config, s.now) }
		if p := &s.nodes[s.primary]; p.Last.Outcome == Alive && !slices.ContainsFunc(members, runs) {
			return p.Last.SystemID
		}
		return ""
	}
	if len(members) > 0 {
		return ""
	}
	votes, answers := map[string]int{}, 0
	for _, n := range s.nodes {
		if n.Last.Outcome == Alive && !n.Detached {
			votes[n.Last.SystemID]++
			answers++
		}
	}
	for id, count := range votes {
		if 2*count > answers {
			return id
		}
	}
	return ""
}

// choosePrimary returns the node that is out of recovery on the highest timeline, unless its predecessor
// is still in use. It returns NoNode if no node is, and also the reason if the reports contradict each
// other.
func (s *stepper) choosePrimary() (primary cluster.NodeID, doubt string) {
	if s.systemID == "" && slices.ContainsFunc(s.nodes, func(n nodeView) bool { return n.Last.Outcome == Alive && !n.Detached }) {
		return cluster.NoNode, "the nodes belong to different clusters; correct the list of nodes"
	}
	return s.chooseAmong(slices.DeleteFunc(s.members(), func(n *nodeView) bool { return n.Diverged }))
}

func (s *stepper) chooseAmong(nodes []*nodeView) (primary cluster.NodeID, doubt string) {
	var best *nodeView
	for _, n := range nodes {
		if s.mayBePrimary(n) && (best == nil || s.outranks(n, best)) {
			best = n
		}
	}
	if best == nil {
		return cluster.NoNode, s.splitOffDoubt()
	}
	if old := s.predecessor(nodes, best); old != nil {
		switch s.chooseBetween(old, best) {
		case old:
			return s.chooseAmong(s.splitOff(nodes, best, old))
		case nil:
			return cluster.NoNode, fmt.Sprintf("node %d was promoted, but node %d still runs as a primary, and the standbys do not "+
				"show which one is in use; detach the one that is not the primary", best.ID, old.ID)
		}
	}
	if doubt := s.doubtAbout(best, nodes); doubt != "" {
		return cluster.NoNode, doubt
	}
	return best.ID, ""
}

// mayBePrimary reports whether n answers as a primary. The primary in service keeps its place while its
// health check is retried or rejected.
func (s *stepper) mayBePrimary(n *nodeView) bool {
	if n.ID == s.activePrimary() && n.Last.Role == cluster.Primary {
		return !n.isDead(s.config, s.now) && n.Last.Outcome != Starting
	}
	return n.claimsPrimary()
}

// outranks orders the nodes that are out of recovery. Several addresses may lead to one server; the one
// with the flag ALWAYS_PRIMARY is then preferred, and next the one in use.
func (s *stepper) outranks(a, b *nodeView) bool {
	switch {
	case a.Last.Timeline != b.Last.Timeline:
		return a.Last.Timeline > b.Last.Timeline
	case a.Flag == cluster.AlwaysPrimary || b.Flag == cluster.AlwaysPrimary:
		return a.Flag == cluster.AlwaysPrimary
	}
	return a.ID == s.primary
}

// doubtAbout returns why p, the best claimant among nodes, may not be the primary after all, or "".
func (s *stepper) doubtAbout(p *nodeView, nodes []*nodeView) string {
	if a := s.nodes.alwaysPrimary(); a != cluster.NoNode && a != p.ID && !s.nodes[a].isRemoved() {
		return fmt.Sprintf("node %d is out of recovery, but node %d has the flag ALWAYS_PRIMARY", p.ID, a)
	}
	for _, n := range nodes {
		switch {
		case n.ID == p.ID || n.isSameServer(p):
		case s.rivals(n, p):
			return fmt.Sprintf("nodes %d and %d are both out of recovery, and neither has a later timeline; stop or detach the "+
				"one that is not the primary", min(n.ID, p.ID), max(n.ID, p.ID))
		case s.knowsLaterPrimary(n, p):
			return fmt.Sprintf("node %d is on timeline %d, but node %d has been on timeline %d; if node %d is the primary, "+
				"detach node %d", p.ID, p.Last.Timeline, n.ID, n.Last.Timeline, p.ID, n.ID)
		}
	}
	if s.primary == cluster.NoNode && s.nodes.listedCount() > 1 && p.Last.Timeline != 0 && p.Last.Timeline < s.wal.highWater.Timeline {
		return fmt.Sprintf("node %d is on timeline %d, but the last primary was on timeline %d; if node %d is the primary, "+
			"restart pgherd", p.ID, p.Last.Timeline, s.wal.highWater.Timeline, p.ID)
	}
	return ""
}

// rivals reports whether n has as good a claim as p. A node that is merely unreachable keeps its claim,
// because a promotion would have given p a later timeline.
func (s *stepper) rivals(n, p *nodeView) bool {
	if n.Last.NoPositions || p.Last.NoPositions {
		return s.mayBePrimary(n)
	}
	return n.Last.Role == cluster.Primary && n.Last.Timeline == p.Last.Timeline && n.Last.Outcome != Refused
}

// knowsLaterPrimary reports whether n's timeline shows that p has been superseded. A standby that is
// stuck on an abandoned timeline unseats neither the primary in service nor one that has a streaming standby.
func (s *stepper) knowsLaterPrimary(n, p *nodeView) bool {
	if p.Last.NoPositions || n.Last.Timeline <= p.Last.Timeline {
		return false
	}
	stuck := n.isLiveStandby() && !n.Link.Confirmed && n.Last.Receiver.Status != "streaming"
	if stuck && s.hasStreamingStandby(p) {
		return false
	}
	return p.ID != s.activePrimary() || n.Link.Confirmed
}

func (s *stepper) hasStreamingStandby(p *nodeView) bool {
	return slices.ContainsFunc(s.members(), func(n *nodeView) bool { return n.isLiveStandby() && s.nodes.streamsFrom(n, p.ID) })
}

// isSameServer reports whether two nodes are addresses of one server.
func (n *nodeView) isSameServer(other *nodeView) bool {
	return n.Last.Started != 0 && n.Last.Started == other.Last.Started && n.Last.Role == other.Last.Role
}
