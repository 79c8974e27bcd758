package decide

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// This file implements RESTART NODE. The node's sessions finish first. While a primary restarts, writes
// wait, the standbys serve reads, and no failover starts. A server that is stopped is only started.

func (s *stepper) requestRestart(e Requested, n *nodeView) {
	switch {
	case n.Status == cluster.Recovering:
		s.out.reply(e.Number, refuseRecovering(n.ID))
	case n.Launch.Running:
		s.out.reply(e.Number, refuseLaunching(n.ID))
	case n.Last.Outcome == Refused && n.Access.HasHostAccess():
		s.startStoppedNode(e, n)
	case n.Last.Outcome != Alive:
		s.out.reply(e.Number,
			Refuse(fmt.Sprintf("Start its server. If it is no longer a standby, %s.", n.RecoveryAdvice()),
				"cannot restart node %d: it does not answer (%s)", n.ID, n.Last.describeOutcome()))
	case !n.Access.CanStop():
		s.out.reply(e.Number, Refuse("Restart the server on its host. Writes wait for a primary that returns within "+
			"failover.restart_grace; for longer maintenance, run PAUSE FAILOVER first.",
			"cannot restart node %d: its access is none", n.ID))
	default:
		s.beginOperation(operation{Kind: OpRestart, From: n.ID, To: cluster.NoNode, Standby: n.ID != s.primary,
			Drains: n.ID != s.primary, Request: e.Number,
			Unfinished: e.Unfinished})
		if s.op.Drains {
			n.Drains++ // Reads go to other nodes.
		}
		s.progress("restart of node %d: checkpoint", n.ID)
		s.saveJournal(phaseIntent)
	}
}

// startStoppedNode needs no journal entry, because an interruption leaves nothing to undo.
func (s *stepper) startStoppedNode(e Requested, n *nodeView) {
	role := cluster.Standby
	if n.ID == s.primary ||
		(s.primary == cluster.NoNode && !slices.ContainsFunc(s.nodes, func(n nodeView) bool { return n.claimsPrimary() })) {
		role = cluster.Primary
	}
	s.beginOperation(operation{Kind: OpRestart, Phase: phaseRestart, From: n.ID, To: cluster.NoNode,
		Standby: n.ID != s.primary, Request: e.Number})
	s.progress("restart of node %d: starting its server, which is stopped", n.ID)
	s.startAction(Action{Kind: Launch, Node: n.ID, To: s.restartUpstream(), Options: LaunchOptions{Role: role, Requested: true}})
}

// noteFinalCommit lets the standbys serve reads during the restart of the primary. That needs proof that no
// session can commit any more.
func (s *stepper) noteFinalCommit(quiesced Done) {
	allHeld := quiesced.Err == nil && !s.config.HasPeers
	if allHeld && quiesced.Result.Received != 0 && s.nodes.listedCount() > 1 {
		s.op.Final = cluster.FinalWAL{Timeline: s.wal.highWater.Timeline, LSN: quiesced.Result.Received}
	}
}

// restartNode stops and starts the node's server.
func (s *stepper) restartNode() {
	s.op.Phase = phaseRestart
	s.progress("restart of node %d: stopping its server and starting it again", s.op.From)
	s.startAction(Action{Kind: Restart, Node: s.op.From, To: s.restartUpstream(),
		Options: StopOptions{Senders: s.nodes.dispensableSenders(s.op.From, cluster.NoNode)}})
}

// restartUpstream returns the node that the restarted node should stream from, or NoNode for a primary.
func (s *stepper) restartUpstream() cluster.NodeID {
	if s.op.Standby {
		return s.activePrimary()
	}
	return cluster.NoNode
}

func (s *stepper) onNodeRestarted(e Done) {
	if e.Err == nil {
		n := &s.nodes[s.op.From]
		n.IgnoreBefore, n.Failures, n.ShuttingDown, n.Launch = s.now, 0, false, launchState{}
		s.out.emit(Action{Kind: Probe, Node: n.ID})
	}
	s.op.Err = cmp.Or(e.Err, e.Result.TakenBack)
	if s.op.Err == nil {
		s.progress("node %d has restarted", s.op.From)
	}
	if s.op.Final.LSN != 0 {
		s.awaitFleetRelease()
		return
	}
	s.endOperation(s.op.Err)
}

// endRestart resumes writes once no process takes the final position for the current one. A member that has not
// confirmed that in time has lost its lease, and with it the position.
func (s *stepper) endRestart(released Done) {
	if released.Err != nil {
		s.out.note("not every pgherd process has confirmed the end of the restart: %v", released.Err)
	}
	s.endOperation(s.op.Err)
}

func (s *stepper) warnIfTakenBack(e Done) {
	if e.Result.TakenBack != nil {
		s.progress("warning: %s", withHint(e.Result.TakenBack))
	}
}

// setPaused disables or enables automatic failover. The setting survives a restart of pgherd.
func (s *stepper) setPaused(on bool) error {
	switch {
	case s.auto.paused == on && on:
		return Refuse("Run RESUME FAILOVER to enable it again.", "failover is already paused")
	case s.auto.paused == on:
		return Refuse("Run CHECK to see what would block a failover.", "failover is not paused")
	}
	s.auto.paused = on
	s.save()
	return nil
}
