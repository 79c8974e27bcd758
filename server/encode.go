package server

import (
	"cmp"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stream"
	"github.com/pgherd/pgherd/sqlparse"
)

// encode translates one frame of the client for the server. It returns false if the frame has to wait,
// for its remaining bytes or for earlier replies.
func (ex *exchange) encode(typ byte, size int) (bool, error) {
	if size > stream.MaxBufferedFrame && size > len(ex.input.Pending()) && message.MayBeLarge(typ) {
		return ex.encodeLarge(typ, size)
	}
	if !ex.input.HasWholeFrame(size) {
		return false, nil
	}
	frame := ex.input.Pending()[:size]
	if ex.progress.awaitingReplies = ex.prepared.mustWaitForNames(typ, frame); ex.progress.awaitingReplies {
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
		sql, _, _ := wire.CString(frame[wire.HeaderLen:])
		if split, waits := ex.splitForHidden(sql); split || waits || ex.splitQuery(sql) {
			return !waits, nil
		}
		ex.encodeQuery(frame)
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
		if err := ex.prepared.encodeDescribeOrClose(typ, frame); err != nil {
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

// encodeLarge streams a frame that is too large to buffer. Its contents are not analyzed, so its
// effects are unknown.
func (ex *exchange) encodeLarge(typ byte, size int) (bool, error) {
	if ex.refuseUnanalyzed(typ == wire.Query || typ == wire.FunctionCall, size) {
		return true, nil
	}
	b := ex.input.Pending()
	switch typ {
	case wire.CopyData:
	case wire.Query:
		f := ex.session.worker.parser.OversizedFacts()
		f.StartsWithoutSnapshot = true // It may, and it cannot be split.
		ex.isolation.isolate(f, true)
		before := ex.request.saveUnnamed()
		ex.session.Statements.DropUnnamed()
		ex.pipeline.Open().AddStreamedQuery()
		ex.pipeline.Expect(pipeline.Reply{Request: pipeline.Query, UnnamedEffect: pipeline.ReplacesUnnamed,
			PreviousUnnamed: before})
		ex.pipeline.FinishBatch()
	case wire.FunctionCall:
		ex.encodeFunctionCall(nil)
	default:
		if len(b) < stream.BufferSize/2 { // Wait for the beginning of the frame, which has the names.
			ex.input.Reserve(stream.BufferSize)
			return false, nil
		}
		if ex.progress.awaitingReplies = ex.prepared.mustWaitForNames(typ, b); ex.progress.awaitingReplies {
			return false, nil
		}
		if typ == wire.Bind && ex.guards.rules != nil && ex.refuseByRule(typ, b, size) {
			return true, nil
		}
		if typ == wire.Bind {
			return true, ex.encodeBind(b, size)
		}
		if err := ex.prepared.encodeLargeParse(b); err != nil {
			return false, err
		}
	}
	ex.retry.disable()
	ex.input.StreamFrame(size)
	return ex.passFrameBytes(), nil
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
	ex.pipeline.Open().AddTrackingLocks(s.resolveFacts(f), d)
	ex.syncNamesForQuery(f, d, text)
	if ex.keepsLocalSetting(f) {
		ex.pipeline.Open().AddLocalSetting(state.LocalSetting{SQL: string(sql)})
	}
	if !ex.encodeTemplate(sql, f, before) {
		ex.request.forward(frame,
			pipeline.Reply{Request: pipeline.Query, Facts: f, LogSQL: s.statementForLog(sql, nil),
				UnnamedEffect: pipeline.ReplacesUnnamed, PreviousUnnamed: before})
	}
	ex.pipeline.FinishBatch()
}

// encodeFunctionCall forwards a FunctionCall message. frame is nil if the caller streams it.
func (ex *exchange) encodeFunctionCall(frame []byte) {
	ex.isolation.isolate(fastPathCall, true)
	ex.pipeline.Open().AddFunctionCall()
	ex.request.forward(frame, pipeline.Reply{Request: pipeline.Call})
	ex.pipeline.FinishBatch()
}

// fastPathCall holds the facts of a FunctionCall message, which names its function by OID.
var fastPathCall = &sqlparse.Facts{Kind: sqlparse.Unknown, Traits: sqlparse.Writes}

// A Parse larger than stream.MaxBufferedFrame is streamed to the server, and pgherd keeps no copy. The
// statement cannot be prepared on another connection, so the session keeps this one until the statement
// is closed or replaced. The statement's effects are unknown: it runs on the primary, and the session's
// state is queried once the statement is gone.

// encodeLargeParse records the statement that a streamed Parse prepares. b is the beginning of the
// frame. A named statement has the same name on the server as in the client.
func (pr *preparer) encodeLargeParse(b []byte) error {
	s := pr.session
	text, _, ok := wire.CString(b[wire.HeaderLen:])
	if !ok {
		return wire.Violation("malformed Parse message")
	}
	name, f := string(text), s.worker.parser.OversizedFacts()
	s.group.Counts().ClientParses++
	e := pipeline.Reply{Request: pipeline.Parse, Facts: f}
	switch {
	case name == "":
		e.UnnamedEffect, e.PreviousUnnamed = pipeline.ReplacesUnnamed, pr.request.saveUnnamed()
		s.SetStreamedUnnamed(f, s.server)
	case s.usesClientNames():
		e.ClientName, e.Previous = name, s.Statements.Lookup(name)
		s.PutStatement(name, state.NewPrepared(pool.NewStreamedStatement(), f, 0))
	case pr.request.serverWillReject(f): // The server reports the error.
	case s.Statements.Has(name):
		pr.preparePlaceholder(name)
	default:
		e.ClientName, e.ServerName = name, name
		pr.freeName(name)
		s.PutStreamed(name, f, s.server)
	}
	pr.pipeline.Expect(e)
	return nil
}
