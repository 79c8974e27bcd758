package decide

import (
	"fmt"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// externalPrimary returns the node that was promoted outside pgherd to replace a dead primary, or
// NoNode. Promoting a standby as well would create two primaries.
func (s *stepper) externalPrimary() cluster.NodeID {
	if newPrimary := s.externalPrimaryWithStandbys(); newPrimary != cluster.NoNode {
		return newPrimary
	}
	newPrimary := cluster.NoNode
	for i := range s.nodes {
		switch n := &s.nodes[i]; {
		case !s.promotedExternally(n) || !s.maySupersede(n) || n.Last.Timeline <= s.wal.highWater.Timeline:
		case newPrimary != cluster.NoNode || !s.hasEnoughWAL(n):
			return cluster.NoNode
		default:
			newPrimary = n.ID
		}
	}
	return newPrimary
}

// externalPrimaryWithStandbys returns the node that was promoted outside pgherd and that all standbys
// follow, or NoNode.
func (s *stepper) externalPrimaryWithStandbys() cluster.NodeID {
	for _, n := range s.nodes {
		elsewhere := func(standby *nodeView) bool { return !s.nodes.streamsFrom(standby, n.ID) }
		if s.promotedExternally(&n) && !n.Detached && s.nodes.hasStandby(n.ID, s.primary) && !slices.ContainsFunc(s.candidates(), elsewhere) {
			return n.ID
		}
	}
	return cluster.NoNode
}

// hasEnoughWAL reports whether pgherd could have promoted n itself: no standby has WAL that n lacks,
// and n lacks no more of the old primary's WAL than a failover may lose.
func (s *stepper) hasEnoughWAL(n *nodeView) bool {
	fork, _ := cluster.Fork(n.Last.history(), s.wal.highWater)
	if fork == cluster.MaxLSN || fork < s.wal.acknowledged || s.wal.highWater.End.Sub(fork) > uint64(s.config.MaximumLag) {
		return false
	}
	return !slices.ContainsFunc(s.candidates(), func(standby *nodeView) bool {
		return !s.nodes.streamsFrom(standby, n.ID) && (standby.Last.EndUnknown || standby.Last.Received > fork)
	})
}

// promotedExternally reports whether n belongs to this cluster and was promoted outside pgherd.
func (s *stepper) promotedExternally(n *nodeView) bool {
	// The node may have been stopped since its report.
	stale := len(s.switches) > 0 && n.Last.Began.Before(s.switches[len(s.switches)-1].Cause.At)
	return n.ID != s.primary && n.claimsPrimary() && !n.Demoted && !s.isForeign(n) && !stale
}

// replacedDeadPrimary reports whether n was promoted outside pgherd and the recorded primary is dead.
// The administrator can then accept n with PROMOTE FORCE.
func (s *stepper) replacedDeadPrimary(n *nodeView) bool {
	return s.primary != cluster.NoNode && s.nodes[s.primary].isDead(s.config, s.now) && s.promotedExternally(n)
}

// acceptAsPrimary starts a new epoch with the given node as the primary and accepts its WAL history.
// The node may be the current primary.
func (s *stepper) acceptAsPrimary(newPrimary cluster.NodeID, request uint64) {
	if s.config.Members > 1 {
		s.proposePrimary(newPrimary, request)
		return
	}
	old := s.primary
	end, complete := s.survivingWAL(&s.nodes[newPrimary])
	s.endEpoch(s.newSwitch(OpExternal, old, newPrimary, end, complete))
	s.resetHistory(&s.nodes[newPrimary])
	s.primary, s.promotionPending, s.lastNote.general, s.wal.lagMark = newPrimary, false, "", 0
	s.installPrimary(old)
	s.out.reply(request, nil)
}

// survivingWAL returns how far newPrimary is proven to have the old primary's WAL, or 0, and whether
// that appears to be all of it.
func (s *stepper) survivingWAL(newPrimary *nodeView) (end cluster.LSN, complete bool) {
	if newPrimary.ID == s.primary && newPrimary.Fault.Kind == faultContested {
		return newPrimary.Last.Received, true
	}
	// The old primary could not stream if it had other WAL, unless it has been rewound or rebuilt.
	follows := s.primary != cluster.NoNode && s.nodes.streamsFrom(&s.nodes[s.primary], newPrimary.ID)
	switch fork, exact := cluster.Fork(newPrimary.Last.history(), s.wal.highWater); {
	case exact && fork != cluster.MaxLSN:
		return fork, follows && fork >= s.wal.highWater.End
	case follows && fork >= s.wal.highWater.End:
		return s.nodes[s.primary].Last.Replayed, true
	}
	return 0, false
}

// installPrimary takes old out of service and updates every node's status for a primary that pgherd has
// accepted without promoting it.
func (s *stepper) installPrimary(old cluster.NodeID) {
	if old != cluster.NoNode && old != s.primary && !s.nodes[old].isLiveStandby() {
		s.setStatus(old, cluster.Down, fmt.Sprintf("was the primary before epoch %d; %s", s.epoch, rejoinAdvice(&s.nodes[old])))
	}
	s.nodes[s.primary].Detached = false
	s.adoptPrimary(s.primary)
}

// proposePrimary makes the fleet accept p as the primary without promoting it. The other members first
// release the old primary, which they may still reach and write to. No member writes to p before the
// record is saved, because the next leader would otherwise not know about those writes.
func (s *stepper) proposePrimary(p cluster.NodeID, request uint64) {
	if request == 0 && s.now.Before(s.auto.retryAt) {
		return
	}
	o := operation{Kind: OpExternal, From: s.primary, To: p, Request: request}
	var complete bool
	if o.CandidateEnd, complete = s.survivingWAL(&s.nodes[p]); complete {
		o.OldEnd = o.CandidateEnd
	}
	s.beginOperation(o)
	s.awaitFleetRelease()
}

// finishProposal runs once the record with the proposed primary is saved.
func (s *stepper) finishProposal() {
	s.lastNote.general, s.wal.lagMark = "", 0
	if s.op.From != cluster.NoNode {
		s.resetHistory(&s.nodes[s.primary])
	}
	s.installPrimary(s.op.From)
	s.endOperation(nil)
}
