package decide

import (
	"cmp"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// saveJournal enters phase p and saves the operation's journal entry. The operation waits for the save.
func (s *stepper) saveJournal(p phase) {
	s.op.Phase = p
	s.journal = s.journalEntry(p)
	r := s.record()
	s.startAction(Action{Kind: Save, Record: &r})
}

func (s *stepper) journalEntry(p phase) *cluster.JournalEntry {
	return &cluster.JournalEntry{Kind: string(s.op.Kind), From: s.op.From, To: s.op.To, Phase: p.String(), Since: s.now}
}

// nextRecord returns the record that must be saved before the candidate may be promoted.
func (s *stepper) nextRecord(w cluster.Switch) cluster.Record {
	next := stepper{State: s.State.clone(), now: s.now}
	next.primary, next.journal = s.op.To, nil
	if s.op.Kind != OpExternal {
		next.promotionPending, next.journal = true, s.journalEntry(phasePromote)
	}
	if s.op.Kind == OpExternal && s.op.From == cluster.NoNode {
		next.epoch++ // There is no previous epoch to end.
	} else {
		next.endEpoch(w)
		next.carryHighWater(w.LSN)
	}
	return next.record()
}

// carryHighWater sets the high-water mark for the next primary, whose WAL ends at end.
func (s *stepper) carryHighWater(end cluster.LSN) {
	newPrimary := s.nodes[s.primary]
	switch {
	case s.op.Kind == OpExternal:
		s.resetHistory(&s.nodes[s.primary])
	case s.op.Force && (newPrimary.Diverged || newPrimary.Forked || newPrimary.Last.Timeline != s.wal.highWater.Timeline):
		s.wal.highWater, s.wal.acknowledged = cluster.History{}, 0
		s.nodes[s.primary].Diverged, s.nodes[s.primary].Forked = false, false
	default:
		s.wal.highWater, s.wal.acknowledged = s.wal.highWater.UpTo(end), min(s.wal.acknowledged, end)
		s.wal.highWater.Started, s.wal.highWater.Resumed = 0, 0
	}
}

// resumeJournal completes or rolls back the operation that an earlier run left in the journal.
func (s *stepper) resumeJournal() {
	j := s.journal
	if j == nil || !s.nodes.isValidID(j.From) || !s.nodes.isValidID(j.To) {
		s.journal = nil // There is no entry, or it belongs to another configuration.
		return
	}
	s.out.note("found an unfinished %s operation from %s to %s in phase %s", j.Kind, j.From.Label(), j.To.Label(), j.Phase)
	switch {
	case j.Phase == phaseIntent.String():
		s.undoJournaled(j)
	case j.To == s.primary && s.nodes[j.To].claimsPrimary():
		s.resumeRejoin()
	}
	// If the candidate is still in recovery, evaluate calls primaryInRecovery.
}

// undoJournaled returns the old primary to service after an interrupted operation. repointIfNeeded
// later handles frozen standbys, and evaluate handles a demotion.
func (s *stepper) undoJournaled(j *cluster.JournalEntry) {
	s.journal = nil
	if j.From != cluster.NoNode && OpKind(j.Kind) == OpRestart && s.nodes[j.From].Last.Outcome != Alive {
		s.beginOperation(operation{Kind: OpRestart, From: j.From, To: cluster.NoNode, Standby: j.From != s.primary})
		s.restartNode()
		return
	}
	if j.From != cluster.NoNode && OpKind(j.Kind) == OpUpgrade && s.nodes[j.From].Last.Outcome != Alive {
		s.beginOperation(operation{Kind: OpUpgrade, From: j.From, To: cluster.NoNode})
		s.rollBackSwitchover(errUpgradeInterrupted)
		return
	}
	if j.From == cluster.NoNode || OpKind(j.Kind) != OpSwitchover {
		s.save()
		return
	}
	from := &s.nodes[j.From]
	switch {
	case s.nodes.unstoppable(j.From):
		s.nodes.assumeDemoted(from)
	case from.Last.Outcome != Alive || s.mayHaveStandbySignal(from):
		s.beginOperation(operation{Kind: OpSwitchover, From: j.From, To: j.To})
		s.rollBackSwitchover(errInterrupted)
		return
	}
	s.save()
}

// mayHaveStandbySignal reports whether a switchover with access sql may have marked n as a standby, or
// n may have come up as one, while no other node is a primary.
func (s *stepper) mayHaveStandbySignal(n *nodeView) bool {
	return n.Access == cluster.AccessSQL && !slices.ContainsFunc(s.nodes, func(other nodeView) bool {
		return other.ID != n.ID && other.claimsPrimary() && !s.isForeign(&other)
	})
}

// needsRollback reports whether a switchover from p has not been rolled back yet and p is reachable.
func (s *stepper) needsRollback(p *nodeView) bool {
	return p.Demoted && !s.isPromotionPending(p.ID) &&
		(p.claimsPrimary() || (p.isLiveStandby() && s.mayHaveStandbySignal(p)))
}

// helperNode returns a live node whose SQL functions could start node id, or id itself if there is
// none.
func (nodes nodeList) helperNode(id cluster.NodeID) cluster.NodeID {
	i := slices.IndexFunc(nodes, func(n nodeView) bool { return n.ID != id && n.Last.Outcome == Alive })
	if i < 0 {
		return id
	}
	return nodes[i].ID
}

// assumeDemoted treats p as demoted, because the journal records only the intent to switch over.
// Standbys without a WAL receiver are assumed to have been frozen for the demotion.
func (nodes nodeList) assumeDemoted(p *nodeView) {
	p.Demoted = true
	for i := range nodes {
		n := &nodes[i]
		n.NeedsRepoint = n.NeedsRepoint || (n.ID != p.ID && n.Last.Receiver.Status == "")
	}
}

// isPromotionPending reports whether a promotion of node was started and not seen to finish.
func (s *stepper) isPromotionPending(node cluster.NodeID) bool {
	return s.promotionPending && s.primary == node
}

// unfinishedOperation reconstructs the operation behind a pending promotion. Its journal entry is gone
// if a failover from the chosen node was tried and aborted since.
func (s *stepper) unfinishedOperation() operation {
	if j := s.journal; j != nil && j.To == s.primary {
		return operation{Kind: OpKind(j.Kind), From: j.From, To: j.To}
	}
	return operation{Kind: OpFailover, From: cluster.NoNode, To: s.primary}
}

// retryPromotion resumes an operation whose epoch was already raised. In a fleet it first waits for the
// old primary to be released, because the leader that raised the epoch may not know that it succeeded
// and may have returned to the old primary.
func (s *stepper) retryPromotion() {
	s.auto.retryAt = s.now.Add(operationRetryDelay)
	s.beginOperation(s.unfinishedOperation())
	if s.config.Members > 1 {
		s.op.Phase = phasePromote
		s.startAction(Action{Kind: Quiesce, Node: s.op.From})
		return
	}
	s.promote()
}

// resumeRejoin resumes an operation whose candidate has already left recovery.
func (s *stepper) resumeRejoin() {
	s.beginOperation(s.unfinishedOperation())
	s.openWrites("")
}

// beginOperation makes o the current operation. It starts in phaseIntent unless o has a phase.
func (s *stepper) beginOperation(o operation) {
	s.lastOp++
	o.ID, o.Began, o.AdvancedAt, o.Phase = s.lastOp, s.now, s.now, cmp.Or(o.Phase, phaseIntent)
	o.Relays = s.currentRelays()
	s.op = &o
}
