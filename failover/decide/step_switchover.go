package decide

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

func (s *stepper) beginSwitchover(o operation) {
	o.Kind, o.From, o.Phase = OpSwitchover, s.primary, phaseIntent
	s.beginOperation(o)
	if lost := s.logicalSlotsMissingOn(o.To); len(lost) > 0 {
		s.progress("warning: "+missingSlotsFormat, o.To, strings.Join(lost, ", "), o.From)
	}
	s.progress("switchover from node %d to node %d: checkpoint", o.From, o.To)
	s.saveJournal(phaseIntent)
}

// onIntentSaved starts the operation once its journal entry is saved. The checkpoint runs before writes
// are held, because it may take long and only serves to shorten the shutdown checkpoint.
func (s *stepper) onIntentSaved(e Done) {
	switch {
	case e.Err != nil:
		s.abort(e.Err)
	case s.op.Kind == OpFailover && s.config.Members > 1:
		s.awaitFleetRelease()
	case s.op.Kind == OpFailover:
		s.freeze()
	default:
		s.checkpoint(0)
	}
}

// checkpoint begins the phase in which the clients still work. Its action starts after delay.
func (s *stepper) checkpoint(delay time.Duration) {
	s.op.Phase = phaseCheckpoint
	access := s.nodes[s.op.From].Access
	o := CheckpointOptions{
		CheckHost: access.HasHostAccess() || (access.CanStop() && s.op.Kind == OpSwitchover),
		Hurried:   s.op.Force, Handover: s.op.Kind == OpSwitchover, Restarts: s.op.Kind == OpRestart,
		MaxBacklog: s.toleratedBacklog()}
	if o.Handover {
		o.Slots = s.slotsForRetention()
	}
	if s.op.Standby && s.primary != cluster.NoNode {
		o.MinLimits = s.nodes[s.primary].Last.Limits
	}
	s.startAction(Action{Kind: Checkpoint, Node: s.op.From, To: s.op.To, Delay: delay, Options: o})
}

func (s *stepper) onCheckpointDone(e Done) {
	if e.Err != nil && (!s.op.Force || errors.As(e.Err, new(*RefusedError))) {
		s.abort(e.Err)
		return
	}
	if e.Result.ArchiveBacklog > 0 {
		s.awaitArchiver(e.Result.ArchiveBacklog)
		return
	}
	s.op.Archiver = archiverWait{}
	if errors.Is(e.Err, cluster.ErrLoginRejected) || errors.Is(e.Err, cluster.ErrHostUnreachable) {
		s.op.LockedOut = true
		s.progress("warning: could not log in to the host of node %d, so its server will keep running: %v", s.op.From, e.Err)
	}
	if tables := e.Result.Unlogged; len(tables) > 0 && s.op.Attempts == 0 {
		s.progress("warning: unlogged tables are not replicated, and will be empty on node %d: %s",
			s.op.To, strings.Join(tables, ", "))
	}
	s.op.Phase = phaseQuiesce
	s.op.Attempts++
	held := "holding writes, "
	if s.op.Standby {
		held = ""
	}
	s.progress("%s: %swaiting for sessions", s.op.Kind.title(), held)
	primaryReturns := s.op.Kind == OpUpgrade || (s.op.Kind == OpRestart && !s.op.Standby)
	s.startAction(Action{Kind: Quiesce, Node: s.op.From, Options: QuiesceOptions{FindsEnd: primaryReturns}})
}

const (
	// quiesceAttempts is how often an operation waits for the transactions on its node.
	quiesceAttempts = 3
	// quiesceRetryDelay is how long the clients work between two attempts.
	quiesceRetryDelay = 2 * time.Second
)

// retriesQuiesce reports whether o releases the held writes and then waits again. A transaction may itself be
// waiting for one of those writes, which its application has sent on a second connection.
func (o *operation) retriesQuiesce() bool {
	switch {
	case o.Attempts >= quiesceAttempts, o.Force, o.Unfinished == AbortAtOnce:
		return false
	case o.Kind == OpMove: // The old address may no longer work.
		return false
	}
	return !o.Standby || o.Unfinished == RetryThenFail
}

