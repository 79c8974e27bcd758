package server

import (
	"cmp"
	"errors"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// handleConnLost handles the loss of the session's server connection, and keeps the client connected if
// possible. A batch can be sent again on another connection if the server cannot have executed it, or if it
// only reads and the client has seen none of its results. routing.RetryBudget decides whether it is. Otherwise the
// client is told the outcome. A returned error ends the session.
func (ex *exchange) handleConnLost(err error) error {
	s := ex.session
	if ex.disconnectForwarded() { // The backend has ended because the client disconnected.
		ex.output.DropUnscanned()
		s.dropServer()
		return pgerr.ErrClientGone
	}
	node, serverErr := int(s.server.Node()), pgerr.ServerFatalError(err)
	loss := connectionLoss{err: err, key: s.server.Key, leased: s.leasedNode, abandoned: s.server.Socket.Abandoned()}
	if cause := s.server.Gate.Refusal(); cause != nil {
		loss.interrupted = true
		serverErr = pgerr.ReadInterrupted(s.server.Node(), cause)
		if held, ok := errors.AsType[heldReplyError](cause); ok {
			serverErr = held.forClient
		}
	} else {
		s.cluster.pools.ReportLost(s.server, err)
	}
	f := ex.failureOf(routing.ConnectionUnusable, serverErr)
	f.Leftover = ex.fallback.retries.noteLoss(s.server)
	f.Begun = f.Begun || (serverErr != nil && serverErr.Position > 0) // It was waiting for a table's lock.
	s.ForgetLostUnknown()
	s.dropServer()
	ex.request.discard()
	ex.recordEarlyCommit()
	if !ex.retry.mode.safeAfterLoss() {
		ex.recordLostPrimary()
	}
	ex.current.commits = commitSigns{}
	if s.InSessionMode() {
		return ex.sessionModeError(err, node)
	}
	retried, serverErr := ex.retryAfterLoss(loss, f)
	if retried {
		return nil
	}
	ex.fallback = fallback{}
	ex.output.DropUnscanned()
	if ex.canResendLaterBatches() && !s.disconnectsOnLoss() {
		ex.failCurrentBatch(cmp.Or(serverErr, pgerr.ReadLost(node)))
		ex.resendBatch()
		return nil
	}
	// A batch that has been answered up to a Flush is lost too. Its Sync or its COMMIT must not succeed elsewhere.
	ran := ex.pipeline.Open().Facts()
	if !ex.pipeline.ClientWaiting() && !ex.pipeline.AtBoundary() && (ran != nil || ex.current.failed) {
		ex.pipeline.Expect(pipeline.Reply{Request: pipeline.Execute, Facts: ran})
	}
	if !ex.pipeline.ClientWaiting() { // Only pgherd's own requests are pending, on behalf of the client's next batch.
		if s.Tx.AfterLoss(ex.pipeline.AllBatches, true) == state.NothingRemains { // They may also complete a reset.
			return pgerr.SettingsLost(cmp.Or(serverErr, ex.outcomeError(node)))
		}
		ex.pipeline.UndoAll(&ex.session.Session, ex.session.server)
		ex.pipeline.Abandon(ex.pipeline.Skipping())
	}
	// An interrupted block may have only parsed so far, but that has taken its snapshot.
	blockGoesOn := s.Tx.Movable() && !pgerr.IsTransactionTimeout(serverErr) && !loss.interrupted
	switch {
	case ex.output.Streaming(): // An error cannot be sent in the middle of a frame.
		return cmp.Or(serverErr, pgerr.ReadLost(node))
	case serverErr != nil && !s.Unpinned():
		return pgerr.AsFatal(serverErr)
	case s.OnServer.Pin() != sqlparse.PinNone:
		return pgerr.PinLost(node, s.OnServer.Pin().String())
	case s.OnServer.Unknown() != 0:
		return pgerr.PinLost(node, sqlparse.PinSessionSet.String())
	case ex.pipeline.Empty() && blockGoesOn: // It continues on another connection.
		return nil
	case s.disconnectsOnLoss() && (!ex.pipeline.Empty() || s.Tx.Status() != wire.TxIdle):
		return pgerr.AsFatal(cmp.Or(serverErr, ex.outcomeError(node)))
	case ex.pipeline.Empty() && s.Tx.Status() != wire.TxIdle:
		s.Tx.MarkLost(serverErr)
		return nil
	}
	return ex.failPendingBatches(cmp.Or(serverErr, ex.outcomeError(node)))
}

// disconnectsOnLoss reports whether the client is one that repeats its work only after a broken connection.
func (s *session) disconnectsOnLoss() bool {
	return s.profile.OnLostTransaction == config.LossDisconnect
}

// takeLostWrites returns the error for a session whose earlier transactions a failover may have lost, and lets the
// session go on in the given epoch.
func (s *session) takeLostWrites(epoch cluster.Epoch) *wire.Error {
	err := pgerr.WritesUnconfirmed()
	if s.cluster.topology.Current().KnownToLack(s.routing.Freshness.Token()) {
		err = pgerr.WritesLost()
	}
	s.routing.Freshness.ResetAfterLoss(epoch)
	if s.disconnectsOnLoss() {
		return pgerr.AsFatal(err)
	}
	return err
}

// retryAfterLoss has the batch encoded again if that is correct and the rule allows it. Otherwise it returns the
// error that says more than the outcome of the batch does, if there is one.
func (ex *exchange) retryAfterLoss(loss connectionLoss, f failure) (retried bool, cause *wire.Error) {
	s, serverErr, waiting := ex.session, f.err, ex.pipeline.ClientWaiting()
	unread := serverErr != nil && serverErr.Code == sqlstate.IdleSessionTimeout && ex.retry.mode.possible() && waiting
	harmless := unread || (ex.retry.mode.safeAfterLoss() && !pgerr.IsTransactionTimeout(serverErr))
	correct := harmless && s.Tie() == state.NotTied
	mayHaveRun := waiting && ex.retry.mode != retryUnsent && !ex.pipeline.OwnBatchFirst()
	ambiguous := serverErr != nil && serverErr.Code == sqlstate.AdminShutdown
	if (correct && mayHaveRun) || (!correct && ambiguous) {
		c := s.cluster
		ex.diagnose(&f, func() routing.Fault { return loss.fault(c) })
	}
	if ambiguous && f.Fault == routing.NodeStopped {
		serverErr = nil
	}
	if !correct {
		return false, serverErr
	}
	f.err = cmp.Or(serverErr, pgerr.NotRetried(int(f.Node), f.Fault.String()))
	allowed := true
	if !ex.pipeline.Empty() {
		allowed = ex.fallback.retries.spend(s, f).Runs()
	}
	if allowed || !waiting { // If the client's messages are not encoded yet, leaseServer refuses them.
		ex.resendBatch()
		return true, nil
	}
	ex.retry.markReplyVisible()
	return false, ex.fallback.retries.refusal()
}

// canResendLaterBatches reports whether the batches after the current one can be sent again, although
// the current one's reply was cut off.
func (ex *exchange) canResendLaterBatches() bool {
	s := ex.session
	lostNoState := s.Tx.Status() == wire.TxIdle && ex.blockChange.Begin == nil && s.Unpinned() &&
		!ex.pipeline.CurrentEffects().ChangesSettings()
	return ex.retry.mode == retryFollowing && !ex.output.Streaming() && ex.pipeline.Unanswered() > 0 && lostNoState
}

// failCurrentBatch ends the reply to the current batch with an error, unless it already has one, and
// ReadyForQuery.
func (ex *exchange) failCurrentBatch(e *wire.Error) {
	if !ex.current.failed {
		ex.sendError(e)
	}
	ex.output.AddReady(wire.TxIdle)
	ex.markBatchAnswered(ex.pipeline.CurrentEffects().End())
}

// sessionModeError returns the error that ends a session-mode session whose server connection is lost.
// It prefers the server's own error.
func (ex *exchange) sessionModeError(err error, node int) error {
	ex.output.DropUnscanned()
	if ex.output.Streaming() {
		return pgerr.ReadLost(node)
	}
	var serverErr *wire.Error
	if errors.As(err, &serverErr) {
		return serverErr
	}
	return pgerr.PinLost(node, "session mode")
}

// failPendingBatches sends the error e to the client for every batch whose reply will not arrive. A returned error
// ends the session instead.
func (ex *exchange) failPendingBatches(e *wire.Error) error {
	s := ex.session
	if ex.pipeline.Split() == pipeline.SplitInQuery { // The remainder is lost too.
		ex.noteSkippedFrame()
	}
	remains := s.Tx.AfterLoss(ex.pipeline.AllBatches, e.Code == sqlstate.TransactionResolutionUnknown)
	if remains == state.NothingRemains {
		return pgerr.SettingsLost(e)
	}
	after := s.Tx.MarkLossReported(remains == state.RemainsInFailedBlock && !ex.awaitsOnlyBegin())
	if ex.pipeline.AbandonSplit() == pipeline.SplitInQuery {
		ex.retry.consumeQuery()
	}
	answered := ex.current.failed // The current batch may already have had an error.
	for _, x := range ex.pipeline.Outstanding() {
		if x.Visibility != pipeline.Shown {
			continue
		}
		if !answered {
			ex.sendError(e)
			ex.recordStatement(&x, true)
			answered = true
		}
		if x.Request.EndsWithReady() || x.Request == pipeline.LocalQuery {
			ex.output.AddReady(after)
			answered = false
		}
	}
	ex.retry.disable()
	ex.pipeline.UndoAll(&ex.session.Session, ex.session.server)
	ex.pipeline.Abandon(answered)
	if answered { // The rest of the batch has yet to arrive.
		ex.pipeline.Open().NoteOwnError(e)
	}
	ex.current.failed, ex.current.begun, ex.fallback = false, false, fallback{}
	ex.beginRequest()
	ex.meter.ResetStatements()
	return nil
}

// awaitsOnlyBegin reports whether the client has sent BEGIN and nothing behind it; see leavesFailedBlock.
func (ex *exchange) awaitsOnlyBegin() bool {
	q := &ex.pipeline
	isAlone := q.Unanswered() == 1 && q.AtBoundary() && len(ex.input.Pending()) == 0
	return isAlone && q.CurrentEffects().OnlyBegins() && ex.session.Tx.Status() == wire.TxIdle
}

// outcomeError returns the error that says what is known about the outcome of the pending batches.
func (ex *exchange) outcomeError(node int) *wire.Error {
	ends := ex.pipeline.AnyBatch((*state.Effects).Ends)
	wrote := ex.session.Tx.Wrote() || ex.pipeline.AnyBatch((*state.Effects).MayCommit)
	switch {
	case ex.session.Tx.Status() != wire.TxIdle && !(ends && wrote): // Nothing can have been committed.
		return pgerr.RolledBack(node)
	case wrote:
		return pgerr.UnknownOutcome(node)
	}
	return pgerr.ReadLost(node)
}
