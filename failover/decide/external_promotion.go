package decide

import (
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
)

// acceptAsPrimary starts a new epoch with the given node as the primary and accepts its WAL history.
// The node may be the current primary.
func (s *stepper) acceptAsPrimary(newPrimary cluster.NodeID, request uint64) {
	if s.config.Members > 1 {
		s.proposePrimary(newPrimary, request)
		return
	}
	old := s.primary
	end, complete := s.histories().survivingWAL(&s.nodes[newPrimary])
	s.endEpoch(s.withExternalLoss(s.newSwitch(OpExternal, old, newPrimary, end, complete)))
	s.resetHistory(&s.nodes[newPrimary])
	s.primary, s.promotionPending, s.lastNote.general, s.wal.lagMark = newPrimary, false, "", 0
	s.installPrimary(old)
	s.out.reply(request, nil)
}

// installPrimary takes old out of service and updates every node's status for a primary that pgherd has
// accepted without promoting it.
func (s *stepper) installPrimary(old cluster.NodeID) {
	if old != cluster.NoNode && old != s.primary && !s.nodes[old].isLiveStandby() {
		s.setStatus(old, cluster.Down,
			fmt.Sprintf("was the primary before epoch %d; %s", s.epoch, rejoinAdvice(&s.nodes[old])))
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
	o.CandidateEnd, complete = s.histories().survivingWAL(&s.nodes[p])
	if complete {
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
