package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/stream"
)

// canRetry reports whether the current batch can be sent again on another server connection.
func (ex *exchange) canRetry() bool {
	return ex.retry.possible() && ex.session.Unpinned() && !ex.session.InSessionMode()
}

// mayRetry asks routing.RetryBudget whether a batch that could be sent again gets another attempt. If the caller takes
// the batch back regardless, leaseServer answers it with err.
func (ex *exchange) mayRetry(fault routing.Fault, err *wire.Error) bool {
	return ex.fallback.retries.allow(ex.session, ex.failureOf(fault, err))
}

// retryOnOtherConn closes a server connection whose state has made the batch fail, if the batch may run again.
func (ex *exchange) retryOnOtherConn(err *wire.Error) bool {
	f := ex.failureOf(routing.ConnectionUnusable, err)
	f.Leftover = ex.fallback.retries.noteLoss(ex.session.server) // The whole pool may have that state.
	if !ex.fallback.retries.allow(ex.session, f) {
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
	ex.noteBackendState(ex.pipeline.CurrentEffects(), true, wire.TxIdle)
	ex.progress.sequenceDeadline = time.Time{}
	ex.returnToPool()
	ex.resendBatch()
}

// leavesNoTrace reports whether the server has received all of the batch and nothing else, and the batch changes no
// session state.
func (ex *exchange) leavesNoTrace() bool {
	whole := (ex.pipeline.HoldsOneBatch() || ex.described.open) && ex.request.empty() && ex.input.FrameRemaining() == 0 && ex.position.on == nil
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

// retryMode says whether the current batch can be sent again on another server connection.
type retryMode int

const (
	retryNever      retryMode = iota // no: the client has seen part of the reply, or the batch's bytes were discarded
	retryFollowing                   // no, but the batches after it are kept and are read-only
	retryIfRejected                  // only if the server rejects the batch, because part of it was sent
	retryUnsent                      // yes: nothing was sent yet
	retryRead                        // yes: the batch is read-only
	retryEachRead                    // yes, and so can each later batch, which is read-only too
)

// safeAfterLoss reports whether the batch can be retried without knowing what the server did with the
// bytes that it received.
func (r retryMode) safeAfterLoss() bool { return r >= retryUnsent }

// possible reports whether the whole batch is still buffered and the client has seen none of its
// replies.
func (r retryMode) possible() bool { return r >= retryIfRejected }

func (r retryMode) readOnly() bool { return r >= retryRead }

// perBatch reports whether each pipelined batch stays buffered until it is answered.
func (r retryMode) perBatch() bool { return r == retryEachRead || r == retryFollowing }

// consumeInput marks n bytes of input as encoded. They stay buffered for as long as a retry may need
// them.
func (ex *exchange) consumeInput(n int) {
	ex.input.Consume(n)
	if ex.retry == retryNever || (ex.retry == retryIfRejected && ex.input.Consumed() > stream.BufferSize/2) {
		ex.disableRetry()
	}
}

// disableRetry gives up retrying the batch and discards the consumed input.
func (ex *exchange) disableRetry() {
	ex.retry = retryNever
	ex.input.DiscardTo(ex.input.Offset())
}

// markReplyVisible records that the client is about to see part of the current batch's reply, so the
// batch can no longer be retried.
func (ex *exchange) markReplyVisible() {
	ex.pipeline.ForgetCompleted()
	if ex.retry.perBatch() {
		ex.retry = retryFollowing
		return
	}
	ex.disableRetry()
}

// markBatchAnswered records that a batch is answered, although its reply may not have reached the
// client yet. Later batches remain retryable. end is the input offset at which the batch ends.
func (ex *exchange) markBatchAnswered(end int) {
	ex.pipeline.ForgetCompleted()
	ex.leasing.firstRead = false
	ex.current.earlyReplyIn = max(0, ex.current.earlyReplyIn-1)
	if !ex.retry.perBatch() || ex.session.Tx.Tied() {
		ex.disableRetry()
		return
	}
	ex.input.DiscardTo(end)
	ex.output.Settle()
	ex.retry = retryEachRead
}

// resendBatch rewinds the input, so that the current batch and all later ones are encoded again for
// another server connection. The client has seen none of their replies, and the buffered ones are
// discarded.
func (ex *exchange) resendBatch() {
	ex.output.DiscardUnsettled()
	ex.ahead.clearFacts()
	ex.input.Rewind()
	ex.retry = retryNever
	ex.pipeline.UndoBatch(&ex.session.Session, ex.session.server)
	ex.pipeline.Abandon(false)
	ex.pipeline.EndSplit(false)
	ex.current.failed, ex.current.earlyReplyIn, ex.current.commits = false, 0, commitSigns{}
	ex.current.begun, ex.blockChange.Begin = false, nil
}
