package decide

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// onDone dispatches the result of an action. It drops results of earlier operations and of actions that
// the operation does not wait for.
func (s *stepper) onDone(e Done) {
	switch e.Kind {
	case SetSyncNames:
		s.syncKeeper().onSyncNamesSet(e)
		return
	case ResetSyncNames:
		s.syncKeeper().onSyncNamesReset(e)
		return
	case Wake:
		s.nodes[e.Node].Wake.Running = false
		return
	case RetainWAL:
		s.onRetentionUpdated(e)
		return
	case FindOldestWAL:
		s.onOldestWAL(e)
		return
	case Launch:
		if s.nodes[e.Node].Launch.Running { // Otherwise the action belongs to RESTART NODE.
			s.onLaunched(e)
			return
		}
	}
	if s.op == nil || s.op.ID != e.Op || !s.op.finishTask(task{e.Kind, e.Node}) {
		return
	}
	switch s.op.Phase {
	case phaseIntent:
		s.onIntentSaved(e)
	case phaseCheckpoint:
		s.onCheckpointDone(e)
	case phaseQuiesce:
		s.onQuiesceDone(e)
	case phaseStop:
		s.onStopDone(e)
	case phaseFreeze:
		s.onFreezeDone(e)
	case phaseCollect:
		s.onCollectDone(e)
	case phaseCatchup:
		s.onCatchupDone(e)
	case phaseFence:
		s.onFenceDone(e)
	case phaseRelieve:
		if s.op.Kind == OpRestart {
			s.endRestart(e)
			return
		}
		s.onRelieveDone(e)
	case phaseRestart:
		if s.op.Kind == OpRestart {
			s.onNodeRestarted(e)
			return
		}
		s.onRollbackDone(e)
	case phaseEpoch:
		s.onEpochSaved(e)
	case phasePromote:
		s.onPromoteDone(e)
	case phaseRejoin:
		s.onRejoinDone(e)
	}
}

// raiseEpoch saves the record with the new epoch. Once it is saved, the operation cannot be rolled
// back.
func (s *stepper) raiseEpoch() {
	w := s.newSwitch(s.op.Kind, s.op.From, s.op.To, s.op.CandidateEnd, s.op.hasAllWAL())
	w.Lossless = s.election().isLossless()
	w = s.reportLoss(w)
	s.op.Phase, s.op.Next = phaseEpoch, s.nextRecord(w)
	s.startAction(Action{Kind: Save, Record: &s.op.Next})
}

func (s *stepper) onEpochSaved(e Done) {
	if e.Err != nil {
		s.abort(e.Err)
		return
	}
	if s.op.Kind == OpMove {
		s.finishMove()
		return
	}
	r := s.op.Next
	s.epoch, s.primary, s.switches = r.Epoch, r.Primary, r.Switches
	s.wal.times = r.WALTimes
	s.journal, s.promotionPending = r.Journal, r.PromotionPending
	for i := range s.nodes {
		s.nodes[i].Absence = r.Absences[s.nodes[i].ID]
	}
	if s.op.Kind == OpExternal {
		s.finishProposal()
		return
	}
	s.wal.highWater, s.wal.acknowledged, s.wal.nextAckTarget = r.HighWaterMark, r.Acknowledged, 0
	for i := range s.nodes {
		n := &s.nodes[i]
		n.Fault, n.Diverged, n.Forked = fault{}, slices.Contains(r.Diverged, n.ID), slices.Contains(r.Forked, n.ID)
	}
	s.promote()
}

