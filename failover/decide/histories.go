package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// histories compares the nodes' WAL histories with the primary's: whether a node has diverged, or may have replaced
// the primary. It changes nothing.
type histories struct {
	config           Config
	now              time.Time
	systemID         string
	nodes            nodeList
	primary          cluster.NodeID
	promotionPending bool
	primaryRun       primaryRun
	switches         []cluster.Switch
	wal              walMarks
}

// histories returns the comparison on the facts as they are now.
func (s *stepper) histories() histories {
	return histories{config: s.config, now: s.now, systemID: s.systemID, nodes: s.nodes, primary: s.primary,
		promotionPending: s.promotionPending, primaryRun: s.primaryRun, switches: s.switches, wal: s.wal}
}

func (h histories) checkDivergence(n *nodeView) (diverged, known bool) {
	if h.wal.highWater.Timeline == 0 || h.promotionPending || n.Last.TimelineUncertain || n.Last.Timeline == 0 {
		return false, false
	}
	if n.Last.Timeline > h.wal.highWater.Timeline {
		// n may supersede the primary, unless the primary has been in service since n changed its
		// timeline.
		p := &h.nodes[h.primary]
		return true, p.Fault.Kind == faultNone && p.claimsPrimary() && !p.Last.Began.Before(n.TimelineSince) && !n.Detached
	}
	fork, exact := cluster.Fork(n.Last.history(), h.wal.highWater)
	return n.Last.Replayed > fork, exact || n.Last.Replayed > fork
}

// compareWithOthers looks for a node with WAL that was written while pgherd was not watching.
func (h histories) compareWithOthers(p *nodeView, out *actionList) (faultKind, string) {
	waits := false
	for i := range h.nodes {
		n := &h.nodes[i]
		if !h.maySupersede(n) {
			continue
		}
		switch ahead := cluster.Compare(n.Last.history(), p.Last.history()) == cluster.Ahead; {
		case n.Last.Timeline > p.Last.Timeline && !h.promotedByMistake(n, p):
			return faultContested, fmt.Sprintf("is on timeline %d, but node %d is on timeline %d",
				p.Last.Timeline, n.ID, n.Last.Timeline)
		case n.Last.Timeline != p.Last.Timeline || !ahead || (n.claimsPrimary() && h.promotedByMistake(n, p)):
			waits = waits || (n.Last.Began.Before(h.primaryRun.returnedAt) && h.now.Sub(h.primaryRun.returnedAt) < verifyTimeout)
		case p.Last.Presumed || n.AnsweredAt.After(p.Last.Began): // The primary may have written that since it answered.
			waits = waits || p.Fault.Kind != faultNone || p.Status != cluster.Up || n.Last.Began.Before(h.primaryRun.returnedAt)
			out.probeOnce(p)
		case n.claimsPrimary():
			return faultContested, fmt.Sprintf("has less WAL than node %d, which is not in recovery either", n.ID)
		default:
			return faultRolledBack, fmt.Sprintf("has lost WAL, as if started from an older copy of its disk: "+
				"node %d has WAL up to %s", n.ID, n.Last.Received)
		}
	}
	if waits {
		return faultUnverified, ""
	}
	return faultNone, ""
}

// maySupersede reports whether n may hold a history that supersedes the primary's.
func (h histories) maySupersede(n *nodeView) bool {
	historyIsKnown := n.SeenNotAhead || n.Diverged || n.Forked || n.isForeignTo(h.systemID)
	setAside := n.Detached || n.Status == cluster.Recovering
	return n.ID != h.primary && n.Last.Outcome == Alive && !historyIsKnown && !setAside
}

// promotedByMistake reports whether n is a false primary: the primary has run without interruption and
// has standbys, and n has none.
func (h histories) promotedByMistake(n, p *nodeView) bool {
	uninterrupted := !h.primaryRun.interrupted && p.Last.Started == h.wal.highWater.Started
	return uninterrupted && n.claimsPrimary() && h.nodes.hasStandby(p.ID, h.primary) &&
		!h.nodes.hasStandby(n.ID, h.primary)
}

// nodeOnLaterTimeline returns a node whose later timeline rules out an automatic failover, or nil.
func (h histories) nodeOnLaterTimeline() *nodeView {
	for i := range h.nodes {
		n := &h.nodes[i]
		if h.maySupersede(n) && !h.promotionPending && h.wal.highWater.Timeline != 0 &&
			n.Last.Timeline > h.wal.highWater.Timeline {
			return n
		}
	}
	return nil
}

