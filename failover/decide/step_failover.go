package decide

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

const (
	// operationRetryDelay is the wait after a failed automatic operation.
	operationRetryDelay = 5 * time.Second
	// standbyReportTimeout is how long standbys have to report whether they still receive from a
	// primary that pgherd cannot reach.
	standbyReportTimeout = 300 * time.Millisecond
)

// handleDeadPrimary decides whether to fail over from a primary that counts as dead.
func (s *stepper) handleDeadPrimary(p *nodeView) {
	reason := "health check: " + p.failureReason()
	answers := p.Fault.failed() // A faulty primary still answers, so being reachable by others proves nothing.
	if !answers {
		s.markInterrupted()
	}
	for i := range s.nodes { // A standby that is down only because it cannot stream from p may be promoted.
		if n := &s.nodes[i]; answers && n.ID != p.ID && n.Status == cluster.Down && n.isLiveStandby() {
			s.updateStatus(n)
		}
	}
	switch promoted, later := s.histories().externalPrimary(s.candidates()), s.histories().nodeOnLaterTimeline(); {
	case !answers && !s.standbysProbedSinceFailure(p):
		// Wait for the next report or tick.
	case !answers && s.fleet.lacksFailureQuorum(p, s.config.Members, s.now, &s.out):
	case p.Flag != cluster.AllowToFailover:
		s.setStatus(p.ID, cluster.Quarantine, fmt.Sprintf("%s; no failover because its flag is %s", reason, p.Flag))
	case !answers && s.standbysStillReceive(p):
		s.setStatus(p.ID, cluster.Quarantine, reason+"; no failover because standbys still receive messages from it")
	case s.auto.paused:
		s.setStatus(p.ID, cluster.Quarantine,
			reason+"; failover is paused: start node "+fmt.Sprint(p.ID)+", or run RESUME FAILOVER")
	case promoted != cluster.NoNode:
		s.noteOnce(fmt.Sprintf("node %d is down, and node %d was promoted outside pgherd to replace it", p.ID, promoted))
		s.acceptAsPrimary(promoted, 0)
	case later != nil:
		s.setStatus(p.ID, cluster.Quarantine,
			fmt.Sprintf("%s; node %d is on a later timeline, so a node was promoted outside "+
				"pgherd: run PROMOTE NODE n FORCE on the node whose history you want to keep", reason, later.ID))
	case s.isHeld(p, s.now) && p.isLaunchable() && p.Launch.Failure == "" && p.Launch.Attempts <= 1:
		s.setStatus(p.ID, cluster.Quarantine, "is stopped because of failover.self_fence, and is being started again")
	case !s.config.Auto:
		s.setStatus(p.ID, cluster.Down, reason+"; automatic failover is off: run PROMOTE NODE n")
	case len(s.candidates()) == 0:
		s.noteAllDown()
		s.setStatus(p.ID, cluster.Quarantine, reason+"; no standby can be promoted")
	case s.noPromotableReason() != "":
		s.setStatus(p.ID, cluster.Quarantine, reason+"; "+s.noPromotableReason())
	case !answers && s.waitForReturn(p):
	case s.precheckFailover() != nil:
		s.setStatus(p.ID, cluster.Quarantine, reason+"; "+withHint(s.precheckFailover()))
	case s.now.Before(s.auto.retryAt):
	default:
		s.beginFailover(operation{To: cluster.NoNode})
	}
}

// standbysProbedSinceFailure reports whether every standby in service has been probed since the
// primary's first failure, or the time for that has run out.
func (s *stepper) standbysProbedSinceFailure(p *nodeView) bool {
	if s.now.Sub(p.FirstFailureEnded) > standbyReportTimeout+s.config.HealthCheck.Timeout {
		return true
	}
	waiting := slices.ContainsFunc(s.candidates(), func(n *nodeView) bool {
		return n.Last.Began.Before(p.FirstFailureEnded)
	})
	return !waiting || (p.Last.Outcome == Refused && s.now.Sub(p.FirstFailureEnded) > standbyReportTimeout)
}

