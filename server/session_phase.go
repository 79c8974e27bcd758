package server

import (
	"errors"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// phase says who owns a session. Only the owner reads and writes its connections, gives up its server connection, or
// closes it. Everything else, such as a timer, a command or the end of a catalog read, goes through wake, cancel or
// terminate, which leave the work to the owner.
//
//	loggingIn -> idle <-> serving -> closing -> closed
//	loggingIn -> detached -> closed
//
// A session can also be closed by the owner of any phase.
type phase uint8

const (
	phaseIdle      phase = iota // The event loop owns the session, so any callback may act on it, but must not wait.
	phaseLoggingIn              // The task that runs start owns it, or its adoption after a takeover.
	phaseServing                // The task of its exchange owns it, also while that is parked in a pool's queue.
	phaseDetached               // A goroutine of the console or of a replication relay owns it.
	phaseClosing                // A task is ending it, and may wait for a reset. Nothing starts work on it.
	phaseClosed
)

func (s *session) closed() bool { return s.phase == phaseClosed }

// ending reports whether the session will serve no further request.
func (s *session) ending() bool { return s.phase >= phaseClosing }

// wake makes the session look at its state again.
func (s *session) wake() {
	switch {
	case s.phase == phaseIdle:
		s.worker.loop.Go(s.handler)
	case s.exchange != nil:
		s.exchange.task.Wake()
	}
}

// terminate ends the session in whatever phase it is, and tells the client why if possible.
func (s *session) terminate(reason *wire.Error) {
	switch s.phase {
	case phaseIdle:
		s.logError("client terminated", reason)
		s.sendFinalError(reason)
		s.close()
	case phaseServing:
		s.logError("client terminated", reason)
		s.terminateErr = reason
		s.wake()
	case phaseLoggingIn:
		if s.authenticated && !s.loggedIn { // Any other client may be in the middle of a TLS handshake or a message.
			s.logError("client terminated", reason)
			s.sendFinalError(reason)
		}
		s.conn.Shutdown()
	case phaseDetached:
		s.cluster.replications.DisconnectSession(s.id)
	}
}

// run starts an exchange, or resumes one that was parked in a pool's queue. It is the handler of the
// client's socket, and of the server connection while the session keeps one between exchanges.
func (s *session) run(t *reactor.Task) {
	resumes := s.phase == phaseServing && s.exchange.task == t
	if s.phase != phaseIdle && !resumes {
		return
	}
	returned := false
	defer func() {
		if !returned {
			s.abort()
		}
	}()
	if resumes {
		s.worker.replyBuffers.Lend(&s.exchange.output)
	} else {
		s.beginExchange(t)
	}
	ex := s.exchange
	ex.running, ex.err = true, nil
	ex.err = ex.serve()
	ex.running = false
	s.endExchange(ex)
	returned = true
}

func (s *session) beginExchange(t *reactor.Task) {
	s.conn.Attach(t)
	if s.server != nil {
		s.server.Socket.Attach(t)
	}
	ex := s.worker.acquireExchange(s, t)
	s.phase, s.exchange = phaseServing, ex
	ex.output.Add(s.inbox.TakeUnsent())
	s.activity.inputs++
	ex.beginRequest()
}

// endExchange runs when serve has returned.
func (s *session) endExchange(ex *exchange) {
	switch ex.err {
	case errParked:
		ex.output.MoveScannedToLocal()
		s.worker.replyBuffers.Reclaim(&ex.output)
	case nil:
		s.returnExchange()
		s.park()
	default:
		s.closeAfterError(ex)
	}
}

func (s *session) returnExchange() {
	ex := s.exchange
	s.exchange = nil
	s.worker.releaseExchange(ex)
}

// park passes the session to the event loop, where it waits for its next input without a coroutine.
func (s *session) park() {
	if s.ending() {
		return
	}
	s.phase = phaseIdle
	s.releasePortalIfDropped()
	if s.worker.admission.draining.Load() && s.atRest() && s.transferOrClose() {
		return
	}
	if s.server != nil {
		s.reportPin()
		s.leaveStoppingNode()
		s.server.Socket.Idle(s.handler)
	}
	s.conn.Idle(s.handler)
	s.deliverNotifications()
}

// closeAfterError closes the session because of the error that ended its exchange. The session keeps the exchange
// until then, so that wake reaches the task while it waits for the server.
func (s *session) closeAfterError(ex *exchange) {
	s.phase, s.timers = phaseClosing, nil
	s.dropCancelKey() // The next session on this server connection may get the same process ID.
	if s.server != nil {
		s.server.Socket.Resume() // If the connection is suspended, nothing else will resume it.
	}
	ex.stopWaiting()
	ex.dropHeldCancels()
	ex.cancelAbandonedQuery()
	if e := pgerr.AsFatal(ex.err); e != nil {
		if !errors.Is(ex.err, s.terminateErr) { // terminate has logged its reason.
			s.logError("client terminated", e)
		}
		if ex.flushToFrameBoundary() {
			s.sendFinalError(e)
		}
	}
	ex.recycleServer()
	s.close()
	s.returnExchange()
}

// abort closes the session after a panic, or when the event loop stops. What the session has recorded of its backends
// may be wrong, so it also closes the connections that it has left in the pools.
func (s *session) abort() {
	if ex := s.exchange; ex != nil {
		defer s.returnExchange()
		ex.running = true // This keeps cancelAbandonedQuery from waiting.
		if ex.leasing.inQueue {
			ex.leasing.waiter.Cancel()
			ex.leasing.waiter = nil
		}
		ex.stopWaiting()
		ex.cancelAbandonedQuery()
	}
	s.close()
	s.cluster.pools.DiscardIdleOf(s.id)
}

// close ends the session and releases everything that it holds.
func (s *session) close() {
	if s.closed() {
		return
	}
	s.phase = phaseClosed
	s.logDisconnected()
	s.dropServer()
	s.releasePortalIfDropped()
	s.conn.Close()
	s.unregister()
}
