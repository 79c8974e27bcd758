package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// spendRetry charges a failed attempt to the batch's routing.RetryBudget, and returns its decision. If that is not to
// run the batch again and the caller takes it back regardless, leaseServer answers it with err.
func (ex *exchange) spendRetry(fault routing.Fault, err *wire.Error) routing.Retry {
	return ex.fallback.retries.spend(ex.session, ex.failureOf(fault, err))
}

// retryAfterError takes back a batch that has got the error e, if another attempt may succeed and is allowed.
func (ex *exchange) retryAfterError(e *wire.Error) (retried bool) {
	vanished := ex.prepared.forgetVanishedStatement(e)
	if vanished || ex.needsFreshConn(e) {
		retried = ex.retryOnOtherConn(e)
	}
	if !retried && ex.rejectsRewrite(e) {
		retried = ex.retryVerbatim(e)
	}
	if !retried && ex.refusedByStandby(e) {
		retried = ex.retryRefused(e)
	}
	return retried
}

// retryOnOtherConn closes a server connection whose state has made the batch fail, if the batch may run again.
func (ex *exchange) retryOnOtherConn(err *wire.Error) bool {
	f := ex.failureOf(routing.ConnectionUnusable, err)
	f.Leftover = ex.fallback.retries.noteLoss(ex.session.server) // The whole pool may have that state.
	next := ex.fallback.retries.spend(ex.session, f)
	if !next.Runs() {
		return false
	}
	ex.dropServerAndRetry()
	return true
}

// dropServerAndRetry closes the server connection in the middle of a batch, and arranges for the batch
// to be encoded again.
func (ex *exchange) dropServerAndRetry() {
	ex.session.dropServer()
	ex.request.discard()
	ex.resendBatch()
}

// retryFailedBatch is dropServerAndRetry for a batch that has just failed. If the failure left no state
// on the server connection, the connection returns to its pool instead of being closed.
func (ex *exchange) retryFailedBatch() {
	ex.retryElsewhere(ex.leavesNoTrace() && ex.rollBack(resetTimeout))
}

// retryElsewhere gives up the server connection, and arranges for the batch to be encoded again. reusable is the result
// of rollBack, and closed has the arguments of closeOnServer.
func (ex *exchange) retryElsewhere(reusable bool, closed ...string) {
	if !reusable {
		ex.dropServerAndRetry()
		return
	}
	ex.pipeline.UndoAll(&ex.session.Session, ex.session.server)
	for _, name := range closed {
		ex.session.server.Statements.Remove(name)
	}
	ex.pipeline.PopAll()
	ex.isolation.noteBackendState(ex.pipeline.CurrentEffects(), true, wire.TxIdle)
	ex.isolation.endSequenceWait()
	ex.returnToPool()
	ex.resendBatch()
}

// leavesNoTrace reports whether the server has received all of the batch and nothing else, and the batch changes no
// session state.
func (ex *exchange) leavesNoTrace() bool {
	whole := (ex.pipeline.HoldsOneBatch() || ex.described.open) && ex.request.empty() &&
		ex.input.FrameRemaining() == 0 && ex.positions.query.on == nil
	return whole && ex.pipeline.CurrentEffects().LeavesNoState() && !ex.session.OnServer.Listens()
}

// rollBack reads the remaining replies of the batch and ends its transaction. It reports whether
// the connection is idle afterwards.
func (ex *exchange) rollBack(timeout time.Duration) bool {
	ex.output.MoveScannedToLocal()
	var rest []byte
	if ex.described.open {
		rest = wire.AppendFrame(nil, wire.Sync, "")
	}
	status, err := ex.queries.roundTrip(rest, timeout, nil)
	if !pgerr.IsConnFatal(err) && status != wire.TxIdle {
		status, err = ex.queries.roundTrip(wire.AppendQuery(nil, "ROLLBACK"), resetTimeout, nil)
	}
	return !pgerr.IsConnFatal(err) && status == wire.TxIdle && len(ex.output.Unscanned()) == 0
}

// outstandingServerNames returns the statements that the unanswered requests prepare or close on the server.
func (ex *exchange) outstandingServerNames() (names []string) {
	for _, e := range ex.pipeline.Outstanding() {
		if e.ServerName != "" {
			names = append(names, e.ServerName)
		}
	}
	return names
}

// markBatchAnswered records that a batch is answered, although its reply may not have reached the
// client yet. Later batches remain retryable. end is the input offset at which the batch ends.
func (ex *exchange) markBatchAnswered(end int) {
	ex.pipeline.ForgetCompleted()
	ex.leasing.firstRead = false
	ex.current.earlyReplyIn = max(0, ex.current.earlyReplyIn-1)
	if !ex.retry.mode.perBatch() || ex.session.Tx.Tied() {
		ex.retry.disable()
		return
	}
	ex.input.DiscardTo(end)
	ex.output.Settle()
	ex.retry.mode = retryEachRead
}

// resendBatch rewinds the input, so that the current batch and all later ones are encoded again for
// another server connection. The client has seen none of their replies, and the buffered ones are
// discarded.
func (ex *exchange) resendBatch() {
	ex.output.DiscardUnsettled()
	ex.ahead.clearFacts()
	ex.input.Rewind()
	ex.retry.mode = retryNever
	ex.pipeline.UndoBatch(&ex.session.Session, ex.session.server)
	ex.pipeline.Abandon(false)
	ex.pipeline.EndSplit(false)
	ex.current.failed, ex.current.earlyReplyIn, ex.current.commits = false, 0, commitSigns{}
	ex.current.begun, ex.blockChange.Begin = false, nil
}