// standbysStillReceive reports whether a standby received a message from p after p's first failed probe
// ended. An earlier message may have been the last before p hung. A negative message age only shows
// that the standby's clock was set back.
func (s *stepper) standbysStillReceive(p *nodeView) bool {
	return slices.ContainsFunc(s.candidates(), func(n *nodeView) bool {
		lastMessage := n.Last.Began.Add(-n.Last.Receiver.Age)
		return n.mayReceiveFrom(p.ID) && n.Last.Receiver.Age >= 0 && lastMessage.After(p.FirstFailureEnded)
	})
}

func (s *stepper) beginFailover(o operation) {
	o.Kind, o.From, o.Phase = OpFailover, s.primary, phaseIntent
	if s.config.WALStore {
		s.stores.sealCount++
	}
	if s.primaryBecameStandby() {
		o.From = cluster.NoNode // The former primary is just another standby.
	}
	s.beginOperation(o)
	if o.From != cluster.NoNode {
		s.setStatus(o.From, cluster.Down,
			fmt.Sprintf("failed: %s; %s", s.nodes[o.From].failureReason(), s.nodes[o.From].RecoveryAdvice()))
	}
	for _, n := range s.standbysToCompare() {
		s.op.FreezeTargets, n.NeedsRepoint = append(s.op.FreezeTargets, n.ID), true
	}
	s.progress("failover from %s: stopping the standbys' WAL receivers", o.From.Label())
	s.saveJournal(phaseIntent)
}

// isWorthWaitingFor reports whether the failover needs a standby, and no replay delay keeps that from becoming ready.
func (s *stepper) isWorthWaitingFor(id cluster.NodeID) bool {
	needed := slices.Contains(s.sync.set.Members, id) || id == s.op.To || slices.Equal(s.failoverTargets(), []cluster.NodeID{id})
	return needed && s.nodes[id].Last.Delay == 0
}

// mayKeepReceiver reports whether the failover can do without the final position of a standby whose replay is delayed or
// paused. PostgreSQL would start a new WAL receiver only at the end of the delay, even if the failover is canceled.
func (s *stepper) mayKeepReceiver(n *nodeView) bool {
	provesCommits := slices.Contains(s.sync.set.Members, n.ID) || slices.Contains(s.standbySlots.awaitedIn(s.epoch), n.ID)
	otherIsReady := slices.ContainsFunc(s.failoverTargets(), func(id cluster.NodeID) bool { return !s.nodes[id].Last.Paused })
	isHeld := n.Last.Delay > 0 || n.Last.Paused
	return isHeld && !provesCommits && n.ID != s.op.To && otherIsReady
}

// freeze stops all WAL receivers and seals the WAL stores, because positions can only be compared once
// they have stopped moving.
func (s *stepper) freeze() {
	s.op.Phase = phaseFreeze
	for _, id := range s.op.FreezeTargets {
		s.noteSenderBeforeFreeze(&s.nodes[id])
		s.startAction(Action{Kind: Freeze, Node: id, Patient: s.isWorthWaitingFor(id),
			Options: FreezeOptions{Standbys: s.op.FreezeTargets, MayKeepReceiver: s.mayKeepReceiver(&s.nodes[id])}})
	}
	switch {
	case len(s.op.Pending) == 0:
		s.abort(errNoStandby)
	case s.config.WALStore:
		s.startAction(Action{Kind: Seal, Node: cluster.NoNode, Options: SealOptions{Count: s.stores.sealCount}})
	}
}

