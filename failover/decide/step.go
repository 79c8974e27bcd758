package decide

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Step applies one event and returns the new state and the actions to execute. It is pure: it does no
// I/O, does not modify s, and gives the same results for the same arguments.
func Step(s State, e Event, now time.Time) (State, []Action) {
	st := &stepper{State: s.clone(), now: now}
	before := st.Snapshot()
	if st.config.ByOthers() {
		st.follow(e)
	} else {
		st.manage(e)
	}
	st.orderReceiverActions()
	if s.startupDone {
		hooks{config: st.config, before: s.hookView(), after: st.hookView(), out: &st.out}.emitAll()
	}
	if after := st.Snapshot(); !SameSnapshot(before, after) {
		// Publish the snapshot before the actions that rely on it.
		st.out = slices.Insert(st.out, 0, Action{Kind: Publish, Snapshot: after})
	}
	return st.State, st.out
}

// manage is the part of Step for a cluster that pgherd manages.
func (s *stepper) manage(e Event) {
	switch e := e.(type) {
	case Probed:
		s.onProbed(e)
	case Requested:
		s.onRequested(e)
	case Canceled:
		s.onCanceled(e)
	case Done:
		s.reportWarning(e)
		s.onReceiverActionDone(e)
		if !s.onUpgradeDone(e) {
			s.onDone(e)
		}
	case WeightsChanged:
		s.nodes.setWeights(e.Weights)
	case DirectoryChanged:
		s.nodes[e.Node].DataDirectory = e.Directory
	case Configured:
		s.config = e.Config
	case HealthReported:
		s.fleet.onHealthReported(e, s.nodes, s.primary, s.now)
	case LossExamined:
		s.onLossExamined(e)
	case Unrecovered:
		s.onUnrecovered(e)
	case Tick:
		s.probePreflightNodes()
	}
	s.evaluate()
	s.advancePreflight()
	s.wakeStandbys()
}

// stepper holds a copy of the State and the actions collected during one Step.
type stepper struct {
	State
	now time.Time
	out actionList
}

// SameSnapshot reports whether two snapshots agree in all fields that State.Snapshot sets.
func SameSnapshot(a, b *cluster.Snapshot) bool {
	samePrimary := a.Epoch == b.Epoch && a.Primary == b.Primary && a.Hold == b.Hold
	sameCluster := a.SystemID == b.SystemID && a.ByOthers == b.ByOthers && a.OnlyStandbys == b.OnlyStandbys
	sameUpgrade := a.Upgrading == b.Upgrading && a.FinalWAL == b.FinalWAL
	sameFailovers := a.FailoverPaused == b.FailoverPaused && a.FailoverNumber == b.FailoverNumber &&
		slices.Equal(a.Switches, b.Switches)
	return samePrimary && sameCluster && sameUpgrade && sameFailovers && slices.Equal(a.Nodes, b.Nodes)
}

// startAction emits an action for the current operation and records that its Done event is pending.
func (s *stepper) startAction(a Action) {
	a.Op = s.op.ID
	s.op.Pending = append(s.op.Pending, task{a.Kind, a.Node})
	s.out.emit(a)
}

func (s *stepper) progress(format string, args ...any) {
	s.out.emit(Action{Kind: Progress, Request: s.op.Request, Text: fmt.Sprintf(format, args...)})
}

// save emits a Save action. Consecutive saves are merged into one.
func (s *stepper) save() {
	r := s.record()
	s.wal.highWaterSaved = timedLSN{s.now, s.wal.highWater.End}
	if last := len(s.out) - 1; last >= 0 && s.out[last].Kind == Save && s.out[last].Op == 0 {
		s.out[last].Record = &r
		return
	}
	s.out.emit(Action{Kind: Save, Record: &r})
}

// setStatus sets a node's status and reason. Since is updated only if the status changes.
func (s *stepper) setStatus(id cluster.NodeID, status cluster.Status, reason string) {
	n := &s.nodes[id]
	if n.Status != status {
		n.Status, n.Since = status, s.now
	}
	n.Reason = reason
}

// evaluate runs after every event and starts or ends whatever the current state calls for.
func (s *stepper) evaluate() {
	a := s.nodes.alwaysPrimary()
	if s.op == nil && (!s.startupDone || s.primary == cluster.NoNode || (a != cluster.NoNode && a != s.primary)) {
		s.determinePrimary()
	}
	if !s.startupDone || s.primary == cluster.NoNode {
		return
	}
	s.verifyPrimary()
	p := &s.nodes[s.primary]
	if s.op != nil && s.op.Phase == phaseRejoin && p.isDead(s.config, s.now) {
		s.endOperation(diedAfterPromotion(p.ID, errors.New(p.failureReason())))
	}
	if o := s.op; o != nil && o.Phase == phaseIntent && s.now.Sub(o.Began) > s.config.Failover.Timeout {
		s.abort(fmt.Errorf("could not save the cluster state in state_dir within failover.timeout (%s)", s.config.Failover.Timeout))
	}
	if o := s.op; o != nil && o.Kind == OpFailover && o.whenAbortable() != never &&
		s.now.Sub(o.AdvancedAt) > s.config.Failover.Timeout {
		s.abort(fmt.Errorf("failover.timeout (%s) exceeded in phase %s", s.config.Failover.Timeout, o.Phase))
	}
	s.advanceUpgrade()
	if s.op != nil || s.isLaunchingPrimary() {
		return
	}
	failoverRuledOut := false
	if p.Fault.failed() {
		failoverRuledOut = s.handleFault(p)
	}
	switch {
	case failoverRuledOut: // The fault is handled, and none of the other cases applies.
	case p.isDead(s.config, s.now):
		s.handleDeadPrimary(p)
	case s.needsRollback(p):
		if !s.now.Before(s.auto.retryAt) {
			s.beginOperation(operation{Kind: OpSwitchover, From: p.ID, To: s.nodes.helperNode(p.ID)})
			s.rollBackSwitchover(errRollbackPending)
		}
	case p.isLiveStandby():
		s.primaryInRecovery(p)
		return // There may be no primary now.
	case p.claimsPrimary() && s.isPromotionPending(p.ID):
		s.resumeRejoin() // The node has left recovery after all.
	}
	p = &s.nodes[s.primary]
	if p.isDead(s.config, s.now) {
		s.launchStoppedServers(p)
	}
}