func (s *stepper) promote() {
	s.op.Phase = phasePromote
	s.progress("promoting node %d", s.op.To)
	names := s.syncKeeper().initialSyncNames()
	if names != "" {
		s.syncKeeper().recordSyncNames(names)
	}
	retained := s.slotsForRetention()
	s.nodes[s.op.To].Retention.Wanted = s.nodes[s.op.To].Retention.Wanted || len(retained) > 0
	s.startAction(Action{Kind: PromoteNode, Node: s.op.To, Options: PromoteOptions{SyncNames: names, SyncNamesOptional: s.op.Force,
		Slots:        append(s.slotsForRewind(), retained...),
		MakeWritable: !s.primaryRun.readOnly && s.nodes[s.op.To].Last.ReadOnly && !s.nodes[s.op.To].Demoted}})
}

// onPromoteDone continues after the promotion. After an error the node may still leave recovery. The
// journal entry stays, so that evaluate retries, or fails over if the node is dead.
func (s *stepper) onPromoteDone(e Done) {
	if e.Err == nil && e.Kind == Quiesce {
		s.promote()
		return
	}
	if e.Err == nil {
		n := &s.nodes[s.op.To]
		n.Demoted = false // The promotion has undone any demotion.
		n.Last.Timeline, n.Last.Ancestors, n.Last.Received = e.Result.Timeline, e.Result.Ancestors, e.Result.Received
		n.Last.EndUnknown, n.Last.TimelineUncertain, n.Last.Resumed, n.Last.Durable = false, false, 0, 0
		s.openWrites(e.Result.SyncNames)
		return
	}
	if errors.Is(e.Err, context.DeadlineExceeded) && !s.op.PromoteRepeated && !s.nodes[s.op.To].isDead(s.config, s.now) {
		s.op.PromoteRepeated = true // The node is merely slow, and the caller should learn the outcome.
		s.promote()
		return
	}
	s.postponePromotion(e.Err)
}

// postponePromotion ends a failed attempt and leaves the pending promotion for evaluate to retry.
func (s *stepper) postponePromotion(err error) {
	s.auto.retryAt = s.now.Add(operationRetryDelay)
	s.out.reply(s.op.Request, s.wrapFailure(err))
	s.out.note("promotion of node %d failed: %v", s.op.To, err)
	s.op = nil
}

// openWrites lets writes through to the new primary and repoints the other nodes. names is the
// synchronous_standby_names in effect since the promotion, or "" if pgherd set none. The checkpoint is
// only for pg_rewind, so the operation does not wait for it.
func (s *stepper) openWrites(names string) {
	op := s.op
	op.Phase, op.Pending, s.promotionPending, s.wal.lagMark = phaseRejoin, nil, false, 0
	s.markAlive(op.To, cluster.Primary)
	s.nodes[op.To].NeedsRepoint = false
	s.adoptTimeline(&s.nodes[op.To])
	s.sync.set, s.sync.reported = s.syncKeeper().setAfterPromotion(op.To, names), cluster.Synchronous{}
	s.sync.unknownSenders, s.sync.barrier = nil, 0
	s.stores.quorumAt = s.now
	s.setStatus(op.To, cluster.Up, "")
	s.progress("node %d is the primary in epoch %d", op.To, s.epoch)
	s.syncKeeper().recordLostSyncNames(&s.nodes[op.To])
	s.journal = s.journalEntry(phaseRejoin)
	s.save()
	s.primaryRun.nextClearAt = s.now
	s.clearSlotName(&s.nodes[op.To])
	s.out.emit(Action{Kind: Checkpoint, Node: op.To})
	if slots := s.nodes.externalSlots(op.From); len(slots) > 0 {
		s.out.emit(Action{Kind: CreateSlots, Node: op.To, Options: SlotOptions{Slots: slots}})
	}
	if old := s.nodes[op.To].SavedConninfo; old != "" && op.From != cluster.NoNode {
		// Restore primary_conninfo. A primary ignores it, and needs it when it becomes a standby again.
		s.out.emit(Action{Kind: Unfreeze, Node: op.To, To: op.From, Options: FollowOptions{Conninfo: old}})
	}
	s.syncNames.change = syncChange{}
	s.syncKeeper().fixNewPrimarySyncNames(&s.nodes[op.To])
	for i := range s.nodes {
		s.attachToNewPrimary(&s.nodes[i])
	}
	if len(op.Pending) == 0 {
		s.endOperation(nil)
	}
}

