package server

import (
	"context"
)

// cancelTarget is the session that a cancel request or signal is for.
type cancelTarget struct {
	session *session
	cancel  func(done func()) // cancel, if not nil, is called instead of the session's cancel method.
}

// cancelQuery cancels the session's current query. It calls done once the cancellation can no longer
// affect a later query. cancelQuery and done may run on any goroutine.
func (t cancelTarget) cancelQuery(done func()) {
	if t.cancel != nil {
		t.cancel(done)
		return
	}
	t.session.worker.loop.Post(func() { t.session.cancel(done) })
}

// terminate ends the session. It may be called on any goroutine.
func (t cancelTarget) terminate() { t.session.worker.loop.Post(t.session.kill) }

// handleCancelRequest serves a CancelRequest. Like PostgreSQL, it closes the connection only after the
// cancellation has been delivered. Drivers wait for the close before they send the next statement, so
// that it is not canceled by mistake.
func (l *login) handleCancelRequest() {
	finished := false
	l.worker.admission.cancelOrForward(l.startup.PID, l.startup.Secret, l.startup.Forwarded, func() {
		l.task.Loop().Post(func() {
			finished = true
			l.task.Wake()
		})
	})
	for !finished && l.task.Wait(l.deadline) {
	}
}

// A cancel request hits whatever the backend runs when it arrives. If that were one of pgherd's own
// statements, the client's statement behind it would run with the wrong settings. Two rules prevent this:
// a request is held back until pgherd's own statement is answered, and nothing is sent to a server while
// a request is on its way there.

// cancel applies a cancel request to the session, on its event loop. A running statement is canceled on
// its node, and a waiting one leaves the queue.
func (s *session) cancel(done func()) {
	if s.exchange != nil {
		s.exchange.noteCancelOfNext()
	}
	switch ex := s.exchange; {
	case s.ending() || ex == nil:
		done()
	case s.server == nil || ex.meter.Waiting():
		s.canceled = true
		ex.task.Wake()
		done()
	case ex.pipeline.Empty(), ex.pipeline.OwnBatchFirst(), ex.fallback.wait != earlierWait{}, ex.progress.warning:
		ex.heldCancels = append(ex.heldCancels, done)
		ex.task.Wake()
	default:
		s.cancelOnNode(done)
	}
}

// cancelOnNode sends a cancel request for the session's server connection. When the request has been
// delivered, it calls done and lets the exchange send again.
func (s *session) cancelOnNode(done func()) {
	loop := s.worker.loop
	s.exchange.fallback.retries.canceled = true
	s.cluster.pools.Cancel(s.server, func() {
		done()
		loop.Post(func() {
			if s.exchange != nil {
				s.exchange.task.Wake()
			}
		})
	})
}

// forwardHeldCancels applies the cancel requests that were held back, unless the server is still running
// one of pgherd's own statements.
func (ex *exchange) forwardHeldCancels() {
	switch {
	case ex.pipeline.Empty():
		ex.dropHeldCancels()
	case !ex.pipeline.OwnBatchFirst():
		for _, done := range ex.heldCancels {
			ex.session.cancelOnNode(done)
		}
		ex.heldCancels = nil
	}
}

// dropHeldCancels finishes the cancel requests that were held back, without sending them. It reports
// whether there were any.
func (ex *exchange) dropHeldCancels() bool {
	held := ex.heldCancels
	ex.heldCancels = nil
	for _, done := range held {
		done()
	}
	return len(held) > 0
}

// skipOwnBatches reads and discards the replies to the batches of pgherd's own that the server must answer
// first, for a session that is ending. It reports whether the server has run them all without an error.
func (ex *exchange) skipOwnBatches() bool {
	for ; ex.pipeline.OwnBatchFirst(); ex.pipeline.Pop() {
		ex.output.MoveScannedToLocal()
		if _, err := ex.queries.roundTrip(nil, resetTimeout, nil); err != nil {
			return false
		}
	}
	return true
}

// CancelForwarder passes a cancel request on to other processes. It must not block, and must call done,
// on any goroutine, when it has finished with the request.
type CancelForwarder func(pid uint32, secret []byte, done func())

// CancelScope says which processes a CancelForwarder reaches.
type CancelScope int

const (
	// ToPredecessor reaches the old process of a takeover. The two processes count as one instance, so
	// it also gets the requests that other instances have forwarded.
	ToPredecessor CancelScope = iota
	// ToInstances reaches the members of the fleet and the peers. It gets only the requests that clients
	// have sent to this process, so that no request is forwarded in a circle.
	ToInstances
	cancelScopes
)

// ForwardCancels registers f to receive the cancel requests that match no session of this process.
func (s *Server) ForwardCancels(to CancelScope, f CancelForwarder) { s.cancelForwarders[to].Store(&f) }

// Cancel executes a cancel request that another process has forwarded.
func (s *Server) Cancel(pid uint32, secret []byte) { s.cancelOrForward(pid, secret, true, func() {}) }

// AwaitCancel is like Cancel, and waits until the request can no longer affect a later statement, or ctx ends.
func (s *Server) AwaitCancel(ctx context.Context, pid uint32, secret []byte) {
	ctx, done := context.WithCancel(ctx)
	s.cancelOrForward(pid, secret, true, done)
	<-ctx.Done()
}

// cancelOrForward executes a cancel request if it has the key of a session, and otherwise forwards it.
// It calls done in either case, and the sender is not told the outcome. A known process ID is not
// enough: backends of different nodes, and thus sessions of different instances, can have the same one.
func (a *admission) cancelOrForward(pid uint32, secret []byte, wasForwarded bool, done func()) {
	if target, _, correct := a.cancels.Check(pid, secret); correct {
		target.cancelQuery(done)
		return
	}
	a.forwardCancel(ToPredecessor, pid, secret, func() {
		if wasForwarded {
			done()
		} else {
			a.forwardCancel(ToInstances, pid, secret, done)
		}
	})
}

func (a *admission) forwardCancel(to CancelScope, pid uint32, secret []byte, done func()) {
	if forward := a.cancelForwarders[to].Load(); forward != nil {
		(*forward)(pid, secret, done)
	} else {
		done()
	}
}
