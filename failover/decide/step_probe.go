package decide

import (
	"cmp"
	"fmt"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
)

const reasonDetached = "detached by command"

func (s *stepper) onProbed(e Probed) {
	n := &s.nodes[e.Node]
	if n.isRemoved() || e.Report.Began.Before(n.IgnoreBefore) {
		return // The probe began before the node changed its role or was removed.
	}
	wasIsolated, before, last := s.nodes.isIsolated(), s.streamStatuses(), n.Last
	s.nodes.recordProofs(s.now)
	n.applyReport(e.Report, s.now)
	if s.op != nil && s.op.awaitsReplayOf(n.ID) && n.Last.Replayed > last.Replayed {
		s.op.AdvancedAt = s.now
	}
	s.nodes.resolveLinks()
	if n.ID == s.primary {
		s.notePrimaryRestart(n, last)
		s.notePrimaryReturn(n, last)
		s.noteLastCommit(e.Report.LastCommit, last)
	}
	s.clearForked(n, last)
	s.keepDiverged(n, last)
	s.verifyPrimary()
	if wasIsolated && !s.nodes.isIsolated() && s.primary != cluster.NoNode && n.ID != s.primary {
		s.resetFailures(&s.nodes[s.primary])
	}
	if !s.startupDone || s.primary == cluster.NoNode ||
		(!s.abortIfPrimaryReturned(n) && s.op != nil && s.op.controlsNode(n.ID)) {
		return
	}
	s.trackStall(n)
	s.updateStatus(n)
	s.forgetLaunches(n)
	s.repointIfNeeded(n)
	s.resetRestoreCommand(n)
	s.releaseRewindSlot(n)
	s.syncKeeper().resetSyncNames(n)
	s.updateChangedStreams(before, n.ID)
	s.updateRetention()
	s.syncKeeper().identifyUnknownSenders()
	if n.ID == s.primary && n.claimsPrimary() && n.Fault.Kind == faultNone && !n.Last.Partial {
		s.primaryRun.readOnly = n.Last.ReadOnly && !n.Demoted
		n.recordWALEnd(n.Last)
		s.nodes.limitUnknownEnds(n)
		s.requestTestCommit(n, last.Flushed)
		s.trackStandbyFlushes(n)
		s.syncKeeper().updateSync(n.Last)
		s.recordLagMark(n)
		s.trackAbsences(n)
		s.syncKeeper().manageSyncNames(n)
		s.syncKeeper().settleLostSyncNames(n)
		s.manageStandbySlots(n)
		s.clearSlotName(n)
		s.warnMissingRights(n)
		s.nodes.forgetProofs()
	}
}

// resetFailures discards the failures that p accumulated while pgherd was isolated. Another node
// answering a moment earlier does not show that p is dead.
func (s *stepper) resetFailures(p *nodeView) {
	p.Failures, p.IgnoreBefore = 0, s.now
	s.out.emit(Action{Kind: Probe, Node: p.ID})
}

// updateStatus derives a node's status from its last report.
func (s *stepper) updateStatus(n *nodeView) {
	switch {
	case n.Fault.failed():
		// evaluate handles a faulty primary.
	case n.Last.Damaged && n.ID != s.primary:
		s.handleDeadStandby(n)
	case n.Last.Outcome == Rejected && n.Status.InService():
		s.setStatus(n.ID, n.Status, "is running, but rejects pgherd's health check: "+n.Last.Detail)
	case n.ID == s.primary:
		s.updatePrimaryStatus(n)
	case n.Status != cluster.Recovering:
		s.updateStandbyStatus(n)
	}
}

// updatePrimaryStatus returns a primary that answers again to service. A dead primary is handled by
// evaluate.
func (s *stepper) updatePrimaryStatus(n *nodeView) {
	switch {
	case n.Failures > 0:
		s.probeStandbys()
		if n.Last.Outcome == Starting {
			s.quarantineDuringGrace(n, "it is starting up or shutting down")
		}
	case n.Last.Outcome != Alive:
	case n.claimsPrimary() && n.Fault.Kind == faultNone:
		s.auto.allDown, s.auto.graceUntil = false, time.Time{}
		s.setStatus(n.ID, cluster.Up, cmp.Or(s.storageFault(n), s.commitStallReason(n)))
	}
}

