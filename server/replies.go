package server

import (
	"cmp"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sqlparse"
)

// mayStream reports whether a reply can be forwarded before all of it has arrived, because pgherd need not
// store, hide or change it.
func (u *exchange) mayStream(typ byte) bool {
	if !message.IsStreamable(typ) || u.read.Filling() || !u.pipeline.Visible() {
		return false
	}
	return u.pipeline.Empty() || u.pidColumns() == nil
}

// scanReplies processes the messages read from the server. It checks each against the outstanding
// requests, and then forwards or hides it. Forwarded messages stay contiguous in the buffer, so that
// flush can write them at once.
func (u *exchange) scanReplies() error {
	for {
		if u.output.Streaming() {
			if !u.output.AdvanceLargeFrame() {
				return nil
			}
			continue
		}
		b := u.output.Unscanned()
		typ, size := wire.Peek(b)
		switch {
		case size < 0:
			return pgerr.Desync("invalid message length")
		case size == 0:
			return nil
		case !u.pipeline.Empty() && u.pipeline.First().Request.IsLocal():
			u.emitLocal()
			continue
		case size > len(b) && (u.mayStream(typ) || size > maxBufferedSize(typ)):
			if err := u.startLargeReply(typ, size); err != nil {
				return err
			}
			continue
		case size > len(b):
			u.output.Reserve(size)
			return nil
		}
		if err := u.onFrame(typ, b[:size]); err != nil {
			return err
		}
		if u.session.server == nil {
			return nil
		}
	}
}

// maxBufferedSize returns the largest message of this type that is buffered whole. An error must always
// be buffered, because it decides the outcome of the batch, and it may quote a value of any size.
func maxBufferedSize(typ byte) int {
	if typ == wire.ErrorResponse {
		return stream.MaxErrorFrame
	}
	return stream.MaxBufferedFrame
}

func (u *exchange) startLargeReply(typ byte, size int) error {
	if typ == wire.ErrorResponse || typ == wire.ReadyForQuery {
		return pgerr.Desync("ErrorResponse or ReadyForQuery message is too large")
	}
	if u.pipeline.Empty() || u.pipeline.First().Visibility != pipeline.Shown {
		return pgerr.Desync("large message that the client did not request")
	}
	if _, ok := pipeline.Match(u.pipeline.First().Request, typ); !ok && typ != wire.NoticeResponse {
		return pgerr.Desync("message " + string(rune(typ)) + " out of order")
	}
	u.markReplyVisible()
	u.read.Abandon()
	u.output.StreamFrame(size)
	return nil
}