func (s *stepper) onFreezeDone(e Done) {
	switch {
	case e.Kind == Seal:
		s.op.Stores = e.Result.Stores
	case errors.Is(e.Err, ErrConcurrentFailover):
		s.op.FreezeTargets = nil // The other pgherd instance is responsible for these standbys.
	case errors.Is(e.Err, ErrStillReceiving) && s.mayKeepReceiver(&s.nodes[e.Node]):
		s.op.Unfrozen = append(s.op.Unfrozen, e.Node)
	case e.Err != nil:
		s.out.note("could not stop the WAL receiver of node %d: %v", e.Node, e.Err)
		if errors.Is(e.Err, ErrStillReceiving) {
			s.op.Unfrozen = append(s.op.Unfrozen, e.Node)
		} else if s.op.Kind == OpFailover && s.op.Request != 0 {
			s.progress("warning: node %d is left out, so its WAL cannot be fetched", e.Node)
		}
	default:
		s.op.Frozen = append(s.op.Frozen, e.Node)
	}
	if len(s.op.Pending) > 0 || s.abortIfCanceled() {
		return
	}
	if s.usesDemotion() {
		s.demote()
		return
	}
	s.op.Phase = phaseCollect
	for _, id := range slices.Concat(s.op.Frozen, s.op.Unfrozen) {
		s.startAction(Action{Kind: Collect, Node: id, Patient: s.isWorthWaitingFor(id)})
	}
	switch {
	case len(s.op.Frozen) > 0:
		s.collectOtherSources()
	case s.op.FreezeTargets == nil:
		s.abort(ErrConcurrentFailover)
	default:
		s.abort(errors.New("could not stop the WAL receiver of any standby"))
	}
}

func (s *stepper) collectOtherSources() {
	for _, n := range s.otherSources() {
		if !slices.Contains(s.op.FreezeTargets, n.ID) {
			s.startAction(Action{Kind: Collect, Node: n.ID})
		}
	}
}

// addCandidate records a frozen standby's WAL position, unless the standby is disqualified.
func (s *stepper) addCandidate(e Done) {
	n := &s.nodes[e.Node]
	if e.Err != nil {
		s.out.note("node %d is not a failover candidate: %v", e.Node, e.Err)
		return
	}
	s.op.Candidates = slices.DeleteFunc(s.op.Candidates, func(c candidate) bool { return c.Node == e.Node })
	if e.Result.Timeline < n.Last.Timeline || (e.Result.Timeline == n.Last.Timeline && e.Result.Ancestors == nil) {
		// The standby may have received a timeline that it does not replay yet.
		e.Result.Timeline, e.Result.Ancestors = n.Last.Timeline, n.Last.Ancestors
	}
	c := candidate{Node: e.Node, Result: e.Result.withStores(s.op.Stores), ProofOnly: !n.Status.InService()}
	c.ReplayFailed = n.ReplayFailedIn == s.epoch
	fork, exact := cluster.Fork(e.Result.history(), s.wal.highWater)
	switch {
	case s.systemID != "" && e.Result.SystemID != s.systemID:
		s.out.note("node %d is not a failover candidate: it belongs to another cluster", e.Node)
		return
	case !s.op.Force && e.Result.Timeline <= s.wal.highWater.Timeline && (e.Result.Received > fork || !exact):
		s.out.note("node %d is not a failover candidate: its WAL is not known to be part of timeline %d",
			e.Node, s.wal.highWater.Timeline)
		return
	case !slices.Contains(s.op.Frozen, e.Node):
		c.ProofOnly = true
		s.op.Sources = append(s.op.Sources, c)
		return
	case c.ProofOnly:
	case e.Result.Paused && len(s.settingsToRaise(e.Node, s.op.From)) > 0 && !n.Access.HasHostAccess():
		s.out.note("node %d is not a failover candidate: "+
			"its replay is paused because its settings are lower than the primary's; "+
			"run %s, then restart its server",
			e.Node, AlterSystemStatements(s.settingsToRaise(e.Node, s.op.From)))
		// Its server would stop if replay were resumed.
		c.ProofOnly, s.op.ReplayRequested = true, append(s.op.ReplayRequested, e.Node)
	case len(n.missingPromoteRights()) > 0:
		s.out.note("node %d is not a failover candidate: %s", e.Node, s.config.rightsProblem(n.missingPromoteRights()))
		c.ProofOnly = true
	}
	s.op.Candidates = append(s.op.Candidates, c)
}

