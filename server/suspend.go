package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// SUSPEND adds no check to the query path. The reactor pauses the connections, so the sessions find
// nothing to read. Only a session that waits for something other than a connection must check for
// suspension; see awaitResume.

// suspendPollInterval is how often Suspend checks whether all sessions are quiescent.
const suspendPollInterval = 10 * time.Millisecond

var (
	// ErrSuspended is the error of Suspend if another call has suspended the same clients.
	ErrSuspended    = errors.New("clients are already suspended")
	errResumed      = errors.New("interrupted by RESUME")
	errShuttingDown = errors.New("pgherd is shutting down")
)

// Suspend implements SUSPEND. Until Resume, it stops reading from the clients of a database and from
// their server connections. If database is "", it suspends all clients and stops accepting new ones. It
// returns once all data that was already read has been forwarded.
//
// Clients that do not read their replies or finish logging in within suspend_timeout are disconnected,
// and dropped counts them. An error undoes the suspension, unless the error is that the clients were
// already suspended.
func (s *Server) Suspend(ctx context.Context, database string) (dropped int, err error) {
	if !s.suspended.Set(database, true) {
		return 0, ErrSuspended
	}
	s.updateAccepting()
	if dropped, err = s.waitUntilSuspended(ctx, database, s.config().Pool.SuspendTimeout); err != nil {
		s.unsuspend(database)
	}
	return dropped, err
}

func (s *Server) waitUntilSuspended(ctx context.Context, database string,
	timeout time.Duration) (dropped int, err error) {
	deadline := time.Now().Add(timeout)
	ticker := time.NewTicker(suspendPollInterval)
	defer ticker.Stop()
	for {
		busy, terminated, err := s.suspendSessions(ctx, database, !time.Now().Before(deadline))
		dropped += terminated
		switch {
		case err != nil:
			return dropped, err
		case s.draining.Load() && !s.replaced.Load():
			return dropped, errShuttingDown
		case !s.suspended.Contains(database):
			return dropped, errResumed
		case busy == 0:
			return dropped, nil
		}
		select {
		case <-ctx.Done():
			return dropped, fmt.Errorf("%d clients were not suspended yet: %w", busy, context.Cause(ctx))
		case <-ticker.C:
		}
	}
}

// suspendSessions tries to suspend the sessions on every event loop, and counts those that are still
// busy. If timedOut is set, it terminates the busy sessions and counts them too.
func (s *Server) suspendSessions(ctx context.Context, database string,
	timedOut bool) (busy, terminated int, err error) {
	// The buffer lets a loop report without blocking even after ctx has ended.
	counts := make(chan [2]int, len(s.workers))
	err = s.eachWorker(ctx, func(w *worker) {
		busy, terminated := w.suspend(database, timedOut)
		counts <- [2]int{busy, terminated}
	})
	for len(counts) > 0 {
		c := <-counts
		busy, terminated = busy+c[0], terminated+c[1]
	}
	return busy, terminated, err
}

// suspend is suspendSessions for one event loop. It does nothing if the database has been resumed in
// the meantime.
func (w *worker) suspend(database string, timedOut bool) (busy, terminated int) {
	for c := range w.sessions {
		if !w.gates.suspended.Contains(database) || !c.inSuspendScope(database) || c.suspend() {
			continue
		}
		busy++
		if timedOut && c.terminateErr == nil {
			c.forceDisconnect()
			terminated++
		}
	}
	return busy, terminated
}

// inSuspendScope reports whether SUSPEND of a database applies to the session. While new clients
// are accepted, SUSPEND does not wait for those that are still logging in; see pauseIfSuspended.
func (s *session) inSuspendScope(database string) bool {
	if database == "" {
		return s.pid != 0 || len(s.worker.admission.servers) == 1
	}
	return s.Database == database && s.pid != 0
}

// unsuspend undoes Suspend for a database, or for all databases if database is "". It returns false if
// there was nothing to undo.
func (s *Server) unsuspend(database string) bool {
	if (database == "" && !s.suspended.Clear()) || (database != "" && !s.suspended.Set(database, false)) {
		return false
	}
	for _, w := range s.workers {
		w.loop.Post(func() { w.resume(database) })
	}
	s.updateAccepting()
	return true
}

