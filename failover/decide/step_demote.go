package decide

import (
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
)

// usesDemotion reports whether the operation leaves the old primary running because pgherd cannot stop
// it. That is the case in a switchover from a node with access none, or whose host is closed to pgherd.
func (s *stepper) usesDemotion() bool {
	return s.op.Kind == OpSwitchover && (s.nodes.unstoppable(s.op.From) || s.op.LockedOut)
}

// freezeOtherStandbys stops the WAL receivers of all standbys except the candidate. The demoted primary
// keeps writing WAL (vacuum, checkpoints), and a standby that received more of it than the candidate
// could not follow the candidate. With access none, the journal entry already implies a demotion.
func (s *stepper) freezeOtherStandbys() {
	s.op.Phase = phaseFreeze
	var ids []cluster.NodeID
	for _, n := range s.candidates() {
		if n.ID != s.op.To {
			ids, n.NeedsRepoint = append(ids, n.ID), true
		}
	}
	s.nodes[s.op.From].Demoted = true
	if s.op.LockedOut {
		s.save()
	}
	if len(ids) == 0 {
		s.demote()
		return
	}
	s.op.FreezeTargets = ids
	s.progress("switchover: stopping the WAL receivers of nodes %v", ids)
	for _, id := range ids {
		s.startAction(Action{Kind: Freeze, Node: id})
	}
}

func (s *stepper) demote() {
	s.op.Phase = phaseStop
	why := "its access is none"
	if s.op.LockedOut {
		why = "pgherd cannot log in to its host"
	}
	s.progress("switchover: node %d cannot be stopped (%s): making it read-only and terminating its sessions",
		s.op.From, why)
	s.startAction(Action{Kind: Demote, Node: s.op.From})
}

// markDemotedDown takes a demoted primary out of service and warns about the limits of a demotion.
// pgherd never writes to the old primary, but other clients can.
func (s *stepper) markDemotedDown(n *nodeView) {
	s.setStatus(n.ID, cluster.Down,
		fmt.Sprintf("was the primary before epoch %d and is still running, read-only by default; %s",
			s.epoch, rejoinAdvice(n)))
	s.progress("warning: node %d is still running and is only read-only by default: background workers and clients that "+
		"bypass pgherd can still write to it, and those writes will be lost; %s", n.ID, rejoinAdvice(n))
}

// rejoinAdvice returns instructions for making n a standby of the primary again.
func rejoinAdvice(n *nodeView) string {
	switch n.Access {
	case cluster.AccessNone:
		return cluster.ManualRecovery + "; it returns to service once it streams"
	case cluster.AccessSQL:
		return "stop it by running SELECT pgpool_pgctl('stop', 'fast') on it, then " + n.RecoveryAdvice()
	}
	return n.RecoveryAdvice()
}