// probeStandbys probes the standbys until each has shown that it no longer receives from the primary.
func (s *stepper) probeStandbys() {
	p := s.nodes[s.primary]
	for _, n := range s.nodes {
		unsure := n.Last.Began.Before(p.FirstFailureEnded) || n.mayReceiveFrom(p.ID)
		if n.ID != s.primary && n.Status.InService() && unsure {
			s.out.emit(Action{Kind: Probe, Node: n.ID})
		}
	}
}

func (s *stepper) updateStandbyStatus(n *nodeView) {
	switch {
	case n.Detached:
	case n.isDead(s.config, s.now):
		s.handleDeadStandby(n)
	case n.Last.Outcome != Alive:
	case s.isForeign(n):
		s.setStatus(n.ID, cluster.Down, s.foreignReason(n))
	case n.claimsPrimary():
		s.updateDiverged(n)
		s.detachFalsePrimary(n)
		s.fenceFormerPrimary(n)
	case n.Last.Partial && n.Status == cluster.Waiting:
		// The host is busy, and the node has not reported its WAL receiver yet.
	case s.hasIncompatibleHistory(n):
		s.setStatus(n.ID, cluster.Down,
			fmt.Sprintf("has diverged from node %d and cannot follow it; %s", s.primary, rejoinAdvice(n)))
	case n.Stall.Verdict != "":
		s.setStatus(n.ID, cluster.Down, n.Stall.Verdict+"; "+rejoinAdvice(n))
	case s.nodes.follows(n, s.primary):
		s.failback(n)
	case s.nodes.upstreamUnresolved(n):
		s.probeForUpstream(n)
	case len(n.Last.MissingRights.For(privilege.Monitoring)) > 0:
		s.setStatus(n.ID, cluster.Down, s.missingWatchRightsReason(n.Last.MissingRights.For(privilege.Monitoring)))
	case n.Status == cluster.Up:
		// The standby was streaming and is falling behind. Tokens keep sessions from reading stale
		// data.
	case n.Status == cluster.Quarantine:
		s.setStatus(n.ID, n.Status, fmt.Sprintf("does not stream from node %d yet", s.primary))
	case s.lacksUpstream(n):
		s.failback(n)
	default:
		s.setStatus(n.ID, cluster.Down, fmt.Sprintf("%s node %d; %s", n.describeUpstream(), s.primary, n.RecoveryAdvice()))
	}
}

// lacksUpstream reports whether n is not streaming only because there is no primary to stream from.
// Such a standby may be promoted if it has enough WAL.
func (s *stepper) lacksUpstream(n *nodeView) bool {
	p := &s.nodes[s.primary]
	if s.upgrade != nil {
		return true
	}
	if n.Status == cluster.Waiting {
		return !p.claimsPrimary()
	}
	return n.Link.PID == 0 && (!p.Status.InService() || p.isDead(s.config, s.now))
}

// describeUpstream starts the reason for a standby that does not stream from the primary. The caller
// appends the primary's name.
func (n *nodeView) describeUpstream() string {
	switch {
	case n.Link.From != cluster.NoNode:
		return fmt.Sprintf("streams from node %d, which does not receive WAL from", n.Link.From)
	case n.Link.PID != 0:
		return fmt.Sprintf("receives WAL from an unrecognized server at %s, port %d, and does not stream from",
			n.Last.Receiver.Host, n.Last.Receiver.Port)
	}
	return "does not stream from"
}

// detachFalsePrimary takes a second primary out of service (Pgpool-II's detach_false_primary). A node
// that is already down stays down.
func (s *stepper) detachFalsePrimary(n *nodeView) {
	status := cluster.Down
	if !s.config.DetachFalsePrimary && n.Status != cluster.Down {
		status = cluster.Quarantine
	}
	s.setStatus(n.ID, status,
		fmt.Sprintf("claims to be primary, but node %d is the primary; %s", s.primary, rejoinAdvice(n)))
}

// handleDeadStandby takes a failed standby out of service. A node that is already out of service keeps
// its reason.
func (s *stepper) handleDeadStandby(n *nodeView) {
	switch {
	case !n.Status.InService():
	case n.Flag == cluster.DisallowToFailover:
		s.setStatus(n.ID, cluster.Quarantine, fmt.Sprintf("health check: %s; its flag is %s", n.Last.Detail, n.Flag))
	default:
		s.setStatus(n.ID, cluster.Down, "health check: "+n.Last.Detail)
	}
}

