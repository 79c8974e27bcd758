package decide

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// This file implements a major upgrade as three operations, between which the administrator runs pg_upgrade:
//
//	START UPGRADE   intent, checkpoint, quiesce, stop, catchup, record
//	FINISH UPGRADE  probe, verify, relieve, epoch, rejoin
//	CANCEL UPGRADE  revert, probe, relieve, record; or a failover if the old primary does not return
//
// START UPGRADE is rolled back like a switchover until it has saved State.upgrade. From then on, an operation
// in phaseWait takes the place of any other that ends without success, also after a restart of pgherd. It
// holds writes and keeps pgherd from changing any node, because pg_upgrade may be running.

// upgradeOp is the part of an operation that only an upgrade uses.
type upgradeOp struct {
	Step report.UpgradeStep // Step is the command that is being executed, or "" in phaseWait.
	// Forced is set by FINISH UPGRADE FORCE and CANCEL UPGRADE FORCE.
	Forced    bool
	Standbys  []cluster.NodeID // Standbys lists the standbys that had caught up at the start. It is never modified.
	ProbedAt  time.Time        // ProbedAt is when phaseProbe began.
	SystemID  string           // SystemID identifies the new cluster.
	SyncNames string           // SyncNames is the synchronous_standby_names that Verify has set, or "".
}

const hintEndUpgrade = "Run FINISH UPGRADE when the new server is running, or CANCEL UPGRADE."

var (
	errUpgrading          = Refuse(hintEndUpgrade, "a major upgrade is in progress")
	errNotUpgrading       = Refuse("START UPGRADE begins one.", "no major upgrade is in progress")
	errUpgradeInterrupted = Refuse("Try again.", "pgherd was restarted in the middle of START UPGRADE")
)

func (s *stepper) requestUpgrade(e Requested) {
	switch {
	case e.Step == report.StartUpgrade:
		s.startUpgrade(e)
	case s.upgrade == nil:
		s.out.reply(e.Number, errNotUpgrading)
	case s.op == nil || s.op.Phase != phaseWait:
		s.out.reply(e.Number, errBusy)
	default:
		s.beginOperation(operation{Kind: OpUpgrade, From: s.primary, To: cluster.NoNode, Request: e.Number,
			Upgrade: upgradeOp{Step: e.Step, Forced: e.Mode == Force}})
		if e.Step == report.FinishUpgrade {
			s.probeUpgradedNode()
			return
		}
		s.op.Phase = phaseRevert
		s.progress("upgrade: stopping the new server, and starting the old one on node %d if it is intact", s.primary)
		s.startAction(Action{Kind: Revert, Node: s.primary, Options: RevertOptions{SystemID: s.systemID, Major: s.upgrade.Major}})
	}
}

func (s *stepper) startUpgrade(e Requested) {
	if list := s.upgradeObstacles(); len(list) > 0 {
		s.out.reply(e.Number, RefuseUpgrade(list))
		return
	}
	s.beginOperation(operation{Kind: OpUpgrade, From: s.primary, To: cluster.NoNode, Request: e.Number,
		Upgrade: upgradeOp{Step: e.Step, Standbys: s.caughtUpStandbys()}})
	s.progress("upgrade of node %d: checkpoint", s.primary)
	s.saveJournal(phaseIntent)
}

// onUpgradeDone handles the result of an action, and reports whether it did. It leaves to onDone the first
// phases of START UPGRADE and its rollback, which are those of a switchover, and the failover of CANCEL UPGRADE.
func (s *stepper) onUpgradeDone(e Done) bool {
	op := s.op
	if op == nil || op.ID != e.Op {
		return false
	}
	if op.Kind == OpFailover && op.Phase == phaseEpoch && e.Kind == Save && e.Err == nil {
		s.upgrade = nil // The saved record no longer has it.
	}
	if op.Kind != OpUpgrade || !op.hasTakenDownFrom() || !op.finishTask(task{e.Kind, e.Node}) {
		return false
	}
	switch s.op.Phase {
	case phaseStop:
		s.onStoppedForUpgrade(e)
	case phaseCatchup:
		s.onFinalWALReplayed(e)
	case phaseRecord:
		if s.op.Upgrade.Step == report.StartUpgrade {
			s.onStartRecorded(e)
		} else {
			s.onCancelRecorded(e)
		}
	case phaseRevert:
		s.onReverted(e)
	case phaseVerify:
		s.onVerified(e)
	case phaseRelieve:
		s.onFinalWALWithdrawn(e)
	case phaseEpoch:
		s.onUpgradeEpochSaved(e)
	}
	return true
}

