package recovery

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// ErrBusy is returned by RecoverWith for a node that already has a running job.
var ErrBusy = errors.New("a recovery of this node is already running")

// ErrClosed is returned by RecoverWith after Close. It is also the cancellation cause of the jobs that
// Close ended.
var ErrClosed = errors.New("pgherd is shutting down")

// ErrPrimaryChanged ends a job whose primary has lost that role.
var ErrPrimaryChanged = errors.New("the primary changed during the recovery")

// ErrNotRunning is returned by Kill when there is nothing to kill.
var ErrNotRunning = errors.New("no recovery of this node is running")

// ErrKilled is the cancellation cause of a job that Kill ended.
var ErrKilled = errors.New("canceled by KILL RECOVERY")

// NodeError adds the node to ErrBusy or ErrNotRunning.
type NodeError struct {
	Node cluster.NodeID
	Err  error
}

func (e *NodeError) Error() string { return fmt.Sprintf("node %d: %v", e.Node, e.Err) }
func (e *NodeError) Unwrap() error { return e.Err }

// Hint tells the user how to list recoveries and how to cancel one.
func (e *NodeError) Hint() string {
	if e.Err == ErrBusy {
		return fmt.Sprintf("SHOW POOL_RECOVERY shows its progress, and KILL RECOVERY %d cancels it", e.Node)
	}
	return "SHOW POOL_RECOVERY lists the recoveries"
}

// SQLState returns object_in_use or object_not_in_prerequisite_state.
func (e *NodeError) SQLState() string {
	if e.Err == ErrBusy {
		return sqlstate.ObjectInUse
	}
	return sqlstate.NotInPrerequisiteState
}

// RefusedError is returned by RecoverWith if Plan found obstacles. Nothing was changed.
type RefusedError struct {
	Node      cluster.NodeID
	Obstacles []report.Finding
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("node %d cannot be recovered: %s", e.Node, e.problems())
}

func (e *RefusedError) problems() string {
	problems := make([]string, len(e.Obstacles))
	for i, o := range e.Obstacles {
		problems[i] = o.Problem
	}
	return strings.Join(problems, "; ")
}

// Hint joins the hints of the obstacles, in their order.
func (e *RefusedError) Hint() string {
	hints := make([]string, len(e.Obstacles))
	for i, o := range e.Obstacles {
		hints[i] = o.Hint
	}
	return strings.Join(hints, "; ")
}

// SQLState returns object_not_in_prerequisite_state.
func (e *RefusedError) SQLState() string { return sqlstate.NotInPrerequisiteState }

// preflightError means that the preflight could not gather all facts.
type preflightError struct {
	node cluster.NodeID
	err  error
}

func (e *preflightError) Error() string {
	if isCancelled(e.err) {
		return fmt.Sprintf("recovery of node %d was cancelled in step %s; nothing was changed", e.node, StepPreflight)
	}
	return fmt.Sprintf("recovery of node %d failed in step preflight: %v", e.node, e.err)
}
func (e *preflightError) Unwrap() error { return e.err }

// Hint returns the hint of the underlying error if it has one, and general advice otherwise.
func (e *preflightError) Hint() string {
	if hint := wire.HintOf(e.err); hint != "" {
		return hint
	}
	if isCancelled(e.err) {
		return fmt.Sprintf("run RECOVER NODE %d again", e.node)
	}
	return fmt.Sprintf("nothing was changed: fix the problem and run RECOVER NODE %d again", e.node)
}

// StepError is returned by RecoverWith for a job that started and then failed or was canceled.
type StepError struct {
	Node      cluster.NodeID
	Procedure Procedure
	Step      Step
	Err       error
	NodeState string // NodeState describes the state in which the job left the node.
}

func (e *StepError) Error() string {
	if isCancelled(e.Err) {
		return fmt.Sprintf("recovery of node %d was cancelled in step %s; %s", e.Node, e.Step, e.NodeState)
	}
	return fmt.Sprintf("recovery of node %d failed in step %s: %v; %s", e.Node, e.Step, e.Err, e.NodeState)
}

func (e *StepError) Unwrap() error { return e.Err }

// Hint tells the user how to continue.
func (e *StepError) Hint() string {
	if e.Procedure == Follow && e.Step >= StepStart && !isCancelled(e.Err) {
		return fmt.Sprintf("check the node's server log, or run RECOVER NODE %d REBUILD to replace its data directory", e.Node)
	}
	if failed, ok := errors.AsType[*copyError](e.Err); ok && !isCancelled(e.Err) && !errors.Is(e.Err, ErrPrimaryChanged) {
		return fmt.Sprintf("fix the problem and try again, or copy the primary instead of the backup: RECOVER NODE %d REBUILD WITH (source = %d)", e.Node, failed.primary)
	}
	if errors.Is(e.Err, host.ErrCannotRewind) {
		return fmt.Sprintf("run RECOVER NODE %d REBUILD to replace its data directory", e.Node)
	}
	if e.Procedure == TwoStage {
		return fmt.Sprintf("run RECOVER NODE %d WITH (two_stage) again; it restarts at the first stage", e.Node)
	}
	again := fmt.Sprintf("run RECOVER NODE %d again; it restarts from the beginning", e.Node)
	if isCancelled(e.Err) {
		return again
	}
	return "fix the problem and " + again
}

// SQLState returns query_canceled for a canceled job, and object_not_in_prerequisite_state otherwise.
func (e *StepError) SQLState() string {
	if isCancelled(e.Err) {
		return sqlstate.QueryCanceled
	}
	return sqlstate.NotInPrerequisiteState
}

// cancelCause returns the reason why ctx ended. A cause that this package does not know comes from the
// caller of RecoverWith, and counts as a cancellation.
func cancelCause(ctx context.Context) error {
	cause := context.Cause(ctx)
	if isCancelled(cause) || errors.Is(cause, ErrPrimaryChanged) || errors.Is(cause, context.DeadlineExceeded) {
		return cause
	}
	return fmt.Errorf("%w: %w", context.Canceled, cause)
}

// isCancelled reports whether err means that the job was canceled and did not fail.
func isCancelled(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, ErrClosed) || errors.Is(err, ErrKilled)
}