// adoptTimeline moves the high-water mark to the timeline of a node that pgherd has promoted.
func (s *stepper) adoptTimeline(p *nodeView) {
	if !p.Last.history().Lacks(s.wal.highWater) {
		end := s.wal.highWater.End
		s.wal.highWater = p.Last.history()
		s.wal.highWater.End = end
	}
	s.primaryRun.interrupted = false
	for i := range s.nodes {
		n := &s.nodes[i]
		n.Diverged = n.Diverged || n.Last.Timeline > p.Last.Timeline
		n.SeenNotAhead = n.Last.Outcome == Alive
	}
}

// attachToNewPrimary makes n a standby of the new primary, if n is able to follow it.
func (s *stepper) attachToNewPrimary(n *nodeView) {
	op := s.op
	n.NeedsRepoint = n.ID != op.To // The flag is cleared when the node streams.
	n.Diverged = n.Diverged && n.ID != op.To
	relay, cascades := s.survivingRelay(n, op.receivedByCandidate())
	switch {
	case n.ID == op.To || n.Status == cluster.Recovering:
	case n.Detached && slices.Contains(op.FreezeTargets, n.ID):
		// The failover has stopped its receiver.
		s.out.emit(Action{Kind: Repoint, Node: n.ID, To: op.To, Options: FollowOptions{Conninfo: n.SavedConninfo}})
	case n.Detached:
	case n.Diverged || n.Forked: // Repointing would create a slot that only retains WAL.
	case n.ID == op.From && s.usesDemotion():
		s.markDemotedDown(n)
	case n.ID == op.From && !n.isLiveStandby():
		s.rejoinOldPrimary(n)
	case cascades && n.canRelay() && len(s.settingsToFollow(n.ID, op.To)) == 0:
		s.progress("node %d continues to stream from node %d", n.ID, relay)
		s.keepCascade(n, relay)
	case n.isLiveStandby() && !s.isForeign(n):
		s.startAction(Action{Kind: Repoint, Node: n.ID, To: op.To, Options: FollowOptions{Conninfo: n.SavedConninfo,
			Settings: s.settingsToFollow(n.ID, op.To), Urgent: op.Kind == OpFailover || s.sync.set.Acks > 0,
			Cascading: s.stayingWith(n.ID), EndsReceiver: slices.Contains(op.Unfrozen, n.ID)}})
	case n.Status.InService():
		s.setStatus(n.ID, cluster.Down, fmt.Sprintf("did not answer when node %d became the primary", op.To))
	}
}

// keepCascade leaves n with its relay. repointIfNeeded takes over if the primary's WAL does not arrive that way.
func (s *stepper) keepCascade(n *nodeView, relay cluster.NodeID) {
	n.NextRepointAt = s.now.Add(standbyReturnTimeout)
	if slices.Contains(s.op.FreezeTargets, n.ID) {
		s.out.emit(Action{Kind: Unfreeze, Node: n.ID, To: relay, Options: FollowOptions{Conninfo: n.SavedConninfo}})
	}
}