func (s *stepper) stopForUpgrade() {
	s.op.Phase = phaseStop
	s.progress("upgrade: stopping node %d", s.op.From)
	needed := cluster.NoNode
	if standbys := s.op.Upgrade.Standbys; len(standbys) > 0 {
		needed = standbys[0]
	}
	s.startAction(Action{Kind: Stop, Node: s.op.From, To: needed,
		Options: StopOptions{ForUpgrade: true, Senders: s.nodes.dispensableSenders(s.op.From, needed)}})
}

func (s *stepper) onStoppedForUpgrade(e Done) {
	if s.op.Canceled {
		e.Err = canceledIn(phaseStop)
	}
	if e.Err != nil {
		s.abortUpgrade(e.Err)
		return
	}
	if e.Result.StartBlocked {
		s.progress("warning: a supervisor would restart node %d, so pgherd has made its data directory unusable; stop the "+
			"service, and run chmod o-x on %s before pg_upgrade", e.Node, s.nodes[e.Node].DataDirectory)
	}
	s.op.Phase, s.op.OldEnd = phaseCatchup, e.Result.Received
	if len(s.op.Upgrade.Standbys) == 0 {
		s.recordUpgrade()
		return
	}
	s.progress("upgrade: waiting for nodes %v to replay up to %s", s.op.Upgrade.Standbys, s.op.OldEnd)
	for _, id := range s.op.Upgrade.Standbys {
		s.startAction(Action{Kind: AwaitReplay, Node: id, Options: ReplayOptions{LSN: s.op.OldEnd}})
	}
}

// onFinalWALReplayed records the upgrade once all standbys have answered. One that has all WAL is enough.
func (s *stepper) onFinalWALReplayed(e Done) {
	op := s.op
	if e.Err != nil {
		s.progress("warning: node %d has not replayed all WAL: %v", e.Node, e.Err)
	} else {
		op.CandidateEnd = e.Result.Replayed
		s.out.emit(Action{Kind: Probe, Node: e.Node})
	}
	switch {
	case len(op.Pending) > 0:
	case !op.hasAllWAL():
		s.abortUpgrade(fmt.Errorf("no standby has replayed the WAL up to %s", op.OldEnd))
	default:
		s.recordUpgrade()
	}
}

func (s *stepper) recordUpgrade() {
	op := s.op
	s.upgrade = &cluster.Upgrade{Since: s.now, Major: s.nodes[op.From].Last.Major,
		Final: cluster.FinalWAL{Timeline: s.wal.highWater.Timeline, LSN: op.OldEnd}}
	op.Phase, op.Next = phaseRecord, s.record()
	op.Next.Journal, op.Next.HighWaterMark.End = nil, op.OldEnd
	s.startAction(Action{Kind: Save, Record: &op.Next})
}

func (s *stepper) onStartRecorded(e Done) {
	if e.Err != nil {
		s.upgrade = nil
		s.abortUpgrade(e.Err)
		return
	}
	s.journal, s.wal.highWater.End = nil, s.upgrade.Final.LSN
	s.progress("node %d is stopped, and writes wait; upgrade it, start the new server on port %d, "+
		"and run FINISH UPGRADE", s.primary, s.nodes[s.primary].Port)
	s.out.reply(s.op.Request, nil)
	s.awaitAdministrator()
}

// onCancelRecorded resumes writes on the old primary. They must wait for the save, or a restarted pgherd would
// take the old end of the WAL for the current one.
func (s *stepper) onCancelRecorded(e Done) {
	if e.Err != nil {
		s.abortUpgrade(e.Err)
		return
	}
	s.upgrade = nil
	s.progress("the upgrade is canceled, and node %d is the primary again", s.primary)
	s.endOperation(nil)
	s.verifyPrimary()
	s.updateStatus(&s.nodes[s.primary])
}

// awaitAdministrator begins the operation that lasts until FINISH UPGRADE or CANCEL UPGRADE.
func (s *stepper) awaitAdministrator() {
	s.beginOperation(operation{Kind: OpUpgrade, Phase: phaseWait, From: s.primary, To: cluster.NoNode})
	s.setStatus(s.primary, cluster.Quarantine, "is being upgraded; run FINISH UPGRADE or CANCEL UPGRADE")
}