// resume resumes the event loop's sessions in a database, unless another SUSPEND still covers them.
func (w *worker) resume(database string) {
	for c := range w.sessions {
		if c.inSuspendScope(database) && !c.suspended() {
			c.resume()
		}
	}
}

func (s *session) suspended() bool { return s.worker.gates.suspended.Covers(s.Database) }

// pauseIfSuspended pauses a client that has just logged in to a suspended database.
func (s *session) pauseIfSuspended() {
	if s.suspended() {
		s.conn.Pause()
	}
}

// suspend pauses the session's connections as far as no data is in transit through pgherd, and reports
// whether the session is quiescent. A session that is closed or detached from the event loop counts as
// quiescent.
func (s *session) suspend() bool {
	switch {
	case s.closed() || s.conn.Closed():
		return true
	case s.pid == 0: // The client is logging in, or its session is about to end.
		return false
	}
	s.conn.Pause()
	if !s.conn.Sent() || (s.exchange != nil && !s.exchange.quiescent()) {
		if s.server != nil {
			s.server.Socket.Resume() // The session may have had more to do since an earlier call paused it.
		}
		return false
	}
	if s.server == nil {
		return true
	}
	if s.server.Socket.Sent() {
		s.server.Socket.Pause()
	}
	return s.server.Socket.Sent()
}

// quiescent reports whether the exchange has no data in transit. It then waits either for a connection,
// which can be paused, or for an event after which it calls awaitResume.
func (ex *exchange) quiescent() bool {
	if ex.progress.suspended { // It keeps its data until RESUME, so more time would not help.
		return true
	}
	return ex.output.Flushed() && ex.request.empty() && !ex.queries.running && !ex.current.readyDeferred
}

func (s *session) resume() {
	s.conn.Resume()
	if s.server != nil {
		s.server.Socket.Resume()
	}
	if s.timers != nil {
		*s.timers = sessionTimers{queryState: s.timers.queryState} // Time spent suspended does not count toward timeouts.
	}
	if s.exchange != nil {
		s.exchange.task.Wake()
	}
	s.deliverNotifications()
}

// forceDisconnect ends a session that did not become quiescent within suspend_timeout.
func (s *session) forceDisconnect() {
	e := wire.Fatalf(sqlstate.AdminShutdown,
		"terminating connection because it could not be suspended within suspend_timeout")
	if s.pid != 0 {
		s.terminate(e)
		return
	}
	s.terminateErr = e
	s.conn.Shutdown()
}

// awaitResume waits while the session is suspended, unless the session is being terminated.
func (ex *exchange) awaitResume() {
	for ex.running && ex.session.suspended() && ex.session.terminateErr == nil {
		ex.progress.suspended = true
		ex.task.Wait(time.Time{})
		ex.progress.suspended, ex.progress.yielded = false, true
	}
}

// Unsuspend undoes Suspend, but not Pause.
func (s *Server) Unsuspend(database string) { s.unsuspend(database) }

// OnSuspensionEnd registers f, which may block, to be called before the server ends all suspensions without a RESUME.
// It must be called before Run.
func (s *Server) OnSuspensionEnd(f func()) { s.onSuspensionEnd = f }

// endSuspensions resumes the suspended clients of all clusters without a RESUME.
func (s *Server) endSuspensions(reason string) {
	for _, each := range s.servers {
		if len(each.suspended.List()) == 0 {
			continue
		}
		if each.onSuspensionEnd != nil {
			each.onSuspensionEnd()
		}
		each.unsuspend("")
		each.log.Warn("resuming suspended clients: " + reason)
	}
}

// resumeWithoutAdmin resumes all clients when the last administrator leaves the console, because a new
// administrator could not connect to run RESUME. After a takeover, the administrators are with the new process.
func (s *Server) resumeWithoutAdmin() {
	if !s.replaced.Load() {
		s.endSuspensions("the last administrator left the console without RESUME")
	}
}