// rejoinOldPrimary starts the old primary as a standby if it shut down cleanly in a switchover and the
// new primary has all of its WAL. Otherwise it needs RECOVER NODE.
func (s *stepper) rejoinOldPrimary(n *nodeView) {
	complete := len(s.switches) > 0 && s.switches[len(s.switches)-1].Complete
	if s.op.Kind != OpSwitchover || !complete {
		s.setStatus(n.ID, cluster.Down, fmt.Sprintf("was the primary before epoch %d; %s", s.epoch, n.RecoveryAdvice()))
		return
	}
	s.setStatus(n.ID, cluster.Down, "is being started as a standby")
	n.FormerSlots = s.nodes.receiverSlots()
	drop := slices.Clone(n.FormerSlots)
	s.op.FromStaysDown = n.isLeaving(s.now)
	if s.op.FromStaysDown {
		s.setStatus(n.ID, cluster.Down, "its host was shut down")
		for _, slot := range n.Last.Slots {
			if slot.Logical {
				drop = append(drop, slot.Name)
			}
		}
	}
	s.startAction(Action{Kind: Rejoin, Node: n.ID, To: s.op.To, Options: FollowOptions{
		Settings: s.settingsToRaise(n.ID, s.op.To), FormerSlots: drop, SyncNames: s.nodes[s.op.To].Last.SyncNames,
		AppName: n.futureAppName(s.nodes[s.op.To].Last.SyncNames), StayDown: s.op.FromStaysDown}})
}

// onRejoinDone records whether a node follows the new primary. A failure may mean that the new primary
// has died, so the new primary is checked before success is reported. A slow answer proves nothing, and
// is left to the health check.
func (s *stepper) onRejoinDone(e Done) {
	if e.Kind == Collect {
		if e.Err == nil || errors.Is(e.Err, context.DeadlineExceeded) {
			s.endOperation(nil)
		} else {
			s.endOperation(diedAfterPromotion(e.Node, e.Err))
		}
		return
	}
	s.warnIfTakenBack(e)
	if e.Err != nil {
		s.op.RejoinFailed = true
		why := s.rejoinFailureReason(&s.nodes[e.Node])
		s.setStatus(e.Node, cluster.Down, why)
		s.progress("warning: node %d does not follow node %d: %v; it %s", e.Node, s.op.To, e.Err, why)
	} else if e.Result.ReplayWaits {
		s.nodes[e.Node].NeedsRepoint = false
		s.progress("node %d will follow node %d when it has replayed the WAL that it has; its replay is delayed, paused or "+
			"waiting for a query", e.Node, s.op.To)
	} else if e.Kind == Rejoin && s.op.FromStaysDown {
		s.progress("node %d will follow node %d when its host has booted", e.Node, s.op.To)
	} else {
		s.markAlive(e.Node, cluster.Standby)
		s.nodes[e.Node].NeedsRepoint = false
		s.setStatus(e.Node, cluster.Up, "")
		s.progress("node %d follows node %d", e.Node, s.op.To)
		s.out.emit(Action{Kind: Probe, Node: s.op.To}) // Refresh the primary's pg_stat_replication.
	}
	switch {
	case len(s.op.Pending) > 0:
	case s.op.RejoinFailed:
		s.startAction(Action{Kind: Collect, Node: s.op.To})
	default:
		s.endOperation(nil)
	}
}

// diedAfterPromotion returns the error for a new primary that died right after its promotion.
func diedAfterPromotion(id cluster.NodeID, err error) error {
	return fmt.Errorf("node %d was promoted, but has failed since: %w", id, err)
}

// rejoinFailureReason explains why n does not follow the new primary. On a delayed standby, PostgreSQL
// starts a new WAL receiver only after the next record's delay has passed.
func (s *stepper) rejoinFailureReason(n *nodeView) string {
	if n.Last.Delay > 0 {
		return fmt.Sprintf("will follow node %d once its replay delay has passed (recovery_min_apply_delay = %gs)",
			s.op.To, n.Last.Delay.Seconds())
	}
	if left := n.Last.Received.Sub(n.Last.Replayed); n.isLiveStandby() && left > readyMargin {
		return fmt.Sprintf("can follow node %d only after it has replayed %d MB more", s.op.To, left>>20)
	}
	if n.Access == cluster.AccessSQL {
		return fmt.Sprintf("could not be started or could not follow node %d; start its server, "+
			"which comes up as a standby, or run RECOVER NODE %d", s.op.To, n.ID)
	}
	return fmt.Sprintf("could not follow node %d; %s", s.op.To, n.RecoveryAdvice())
}