// onFrame handles one complete message from the server.
func (u *exchange) onFrame(typ byte, frame []byte) error {
	if u.read.Recording() {
		u.recordForCache(typ, frame)
	}
	switch typ {
	case wire.NotificationResponse: // Notifications are for the client, even during pgherd's own requests.
		u.output.ConsumeFrame(frame, u.session.inbox.Intercept(frame, u.session.server.PID, u.session.pid))
		return nil
	case wire.NoticeResponse:
		return u.onNotice(frame)
	case wire.ParameterStatus: // The client is told at the next ReadyForQuery; see reportParameters.
		u.output.ConsumeFrame(frame, false)
		return u.session.server.RecordParameter(frame[wire.HeaderLen:])
	case wire.ErrorResponse:
		return u.onError(frame)
	case wire.ReadyForQuery:
		return u.onReady(frame)
	}
	if u.pipeline.Empty() {
		return pgerr.Desync("message " + string(rune(typ)) + " without a request")
	}
	request, visibility := u.pipeline.First().Request, u.pipeline.First().Visibility
	done, ok := pipeline.Match(request, typ)
	if !ok && !(visibility != pipeline.Shown && request.EndsWithReady() && message.IsProgressReply(typ)) {
		return pgerr.Desync("message " + string(rune(typ)) + " out of order")
	}
	switch {
	case typ == wire.CopyInResponse:
		u.pipeline.BeginCopyIn()
	case typ == wire.CommandComplete:
		u.pipeline.EndCopyIn()
		u.pipeline.First().Completed++
		u.current.signals = signalOutcome{}
		if visibility == pipeline.Shown {
			tag, _, _ := wire.CString(frame[wire.HeaderLen:])
			u.meter.CountRows(tag)
			u.noteCommandTag(tag)
			if e := u.pipeline.CurrentEffects(); e.NeedsTags() && u.session.OnTag(string(tag), e, u.session.server) {
				u.session.updateRouting()
			}
		}
	case request == pipeline.DescribeStatement:
		if err := u.onDescribeReply(typ, frame); err != nil || u.session.server == nil {
			return err
		}
	case typ == wire.DataRow && request == pipeline.StateQuery:
		u.stateQuery.AddRow(frame)
	case typ == wire.DataRow && request == pipeline.Position:
		u.position.answer = parsePositionRow(frame)
	case typ == wire.DataRow && visibility == pipeline.Shown:
		if f := u.pipeline.First().Facts; f != nil && f.Advisory != sqlparse.AdvisoryNone {
			u.session.CountLock(f.Advisory, frame, u.session.server)
		}
		if columns := u.pidColumns(); columns != nil {
			u.forwardCorrectedRow(frame, columns)
			return nil
		}
	}
	delayed := typ == wire.CommandComplete && u.pipeline.First().AsQuery && u.session.Tx.Status() == wire.TxIdle && u.pipeline.CurrentEffects().MayCommit()
	if delayed {
		u.current.delayedTag = slices.Clone(frame)
	}
	u.output.ConsumeFrame(frame, visibility == pipeline.Shown && !delayed)
	if done {
		if request == pipeline.SyncRecount {
			u.pipeline.EndRecount()
		}
		if request == pipeline.Execute && visibility == pipeline.Shown {
			u.recordStatement(u.pipeline.First(), false)
		}
		u.popReply()
		u.emitLocal()
	}
	return nil
}

// onNotice forwards a notice. A warning that the backend is about to exit is handled as a lost
// connection instead, and the client sees only the consequences, if any.
func (u *exchange) onNotice(frame []byte) error {
	e := wire.ParseError(frame[wire.HeaderLen:])
	if e.Routine == pgerr.Quickdie {
		return u.handleConnLost(e)
	}
	if w := u.session.timers; w != nil && w.queryState == canceled && e.Routine == "SyncRepWaitForLSN" {
		// PostgreSQL goes on to report success. Only the end of the session keeps that from the client.
		u.output.DropUnscanned()
		u.session.dropServer()
		return pgerr.CommitUnconfirmed()
	}
	if pgerr.ClassifyRefusal(e) == pgerr.RefusedNodeFault && u.refusedByStandby(e) { // A wrong checksum is reported ahead of its error.
		u.current.earlyReplyIn = max(u.current.earlyReplyIn, 1)
	}
	u.noteOutcome()
	u.output.ConsumeFrame(frame, !u.deliverSignal(e) && (u.pipeline.Visible() || u.pipeline.First().Visibility == pipeline.ErrorsOnly))
	return nil
}

// emitLocalIfSafe is emitLocal for when the server has not started to answer the batch. It holds back
// the local replies of a retryable read, so that the client sees nothing of that batch yet. A Query
// that pgherd answers entirely by itself is not held back.
func (u *exchange) emitLocalIfSafe() {
	if q := &u.pipeline; !u.retry.readOnly() || (!q.Empty() && q.First().Request == pipeline.LocalQuery) {
		u.emitLocal()
	}
}

// emitLocal writes the replies at the head of the queue that pgherd generates itself.
func (u *exchange) emitLocal() {
	for !u.pipeline.Empty() {
		var typ byte
		switch u.pipeline.First().Request {
		case pipeline.LocalParse:
			typ = wire.ParseComplete
		case pipeline.LocalClose:
			typ = wire.CloseComplete
		case pipeline.LocalBind, pipeline.LocalDescribe, pipeline.LocalDescribeStatement, pipeline.LocalExecute, pipeline.LocalQuery, pipeline.LocalError:
			u.output.MoveScannedToLocal()
			e := *u.pipeline.First()
			u.writeLocalReply(&e)
			u.popReply()
			if e.Request == pipeline.LocalQuery {
				u.markBatchAnswered(e.Local.End)
			}
			continue
		case pipeline.CopyEnd: // No COPY was in progress.
			u.popReply()
			continue
		default:
			return
		}
		u.output.MoveScannedToLocal()
		u.output.AddFrame(typ, "")
		u.popReply()
	}
}

