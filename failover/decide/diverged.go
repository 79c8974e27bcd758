package decide

import (
	"github.com/pgherd/pgherd/internal/cluster"
)

// updateDiverged reports whether n has replayed WAL that the primary's history does not contain. Such a
// node serves no reads and is never promoted. The result is saved, so that it is still known after the
// primary fails.
func (s *stepper) updateDiverged(n *nodeView) bool {
	if diverged, known := s.histories().checkDivergence(n); known && diverged != n.Diverged {
		n.Diverged = diverged
		s.save()
	}
	return n.Diverged || n.Forked
}

// hasIncompatibleHistory reports whether n must stay out of service because of its WAL history.
func (s *stepper) hasIncompatibleHistory(n *nodeView) bool {
	p := &s.nodes[s.primary]
	return s.updateDiverged(n) ||
		(!s.promotionPending && s.wal.highWater.Timeline != 0 && n.Last.Timeline > s.wal.highWater.Timeline &&
			p.claimsPrimary())
}

// keepDiverged flags a diverged standby whose WAL receiver has moved on to another timeline. Its timeline no
// longer shows what it has replayed, and only a rewind or a rebuild could have undone that, which both restart
// it. before is its previous report.
func (s *stepper) keepDiverged(n *nodeView, before Report) {
	sameRun := before.Started != 0 && before.Started == n.Last.Started && n.Last.Role == cluster.Standby
	if n.Diverged && !n.Forked && sameRun && n.Last.Timeline != before.Timeline {
		n.Forked = true
		s.save()
	}
}

// clearForked clears Forked when a standby is seen to replay the primary's WAL, as it does after a
// manual rebuild. before is its previous report.
func (s *stepper) clearForked(n *nodeView, before Report) {
	same := before.Receiver.PID != 0 && before.Receiver.PID == n.Last.Receiver.PID
	hasReplayed := same && n.Last.Delay == 0 && n.Last.Replayed > before.Replayed
	if n.Forked && s.activePrimary() != cluster.NoNode && s.nodes.streamsFrom(n, s.primary) && hasReplayed {
		n.Forked = false
		s.save()
	}
}

// fenceFormerPrimary stops a former primary that is running again, so that clients which bypass pgherd
// cannot write to it. DETACH NODE and PAUSE FAILOVER let it run, for example to salvage its data.
func (s *stepper) fenceFormerPrimary(n *nodeView) {
	fork, _ := cluster.Fork(n.Last.history(), s.wal.highWater)
	i := len(s.switches) - 1
	for i >= 0 && (s.switches[i].Cause.Kind == "" || s.switches[i].Cause.From != n.ID) {
		i--
	}
	if i < 0 || fork == cluster.MaxLSN || n.Last.Timeline > s.wal.highWater.Timeline ||
		s.activePrimary() == cluster.NoNode {
		return
	}
	w := s.switches[i]
	if w.Timeline != 0 && w.Timeline != n.Last.Timeline {
		return // The node has been a standby since, and was then promoted outside pgherd.
	}
	if n.Last.Started.Differs(w.Started) && n.Last.Resumed > 0 && n.Last.Resumed < fork && !n.Forked {
		n.Forked = true // The node started from an older copy and wrote different WAL before the switch point.
		s.save()
	}
	ours := s.config.Auto || w.Cause.Kind != string(OpExternal)
	if ours && n.Access.HasHostAccess() && !s.auto.paused && s.op == nil && !s.now.Before(n.NextActionAt) {
		n.NextActionAt = s.now.Add(repeatActionInterval)
		s.out.note("stopping node %d, a former primary that accepts writes again; "+
			"run RECOVER NODE %d to make it a standby, or "+
			"DETACH NODE %d to let it run", n.ID, n.ID, n.ID)
		s.out.emit(Action{Kind: Fence, Node: n.ID})
	}
}

// resetHistory makes the new primary p's WAL history the reference, whatever WAL it lacks.
func (s *stepper) resetHistory(p *nodeView) {
	for i := range s.nodes {
		n := &s.nodes[i]
		n.Fault = fault{}
		if n.ID == p.ID || n.isRemoved() {
			continue
		}
		shares := n.isLiveStandby() && !n.Last.EndUnknown && p.Last.Resumed > 0 && n.Last.Received <= p.Last.Resumed
		n.Forked = (p.Forked && !shares) || (!p.Forked && n.Forked)
		n.Diverged = n.Diverged || n.Last.Timeline > p.Last.Timeline
		n.SeenNotAhead = true
	}
	p.Forked, p.Diverged = false, false
	s.wal.highWater, s.wal.acknowledged, s.wal.nextAckTarget = cluster.History{}, 0, 0
	s.primaryRun.interrupted, p.RecentEnds = false, [2]timedLSN{}
}
