package server

import (
	"cmp"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sqlparse"
)

// encode translates one frame of the client for the server. It returns false if the frame has to wait,
// for its remaining bytes or for earlier replies.
func (ex *exchange) encode(typ byte, size int) (bool, error) {
	if ex.session.Tx.Portal() != state.NoPortal {
		frame := ex.input.Pending()[:min(size, len(ex.input.Pending()))]
		if ex.divertsToPortal(typ, frame[wire.HeaderLen:]) && len(frame) == size {
			return ex.answerFromPortal(frame)
		}
	}
	if ex.remainderIsCanceled() {
		ex.ahead.clearFacts()
		ex.dropRefused(pgerr.Canceled(), size)
		return true, nil
	}
	if ex.prepared.mustWaitForTag(typ) {
		return false, errAwaitingReply
	}
	ex.request.restoreBeforeMessage(typ)
	if typ == wire.Parse || typ == wire.Describe {
		ex.pipeline.NoteParseOrDescribe()
	}
	if size > stream.MaxBufferedFrame && size > len(ex.input.Pending()) && message.MayBeLarge(typ) {
		return ex.encodeLarge(typ, size)
	}
	if !ex.input.HasWholeFrame(size) {
		return false, nil
	}
	frame := ex.input.Pending()[:size]
	ex.progress.awaitingReplies = ex.prepared.mustWaitForNames(typ, frame)
	if ex.progress.awaitingReplies {
		return false, nil
	}
	if ex.splitBefore(typ) {
		return true, nil
	}
	ex.pipeline.Open().SetEnd(ex.input.Offset() + size)
	if (ex.guards.rules != nil && ex.refuseByRule(typ, frame, size)) ||
		ex.refuseUnanalyzed(typ == wire.FunctionCall, size) {
		return true, nil
	}
	switch typ {
	case wire.Query:
		whole, moved := ex.encodeOrSplitQuery(frame)
		if !whole {
			return moved, nil
		}
	case wire.Parse:
		ex.session.group.Counts().ClientParses++
		if err := ex.encodeParse(frame); err != nil {
			return false, err
		}
	case wire.Bind:
		if err := ex.encodeBind(frame, size); err != nil {
			return false, err
		}
		ex.session.group.Counts().Binds++
	case wire.Describe, wire.Close:
		if typ == wire.Describe && size > wire.HeaderLen && frame[wire.HeaderLen] == 'S' {
			ex.noteParseOnStandby()
		}
		if err := ex.prepared.encodeDescribeOrClose(typ, frame, ex.awaitsSnapshot()); err != nil {
			return false, err
		}
	case wire.Execute:
		ex.request.encodeExecute(frame)
	case wire.FunctionCall:
		ex.encodeFunctionCall(frame)
	case wire.Sync:
		if ex.pipeline.AwaitingCopyData() {
			ex.request.add(frame)
			ex.pipeline.IgnoreSync()
			break
		}
		ex.request.forward(frame, pipeline.Reply{Request: pipeline.Sync})
		ex.pipeline.FinishBatch()
	case wire.Flush:
		ex.request.add(frame)
		ex.noteFlush()
	case wire.CopyData:
		ex.request.add(frame)
	case wire.CopyDone, wire.CopyFail:
		ex.pipeline.EndCopyData()
		ex.request.forward(frame, pipeline.Reply{Request: pipeline.CopyEnd})
	}
	ex.retry.consumeInput(size)
	if typ == wire.Query || typ == wire.Sync {
		ex.positions.askAfterCommit()
	}
	ex.emitLocalIfSafe()
	return true, nil
}

// encodeOrSplitQuery encodes a Query whole, or only its first part. moved is false if it has to wait instead.
func (ex *exchange) encodeOrSplitQuery(frame []byte) (whole, moved bool) {
	sql, _, _ := wire.CString(frame[wire.HeaderLen:])
	f := ex.ahead.peekFacts(sql)
	if ex.concurrentMustWait(f) {
		ex.ahead.clearFacts()
		ex.progress.keepsServer = true
		ex.awaitAnswers()
		return false, false
	}
	cannotSplit := false
	if ex.mayHaveToSplit(f) {
		done := ex.splitForHidden(f, sql, true)
		if done == sentFirstPart || done == awaitsReplies {
			return false, done == sentFirstPart
		}
		cannotSplit = done == leftWhole
	}
	if ex.splitQuery(sql) {
		return false, true
	}
	ex.request.queryLeftWhole = cannotSplit
	ex.encodeQuery(frame)
	ex.request.queryLeftWhole = false
	return true, true
}

func (ex *exchange) encodeQuery(frame []byte) {
	s := ex.session
	sql, _, _ := wire.CString(frame[wire.HeaderLen:])
	f := ex.ahead.nextFacts(sql)
	text := func() []byte { return sql }
	d := s.details(f, text)
	refused := s.validateStatement(d)
	if refused == nil {
		refused = ex.admitStatement(f)
	}
	refused = cmp.Or(refused, ex.isolation.isolate(f, true))
	before := ex.request.saveUnnamed()
	s.Statements.Unnamed.ClearSQL()
	if refused != nil {
		ex.request.rejectQuery(refused, before)
		return
	}
	ex.positions.countStatement(f)
	s.noteQuerySent(f)
	ex.pipeline.Open().AddTrackingLocks(s.resolveFacts(f), d)
	ex.syncNamesForQuery(f, d, text)
	if ex.keepsLocalSetting(f) {
		ex.pipeline.Open().AddLocalSetting(state.LocalSetting{SQL: string(sql)})
	}
	if !ex.encodeTemplate(sql, f, before) {
		frame, inserted := ex.request.restoreWithinQuery(frame, f, d)
		ex.request.forward(frame,
			pipeline.Reply{Request: pipeline.Query, Facts: f, LogSQL: s.statementForLog(sql, nil), Inserted: inserted,
				UnnamedEffect: pipeline.ReplacesUnnamed, PreviousUnnamed: before})
	}
	ex.pipeline.FinishBatch()
}

// encodeFunctionCall forwards a FunctionCall message. frame is nil if the caller streams it.
func (ex *exchange) encodeFunctionCall(frame []byte) {
	ex.isolation.isolate(fastPathCall, true)
	ex.prepared.freeForeignNamesSilently()
	ex.pipeline.Open().AddUnknownWrite()
	ex.request.forward(frame, pipeline.Reply{Request: pipeline.Call})
	ex.pipeline.FinishBatch()
}

// fastPathCall holds the facts of a FunctionCall message, which names its function by OID.
var fastPathCall = &sqlparse.Facts{Kind: sqlparse.Unknown, Traits: sqlparse.Writes}
