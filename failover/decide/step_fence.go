package decide

import (
	"errors"
	"fmt"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// ErrPrimaryReturned is the result of a Fence that has spared its node.
var ErrPrimaryReturned = errors.New("the node answers again")

// These bounds apply to Action.Spare.
const (
	minSpare = 50 * time.Millisecond
	maxSpare = 3 * time.Second
)

// fence begins the last phase before the promotion. A silent primary gets a last chance to answer, pgherd stops
// it if it has access, and failover.fence_command runs.
func (s *stepper) fence() {
	s.op.Phase = phaseFence
	var o FenceOptions
	p := &s.nodes[s.op.From]
	if s.op.Kind == OpFailover && s.op.Request == 0 && p.Last.Outcome.isSilence() && !p.Fault.failed() {
		o.Spare = min(max(s.config.HealthCheck.Tolerance()-s.now.Sub(p.FirstFailureBegan), minSpare), maxSpare)
	}
	if s.nodes.canFence(p.ID) || o.Spare > 0 {
		s.startAction(Action{Kind: Fence, Node: p.ID, Options: o})
		return
	}
	s.onFenceDone(Done{Kind: Fence})
}

// onFenceDone continues after a Fence or a FenceByCommand. If the old primary had been shut down cleanly, the
// result of the first gives the end of its WAL.
func (s *stepper) onFenceDone(e Done) {
	p := &s.nodes[s.op.From]
	if errors.Is(e.Err, ErrPrimaryReturned) {
		s.abort(cameBack(p.ID))
		s.resetFailures(p)
		return
	}
	// After an upgrade has begun, the data directory may belong to the new cluster.
	end := e.Result.Received
	if s.upgrade == nil && end > 0 && end >= max(p.Last.Received, s.wal.highWater.End) && !p.Fault.failed() {
		s.op.OldEnd = end
	}
	if command := s.config.FenceCommand; e.Kind == Fence && command != "" && s.upgrade == nil && !s.op.Canceled {
		s.progress("running failover.fence_command for node %d", p.ID)
		s.op.AdvancedAt = s.now.Add(s.config.CommandTimeout) // The command has its own limit.
		s.startAction(Action{Kind: FenceByCommand, Node: p.ID,
			Options: CommandOptions{Command: s.nodes.expand(command, p.ID, p.ID, s.op.To)}})
		return
	}
	if e.Err != nil {
		if overridden := e.Kind == FenceByCommand && s.op.Force; !overridden && !s.election().mayPromoteUnfenced(e.Err) {
			s.abort(fmt.Errorf("the old primary may still be running: %w", e.Err))
			return
		}
		s.progress("could not fence old primary (node %d), continuing without fencing: %v", p.ID, e.Err)
	}
	if !s.abortIfCanceled() {
		s.leaveOldPrimary()
	}
}

func cameBack(id cluster.NodeID) error {
	return Refuse("No action is needed.", "node %d has come back", id)
}

// mayPromoteUnfenced reports whether the operation continues although fencing has failed with err. In a
// failover, an unreachable host is treated like one without access: it is most likely off, and pgherd does
// not use an old primary that returns. A host that answers is running, so the proof of a lossless failover
// must show that the old primary can acknowledge no commit. FORCE replaces that proof if the login fails.
func (e election) mayPromoteUnfenced(err error) bool {
	switch {
	case errors.Is(err, cluster.ErrHostUnreachable):
		return e.op.Kind == OpFailover || e.op.Force
	case errors.Is(err, cluster.ErrLoginRejected):
		return e.op.Force || e.isLossless()
	}
	return err != nil && !errors.As(err, new(*RefusedError)) && e.isLossless() // A refusal shows a wrong configuration.
}