// repointIfNeeded repoints a standby to the primary if it missed a failover because it or pgherd was
// down, if its upstream standby is gone, or if it has lost its replication slot. PostgreSQL itself
// refuses to follow a history that has diverged.
func (s *stepper) repointIfNeeded(n *nodeView) {
	p, lostUpstream, lostSlot := &s.nodes[s.primary], s.lostUpstream(n), s.lostSlot(n)
	switch {
	case !n.NeedsRepoint && !lostUpstream && !lostSlot: // The node has no reason to be repointed.
	case n.Diverged || n.Forked || s.isForeign(n): // Its history does not allow it to follow.
	case n.Detached || n.Status == cluster.Recovering || s.op != nil: // The administrator or an operation controls it.
	case n.ID == s.primary || !n.isLiveStandby() || n.Receiver.Running != nil:
	case s.nodes.follows(n, p.ID) && !n.Receiver.Frozen:
		n.NeedsRepoint = false
		s.save()
	case n.Link.From != cluster.NoNode && s.nodes[n.Link.From].canRelay(): // Its relay has yet to reconnect.
	case p.claimsPrimary() && p.Fault.Kind == faultNone && p.Status.InService() && !s.now.Before(n.NextRepointAt):
		n.NextRepointAt = s.now.Add(s.config.SwitchoverTimeout + operationRetryDelay)
		if lostSlot {
			s.out.note("creating a new replication slot for node %d: its slot on node %d is missing or invalidated", n.ID, p.ID)
		} else if lostUpstream {
			s.out.note("node %d was streaming from node %d, whose status is %s: repointing it to node %d",
				n.ID, n.Link.PreviousFrom, s.nodes[n.Link.PreviousFrom].Status, p.ID)
		} else {
			s.out.note("node %d missed a change of primary: repointing it to node %d", n.ID, p.ID)
		}
		s.out.emit(Action{Kind: Repoint, Node: n.ID, To: p.ID,
			Options: FollowOptions{Conninfo: n.SavedConninfo, Settings: s.settingsToFollow(n.ID, p.ID)}})
	}
}

// failback returns a streaming standby to service (Pgpool-II's auto_failback).
func (s *stepper) failback(n *nodeView) {
	switch {
	case n.Status == cluster.Down && !s.config.AutoFailback:
		s.setStatus(n.ID, cluster.Down, fmt.Sprintf("is streaming again, but auto_failback is off; run ATTACH NODE %d", n.ID))
	case n.Status == cluster.Down && s.now.Sub(n.Since) < s.config.AutoFailbackInterval:
	default:
		s.setStatus(n.ID, cluster.Up, s.hungReason(n))
	}
}

// foreignHint returns the hint for a node of another cluster. It must not advise a recovery, which would
// overwrite that cluster's data.
func (s *State) foreignHint(n *nodeView) string {
	if s.isOutdated(n) {
		return "Rebuild it from the upgraded primary first."
	}
	return fmt.Sprintf("Correct the address of node %d, or remove it from nodes and list it under clusters.", n.ID)
}

func (s *State) isForeign(n *nodeView) bool { return n.isForeignTo(s.systemID) }

func (n *nodeView) isForeignTo(systemID string) bool {
	return systemID != "" && n.Last.SystemID != systemID
}

// noteForeignState warns if all nodes belong to another cluster than the saved state does. The saved
// state is then what is wrong, but only the administrator may discard it.
func (s *stepper) noteForeignState() {
	for _, n := range s.nodes {
		if n.Last.SystemID == s.systemID || (n.Last.SystemID != s.nodes[s.primary].Last.SystemID && n.Last.Outcome == Alive) {
			return
		}
	}
	s.noteOnce(fmt.Sprintf("no primary: the state in state_dir belongs to another cluster (system identifier %s), "+
		"and the nodes have system identifier %s; stop pgherd, move the state file away and start pgherd again", s.systemID,
		s.nodes[s.primary].Last.SystemID))
}

func (s *stepper) foreignReason(n *nodeView) string {
	if s.isOutdated(n) {
		return outdatedReason(n)
	}
	return fmt.Sprintf("belongs to another cluster: system identifier %s, expected %s", n.Last.SystemID, s.systemID)
}
