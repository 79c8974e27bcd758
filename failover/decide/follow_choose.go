package decide

import (
	"fmt"
	"slices"
	"time"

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

// claims weighs the nodes' claims to be the primary. It changes nothing.
type claims struct {
	config    Config
	now       time.Time
	nodes     nodeList
	members   []*nodeView
	primary   cluster.NodeID // primary is the primary of the epoch.
	active    cluster.NodeID // active is that node while it is in service, and otherwise NoNode.
	highWater cluster.History
}

// claims returns the claims on the facts as they are now.
func (s *stepper) claims() claims {
	return claims{config: s.config, now: s.now, nodes: s.nodes, members: s.members(),
		primary: s.primary, active: s.activePrimary(), highWater: s.wal.highWater}
}

// identifyCluster determines the system identifier at startup, and again once the cluster has been
// replaced by another, as in a major upgrade.
func (s *stepper) identifyCluster() {
	id := s.claims().successorSystemID()
	if id == "" || id == s.systemID {
		s.followed.listing.candidate = ""
		return
	}
	if !s.followed.listing.confirms(id, s.systemID != "", s.nodes, s.now) {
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
	s.out.note("the cluster has been replaced: the system identifier has changed from %s to %s", s.systemID, id)
}

// successorSystemID returns the system identifier to use from now on, or "" for no change. An unrelated
// server in the list must never inherit the clients. So the cluster counts as replaced only if none of
// its nodes runs, and the primary itself has become another cluster or is no longer listed.
func (c claims) successorSystemID() string {
	if c.primary != cluster.NoNode {
		runs := func(n *nodeView) bool { return !n.isDead(c.config, c.now) }
		if p := &c.nodes[c.primary]; p.Last.Outcome == Alive && !slices.ContainsFunc(c.members, runs) {
			return p.Last.SystemID
		}
		return ""
	}
	if len(c.members) > 0 {
		return ""
	}
	votes, answers := map[string]int{}, 0
	for _, n := range c.nodes {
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
	if s.systemID == "" &&
		slices.ContainsFunc(s.nodes, func(n nodeView) bool { return n.Last.Outcome == Alive && !n.Detached }) {
		return cluster.NoNode, "the nodes belong to different clusters; correct the list of nodes"
	}
	return s.chooseAmong(slices.DeleteFunc(s.members(), func(n *nodeView) bool { return n.Diverged }))
}

func (s *stepper) chooseAmong(nodes []*nodeView) (primary cluster.NodeID, doubt string) {
	c := s.claims()
	var best *nodeView
	for _, n := range nodes {
		if c.mayBePrimary(n) && (best == nil || c.outranks(n, best)) {
			best = n
		}
	}
	if best == nil {
		return cluster.NoNode, c.splitOffDoubt()
	}
	if old := c.predecessor(nodes, best); old != nil {
		switch c.chooseBetween(old, best) {
		case old:
			return s.chooseAmong(s.splitOff(nodes, best, old))
		case nil:
			return cluster.NoNode, fmt.Sprintf("node %d was promoted, but node %d still runs as a primary, "+
				"and the standbys do not show which one is in use; detach the one that is not the primary", best.ID, old.ID)
		}
	}
	if doubt := c.doubtAbout(best, nodes); doubt != "" {
		return cluster.NoNode, doubt
	}
	return best.ID, ""
}

// mayBePrimary reports whether n answers as a primary. The primary in service keeps its place while its
// health check is retried or rejected.
func (c claims) mayBePrimary(n *nodeView) bool {
	if n.ID == c.active && n.Last.Role == cluster.Primary {
		return !n.isDead(c.config, c.now) && n.Last.Outcome != Starting
	}
	return n.claimsPrimary()
}

// outranks orders the nodes that are out of recovery. Several addresses may lead to one server; the one
// with the flag ALWAYS_PRIMARY is then preferred, and next the one in use.
func (c claims) outranks(a, b *nodeView) bool {
	switch {
	case a.Last.Timeline != b.Last.Timeline:
		return a.Last.Timeline > b.Last.Timeline
	case a.Flag == cluster.AlwaysPrimary || b.Flag == cluster.AlwaysPrimary:
		return a.Flag == cluster.AlwaysPrimary
	}
	return a.ID == c.primary
}

// doubtAbout returns why p, the best claimant among nodes, may not be the primary after all, or "".
func (c claims) doubtAbout(p *nodeView, nodes []*nodeView) string {
	if a := c.nodes.alwaysPrimary(); a != cluster.NoNode && a != p.ID && !c.nodes[a].isRemoved() {
		return fmt.Sprintf("node %d is out of recovery, but node %d has the flag ALWAYS_PRIMARY", p.ID, a)
	}
	for _, n := range nodes {
		switch {
		case n.ID == p.ID || n.isSameServer(p):
		case c.rivals(n, p):
			return fmt.Sprintf("nodes %d and %d are both out of recovery, and neither has a later timeline; stop or detach the "+
				"one that is not the primary", min(n.ID, p.ID), max(n.ID, p.ID))
		case c.knowsLaterPrimary(n, p):
			return fmt.Sprintf("node %d is on timeline %d, but node %d has been on timeline %d; if node %d is the primary, "+
				"detach node %d", p.ID, p.Last.Timeline, n.ID, n.Last.Timeline, p.ID, n.ID)
		}
	}
	if c.primary == cluster.NoNode && c.nodes.listedCount() > 1 && p.Last.Timeline != 0 &&
		p.Last.Timeline < c.highWater.Timeline {
		return fmt.Sprintf("node %d is on timeline %d, but the last primary was on timeline %d; if node %d is the primary, "+
			"restart pgherd", p.ID, p.Last.Timeline, c.highWater.Timeline, p.ID)
	}
	return ""
}

// rivals reports whether n has as good a claim as p. A node that is merely unreachable keeps its claim,
// because a promotion would have given p a later timeline.
func (c claims) rivals(n, p *nodeView) bool {
	if n.Last.NoPositions || p.Last.NoPositions {
		return c.mayBePrimary(n)
	}
	return n.Last.Role == cluster.Primary && n.Last.Timeline == p.Last.Timeline && n.Last.Outcome != Refused
}

// knowsLaterPrimary reports whether n's timeline shows that p has been superseded. A standby that is
// stuck on an abandoned timeline unseats neither the primary in service nor one that has a streaming standby.
func (c claims) knowsLaterPrimary(n, p *nodeView) bool {
	if p.Last.NoPositions || n.Last.Timeline <= p.Last.Timeline {
		return false
	}
	stuck := n.isLiveStandby() && !n.Link.Confirmed && n.Last.Receiver.Status != "streaming"
	if stuck && c.hasStreamingStandby(p) {
		return false
	}
	return p.ID != c.active || n.Link.Confirmed
}

func (c claims) hasStreamingStandby(p *nodeView) bool {
	return slices.ContainsFunc(c.members, func(n *nodeView) bool {
		return n.isLiveStandby() && c.nodes.streamsFrom(n, p.ID)
	})
}

// isSameServer reports whether two nodes are addresses of one server.
func (n *nodeView) isSameServer(other *nodeView) bool {
	return n.Last.Started != 0 && n.Last.Started == other.Last.Started && n.Last.Role == other.Last.Role
}
