package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/state"
)

// Timeouts cost a statement only a counter increment. A sweeper visits the worker's sessions ten times
// within the shortest timeout and detects those whose counters have not changed.

// sweepsPerTimeout is the number of sweeps within the shortest timeout. A timeout fires at most two
// sweep intervals late.
const sweepsPerTimeout = 10

const minSweepInterval = 10 * time.Millisecond

// activityCounters are incremented by the session, so that the sweeper can detect progress.
type activityCounters struct {
	inputs      uint32 // inputs counts exchanges, and reads that returned data from the client.
	answers     uint32 // answers counts ReadyForQuery messages.
	idleAnswers uint32 // idleAnswers counts ReadyForQuery messages outside a transaction.
}

// sessionTimers holds what the sweeper has observed of a session.
type sessionTimers struct {
	query, transaction, idle stateTimer
	queryState               queryTimeoutState
}

// queryTimeoutState says whether the running statement has exceeded query_timeout.
type queryTimeoutState int

const (
	inTime   queryTimeoutState = iota
	canceled                   // pgherd has asked the node to cancel the statement
)

// stateTimer measures how long a session stays in one state.
type stateTimer struct {
	counter uint32    // counter is the activity counter's value at since. A different value restarts the timer.
	since   time.Time // since is zero while the session is not in the state.
}

// elapsed updates the timer and returns how long the session has been seen in the state. on says
// whether the session is in the state now.
func (t *stateTimer) elapsed(on bool, counter uint32, now time.Time) time.Duration {
	switch {
	case !on:
		t.since = time.Time{}
		return 0
	case t.since.IsZero() || t.counter != counter:
		t.counter, t.since = counter, now
	}
	return now.Sub(t.since)
}

// expired reports whether a timeout is set and has passed.
func expired(elapsed, timeout time.Duration) bool { return timeout > 0 && elapsed >= timeout }

// watchTimeouts registers a session with the sweeper, if the session has any timeouts.
func (w *worker) watchTimeouts(s *session) {
	shortest := s.profile.shortestTimeout()
	if shortest == 0 {
		s.timers = nil
		return
	}
	if s.timers == nil {
		s.timers = &sessionTimers{}
	}
	period := max(shortest/sweepsPerTimeout, minSweepInterval)
	switch {
	case w.sweeper == nil:
		w.sweepEvery = period
		w.loop.Go(w.runSweeper)
	case period < w.sweepEvery:
		w.sweepEvery = period
		w.sweeper.Wake()
	}
}

// runSweeper sweeps periodically for as long as any session has timeouts.
func (w *worker) runSweeper(t *reactor.Task) {
	w.sweeper = t
	for w.sweepEvery > 0 {
		t.Wait(time.Now().Add(w.sweepEvery))
		w.sweepEvery = w.sweep(time.Now())
	}
	w.sweeper = nil
}

// sweep checks the timeouts of every session. It returns the interval until the next sweep, or 0 if
// none is needed.
func (w *worker) sweep(now time.Time) (next time.Duration) {
	for s := range w.sessions {
		if s.timers == nil || s.ending() {
			continue
		}
		if p := max(s.profile.shortestTimeout()/sweepsPerTimeout, minSweepInterval); next == 0 || p < next {
			next = p
		}
		// A login has only client_login_timeout, and the activity of a replication client cannot be seen from here.
		if onLoop := s.phase == phaseIdle || s.phase == phaseServing; onLoop && !s.suspended() {
			s.checkTimeouts(now)
		}
	}
	return next
}

// checkTimeouts enforces the session's timeouts.
func (s *session) checkTimeouts(now time.Time) {
	w, p := s.timers, s.profile
	ex := s.exchange
	running := ex != nil && s.server != nil && !ex.pipeline.Empty()
	unsynced := ex != nil && s.server != nil && !ex.pipeline.AtBoundary() // an implicit transaction is open
	halfSent := ex != nil && ex.input.FrameRemaining() > 0 && !ex.pipeline.AwaitingCopyData() && ex.request.empty()
	silent := ex == nil || (!ex.meter.Waiting() && (!running || halfSent))
	inTransaction := s.Tx.Status() != wire.TxIdle || unsynced
	if unsynced && running && ex.input.FrameRemaining() == 0 && p.IdleTransactionTimeout > 0 {
		ex.request.askForReplies() // Only the replies show whether the server is still working.
		ex.task.Wake()
	}
	query := w.query.elapsed(running, s.activity.answers, now)
	transaction := w.transaction.elapsed(running || inTransaction, s.activity.idleAnswers, now)
	silence := w.idle.elapsed(silent, s.activity.inputs, now)
	switch {
	case expired(transaction, p.TransactionTimeout):
		s.terminate(pgerr.TransactionTimeout())
	case inTransaction && expired(silence, p.IdleTransactionTimeout):
		s.terminate(pgerr.IdleTransaction())
	case !inTransaction && expired(silence, p.ClientIdleTimeout):
		s.terminate(pgerr.ClientIdle())
	case expired(query, p.QueryTimeout):
		s.onQueryTimeout(w)
	case !running:
		w.queryState = inTime
	}
}

// onQueryTimeout cancels the running statement. If the statement is still running after another
// query_timeout, it terminates the session.
func (s *session) onQueryTimeout(w *sessionTimers) {
	w.query = stateTimer{}
	if w.queryState == canceled {
		s.terminate(pgerr.AsFatal(pgerr.QueryTimeout()))
		return
	}
	w.queryState = canceled
	s.logError("statement canceled", pgerr.QueryTimeout())
	s.cancel(func() {})
}

// queryTimeoutError returns the error that replaces the node's cancellation error if pgherd canceled
// the statement for query_timeout. Otherwise it returns nil.
func (s *session) queryTimeoutError(e *wire.Error) *wire.Error {
	w := s.timers
	if w == nil || w.queryState != canceled || e.Code != sqlstate.QueryCanceled {
		return nil
	}
	w.queryState = inTime
	return pgerr.QueryTimeout()
}

// cancelAbandonedQuery cancels the running statement of a session that is ending, because PostgreSQL
// does not notice that the client is gone. It lets the statement run if the end of its transaction may
// be on the way, unless pgherd is terminating the session.
func (ex *exchange) cancelAbandonedQuery() {
	s := ex.session
	endPending := ex.pipeline.AnyBatch((*state.Effects).Ends) || len(ex.input.Pending()) > 0
	if s.server == nil || ex.pipeline.Empty() || (s.terminateErr == nil && endPending) {
		return
	}
	if !ex.pipeline.OwnBatchFirst() {
		s.cluster.pools.Cancel(s.server)
		return
	}
	if !ex.running && ex.pipeline.ClientWaiting() && ex.request.empty() && ex.skipOwnBatches() {
		s.cluster.pools.Cancel(s.server)
	}
}

// recordReady records a ReadyForQuery for the timeouts.
func (s *session) recordReady(status wire.TxStatus) {
	s.activity.answers++
	if status == wire.TxIdle {
		s.activity.idleAnswers++
	}
	if s.timers != nil {
		s.timers.queryState = inTime
	}
}