func (s *stepper) onCollectDone(e Done) {
	s.addCandidate(e)
	if len(s.op.Pending) > 0 {
		return
	}
	if open := s.election().needingReplay(); len(open) > 0 {
		for _, c := range open {
			s.progress("failover: node %d has restarted and must replay its local WAL to determine its position", c.Node)
			s.op.ReplayRequested = append(s.op.ReplayRequested, c.Node)
			s.startAction(Action{Kind: Collect, Node: c.Node, Options: ReplayOptions{All: true, Settings: s.settingsToResume(c)}})
		}
		return
	}
	if t, useful := s.election().usefulFetch(s.op.poll()); useful {
		s.startFetch(t)
		return
	}
	best, err := s.election().judge(s.op.poll())
	if err != nil {
		s.abort(err)
		return
	}
	s.op.To, s.op.Phase = best.Node, phaseCatchup
	s.progress("failover: selected node %d, which has WAL up to %s", best.Node, best.Received)
	s.startAction(Action{Kind: AwaitReplay, Node: best.Node, Patient: true,
		Options: ReplayOptions{LSN: best.Received, All: true, Store: best.bestStore(), Settings: s.settingsToResume(best)}})
}

// settingsToResume returns the settings without which a standby's replay stays paused.
func (s *stepper) settingsToResume(c candidate) map[string]string {
	if !c.Paused {
		return nil
	}
	return s.settingsToRaise(c.Node, s.op.From)
}

// onCatchupDone continues after the candidate's replay. Its WAL ends at the replayed position, and
// anything beyond that is lost. A candidate that did not report that position cannot be promoted, even
// with FORCE.
func (s *stepper) onCatchupDone(e Done) {
	end := e.Result.Replayed
	if e.Err != nil && (!s.op.Force || end == 0) {
		s.nodes[s.op.To].ReplayFailedIn = s.epoch
		s.abort(e.Err)
		return
	}
	if err := s.checkFinalWAL(end); err != nil {
		s.abort(err)
		return
	}
	s.op.CandidateEnd, s.op.Unproven = end, e.Err != nil || s.histories().nodeOnLaterTimeline() != nil
	switch cleanSwitchover := s.op.Kind == OpSwitchover && s.op.Err == nil; {
	case cleanSwitchover && !s.usesDemotion():
		s.raiseEpoch()
	case !cleanSwitchover && s.op.From != cluster.NoNode && s.nodes[s.op.From].Fault.Kind != faultReplaced:
		// The condition excludes a server of another cluster, which pgherd must not stop.
		s.fence()
	default:
		s.leaveOldPrimary()
	}
}

// leaveOldPrimary raises the epoch, in a fleet only after the other members have released the old
// primary. A failover has already waited for that.
func (s *stepper) leaveOldPrimary() {
	if s.config.Members > 1 && s.op.Kind != OpFailover {
		s.awaitFleetRelease()
		return
	}
	s.raiseEpoch()
}

// awaitFleetRelease waits until no other fleet member can write to the old primary, which may still be
// running or may be started again. A failover compares the standbys' WAL only afterwards, because such
// a write could still reach a standby.
func (s *stepper) awaitFleetRelease() {
	s.op.Phase = phaseRelieve
	s.startAction(Action{Kind: Quiesce, Node: s.op.From})
}

func (s *stepper) onRelieveDone(e Done) {
	if e.Err != nil {
		e.Err = fmt.Errorf("another member of the fleet may still write to %s: %w", s.op.From.Label(), e.Err)
	}
	switch {
	case e.Err != nil:
		s.abort(e.Err)
	case s.abortIfCanceled():
	case s.op.Kind == OpFailover:
		s.freeze()
	case s.op.Kind == OpMove:
		s.onAddressVacated()
	default:
		s.raiseEpoch()
	}
}