// abortUpgrade ends a command that has failed after the primary began to stop. START UPGRADE is rolled back.
// After the other two, the upgrade continues.
func (s *stepper) abortUpgrade(cause error) {
	if s.upgrade == nil {
		s.rollBackSwitchover(cause)
		return
	}
	if !errors.As(cause, new(*RefusedError)) {
		cause = Refuse(hintEndUpgrade, "could not %s the upgrade: %v", s.op.Upgrade.Step, cause)
	}
	s.out.note("the upgrade is still in progress: %s", withHint(cause))
	s.out.reply(s.op.Request, cause)
	s.awaitAdministrator()
}

// advanceUpgrade runs after every event, and does what no action's result triggers.
func (s *stepper) advanceUpgrade() {
	switch op := s.op; {
	case op == nil && s.upgrade != nil:
		s.out.note("a major upgrade of node %d is in progress, so writes wait; run FINISH UPGRADE or CANCEL UPGRADE",
			s.primary)
		s.awaitAdministrator()
	case op == nil || op.Kind != OpUpgrade:
	case op.Phase == phaseProbe && s.upgradedNodeHasReported():
		if op.Upgrade.Step == report.FinishUpgrade {
			s.verifyUpgraded()
		} else {
			s.resumeOldPrimary()
		}
	case op.Phase == phaseRejoin && len(op.Pending) == 0:
		// Other members do not report when their sessions have left a standby, so they get the full time.
		if s.config.Members <= 1 || s.nodes.listedCount() == 1 ||
			s.now.Sub(s.nodes[op.From].Since) >= s.config.QuiesceTimeout() {
			s.retireOldStandbys()
		}
	}
}

func (s *stepper) probeUpgradedNode() {
	s.op.Phase, s.op.Upgrade.ProbedAt = phaseProbe, s.now
	s.out.emit(Action{Kind: Probe, Node: s.op.From})
}

// upgradedNodeHasReported reports whether phaseProbe has a conclusive report, or has run out of time.
func (s *stepper) upgradedNodeHasReported() bool {
	r, since := s.nodes[s.op.From].Last, s.op.Upgrade.ProbedAt
	conclusive := (r.Outcome == Alive && !r.Partial) || r.Outcome == Refused || r.Outcome == Rejected
	return (conclusive && !r.Began.Before(since)) || s.now.Sub(since) > ConnectTimeout
}

// probeFailure returns why the upgraded node has not answered in phaseProbe, or "" if it has.
func (s *stepper) probeFailure() string {
	switch r := s.nodes[s.op.From].Last; {
	case r.Outcome != Alive:
		return r.describeOutcome()
	case r.Began.Before(s.op.Upgrade.ProbedAt):
		return TimedOut.String()
	}
	return ""
}

// verifyUpgraded has the new server compared with a standby, if it is a primary of a later version.
func (s *stepper) verifyUpgraded() {
	p, reference := &s.nodes[s.op.From], s.standbyWithFinalWAL()
	if err := s.checkUpgraded(p, reference); err != nil {
		s.abortUpgrade(err)
		return
	}
	u := &s.op.Upgrade
	s.op.Phase, u.SystemID, u.SyncNames = phaseVerify, p.Last.SystemID, s.syncKeeper().initialSyncNames()
	if u.SyncNames != "" {
		s.syncKeeper().recordSyncNames(u.SyncNames)
	}
	switch {
	case s.nodes.listedCount() == 1:
		s.progress("upgrade: comparing the tables of node %d, which runs PostgreSQL %d, with those that it had",
			p.ID, p.Last.Major)
	case reference == cluster.NoNode:
		s.progress("warning: no standby has all of the old cluster's data, so the new server's tables are not verified")
	default:
		s.progress("upgrade: comparing the tables of node %d, which runs PostgreSQL %d, with those of node %d",
			p.ID, p.Last.Major, reference)
	}
	s.startAction(Action{Kind: Verify, Node: p.ID, To: reference,
		Options: VerifyOptions{SystemID: u.SystemID, SyncNames: u.SyncNames, AcceptDifferences: u.Forced}})
}

func (s *stepper) checkUpgraded(p *nodeView, reference cluster.NodeID) error {
	const prefix = "cannot finish the upgrade: "
	start := fmt.Sprintf("Start the upgraded server at %s with a pg_hba.conf that admits the monitor's role, "+
		"or run CANCEL UPGRADE.", p.Address())
	switch {
	case s.probeFailure() != "":
		return Refuse(start, prefix+"node %d does not answer (%s)", p.ID, s.probeFailure())
	case !s.isForeign(p):
		return Refuse(start, prefix+"node %d still runs the old cluster", p.ID)
	case p.Last.Role != cluster.Primary:
		return Refuse(start, prefix+"node %d is in recovery", p.ID)
	case p.Last.Major <= s.upgrade.Major:
		return Refuse(start, prefix+"node %d runs PostgreSQL %d, which is not later than %d",
			p.ID, p.Last.Major, s.upgrade.Major)
	case reference == cluster.NoNode && !s.op.Upgrade.Forced && s.nodes.listedCount() > 1:
		return Refuse("Start a standby, or check the data yourself and run FINISH UPGRADE FORCE.",
			prefix+"no standby with all of the old cluster's data answers, so the new server cannot be verified")
	}
	return nil
}

