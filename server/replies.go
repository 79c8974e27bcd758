package server

import (
	"cmp"
	"time"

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
func (ex *exchange) mayStream(typ byte) bool {
	if !message.IsStreamable(typ) || ex.read.Filling() || !ex.pipeline.Visible() {
		return false
	}
	return ex.pipeline.Empty() || ex.pidColumns() == nil
}

// scanReplies processes the messages read from the server. It checks each against the outstanding
// requests, and then forwards or hides it. Forwarded messages stay contiguous in the buffer, so that
// flush can write them at once.
func (ex *exchange) scanReplies() error {
	for {
		if ex.output.Streaming() {
			if !ex.output.AdvanceLargeFrame() {
				return nil
			}
			continue
		}
		b := ex.output.Unscanned()
		typ, size := wire.Peek(b)
		switch {
		case size < 0:
			return pgerr.Desync("invalid message length")
		case size == 0:
			return nil
		case !ex.pipeline.Empty() && ex.pipeline.First().Request.IsLocal():
			ex.emitLocal()
			continue
		case size > len(b) && (ex.mayStream(typ) || size > maxBufferedSize(typ)):
			if err := ex.startLargeReply(typ, size); err != nil {
				return err
			}
			continue
		case size > len(b):
			ex.output.Reserve(size)
			return nil
		}
		if err := ex.onFrame(typ, b[:size]); err != nil {
			return err
		}
		if ex.session.server == nil {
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

func (ex *exchange) startLargeReply(typ byte, size int) error {
	if typ == wire.ErrorResponse || typ == wire.ReadyForQuery {
		return pgerr.Desync("ErrorResponse or ReadyForQuery message is too large")
	}
	if ex.pipeline.Empty() || ex.pipeline.First().Visibility != pipeline.Shown {
		return pgerr.Desync("large message that the client did not request")
	}
	if _, ok := pipeline.Match(ex.pipeline.First().Request, typ); !ok && typ != wire.NoticeResponse {
		return pgerr.Desync("message " + string(rune(typ)) + " out of order")
	}
	ex.retry.markReplyVisible()
	ex.read.Abandon()
	ex.output.StreamFrame(size)
	return nil
}

// onFrame handles one complete message from the server.
func (ex *exchange) onFrame(typ byte, frame []byte) error {
	if ex.read.Recording() {
		ex.recordForCache(typ, frame)
	}
	switch typ {
	case wire.NotificationResponse: // Notifications are for the client, even during pgherd's own requests.
		ex.session.cluster.noteNotification(ex.task)
		ex.progress.yielded = true
		ex.output.ConsumeFrame(frame, ex.session.inbox.Intercept(frame, ex.session.server.PID, ex.session.pid))
		return nil
	case wire.NoticeResponse:
		return ex.onNotice(frame)
	case wire.ParameterStatus: // The client is told at the next ReadyForQuery; see reportParameters.
		ex.output.ConsumeFrame(frame, false)
		return ex.session.server.RecordParameter(frame[wire.HeaderLen:])
	case wire.ErrorResponse:
		return ex.onError(frame)
	case wire.ReadyForQuery:
		return ex.onReady(frame)
	}
	if ex.pipeline.Empty() {
		return pgerr.Desync("message " + string(rune(typ)) + " without a request")
	}
	request, visibility := ex.pipeline.First().Request, ex.pipeline.First().Visibility
	done, ok := pipeline.Match(request, typ)
	if !ok && !(visibility != pipeline.Shown && request.EndsWithReady() && message.IsProgressReply(typ)) {
		return pgerr.Desync("message " + string(rune(typ)) + " out of order")
	}
	if typ == wire.CommandComplete {
		if inserted := ex.pipeline.First().CompleteInsertion(); inserted {
			ex.output.ConsumeFrame(frame, false)
			return nil
		}
	}
	ex.current.begun = ex.current.begun || visibility == pipeline.Shown
	switch {
	case typ == wire.CopyInResponse:
		ex.pipeline.BeginCopyIn()
	case typ == wire.CommandComplete:
		ex.pipeline.EndCopyIn()
		ex.pipeline.First().Completed++
		ex.current.signals = signalOutcome{}
		if visibility == pipeline.Shown {
			tag, _, _ := wire.CString(frame[wire.HeaderLen:])
			ex.meter.CountRows(tag)
			ex.noteCommandTag(tag)
			ex.applyCommandTag(tag)
		}
	case request == pipeline.DescribeStatement:
		if err := ex.onDescribeReply(typ, frame); err != nil || ex.session.server == nil {
			return err
		}
	case typ == wire.DataRow && request == pipeline.StateQuery:
		ex.stateQuery.AddRow(frame)
	case typ == wire.DataRow && request == pipeline.Position:
		ex.positions.query.answer = parsePositionRow(frame)
	case typ == wire.DataRow && visibility == pipeline.Shown:
		ex.applyRow(frame)
		if columns := ex.pidColumns(); columns != nil {
			ex.forwardCorrectedRow(frame, columns)
			return nil
		}
	}
	ex.output.ConsumeFrame(frame, visibility == pipeline.Shown)
	if done {
		if request == pipeline.SyncRecount {
			ex.pipeline.EndRecount()
		}
		if request == pipeline.Execute && visibility == pipeline.Shown {
			ex.recordStatement(ex.pipeline.First(), false)
		}
		ex.popReply()
		ex.emitLocal()
	}
	return nil
}

// onNotice forwards a notice. A warning that the backend is about to exit is handled as a lost
// connection instead, and the client sees only the consequences, if any.
func (ex *exchange) onNotice(frame []byte) error {
	e := wire.ParseError(frame[wire.HeaderLen:])
	if e.Routine == pgerr.Quickdie {
		return ex.handleConnLost(e)
	}
	if w := ex.session.timers; w != nil && w.queryState == canceled && e.Routine == "SyncRepWaitForLSN" {
		// PostgreSQL goes on to report success. Only the end of the session keeps that from the client.
		ex.output.DropUnscanned()
		ex.session.dropServer()
		return pgerr.CommitUnconfirmed()
	}
	if pgerr.ClassifyRefusal(e) == pgerr.RefusedNodeFault && ex.refusedByStandby(e) {
		// A wrong checksum is reported ahead of its error.
		ex.current.earlyReplyIn = max(ex.current.earlyReplyIn, 1)
	}
	if ex.awaitsSyntaxCheck() { // The parser repeats its notices when the Query runs.
		ex.output.ConsumeFrame(frame, false)
		return nil
	}
	ex.current.commits.noteOutcome(ex.session.Tx.Status())
	ex.output.ConsumeFrame(frame,
		!ex.deliverSignal(e) && (ex.pipeline.Visible() || ex.pipeline.First().Visibility == pipeline.ErrorsOnly))
	return nil
}

// emitLocalIfSafe is emitLocal for when the server has not started to answer the batch. It holds back
// the local replies of a retryable read, so that the client sees nothing of that batch yet. A Query
// that pgherd answers entirely by itself is not held back.
func (ex *exchange) emitLocalIfSafe() {
	if q := &ex.pipeline; !ex.retry.mode.readOnly() || (!q.Empty() && q.First().Request == pipeline.LocalQuery) {
		ex.emitLocal()
	}
}

// emitLocal writes the replies at the head of the queue that pgherd generates itself.
func (ex *exchange) emitLocal() {
	for !ex.pipeline.Empty() {
		var typ byte
		switch ex.pipeline.First().Request {
		case pipeline.LocalParse:
			typ = wire.ParseComplete
		case pipeline.LocalClose:
			typ = wire.CloseComplete
		case pipeline.LocalBind, pipeline.LocalDescribe, pipeline.LocalDescribeStatement, pipeline.LocalExecute,
			pipeline.LocalQuery, pipeline.LocalError:
			ex.output.MoveScannedToLocal()
			e := *ex.pipeline.First()
			ex.writeLocalReply(&e)
			ex.popReply()
			if e.Request == pipeline.LocalQuery {
				ex.markBatchAnswered(e.Local.End)
			}
			continue
		case pipeline.CopyEnd: // No COPY was in progress.
			ex.popReply()
			continue
		default:
			return
		}
		ex.output.MoveScannedToLocal()
		ex.output.AddFrame(typ, "")
		ex.popReply()
	}
}

// onError handles an ErrorResponse. The error may mean that the connection is lost or that the batch
// must be retried; otherwise it is the reply to the current request.
func (ex *exchange) onError(frame []byte) error {
	e := wire.ParseError(frame[wire.HeaderLen:])
	if ex.awaitsSyntaxCheck() && provesValidSyntax(e) {
		ex.onSyntaxValid(frame, e)
		return nil
	}
	ex.session.worker.stats.CountNodeError(ex.session.server.Node(), e)
	if pgerr.IsConnFatal(e) {
		return ex.handleConnLost(e)
	}
	if ex.awaitsSyntaxCheck() {
		return ex.onSyntaxCheckError(frame, e)
	}
	if !ex.pipeline.Empty() && ex.pipeline.First().Request == pipeline.Position {
		ex.positions.onError(e)
		ex.output.ConsumeFrame(frame, false)
		return nil
	}
	ex.pipeline.CurrentEffects().NoteError(e)
	ex.noteReadOnlyError(e)
	ex.recordReadError(e)
	switch {
	case ex.pipeline.Empty():
		return pgerr.Desync("ErrorResponse without a request")
	case ex.pipeline.First().Repeats:
		return ex.onRepeatFailed(e)
	case ex.pipeline.First().Request == pipeline.Begin, ex.pipeline.First().Request == pipeline.Reset:
		if ex.retry.mode.possible() { // The deferred BEGIN or the reset failed, so the server does not run the batch.
			ex.retry.mode, ex.fallback.verbatim = max(ex.retry.mode, retryUnsent), true
		}
		return ex.handleConnLost(e)
	case e.Code == sqlstate.QueryCanceled && ex.pipeline.OwnBatchFirst() &&
		ex.pipeline.First().Visibility == pipeline.Hidden:
		// A timeout or a signal on the node has hit pgherd's statement. The client's batch may be running
		// with the wrong settings, so it is stopped, and its result is not used.
		ex.session.cluster.pools.Cancel(ex.session.server)
		return ex.handleConnLost(e)
	}
	retried := ex.retryAfterError(e)
	if retried {
		return nil
	}
	return ex.onRequestFailed(frame, e)
}

// onRequestFailed treats an error as the reply to the current request. It also drops the requests that
// the server skips as a result, up to the next Sync.
func (ex *exchange) onRequestFailed(frame []byte, e *wire.Error) error {
	request, visibility := ex.pipeline.First().Request, ex.pipeline.First().Visibility
	if pgerr.MissedSequenceValue(e) {
		ex.session.OnServer.RecordSequenceCall(ex.session.server.Pool())
	}
	switch {
	case request == pipeline.StateQuery:
		ex.stateQuery.Fail()
	case visibility == pipeline.Hidden && request == pipeline.Query:
		return pgerr.Desync("the server rejected the session's settings: " + e.Message)
	case visibility == pipeline.Silent && e.Code == sqlstate.InFailedTransaction:
		// The client's query may end that transaction and go on, although a hidden DISCARD has not run.
		ex.session.server.Plans.Invalidate()
		ex.pipeline.CurrentEffects().UndoDiscardSequences()
	case visibility == pipeline.Silent: // Keep the error, because it explains why a later request will fail.
		ex.current.replacementErr = e
	default:
		ex.current.failed = true
		ex.current.commits.noteOutcome(ex.session.Tx.Status())
		ex.pipeline.FailCopyIn()
		ex.chooseReplacementError(e)
		if kind := pgerr.ClassifyRefusal(e); ex.session.onStandby() && (kind == pgerr.RefusedConflict || kind == pgerr.RefusedNodeFault) {
			ex.pipeline.CurrentEffects().NoteOwnError(e)
		}
	}
	if visibility != pipeline.Silent && ex.current.replacementErr == nil {
		ex.session.countError(e)
	}
	ex.forwardError(frame, visibility != pipeline.Silent)
	if request != pipeline.StateQuery && visibility != pipeline.Silent {
		ex.recordStatement(ex.pipeline.First(), true)
	}
	if !request.EndsWithReady() {
		preparesQuery, split := ex.pipeline.First().PreparesQuery, ex.pipeline.Split()
		ex.pipeline.UndoSkipped(&ex.session.Session, ex.session.server)
		if ex.pipeline.Skipping() {
			ex.ahead.clearFacts() // The rest of the batch is dropped.
		}
		if preparesQuery && ex.pipeline.Skipping() {
			return ex.endSkippedQuery(split)
		}
	}
	if visibility == pipeline.Shown {
		ex.pipeline.BeginRecount()
	}
	return nil
}

// endSkippedQuery ends a batch whose Query the server skips because a hidden request has failed. For the client, that
// error is the Query's own, so it expects ReadyForQuery without sending Sync.
func (ex *exchange) endSkippedQuery(split pipeline.SplitKind) error {
	if ex.input.FrameRemaining() > 0 { // A Sync cannot be sent in the middle of the Query.
		return pgerr.Desync("a statement of pgherd's failed before a query that is still being sent")
	}
	ex.retry.disable()
	ex.sendSync()
	ex.pipeline.BeginSplit(split)
	return nil
}

// chooseReplacementError picks a more informative error to send instead of the server's, if there is
// one; see forwardError.
func (ex *exchange) chooseReplacementError(e *wire.Error) {
	replacement := ex.pipeline.First().ReplacementErr
	switch timeoutErr := ex.session.queryTimeoutError(e); {
	case timeoutErr != nil:
		ex.current.replacementErr = timeoutErr
		ex.pipeline.CurrentEffects().NoteOwnError(timeoutErr)
	case replacement != nil && e.Code != sqlstate.QueryCanceled:
		ex.current.replacementErr = replacement
	case ex.current.replacementErr == nil:
		ex.current.replacementErr = cmp.Or(ex.withStandbyHint(e), ex.pipeline.WithClientName(e),
			withDatabaseInUseHint(e), ex.session.explainEarlySnapshot(e), ex.pipeline.WithoutPosition(e),
			ex.pipeline.First().WithClientPosition(e))
	}
}

// onReady handles ReadyForQuery, which ends a batch.
func (ex *exchange) onReady(frame []byte) error {
	status, err := wire.ParseReady(frame)
	if err != nil || ex.pipeline.Empty() {
		return pgerr.Desync("ReadyForQuery without a request")
	}
	request, visibility := ex.pipeline.First().Request, ex.pipeline.First().Visibility
	if request == pipeline.SyncRecount {
		ex.output.ConsumeFrame(frame, false)
		return ex.onRecountReady(status)
	}
	if !request.EndsWithReady() {
		return pgerr.Desync("ReadyForQuery out of order")
	}
	if e := ex.pipeline.CurrentEffects(); visibility == pipeline.Shown && ex.endsSession(e, status) {
		ex.output.DropUnscanned()
		ex.session.dropServer()
		return pgerr.SettingsLost(e.OwnError())
	}
	midBatch := ex.pipeline.First().MidBatch
	checkedSyntax := ex.pipeline.First().ChecksSyntax
	if request == pipeline.Query && visibility == pipeline.Shown && !ex.current.failed && !checkedSyntax {
		ex.recordStatement(ex.pipeline.First(), false)
	}
	ex.pipeline.Pop()
	if request == pipeline.Position {
		ex.output.ConsumeFrame(frame, false)
		return ex.onPositionReady()
	}
	if checkedSyntax && ex.current.undoesSyntaxCheck {
		ex.output.ConsumeFrame(frame, false)
		ex.undoSyntaxCheck()
		return nil
	}
	visible := request == pipeline.Restore
	if !visible && visibility == pipeline.Shown {
		sentMore := ex.restoreStartupSettings(status)
		if midBatch && !sentMore {
			sentMore = ex.request.commitAfterMidBatchQuery(status, ex.current.commits.began)
		}
		visible = !sentMore
	}
	if visible {
		ex.reportParameters()
	}
	ex.output.ConsumeFrame(frame, visible && !ex.endsFirstPart() && !ex.withholdReady(status))
	if !visible {
		if request == pipeline.StateQuery {
			if s := ex.session; s.ApplyStateQuery(ex.stateQuery, s.server, s.worker.parser) {
				s.updateRouting()
			}
			ex.stateQuery = state.QueryResult{}
		}
		ex.emitLocalIfSafe()
		return nil
	}
	return ex.completeBatch(status)
}

// completeBatch applies the effects of a batch whose ReadyForQuery has arrived.
func (ex *exchange) completeBatch(status wire.TxStatus) error {
	done := ex.pipeline.CompleteBatch()
	ex.read.Reset()
	ex.progress.standInAt, ex.skippedParse = time.Time{}, false
	s := ex.session
	if !ex.guards.slots.Empty() {
		ex.guards.slots.BatchAnswered()
	}
	if status == wire.TxIdle && !ex.current.failed && s.Tx.Status() != wire.TxFailed {
		s.group.CountSuccess(s.Tx.Wrote() || done.MayCommit())
	}
	ex.applyEffects(&done, status)
	ex.confirmRefusal()
	ex.isolation.noteBackendState(&done, ex.current.failed, status)
	ex.current.failed, ex.current.begun, ex.current.replacementErr = false, false, nil
	ex.updateBlock(status, &done)
	s.Tx.Advance(status, done.MayCommit())
	ex.markBatchAnswered(done.End())
	ex.noteBatchAnswered()
	s.recordReady(status)
	ex.recordAnswer(status)
	ex.awaitCommitPosition()
	observes := ex.current.commits.committed || !s.Tx.Tied() || s.leasedNode.role != cluster.Primary
	if observes && !done.OnlyChangesSession() {
		ex.recordObservation(s.Tx.Wrote())
	}
	ex.current.commits = commitSigns{}
	if status != wire.TxIdle && s.inStatementMode() {
		return pgerr.TransactionBlock()
	}
	if status == wire.TxIdle {
		s.Tx.ForgetWrites() // recordObservation has recorded the write, so later reads will see it.
		ex.endWriteIfDone()
	}
	ex.endCommitIfAnswered()
	ex.emitLocalIfSafe()
	return nil
}

// popReply removes the completed request from the queue. It keeps the request for an undo if the batch
// can still be retried.
func (ex *exchange) popReply() {
	ex.prepared.recordParsed(ex.pipeline.First())
	ex.pipeline.Complete(ex.retry.mode.possible())
}

// applyRow records the session state that a row for the client shows.
func (ex *exchange) applyRow(frame []byte) {
	switch reply := ex.pipeline.First(); {
	case reply.Facts == nil:
	case reply.Facts.Advisory != sqlparse.AdvisoryNone:
		ex.session.CountLock(reply.Facts.Advisory, frame, ex.session.server)
	case reply.Facts.Traits.Has(sqlparse.Configures):
		ex.pipeline.CurrentEffects().NoteRow(reply.Facts, reply.Completed, frame)
	}
}

// applyCommandTag records the session state that a statement has created or dropped.
func (ex *exchange) applyCommandTag(tag []byte) {
	effects := ex.pipeline.CurrentEffects()
	dropsStatements := string(tag) == "DEALLOCATE ALL" // Its portal may have been bound in an earlier batch.
	if !effects.NeedsTags() && !dropsStatements {
		return
	}
	settingsChanged := ex.session.OnTag(string(tag), effects, ex.session.server)
	if settingsChanged {
		ex.session.updateRouting()
	}
}