// onError handles an ErrorResponse. The error may mean that the connection is lost or that the batch
// must be retried; otherwise it is the reply to the current request.
func (u *exchange) onError(frame []byte) error {
	e := wire.ParseError(frame[wire.HeaderLen:])
	u.session.worker.stats.CountNodeError(u.session.server.Node(), e)
	if pgerr.IsConnFatal(e) {
		return u.handleConnLost(e)
	}
	if !u.pipeline.Empty() && u.pipeline.First().Request == pipeline.Position {
		u.onPositionError(frame, e)
		return nil
	}
	u.pipeline.CurrentEffects().NoteError(e)
	u.noteReadOnlyError(e)
	u.recordReadError(e)
	switch {
	case u.pipeline.Empty():
		return pgerr.Desync("ErrorResponse without a request")
	case u.pipeline.First().Repeats:
		return u.onRepeatFailed(e)
	case u.pipeline.First().Request == pipeline.Begin, u.pipeline.First().Request == pipeline.Reset:
		if u.retry.possible() { // The deferred BEGIN or the reset failed, so the server does not run the batch.
			u.retry, u.fallback.verbatim = max(u.retry, retryUnsent), true
		}
		return u.handleConnLost(e)
	case e.Code == sqlstate.QueryCanceled && u.pipeline.OwnBatchFirst() && u.pipeline.First().Visibility == pipeline.Hidden:
		// A timeout or a signal on the node has hit pgherd's statement. The client's batch may be running
		// with the wrong settings, so it is stopped, and its result is not used.
		u.session.cluster.pools.Cancel(u.session.server)
		return u.handleConnLost(e)
	case u.overtakenByMigration(e):
		u.retryFailedBatch()
		u.described.returns = true
	case u.statementVanished(e), u.needsFreshConn(e):
		u.dropServerAndRetry()
	case u.rejectsRewrite(e):
		u.retryFailedBatch()
	case u.refusedByStandby(e):
		u.retryOnPrimary(e)
	default:
		return u.onRequestFailed(frame, e)
	}
	return nil
}

// onRequestFailed treats an error as the reply to the current request. It also drops the requests that
// the server skips as a result, up to the next Sync.
func (u *exchange) onRequestFailed(frame []byte, e *wire.Error) error {
	request, visibility := u.pipeline.First().Request, u.pipeline.First().Visibility
	if pgerr.MissedSequenceValue(e) {
		u.session.OnServer.RecordSequenceCall(u.session.server.Pool())
	}
	switch {
	case request == pipeline.StateQuery:
		u.stateQuery.Fail()
	case visibility == pipeline.Hidden && request == pipeline.Query:
		return pgerr.Desync("the server rejected the session's settings: " + e.Message)
	case visibility == pipeline.Silent && e.Code == sqlstate.InFailedTransaction:
		// The client's query may end that transaction and go on, although a hidden DISCARD has not run.
		u.session.server.Plans.Invalidate()
		u.pipeline.CurrentEffects().UndoDiscardSequences()
	case visibility == pipeline.Silent: // Keep the error, because it explains why a later request will fail.
		u.current.replacementErr = e
	default:
		u.current.failed = true
		u.noteOutcome()
		u.pipeline.FailCopyIn()
		u.chooseReplacementError(e)
	}
	if visibility != pipeline.Silent && u.current.replacementErr == nil {
		u.session.countError(e)
	}
	u.forwardError(frame, visibility != pipeline.Silent)
	if request != pipeline.StateQuery && visibility != pipeline.Silent {
		u.recordStatement(u.pipeline.First(), true)
	}
	if !request.EndsWithReady() {
		u.pipeline.UndoSkipped(&u.session.Session, u.session.server)
		if u.pipeline.Skipping() {
			u.ahead.clearFacts() // The rest of the batch is dropped.
		}
	}
	if visibility == pipeline.Shown {
		u.pipeline.BeginRecount()
	}
	return nil
}