// standbyWithFinalWAL returns a standby that has every commit of the old cluster, or NoNode.
func (s *stepper) standbyWithFinalWAL() cluster.NodeID {
	for _, n := range s.candidates() {
		if s.upgrade.Final.ReachedBy(n.Last.Timeline, n.Last.Replayed) {
			return n.ID
		}
	}
	return cluster.NoNode
}

func (s *stepper) onVerified(e Done) {
	differences := strings.Join(e.Result.Differences, "; ")
	switch {
	case e.Err != nil:
		s.abortUpgrade(e.Err)
		return
	case differences == "":
	case s.op.Upgrade.Forced:
		s.progress("warning: accepting node %d although %s", e.Node, differences)
	default:
		s.abortUpgrade(Refuse("If pg_upgrade has failed, repeat it or run CANCEL UPGRADE. "+
			"FINISH UPGRADE FORCE accepts the server as it is.",
			"cannot finish the upgrade: node %d is not proven to have all data: %s", e.Node, differences))
		return
	}
	s.awaitFleetRelease()
}

// publishedFinalWAL returns the position that proves a standby's reads to be fresh while no process can
// write. phaseRelieve withdraws it, and waits until every process has noticed that.
func (s *State) publishedFinalWAL() cluster.FinalWAL {
	switch {
	case s.op == nil || !s.op.provesFinalWAL():
		return cluster.FinalWAL{}
	case s.upgrade != nil:
		return s.upgrade.Final
	}
	return s.op.Final
}

func (s *stepper) onFinalWALWithdrawn(e Done) {
	if e.Err != nil {
		s.abortUpgrade(fmt.Errorf("another pgherd process may still rely on the old standbys: %w", e.Err))
		return
	}
	next := stepper{State: s.State.clone(), now: s.now}
	if s.op.Upgrade.Step == report.CancelUpgrade {
		s.op.Phase, next.upgrade = phaseRecord, nil
	} else {
		s.op.Phase = phaseEpoch
		next.adoptUpgraded()
	}
	s.op.Next = next.record()
	s.startAction(Action{Kind: Save, Record: &s.op.Next})
}

// adoptUpgraded begins the new cluster's first epoch, and forgets all that refers to the old cluster's WAL.
func (s *stepper) adoptUpgraded() {
	s.endEpoch(cluster.Switch{LSN: s.upgrade.Final.LSN, Complete: true, Presumed: s.op.Upgrade.Forced,
		UpgradedFrom: s.systemID, Cause: s.cause(string(OpUpgrade), s.primary, s.primary)})
	s.systemID, s.wal, s.primaryRun = s.op.Upgrade.SystemID, walMarks{}, primaryRun{}
	s.syncNames.change, s.stores.quorumAt = syncChange{}, s.now
	awaited := s.sync.set.Acks > 0
	s.sync = (syncState{})
	if awaited {
		s.sync.set = cluster.Synchronous{Acks: 1, Members: []cluster.NodeID{s.primary}}
	}
	s.sync.set = s.syncKeeper().setAfterPromotion(s.primary, s.op.Upgrade.SyncNames)
	for i := range s.nodes {
		n := &s.nodes[i]
		n.Fault, n.Diverged, n.Forked, n.NeedsRepoint = fault{}, false, false, false
		n.MaxReplayed, n.RecentEnds, n.FormerSlots = 0, [2]timedLSN{}, nil
	}
}

