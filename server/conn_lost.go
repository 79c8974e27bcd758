package server

import (
	"cmp"
	"errors"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// handleConnLost handles the loss of the session's server connection, and keeps the client connected if
// possible. A batch is sent again on another connection if the server cannot have executed it, or if it
// only reads and the client has seen none of its results. Otherwise the client is told the outcome. A
// returned error ends the session.
func (u *exchange) handleConnLost(err error) error {
	s := u.session
	if u.disconnectForwarded() { // The backend has ended because the client disconnected.
		u.output.DropUnscanned()
		s.dropServer()
		return pgerr.ErrClientGone
	}
	key, node := s.server.Key, int(s.server.Node())
	s.cluster.pools.ReportLost(s.server, err)
	s.dropServer()
	u.request, u.sent, u.current.delayedTag = u.request[:0], 0, nil
	u.recordEarlyCommit()
	if !u.retry.safeAfterLoss() {
		u.recordLostPrimary()
	}
	u.current.commits = commitSigns{}
	if s.InSessionMode() {
		return u.sessionModeError(err, node)
	}
	if s.Tx.Status() != wire.TxIdle { // The transaction's changes to the session were rolled back with it.
		s.OnServer.ClearUnknown()
	}
	serverErr := pgerr.ServerFatalError(err)
	unread := serverErr != nil && serverErr.Code == sqlstate.IdleSessionTimeout && u.retry.possible() && u.pipeline.ClientWaiting()
	if (unread || (u.retry.safeAfterLoss() && !pgerr.IsTransactionTimeout(serverErr))) && s.Tie() == state.NotTied {
		u.resendBatch()
		u.preferPrimary(err)
		return nil
	}
	u.output.DropUnscanned()
	if u.canResendLaterBatches() && !s.disconnectsOnLoss() {
		u.failCurrentBatch(node)
		u.resendBatch()
		return nil
	}
	if serverErr != nil && serverErr.Code == sqlstate.AdminShutdown && u.nodeEnded(key) {
		serverErr = nil
	}
	// A batch that has been answered up to a Flush is lost too. Its Sync or its COMMIT must not succeed elsewhere.
	if ran := u.pipeline.Open().Facts(); !u.pipeline.ClientWaiting() && !u.pipeline.AtBoundary() && (ran != nil || u.current.failed) {
		u.pipeline.Expect(pipeline.Reply{Request: pipeline.Execute, Facts: ran})
	}
	if !u.pipeline.ClientWaiting() { // Only pgherd's own requests are pending, on behalf of the client's next batch.
		u.pipeline.UndoAll(&u.session.Session, u.session.server)
		u.pipeline.Abandon(u.pipeline.Skipping())
	}
	switch {
	case u.output.Streaming(): // An error cannot be sent in the middle of a frame.
		return pgerr.ReadLost(node)
	case serverErr != nil && !s.Unpinned():
		return pgerr.AsFatal(serverErr)
	case s.OnServer.Pin() != sqlparse.PinNone:
		return pgerr.PinLost(node, s.OnServer.Pin().String())
	case s.OnServer.Unknown() != 0:
		return pgerr.PinLost(node, sqlparse.PinSessionSet.String())
	case u.pipeline.Empty() && s.Tx.Movable() && !pgerr.IsTransactionTimeout(serverErr):
		// The transaction block continues on another connection.
		return nil
	case s.disconnectsOnLoss() && (!u.pipeline.Empty() || s.Tx.Status() != wire.TxIdle):
		return pgerr.AsFatal(cmp.Or(serverErr, u.outcomeError(node)))
	case u.pipeline.Empty() && s.Tx.Status() != wire.TxIdle:
		s.Tx.MarkLost(serverErr)
		return nil
	}
	return u.failPendingBatches(cmp.Or(serverErr, u.outcomeError(node)))
}

// disconnectsOnLoss reports whether the client is one that repeats its work only after a broken connection.
func (s *session) disconnectsOnLoss() bool {
	return s.profile.OnLostTransaction == config.LossDisconnect
}

// writesLostError returns the error for a session whose earlier transactions a failover may have lost.
func (s *session) writesLostError() *wire.Error {
	if s.disconnectsOnLoss() {
		return pgerr.AsFatal(pgerr.WritesLost())
	}
	return pgerr.WritesLost()
}

// nodeEnded reports whether a backend that ended with sqlstate.AdminShutdown did so because its node is
// shutting down. If the topology does not show that yet, nodeEnded tries to connect: a node refuses new
// connections before it tells its backends to end.
func (u *exchange) nodeEnded(at pool.Key) (ended bool) {
	s := u.session
	now := s.cluster.topology.Current()
	if now.Epoch != s.leasedNode.epoch || (s.leasedNode.role == cluster.Primary && now.WritableNode() == cluster.NoNode) {
		return true
	}
	u.task.Await(func() { ended = !s.cluster.pools.AcceptsConnections(at) })
	s.canceled = false // The query that a cancel request was meant for is gone.
	return ended
}

// canResendLaterBatches reports whether the batches after the current one can be sent again, although
// the current one's reply was cut off.
func (u *exchange) canResendLaterBatches() bool {
	s := u.session
	lostNoState := s.Tx.Status() == wire.TxIdle && u.blockChange.Begin == nil && s.Unpinned()
	return u.retry == retryFollowing && !u.output.Streaming() && u.pipeline.Unanswered() > 0 && lostNoState
}

// failCurrentBatch ends the reply to the current batch with an error, unless it already has one, and
// ReadyForQuery.
func (u *exchange) failCurrentBatch(node int) {
	if !u.current.failed {
		u.sendError(pgerr.ReadLost(node))
	}
	u.output.AddReady(wire.TxIdle)
	u.markBatchAnswered(u.pipeline.CurrentEffects().End())
}

// sessionModeError returns the error that ends a session-mode session whose server connection is lost.
// It prefers the server's own error.
func (u *exchange) sessionModeError(err error, node int) error {
	u.output.DropUnscanned()
	if u.output.Streaming() {
		return pgerr.ReadLost(node)
	}
	var serverErr *wire.Error
	if errors.As(err, &serverErr) {
		return serverErr
	}
	return pgerr.PinLost(node, "session mode")
}

// failPendingBatches sends the error e to the client for every batch whose reply will not arrive.
func (u *exchange) failPendingBatches(e *wire.Error) error {
	s := u.session
	after := s.Tx.MarkLossReported(e.Code != sqlstate.TransactionResolutionUnknown)
	if u.pipeline.AbandonSplit() == pipeline.SplitInQuery {
		u.consumeQuery()
	}
	answered := u.current.failed // The current batch may already have had an error.
	for _, x := range u.pipeline.Outstanding() {
		if x.Visibility != pipeline.Shown {
			continue
		}
		if !answered {
			u.sendError(e)
			u.recordStatement(&x, true)
			answered = true
		}
		if x.Request.EndsWithReady() {
			u.output.AddReady(after)
			answered = false
		}
	}
	u.disableRetry()
	u.pipeline.UndoAll(&u.session.Session, u.session.server)
	u.pipeline.Abandon(answered)
	u.current.failed = false
	u.beginRequest()
	u.meter.ResetStatements()
	return nil
}

// outcomeError returns the error that says what is known about the outcome of the pending batches.
func (u *exchange) outcomeError(node int) *wire.Error {
	ends := u.pipeline.AnyBatch((*state.Effects).Ends)
	wrote := u.session.Tx.Wrote() || u.pipeline.AnyBatch((*state.Effects).MayCommit)
	switch {
	case u.session.Tx.Status() != wire.TxIdle && !(ends && wrote): // Nothing can have been committed.
		return pgerr.RolledBack(node)
	case wrote:
		return pgerr.UnknownOutcome(node)
	}
	return pgerr.ReadLost(node)
}