// chooseReplacementError picks a more informative error to send instead of the server's, if there is
// one; see forwardError.
func (u *exchange) chooseReplacementError(e *wire.Error) {
	replacement := u.pipeline.First().ReplacementErr
	switch timeoutErr := u.queryTimeoutError(e); {
	case timeoutErr != nil:
		u.current.replacementErr = timeoutErr
	case replacement != nil:
		u.current.replacementErr = replacement
	case u.current.replacementErr == nil:
		u.current.replacementErr = cmp.Or(u.withStandbyHint(e), u.pipeline.WithClientName(e), u.withDatabaseInUseHint(e), u.pipeline.WithoutPosition(e))
	}
}

// onReady handles ReadyForQuery, which ends a batch.
func (u *exchange) onReady(frame []byte) error {
	status, err := wire.ParseReady(frame)
	if err != nil || u.pipeline.Empty() {
		return pgerr.Desync("ReadyForQuery without a request")
	}
	request, visibility := u.pipeline.First().Request, u.pipeline.First().Visibility
	if request == pipeline.SyncRecount {
		u.output.ConsumeFrame(frame, false)
		return u.onRecountReady(status)
	}
	if !request.EndsWithReady() {
		return pgerr.Desync("ReadyForQuery out of order")
	}
	midBatch := u.pipeline.First().MidBatch
	if request == pipeline.Query && visibility == pipeline.Shown && !u.current.failed {
		u.recordStatement(u.pipeline.First(), false)
	}
	u.pipeline.Pop()
	if request == pipeline.Position {
		u.output.ConsumeFrame(frame, false)
		return u.onPositionReady()
	}
	visible := request == pipeline.Restore || (visibility == pipeline.Shown && !u.restoreStartupSettings() && !(midBatch && u.commitAfterMidBatchQuery(status)))
	if visible {
		u.forwardDelayedTag()
		u.reportParameters()
	}
	u.output.ConsumeFrame(frame, visible && !u.endsFirstPart() && !u.withholdReady(status))
	if !visible {
		if request == pipeline.StateQuery {
			if s := u.session; s.ApplyStateQuery(u.stateQuery, s.server, s.worker.parser) {
				s.updateRouting()
			}
			u.stateQuery = state.QueryResult{}
		}
		u.emitLocalIfSafe()
		return nil
	}
	return u.completeBatch(status)
}

// completeBatch applies the effects of a batch whose ReadyForQuery has arrived.
func (u *exchange) completeBatch(status wire.TxStatus) error {
	done := u.pipeline.CompleteBatch()
	u.read.Reset()
	s := u.session
	if !u.slots.Empty() {
		u.slots.BatchAnswered()
	}
	if status == wire.TxIdle && !u.current.failed && s.Tx.Status() != wire.TxFailed {
		s.group.CountSuccess(s.Tx.Wrote() || done.MayCommit())
	}
	u.applyEffects(&done, status)
	u.confirmRefusal()
	u.noteBackendState(&done, u.current.failed, status)
	u.current.failed, u.current.replacementErr = false, nil
	u.updateBlock(status, &done)
	s.Tx.Advance(status, done.MayCommit())
	u.markBatchAnswered(done.End())
	s.recordReady(status)
	u.recordAnswer(status)
	u.awaitCommitPosition()
	if u.current.commits.committed || !s.Tx.Tied() || s.leasedNode.role != cluster.Primary {
		u.recordObservation(s.Tx.Wrote())
	}
	u.current.commits = commitSigns{}
	if status != wire.TxIdle && s.inStatementMode() {
		return pgerr.TransactionBlock()
	}
	if status == wire.TxIdle {
		s.Tx.ForgetWrites() // recordObservation has recorded the write, so later reads will see it.
	}
	u.emitLocalIfSafe()
	return nil
}

// popReply removes the completed request from the queue. It keeps the request for an undo if the batch
// can still be retried.
func (u *exchange) popReply() {
	u.recordParsed(u.pipeline.First())
	u.pipeline.Complete(u.retry.possible())
}
