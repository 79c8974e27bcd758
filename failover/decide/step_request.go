package decide

import (
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
)

func (s *stepper) onRequested(e Requested) {
	switch e.Kind {
	case RequestChange:
		s.out.reply(e.Number, s.changeNodes(e.Remove, e.Add))
		return
	case RequestMoved:
		s.requestMoved(e)
		return
	case RequestUpgrade:
		s.requestUpgrade(e)
		return
	case RequestPause, RequestResume:
		s.out.reply(e.Number, s.setPaused(e.Kind == RequestPause))
		return
	}
	if err := s.nodes.checkExists(e); err != nil {
		s.out.reply(e.Number, err)
		return
	}
	n := &s.nodes[e.Node]
	if e.Kind == RequestDrain || e.Kind == RequestDrained {
		n.drain(e.Kind)
		s.out.reply(e.Number, nil)
		return
	}
	if e.Kind == RequestVacate {
		s.requestVacate(e, n)
		return
	}
	s.yieldToForce(e)
	if s.op != nil && e.Kind != RequestRecovered && (e.Kind != RequestDetach || s.op.controlsNode(n.ID)) {
		s.out.reply(e.Number, s.busyError())
		return
	}
	switch e.Kind {
	case RequestPromote:
		s.requestPromote(e, n)
	case RequestRestart:
		s.requestRestart(e, n)
	case RequestMove:
		s.requestMove(e, n)
	case RequestAttach:
		s.out.reply(e.Number, s.attach(n))
	case RequestDetach:
		s.out.reply(e.Number, s.detach(n))
	case RequestRecover:
		s.out.reply(e.Number, s.beginRecovery(n))
	case RequestRecovered:
		s.endRecovery(n, e.Err)
		s.out.reply(e.Number, nil)
	}
}

// busyError returns the refusal of a request that the operation in progress rules out.
func (s *State) busyError() *RefusedError {
	if s.upgrade != nil {
		return errUpgrading
	}
	return errBusy
}

func (s *stepper) attach(n *nodeView) error {
	if n.Status == cluster.Recovering {
		return refuseRecovering(n.ID)
	}
	if n.Last.Outcome != Alive {
		hint := fmt.Sprintf("Start it. If it does not stream then, %s.", n.RecoveryAdvice())
		if n.Last.SystemID != "" && s.isForeign(n) {
			hint = s.foreignHint(n)
		}
		return Refuse(hint, "cannot attach node %d: it does not answer (%s)", n.ID, n.Last.describeOutcome()).markTransient(n)
	}
	if s.isForeign(n) {
		return Refuse(s.foreignHint(n), "cannot attach node %d: %s", n.ID, s.foreignReason(n))
	}
	was := n.Detached
	n.Detached = false
	p := s.activePrimary()
	if n.Forked && p != cluster.NoNode && s.nodes.follows(n, p) && n.Last.Replayed == s.nodes[p].Last.Flushed {
		n.Forked = false // The node was rebuilt by hand, and the primary is idle.
	}
	switch {
	case s.primary == cluster.NoNode, n.ID != s.primary && s.nodes.follows(n, s.primary) && !s.isForeign(n):
		s.setStatus(n.ID, cluster.Waiting, "") // ATTACH overrides auto_failback.
	}
	if s.primary != cluster.NoNode {
		s.updateStatus(n)
	}
	if s.awaitsRepoint(n) {
		s.setStatus(n.ID, cluster.Down,
			fmt.Sprintf("is being repointed to node %d, and returns to service once it streams", s.primary))
		s.save()
		s.repointIfNeeded(n)
		return nil
	}
	if !n.Status.InService() {
		n.Detached = was
		return Refuse(fmt.Sprintf("To make it a standby of the primary, %s.", n.RecoveryAdvice()),
			"cannot attach node %d: %s", n.ID, n.Reason).markTransient(n)
	}
	s.save()
	return nil
}

// awaitsRepoint reports whether n is out of service only because it missed a change of primary.
func (s *stepper) awaitsRepoint(n *nodeView) bool {
	return n.NeedsRepoint && !n.Status.InService() && n.isLiveStandby() && !s.isForeign(n) &&
		s.activePrimary() != cluster.NoNode
}

func (s *stepper) detach(n *nodeView) error {
	switch {
	case n.ID == s.primary:
		return Refuse("PROMOTE another node first.", "cannot detach node %d: it is the primary", n.ID)
	case n.Status == cluster.Recovering:
		return refuseRecovering(n.ID)
	case n.Flag != cluster.AllowToFailover:
		return Refuse("Change its flag and restart pgherd first.", "cannot detach node %d: its flag is %s", n.ID, n.Flag)
	}
	n.Detached = true
	s.setStatus(n.ID, cluster.Down, reasonDetached)
	s.save()
	return nil
}

// drain keeps a count, because several commands may wait for the same node.
func (n *nodeView) drain(k RequestKind) {
	if k == RequestDrain {
		n.Drains++
	} else {
		n.Drains--
	}
}

func (s *stepper) beginRecovery(n *nodeView) error {
	switch {
	case n.Status == cluster.Recovering:
		return refuseRecovering(n.ID)
	case n.Launch.Running:
		return refuseLaunching(n.ID)
	case s.primary == cluster.NoNode:
		return Refuse("PROMOTE a standby first.", "cannot recover node %d: there is no primary to recover from", n.ID)
	case n.ID == s.primary:
		return Refuse("PROMOTE another node first.", "cannot recover node %d: it is the primary", n.ID)
	}
	s.setStatus(n.ID, cluster.Recovering, "recovery")
	return nil
}

// endRecovery takes a node back from the recovery engine. A nil err is trusted to mean that the node
// streams and has caught up.
func (s *stepper) endRecovery(n *nodeView, err error) {
	if n.Status != cluster.Recovering {
		return
	}
	if err != nil {
		s.setStatus(n.ID, cluster.Down, "recovery failed: "+err.Error())
		return
	}
	n.Detached, n.Diverged, n.Forked, n.SeenNotAhead, n.MaxReplayed = false, false, false, true, 0
	n.NeedsRepoint = false // The node streams, although its last probe may be from before that.
	n.Last.Timeline, n.Last.Ancestors, n.Last.Started = s.wal.highWater.Timeline, s.wal.highWater.Ancestors, 0
	s.markAlive(n.ID, cluster.Standby)
	s.setStatus(n.ID, cluster.Up, "")
	s.save()
}
