package decide

import (
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A configuration may list only standbys, such as a read replica or a second site. Nothing should wait
// for a primary then. This file tells such a configuration from a cluster whose primary has failed.

// updateOnlyStandbys decides whether the primary is outside the configuration. Reads then lose their
// guarantees, so the absence of a primary is not enough: a cluster whose manager has demoted the primary
// looks the same. The decision holds until a node leaves recovery, or its reason no longer applies.
func (s *stepper) updateOnlyStandbys() {
	was := s.onlyStandbys
	outside := s.allAreStandbys() && s.hasOutsideUpstream()
	s.sawOutsideUpstream = outside || (was && s.sawOutsideUpstream) // A stream may break.
	switch {
	case slices.ContainsFunc(s.nodes, func(n nodeView) bool {
		return n.claimsPrimary() && !n.Detached && !s.isForeign(&n)
	}):
		s.onlyStandbys = false
	case was:
		s.onlyStandbys = s.config.OnlyStandbys || s.sawOutsideUpstream || s.nodes.listedCount() == 1
	case s.epoch > 0: // A failover may be in progress, or the primary's host name may be about to move.
		s.onlyStandbys = s.config.ByOthers() && (outside || (s.config.OnlyStandbys && s.allAreStandbys())) &&
			s.now.Sub(s.followed.servedAt) > s.config.Failover.Timeout
	case s.config.OnlyStandbys:
		s.onlyStandbys = slices.ContainsFunc(s.nodes, func(n nodeView) bool { return n.isLiveStandby() })
	default:
		s.onlyStandbys = outside || (s.nodes.listedCount() == 1 && s.allAreStandbys())
	}
	if s.onlyStandbys && !was {
		s.primary = cluster.NoNode
		s.noteOnce("all nodes are standbys: serving reads and refusing writes")
	}
}

// allAreStandbys reports whether the nodes are standbys of one cluster. A stopped node does not count
// against that while a standby streams from elsewhere, because it cannot be that standby's upstream.
func (s *stepper) allAreStandbys() bool {
	system := ""
	for _, n := range s.nodes {
		switch {
		case n.Detached, n.Last.Outcome == Refused && s.hasOutsideUpstream(), n.Last.SystemID != "" && s.isForeign(&n):
		case !n.isLiveStandby(), system != "" && n.Last.SystemID != system:
			return false
		default:
			system = n.Last.SystemID
		}
	}
	return system != ""
}

// hasOutsideUpstream reports whether a standby streams from a server that is not a node.
func (s *stepper) hasOutsideUpstream() bool {
	return slices.ContainsFunc(s.nodes, func(n nodeView) bool {
		return n.isLiveStandby() && !s.isForeign(&n) && n.Link.PID != 0 && n.Link.From == cluster.NoNode &&
			!s.nodes.upstreamUnresolved(&n)
	})
}

// serveOnlyStandbys puts the standbys into service if pgherd manages a configuration without a primary.
// It reports whether the configuration is one.
func (s *stepper) serveOnlyStandbys() bool {
	s.updateOnlyStandbys()
	if !s.onlyStandbys {
		return false
	}
	system := s.standbysSystemID()
	for i := range s.nodes {
		switch n := &s.nodes[i]; {
		case n.Detached:
		case n.Last.Outcome == Alive && n.Last.SystemID != system:
			s.setStatus(n.ID, cluster.Down, "belongs to another cluster than the other standbys")
		case n.Last.Outcome == Alive:
			s.setStatus(n.ID, cluster.Up, "")
		case n.isDead(s.config, s.now):
			s.setStatus(n.ID, cluster.Down, "health check: "+n.Last.Detail)
		}
	}
	return true
}

// standbysSystemID returns the system identifier of a configuration without a primary. It changes only
// when no node has the previous one any more.
func (s *stepper) standbysSystemID() string {
	if !slices.ContainsFunc(s.nodes, func(n nodeView) bool {
		return s.standbysSystem != "" && n.Last.SystemID == s.standbysSystem
	}) {
		if i := slices.IndexFunc(s.nodes, func(n nodeView) bool { return n.isLiveStandby() }); i >= 0 {
			s.standbysSystem = s.nodes[i].Last.SystemID
		}
	}
	return s.standbysSystem
}
