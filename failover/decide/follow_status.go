package decide

import (
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
)

const reasonNoAnswerYet = "has not answered yet"

// updateFollowedStatus derives a node's status in a cluster that another tool manages. primary and doubt
// are the results of choosePrimary.
func (s *stepper) updateFollowedStatus(n *nodeView, primary cluster.NodeID, doubt string) {
	switch {
	case n.Detached:
	case n.Last.Outcome == Rejected && n.Status.InService() &&
		(n.ID == primary || (n.Last.Role == cluster.Standby && !n.Last.Damaged)):
		s.setStatus(n.ID, n.Status, "is running, but rejects pgherd's health check: "+n.Last.Detail)
	case n.ID == primary:
		s.setStatus(n.ID, cluster.Up, "")
	case n.Last.Outcome != Alive:
		s.updateSilentStatus(n)
	case s.isForeign(n):
		s.setStatus(n.ID, cluster.Down, s.foreignReason(n))
	case doubt != "" && (n.claimsPrimary() || s.systemID == ""):
		s.setStatus(n.ID, cluster.Quarantine, "writes wait because "+doubt)
	case n.claimsPrimary() && n.isSameServer(&s.nodes[primary]):
		s.setStatus(n.ID, cluster.Quarantine, fmt.Sprintf("is the same server as node %d", primary))
	case n.claimsPrimary() && (n.Diverged || n.Last.Timeline > s.nodes[primary].Last.Timeline):
		s.setStatus(n.ID, cluster.Down,
			fmt.Sprintf("was promoted, but node %d is in use as the primary; rebuild it as a standby, "+
				"or remove it from nodes", primary))
	case n.claimsPrimary():
		s.setStatus(n.ID, cluster.Down,
			fmt.Sprintf("is out of recovery on timeline %d, but node %d is the primary on timeline %d",
				n.Last.Timeline, primary, s.nodes[primary].Last.Timeline))
	case n.ID == s.primary:
		s.setStatus(n.ID, cluster.Quarantine, "was the primary, but is now in recovery")
	case primary == cluster.NoNode:
		s.updateOrphanStatus(n)
	default:
		s.updateFollowerStatus(n, &s.nodes[primary])
	}
}

// updateSilentStatus handles a node whose last probe has failed. A standby stays in service while the
// probe is retried.
func (s *stepper) updateSilentStatus(n *nodeView) {
	switch {
	case n.Last.Outcome == Unknown:
		s.setStatus(n.ID, cluster.Quarantine, reasonNoAnswerYet)
	case n.isDead(s.config, s.now), n.Last.Damaged:
		s.setStatus(n.ID, cluster.Down, "health check: "+n.Last.Detail)
	case n.Status == cluster.Down, n.Status == cluster.Up && n.Last.Role == cluster.Standby && n.Last.Outcome != Starting:
	default:
		s.setStatus(n.ID, cluster.Quarantine, "health check: "+n.Last.Detail)
	}
}

// updateOrphanStatus handles a standby while there is no primary. It serves reads unless it is known to
// have left the last primary's history.
func (s *stepper) updateOrphanStatus(n *nodeView) {
	if s.onlyStandbys || n.Status.InService() ||
		(!n.Forked && !n.Diverged && n.Last.Timeline >= s.wal.highWater.Timeline) {
		s.failback(n)
	}
}

// updateFollowerStatus handles a standby of the primary p.
func (s *stepper) updateFollowerStatus(n, p *nodeView) {
	if n.Last.NoPositions || p.Last.NoPositions { // Its upstream cannot be seen. It serves only eventual sessions.
		s.failback(n)
		return
	}
	sameTimeline, streams := n.Last.Timeline == p.Last.Timeline, s.nodes.follows(n, p.ID)
	switch {
	case sameTimeline && p.Last.Outcome == Alive && p.Last.Began.After(n.AnsweredAt) && n.Last.Replayed > p.Last.Received:
		n.Forked = true
	case sameTimeline && streams && n.Last.Replayed == p.Last.Flushed: // It was rebuilt, and the primary is idle.
		n.Forked = false
	}
	lacks := n.Last.MissingRights.For(privilege.Monitoring)
	switch {
	case n.Forked:
		s.setStatus(n.ID, cluster.Down, fmt.Sprintf("has WAL that node %d lacks, and must be rebuilt", p.ID))
	case sameTimeline && streams:
		s.failback(n)
	case len(lacks) > 0:
		s.setStatus(n.ID, cluster.Down, s.missingWatchRightsReason(lacks))
	case n.Status == cluster.Up && (sameTimeline || s.isBeforeSwitchPoint(n)):
		// The standby has only WAL of the primary's history. Tokens keep sessions from reading stale data.
	case n.Status == cluster.Waiting && (n.Last.Partial || s.nodes.upstreamUnresolved(n)):
	case !sameTimeline:
		s.keepOutOfService(n,
			fmt.Sprintf("is on timeline %d, and does not follow node %d on timeline %d", n.Last.Timeline, p.ID, p.Last.Timeline))
	default:
		s.keepOutOfService(n, fmt.Sprintf("%s node %d", n.describeUpstream(), p.ID))
	}
}

// keepOutOfService quarantines a standby that the other tool may be about to repoint. A node that is
// down stays down.
func (s *stepper) keepOutOfService(n *nodeView, reason string) {
	if n.Status == cluster.Down {
		s.setStatus(n.ID, cluster.Down, reason)
	} else {
		s.setStatus(n.ID, cluster.Quarantine, reason)
	}
}

// isBeforeSwitchPoint reports whether n is on the previous primary's timeline and has replayed nothing
// that the last change of primary has lost.
func (s *stepper) isBeforeSwitchPoint(n *nodeView) bool {
	if len(s.switches) == 0 {
		return false
	}
	w := s.switches[len(s.switches)-1]
	return n.Last.Timeline == w.Timeline && n.Last.Replayed <= w.LSN
}