// onUpgradeEpochSaved releases the writes. The old standbys get no new statements, and leave service when
// their transactions have ended.
func (s *stepper) onUpgradeEpochSaved(e Done) {
	if e.Err != nil {
		s.abortUpgrade(e.Err)
		return
	}
	s.adoptUpgraded()
	p := &s.nodes[s.primary]
	s.op.Phase = phaseRejoin
	s.setStatus(p.ID, cluster.Up, "")
	s.verifyPrimary()
	s.progress("node %d is the primary in epoch %d, with PostgreSQL %d", p.ID, s.epoch, p.Last.Major)
	s.syncKeeper().fixNewPrimarySyncNames(p)
	if (s.config.Synchronous == 0 && p.Last.Acks > 0) || (s.config.SynchronousStrict && !s.config.SyncWALStore) {
		s.progress("warning: commits wait for a synchronous standby until one has been rebuilt")
	}
	for i := range s.nodes {
		if n := &s.nodes[i]; n.ID != p.ID && n.Status.InService() {
			s.startAction(Action{Kind: Quiesce, Node: n.ID})
		}
	}
}

func (s *stepper) retireOldStandbys() {
	for i := range s.nodes {
		if n := &s.nodes[i]; n.ID != s.primary && !n.isRemoved() {
			if !n.Detached {
				s.setStatus(n.ID, cluster.Down, outdatedReason(n))
			}
			s.progress("node %d %s", n.ID, outdatedReason(n))
		}
	}
	if s.nodes.listedCount() > 1 {
		s.progress("warning: no failover is possible until a standby has been rebuilt")
	}
	s.endOperation(nil)
}

// isOutdated reports whether n was last seen with the data of a cluster that an upgrade has replaced.
func (s *State) isOutdated(n *nodeView) bool {
	return s.isForeign(n) && cluster.WasUpgraded(s.switches, n.Last.SystemID)
}

func outdatedReason(n *nodeView) string {
	if !n.Access.HasHostAccess() {
		return "has the data from before the major upgrade; rebuild it with pg_basebackup"
	}
	return fmt.Sprintf("has the data from before the major upgrade; run RECOVER NODE %d REBUILD", n.ID)
}

func (s *stepper) onReverted(e Done) {
	if e.Err != nil {
		s.cancelByFailover(e.Err.Error())
		return
	}
	s.probeUpgradedNode()
}

// resumeOldPrimary ends the upgrade if the old primary answers at its address. pg_upgradecluster gives it
// another port.
func (s *stepper) resumeOldPrimary() {
	switch p := &s.nodes[s.primary]; {
	case s.probeFailure() != "":
		s.cancelByFailover(fmt.Sprintf("it does not answer at %s (%s)", p.Address(), s.probeFailure()))
	case s.isForeign(p) || p.Last.Role != cluster.Primary:
		s.cancelByFailover("another server answers at " + p.Address())
	default:
		s.awaitFleetRelease()
	}
}

// cancelByFailover promotes a standby, because the old primary cannot be used. The failover is forced, since
// reaching the end of the old primary's WAL proves more than its usual checks; see checkFinalWAL.
func (s *stepper) cancelByFailover(why string) {
	op, p := s.op, &s.nodes[s.primary]
	if s.nodes.listedCount() == 1 {
		s.abortUpgrade(Refuse("Restore the old cluster at its address and try again, "+
			"or complete the upgrade and run FINISH UPGRADE.",
			"cannot cancel the upgrade: node %d, the only node, cannot return: %s", p.ID, why))
		return
	}
	if s.standbyWithFinalWAL() == cluster.NoNode && !op.Upgrade.Forced {
		s.abortUpgrade(Refuse(hintCancelForce,
			"cannot cancel the upgrade: no standby with all WAL answers, and node %d cannot return: %s", p.ID, why))
		return
	}
	s.progress("node %d cannot return, so a standby is promoted: %s", p.ID, why)
	if s.isForeign(p) { // The new cluster's positions say nothing about what the failover loses.
		p.Last = Report{Began: s.now, Outcome: Refused, SystemID: s.systemID, Timeline: s.upgrade.Final.Timeline,
			Received: s.upgrade.Final.LSN}
	}
	p.Last.Detail = "its upgrade was canceled"
	s.beginFailover(operation{To: cluster.NoNode, Force: true, OldEnd: s.upgrade.Final.LSN, Request: op.Request,
		Upgrade: op.Upgrade})
}

const hintCancelForce = "Start a standby that has all WAL, or run CANCEL UPGRADE FORCE and lose what the others lack."

// checkFinalWAL returns an error if the failover of CANCEL UPGRADE would lose WAL.
func (s *stepper) checkFinalWAL(end cluster.LSN) error {
	if s.upgrade == nil || s.op.Upgrade.Forced || end >= s.upgrade.Final.LSN {
		return nil
	}
	return Refuse(hintCancelForce,
		"cannot cancel the upgrade: node %d has WAL only up to %s, but the old primary's ends at %s",
		s.op.To, end, s.upgrade.Final.LSN)
}