// markAlive records that an action found the node alive in a new role, which makes earlier reports
// stale. The node must belong to this cluster, because it streams from it or was its primary.
func (s *stepper) markAlive(node cluster.NodeID, role cluster.Role) {
	n := &s.nodes[node]
	n.IgnoreBefore, n.Failures = s.now, 0
	n.Last.Outcome, n.Last.Role, n.Last.Detail, n.Last.Damaged, n.StuckSince = Alive, role, "", false, time.Time{}
	n.Last.Receiver, n.Last.Began, n.Last.SystemID, n.Last.Presumed = Receiver{}, s.now, s.systemID, true
	n.Link = link{From: cluster.NoNode}
	if role == cluster.Standby {
		n.Last.Receiver, n.Link = Receiver{Status: "streaming"}, link{From: s.primary, FirstSeen: s.now}
	}
}

// abort rolls back an operation that has not passed the point of no return.
func (s *stepper) abort(cause error) {
	op := s.op
	if op.Kind == OpSwitchover && op.hasTakenDownFrom() {
		s.rollBackSwitchover(cause)
		return
	}
	s.unfreezeStandbys()
	if op.Kind == OpMove && s.nodes[op.From].claimsPrimary() {
		s.setStatus(op.From, cluster.Up, "")
	}
	if op.Kind == OpFailover || op.Kind == OpExternal {
		if op.From != cluster.NoNode {
			s.setStatus(op.From, cluster.Quarantine, "failover given up: "+withHint(cause))
		}
		s.auto.retryAt = s.now.Add(s.retryDelay())
	}
	if errors.Is(cause, ErrConcurrentFailover) && op.From != cluster.NoNode {
		// The other instance may be fencing the primary.
		s.nodes[op.From].Launch.NextAt = s.now.Add(s.config.Failover.Timeout)
	}
	s.endOperation(cause)
}

// unfreezeStandbys lets the standbys whose WAL receivers were stopped stream from the old primary
// or their relays again.
func (s *stepper) unfreezeStandbys() {
	for _, id := range s.op.FreezeTargets {
		if relay, cascades := s.survivingRelay(&s.nodes[id], cluster.MaxLSN); cascades {
			s.keepCascade(&s.nodes[id], relay)
		} else if s.op.From != cluster.NoNode {
			s.out.emit(Action{Kind: Unfreeze, Node: id, To: s.op.From, Options: FollowOptions{Conninfo: s.nodes[id].SavedConninfo}})
		}
	}
}

// endOperation ends the operation, clears its journal entry and replies to its caller.
func (s *stepper) endOperation(err error) {
	op := s.op
	if op.Drains {
		s.nodes[op.From].Drains--
	}
	if err != nil {
		s.out.note("%s given up: %s", op.Kind.title(), withHint(err))
		err = s.wrapFailure(err)
	}
	s.op, s.journal = nil, nil
	s.save()
	s.out.reply(op.Request, err)
}

// wrapFailure returns the error for the caller. A RefusedError has its own hint and is returned as it
// is.
func (s *stepper) wrapFailure(err error) error {
	if errors.As(err, new(*RefusedError)) {
		return err
	}
	primary := s.op.From
	if s.op.Standby {
		primary = s.primary
	}
	if (s.epoch != 0 && s.primary != primary) ||
		(primary != cluster.NoNode && (!s.nodes[primary].Status.InService() || s.nodes[primary].Last.Outcome != Alive)) {
		primary = cluster.NoNode
	}
	return &FailedError{Kind: s.op.Kind, To: s.op.To, Primary: primary, Err: err}
}

// reportWarning passes the warning of an action on to the caller of its operation, or else to the log.
func (s *stepper) reportWarning(e Done) {
	switch {
	case e.Result.Warning == "":
	case s.op != nil && s.op.ID == e.Op:
		s.progress("warning: %s", e.Result.Warning)
	default:
		s.out.note("%s", e.Result.Warning)
	}
}
