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

// encode translates one frame of the client for the server. An error ends the session.
func (ex *exchange) encode(typ byte, size int) (frameResult, error) {
	if ex.session.Tx.Portal() != state.NoPortal {
		frame := ex.input.Pending()[:min(size, len(ex.input.Pending()))]
		switch body := frame[wire.HeaderLen:]; {
		case ex.endsPortal(typ, body):
			ex.session.dropPortal()
		case usesPortal(typ, body) && len(frame) == size:
			return ex.answerFromPortal(frame)
		}
	}
	if ex.remainderIsCanceled() {
		ex.ahead.clearFacts()
		ex.dropRefused(pgerr.Canceled(), size)
		return advanced, nil
	}
	if ex.prepared.mustWaitForTag(typ) {
		return needsEarlyReply, nil
	}
	ex.request.restoreBeforeMessage(typ)
	if typ == wire.Parse || typ == wire.Describe {
		ex.pipeline.NoteParseOrDescribe()
	}
	if size > stream.MaxBufferedFrame && size > len(ex.input.Pending()) && message.MayBeLarge(typ) {
		return ex.encodeLarge(typ, size)
	}
	if !ex.input.HasWholeFrame(size) {
		return needsInput, nil
	}
	frame := ex.input.Pending()[:size]
	if ex.prepared.mustWaitForNames(typ, frame) {
		return needsEarlierBatches, nil
	}
	if ex.splitBefore(typ) {
		return advanced, nil
	}
	ex.pipeline.Open().SetEnd(ex.input.Offset() + size)
	if (ex.guards.rules != nil && ex.refuseByRule(typ, frame, size)) ||
		ex.refuseUnanalyzed(typ == wire.FunctionCall, size) {
		return advanced, nil
	}
	switch typ {
	case wire.Query:
		return ex.encodeOrSplitQuery(frame), nil
	case wire.Parse:
		ex.session.group.Counts().ClientParses++
		if err := ex.encodeParse(frame); err != nil {
			return 0, err
		}
	case wire.Bind:
		if result, err := ex.encodeBind(frame, size); result != advanced || err != nil {
			return result, err
		}
		ex.session.group.Counts().Binds++
	case wire.Describe, wire.Close:
		if typ == wire.Describe && size > wire.HeaderLen && frame[wire.HeaderLen] == 'S' {
			ex.noteParseOnStandby()
		}
		if result, err := ex.prepared.encodeDescribeOrClose(typ, frame, ex.awaitsSnapshot()); result != advanced || err != nil {
			return result, err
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
	ex.consumeEncoded(typ, size)
	return advanced, nil
}

// consumeEncoded runs when a whole frame has been encoded.
func (ex *exchange) consumeEncoded(typ byte, size int) {
	ex.retry.consumeInput(size)
	if typ == wire.Query || typ == wire.Sync {
		ex.positions.askAfterCommit()
	}
	ex.emitLocalIfSafe()
}

// encodeOrSplitQuery encodes a Query whole, or only its first part.
func (ex *exchange) encodeOrSplitQuery(frame []byte) frameResult {
	sql, _, _ := wire.CString(frame[wire.HeaderLen:])
	f := ex.ahead.peekFacts(sql)
	if ex.concurrentMustWait(f) {
		ex.ahead.clearFacts()
		return needsIdleServer
	}
	cannotSplit := false
	if ex.mayHaveToSplit(f) {
		if ex.pipeline.Unanswered() > 0 {
			ex.ahead.clearFacts()
			return needsAllReplies
		}
		done := ex.splitForHidden(f, sql, true)
		if done == sentFirstPart {
			return advanced
		}
		cannotSplit = done == leftWhole
	}
	if ex.splitQuery(sql) {
		return advanced
	}
	ex.request.queryLeftWhole = cannotSplit
	ex.encodeQuery(frame)
	ex.request.queryLeftWhole = false
	ex.consumeEncoded(wire.Query, len(frame))
	return advanced
}

func (ex *exchange) encodeQuery(frame []byte) {
	s := ex.session
	sql, _, _ := wire.CString(frame[wire.HeaderLen:])
	f := ex.ahead.nextFacts(sql)
	text := func() []byte { return sql }
	d := s.details(f, text)
	invalid := s.validateStatement(d)
	refused := invalid
	if refused == nil {
		refused = ex.admitStatement(f)
	}
	refused = cmp.Or(refused, ex.isolation.isolate(f, true))
	if refused != invalid {
		ex.noteOwnError(refused)
	}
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
