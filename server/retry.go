package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/stream"
)

// canRetry reports whether the current batch can be sent again on another server connection.
func (u *exchange) canRetry() bool {
	return u.retry.possible() && u.session.Unpinned() && !u.session.InSessionMode()
}

// dropServerAndRetry closes the server connection in the middle of a batch, and arranges for the batch
// to be encoded again.
func (u *exchange) dropServerAndRetry() {
	u.session.dropServer()
	u.request, u.sent = u.request[:0], 0
	u.resendBatch()
}

// retryFailedBatch is dropServerAndRetry for a batch that has just failed. If the failure left no state
// on the server connection, the connection returns to its pool instead of being closed.
func (u *exchange) retryFailedBatch() {
	u.retryElsewhere(u.leavesNoTrace() && u.rollBack(resetTimeout))
}

// retryElsewhere gives up the server connection, and arranges for the batch to be encoded again. reusable is the result
// of rollBack, and closed has the arguments of closeOnServer.
func (u *exchange) retryElsewhere(reusable bool, closed ...string) {
	if !reusable {
		u.dropServerAndRetry()
		return
	}
	u.pipeline.UndoAll(&u.session.Session, u.session.server)
	for _, name := range closed {
		u.session.server.Statements.Remove(name)
	}
	u.pipeline.PopAll()
	u.noteBackendState(u.pipeline.CurrentEffects(), true, wire.TxIdle)
	u.progress.sequenceDeadline = time.Time{}
	u.returnToPool()
	u.resendBatch()
}

// leavesNoTrace reports whether the server has received all of the batch and nothing else, and the batch changes no
// session state.
func (u *exchange) leavesNoTrace() bool {
	whole := (u.pipeline.HoldsOneBatch() || u.described.open) && len(u.request) == 0 && u.input.FrameRemaining() == 0 && u.position.on == nil
	return whole && u.pipeline.CurrentEffects().LeavesNoState() && !u.session.OnServer.Listens()
}

// rollBack reads the remaining replies of the batch and ends its transaction. It reports whether
// the connection is idle afterwards.
func (u *exchange) rollBack(timeout time.Duration) bool {
	u.output.MoveScannedToLocal()
	var rest []byte
	if u.described.open {
		rest = wire.AppendFrame(nil, wire.Sync, "")
	}
	status, err := u.roundTrip(rest, timeout, nil)
	if !pgerr.IsConnFatal(err) && status != wire.TxIdle {
		status, err = u.roundTrip(wire.AppendQuery(nil, "ROLLBACK"), resetTimeout, nil)
	}
	return !pgerr.IsConnFatal(err) && status == wire.TxIdle && len(u.output.Unscanned()) == 0
}

// outstandingServerNames returns the statements that the unanswered requests prepare or close on the server.
func (u *exchange) outstandingServerNames() (names []string) {
	for _, e := range u.pipeline.Outstanding() {
		if e.ServerName != "" {
			names = append(names, e.ServerName)
		}
	}
	return names
}

// closeOnServer closes statements that may or may not exist after rollBack has discarded their replies. It reports whether
// the connection is idle afterwards.
func (u *exchange) closeOnServer(names []string) bool {
	if len(names) == 0 {
		return true
	}
	var request []byte
	for _, name := range names {
		request = message.AppendForStatement(request, wire.Close, name)
	}
	_, err := u.roundTrip(wire.AppendFrame(request, wire.Sync, ""), resetTimeout, nil)
	return err == nil && len(u.output.Unscanned()) == 0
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
func (u *exchange) consumeInput(n int) {
	u.input.Consume(n)
	if u.retry == retryNever || (u.retry == retryIfRejected && u.input.Consumed() > stream.BufferSize/2) {
		u.disableRetry()
	}
}

// disableRetry gives up retrying the batch and discards the consumed input.
func (u *exchange) disableRetry() {
	u.retry = retryNever
	u.input.DiscardTo(u.input.Offset())
}

// markReplyVisible records that the client is about to see part of the current batch's reply, so the
// batch can no longer be retried.
func (u *exchange) markReplyVisible() {
	u.pipeline.ForgetCompleted()
	if u.retry.perBatch() {
		u.retry = retryFollowing
		return
	}
	u.disableRetry()
}

// markBatchAnswered records that a batch is answered, although its reply may not have reached the
// client yet. Later batches remain retryable. end is the input offset at which the batch ends.
func (u *exchange) markBatchAnswered(end int) {
	u.pipeline.ForgetCompleted()
	u.leasing.firstRead = false
	u.current.earlyReplyIn = max(0, u.current.earlyReplyIn-1)
	if !u.retry.perBatch() || u.session.Tx.Tied() {
		u.disableRetry()
		return
	}
	u.input.DiscardTo(end)
	u.output.Settle()
	u.retry = retryEachRead
}

// resendBatch rewinds the input, so that the current batch and all later ones are encoded again for
// another server connection. The client has seen none of their replies, and the buffered ones are
// discarded.
func (u *exchange) resendBatch() {
	u.output.DiscardUnsettled()
	u.ahead.clearFacts()
	u.input.Rewind()
	u.retry = retryNever
	u.pipeline.UndoBatch(&u.session.Session, u.session.server)
	u.pipeline.Abandon(false)
	u.pipeline.EndSplit(false)
	u.current.failed, u.current.earlyReplyIn, u.current.commits = false, 0, commitSigns{}
	u.blockChange.Begin = nil
}
