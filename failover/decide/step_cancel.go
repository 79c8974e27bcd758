package decide

import (
	"context"
	"fmt"
)

// canceledError is the cause of an operation that its caller has canceled.
type canceledError struct{ when string }

func (e *canceledError) Error() string { return "canceled " + e.when }

func canceledIn(p phase) error {
	return &canceledError{fmt.Sprintf("in step %s, before the point of no return", p)}
}

// Unwrap returns context.Canceled, because the caller's own context ended the operation.
func (e *canceledError) Unwrap() error { return context.Canceled }

// onCanceled withdraws a request. A request that was already answered is ignored.
func (s *stepper) onCanceled(e Canceled) {
	switch {
	case s.preflight != nil && s.preflight.Request == e.Number:
		s.out.reply(e.Number,
			&FailedError{Kind: OpSwitchover, To: s.preflight.Node, Primary: s.activePrimary(),
				Err: &canceledError{"before it had started"}})
		s.preflight = nil
	case s.op != nil && s.op.Request == e.Number && e.Number != 0:
		s.cancelOperation()
	}
}

// cancelOperation rolls the operation back if that is still possible.
func (s *stepper) cancelOperation() {
	op := s.op
	switch when := op.whenAbortable(); {
	case when == atOnce && op.Kind == OpUpgrade && op.hasTakenDownFrom():
		s.abortUpgrade(canceledIn(op.Phase))
	case when == atOnce:
		s.abort(canceledIn(op.Phase))
	case when == afterPhase:
		op.Canceled = true
		s.progress("canceled in step %s: rolling back as soon as this step finishes", op.Phase)
	case op.Kind == OpRestart:
		s.progress("too late to cancel: the server is already restarting")
	case op.Phase == phaseRestart:
		s.progress("canceled: the rollback is already in progress")
	default:
		s.progress("too late to cancel: step %s is past the point of no return, so the %s continues",
			op.Phase, op.Kind.title())
	}
}

// abortIfCanceled aborts an operation that was canceled during the phase that has just ended. It
// reports whether the operation is over or is being rolled back.
func (s *stepper) abortIfCanceled() bool {
	if s.op.Canceled {
		s.abort(canceledIn(s.op.Phase))
	}
	return s.op == nil || s.op.Phase == phaseRestart
}