// mayBeSuperseded reports whether a node that answers may have replaced the primary.
func (h histories) mayBeSuperseded() bool {
	return h.nodeOnLaterTimeline() != nil ||
		(h.wal.highWater.Timeline == 0 && slices.ContainsFunc(h.nodes, func(n nodeView) bool {
			return h.maySupersede(&n) && n.claimsPrimary()
		}))
}

// externalPrimary returns the node that was promoted outside pgherd to replace a dead primary, or
// NoNode. Promoting a standby as well would create two primaries.
func (h histories) externalPrimary(standbys []*nodeView) cluster.NodeID {
	if newPrimary := h.externalPrimaryWithStandbys(standbys); newPrimary != cluster.NoNode {
		return newPrimary
	}
	newPrimary := cluster.NoNode
	for i := range h.nodes {
		switch n := &h.nodes[i]; {
		case !h.promotedExternally(n) || !h.maySupersede(n) || n.Last.Timeline <= h.wal.highWater.Timeline:
		case newPrimary != cluster.NoNode || !h.hasEnoughWAL(n, standbys):
			return cluster.NoNode
		default:
			newPrimary = n.ID
		}
	}
	return newPrimary
}

// externalPrimaryWithStandbys returns the node that was promoted outside pgherd and that all standbys
// follow, or NoNode.
func (h histories) externalPrimaryWithStandbys(standbys []*nodeView) cluster.NodeID {
	for _, n := range h.nodes {
		elsewhere := func(standby *nodeView) bool { return !h.nodes.streamsFrom(standby, n.ID) }
		if h.promotedExternally(&n) && !n.Detached && h.nodes.hasStandby(n.ID, h.primary) &&
			!slices.ContainsFunc(standbys, elsewhere) {
			return n.ID
		}
	}
	return cluster.NoNode
}

// hasEnoughWAL reports whether pgherd could have promoted n itself: no standby has WAL that n lacks,
// and n lacks no more of the old primary's WAL than a failover may lose.
func (h histories) hasEnoughWAL(n *nodeView, standbys []*nodeView) bool {
	fork, _ := cluster.Fork(n.Last.history(), h.wal.highWater)
	if fork == cluster.MaxLSN || fork < h.wal.acknowledged || h.wal.highWater.End.Sub(fork) > uint64(h.config.MaximumLag) {
		return false
	}
	return !slices.ContainsFunc(standbys, func(standby *nodeView) bool {
		return !h.nodes.streamsFrom(standby, n.ID) && (standby.Last.EndUnknown || standby.Last.Received > fork)
	})
}

// promotedExternally reports whether n belongs to this cluster and was promoted outside pgherd.
func (h histories) promotedExternally(n *nodeView) bool {
	// The node may have been stopped since its report.
	stale := len(h.switches) > 0 && n.Last.Began.Before(h.switches[len(h.switches)-1].Cause.At)
	return n.ID != h.primary && n.claimsPrimary() && !n.Demoted && !n.isForeignTo(h.systemID) && !stale
}

// replacedDeadPrimary reports whether n was promoted outside pgherd and the recorded primary is dead.
// The administrator can then accept n with PROMOTE FORCE.
func (h histories) replacedDeadPrimary(n *nodeView) bool {
	return h.primary != cluster.NoNode && h.nodes[h.primary].isDead(h.config, h.now) && h.promotedExternally(n)
}

// survivingWAL returns how far newPrimary is proven to have the old primary's WAL, or 0, and whether
// that appears to be all of it.
func (h histories) survivingWAL(newPrimary *nodeView) (end cluster.LSN, complete bool) {
	if newPrimary.ID == h.primary && newPrimary.Fault.Kind == faultContested {
		return newPrimary.Last.Received, true
	}
	// The old primary could not stream if it had other WAL, unless it has been rewound or rebuilt.
	follows := h.primary != cluster.NoNode && h.nodes.streamsFrom(&h.nodes[h.primary], newPrimary.ID)
	switch fork, exact := cluster.Fork(newPrimary.Last.history(), h.wal.highWater); {
	case exact && fork != cluster.MaxLSN:
		return fork, follows && fork >= h.wal.highWater.End
	case follows && fork >= h.wal.highWater.End:
		return h.nodes[h.primary].Last.Replayed, true
	}
	return 0, false
}
