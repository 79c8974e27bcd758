package decide

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

// RefusedError rejects a request without having changed anything, and carries a hint.
type RefusedError struct {
	message, hint string
	transient     bool
}

// Refuse returns a RefusedError with a hint and a formatted message.
func Refuse(hint, format string, args ...any) *RefusedError {
	return &RefusedError{message: fmt.Sprintf(format, args...), hint: hint}
}

func (e *RefusedError) Error() string { return e.message }

// Hint says what to do, in terms of console commands.
func (e *RefusedError) Hint() string { return e.hint }

// SQLState returns object_not_in_prerequisite_state.
func (e *RefusedError) SQLState() string { return sqlstate.NotInPrerequisiteState }

// Transient reports whether the cause may soon go away by itself.
func (e *RefusedError) Transient() bool { return e.transient }

// markTransient marks the refusal as worth retrying if n does not answer yet, or is a standby whose
// upstream node is not known yet.
func (e *RefusedError) markTransient(n *nodeView) *RefusedError {
	e.transient = n.Last.Outcome != Alive || (n.isLiveStandby() && n.Link.From == cluster.NoNode)
	return e
}

// FailedError reports an operation that was started and did not succeed.
type FailedError struct {
	Kind    OpKind
	To      cluster.NodeID // To is the promotion target, or NoNode if none had been chosen.
	Primary cluster.NodeID // Primary is the node that remains the primary, or NoNode.
	Err     error
}

func (e *FailedError) Error() string {
	if e.To == cluster.NoNode {
		return fmt.Sprintf("%s failed: %v", e.Kind.title(), e.Err)
	}
	return fmt.Sprintf("%s to node %d failed: %v", e.Kind.title(), e.To, e.Err)
}

func (e *FailedError) Unwrap() error { return e.Err }

// Hint says which node is the primary after the failure, and what to do next.
func (e *FailedError) Hint() string {
	if e.Primary == cluster.NoNode {
		return "There is currently no primary. Check each node in SHOW POOL_NODES, then retry PROMOTE NODE n. Add FORCE only " +
			"if losing WAL is acceptable."
	}
	if errors.Is(e.Err, context.Canceled) {
		return fmt.Sprintf("Node %d is still the primary.", e.Primary)
	}
	return fmt.Sprintf("Node %d is still the primary. Fix the cause and try again.", e.Primary)
}

// SQLState returns object_not_in_prerequisite_state, or query_canceled.
func (e *FailedError) SQLState() string {
	if errors.Is(e.Err, context.Canceled) {
		return sqlstate.QueryCanceled
	}
	return sqlstate.NotInPrerequisiteState
}

// withHint formats an error and its hint as one line.
func withHint(err error) string {
	if r, ok := errors.AsType[*RefusedError](err); ok {
		return fmt.Sprintf("%v (%s)", err, strings.TrimSuffix(r.hint, "."))
	}
	return err.Error()
}

// ErrConcurrentFailover aborts a failover before it has changed anything.
var ErrConcurrentFailover = errors.New("another pgherd instance, which is not in a fleet with this one, is changing the primary")

// ErrOpenTransactions ends a request with RetryThenFail before it has stopped a server.
var ErrOpenTransactions = Refuse("Try again when they have finished; SHOW POOL_SESSIONS lists the sessions. RESTART CLUSTER FORCE aborts them.",
	"transactions on the node did not finish in time")

var (
	errBusy = Refuse("Try again when it has finished. SHOW POOL_FAILOVER shows its progress.",
		"another change of primary is in progress")
	errInterrupted     = Refuse("Try again.", "pgherd was restarted in the middle of a switchover")
	errRollbackPending = Refuse("Try again.", "an earlier switchover has not been rolled back yet")
	errNoStandby       = Refuse("See SHOW POOL_EVENTS for the reasons, and CHECK for how to bring a standby back.", "no standby can be promoted")
)

// obstacle is a reason not to promote a node.
type obstacle struct {
	kind    obstacleKind
	problem string
	hint    string
}

// obstacleKind says whether waiting can remove an obstacle.
type obstacleKind int

const (
	permanent    obstacleKind = iota // A permanent obstacle needs an administrator.
	transient                        // A transient obstacle may go away by itself.
	undetermined                     // An undetermined obstacle means that no report is fresh enough to decide.
)

// cannotPromote combines all obstacles into one error.
func cannotPromote(node cluster.NodeID, list []obstacle) *RefusedError {
	var problems, hints []string
	for _, o := range list {
		problems, hints = append(problems, o.problem), append(hints, o.hint)
	}
	return Refuse(strings.Join(hints, " "), "cannot promote node %d: %s", node, strings.Join(problems, "; "))
}