// onQuiesceDone continues even after the last timeout, because the shutdown or demotion terminates the
// remaining sessions, unless the request forbids that.
func (s *stepper) onQuiesceDone(e Done) {
	if e.Err != nil && s.op.retriesQuiesce() {
		s.progress("transactions on node %d have not finished; the clients continue, and attempt %d of %d follows",
			s.op.From, s.op.Attempts+1, quiesceAttempts)
		s.checkpoint(quiesceRetryDelay)
		return
	}
	if e.Err != nil && s.op.Unfinished == RetryThenFail {
		s.abort(ErrOpenTransactions)
		return
	}
	if e.Err != nil {
		s.out.note("sessions still use node %d and will be terminated: %v", s.op.From, e.Err)
	}
	switch {
	case s.op.Kind == OpRestart:
		s.noteFinalCommit(e)
		s.restartNode()
		return
	case s.op.Kind == OpMove:
		s.vacateOldAddress()
		return
	case s.op.Kind == OpUpgrade:
		s.stopForUpgrade()
		return
	case s.usesDemotion():
		s.freezeOtherStandbys()
		return
	}
	s.op.Phase = phaseStop
	s.progress("switchover: stopping node %d", s.op.From)
	s.startAction(Action{Kind: Stop, Node: s.op.From, To: s.op.To,
		Options: StopOptions{MayBeImmediate: s.op.Force, Senders: s.nodes.dispensableSenders(s.op.From, s.op.To)}})
}

// onStopDone continues after the old primary has stopped. A clean shutdown gives its WAL a definite
// end, which the candidate must reach.
func (s *stepper) onStopDone(e Done) {
	s.op.OldEnd = e.Result.Received
	if s.abortIfCanceled() {
		return
	}
	switch {
	case e.Err != nil && !s.op.Force:
		s.abort(e.Err)
		return
	case e.Err != nil:
		s.out.note("node %d did not shut down cleanly, so WAL may be lost: %v", s.op.From, e.Err)
		s.op.Err, s.op.OldEnd = e.Err, cluster.MaxLSN
	}
	s.op.Phase = phaseCatchup
	s.progress("switchover: waiting for node %d to replay up to %s", s.op.To, s.op.OldEnd)
	s.startAction(Action{Kind: AwaitReplay, Node: s.op.To, Options: ReplayOptions{LSN: s.op.OldEnd, All: s.op.Force}})
}

// rollBackSwitchover returns the old primary to service. No node has been promoted at this point.
func (s *stepper) rollBackSwitchover(cause error) {
	s.op.Phase, s.op.Err, s.op.Pending = phaseRestart, cause, nil
	if n := s.nodes[s.op.From]; n.Demoted && n.Access != cluster.AccessSQL {
		s.progress("switchover failed (%v): making node %d writable again", cause, s.op.From)
		s.startAction(Action{Kind: UndoDemote, Node: s.op.From})
		s.unfreezeStandbys()
		return
	}
	s.progress("%s failed (%v): starting node %d again", s.op.Kind.title(), cause, s.op.From)
	s.startAction(Action{Kind: Start, Node: s.op.From, To: s.op.To})
}

func (s *stepper) onRollbackDone(e Done) {
	cause := s.op.Err
	s.warnIfTakenBack(e)
	n := &s.nodes[s.op.From]
	n.Demoted = e.Err != nil && (n.Demoted || n.Access == cluster.AccessSQL)
	if e.Err != nil {
		s.auto.retryAt = s.now.Add(operationRetryDelay)
		cause = fmt.Errorf("%w; in addition, node %d could not be made writable again: %w", cause, n.ID, e.Err)
	} else {
		// The node may have come up as a standby and been promoted to a new timeline.
		if n.Access == cluster.AccessSQL {
			n.Last.Timeline, s.wal.highWater.Timeline, s.wal.highWater.Ancestors = 0, 0, nil
		}
		s.markAlive(n.ID, cluster.Primary)
		s.setStatus(n.ID, cluster.Up, "")
	}
	s.endOperation(cause)
}
