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
func (u *exchange) encode(typ byte, size int) (bool, error) {
	if size > stream.MaxBufferedFrame && size > len(u.input.Pending()) && message.MayBeLarge(typ) {
		return u.encodeLarge(typ, size)
	}
	if !u.input.HasWholeFrame(size) {
		return false, nil
	}
	frame := u.input.Pending()[:size]
	if u.progress.awaitingReplies = u.mustWaitForNames(typ, frame); u.progress.awaitingReplies {
		return false, nil
	}
	if u.splitBefore(typ) {
		return true, nil
	}
	u.pipeline.Open().SetEnd(u.input.Offset() + size)
	if (u.rules != nil && u.refuseByRule(typ, frame, size)) || u.refuseUnanalyzed(typ == wire.FunctionCall, size) {
		return true, nil
	}
	switch typ {
	case wire.Query:
		if u.splitQuery(frame) {
			return true, nil
		}
		u.encodeQuery(frame)
	case wire.Parse:
		u.session.group.Counts().ClientParses++
		if err := u.encodeParse(frame); err != nil {
			return false, err
		}
	case wire.Bind:
		if err := u.encodeBind(frame, size); err != nil {
			return false, err
		}
		u.session.group.Counts().Binds++
	case wire.Describe, wire.Close:
		if err := u.encodeDescribeOrClose(typ, frame); err != nil {
			return false, err
		}
	case wire.Execute:
		u.encodeExecute(frame)
	case wire.FunctionCall:
		u.encodeFunctionCall(frame)
	case wire.Sync:
		if u.pipeline.AwaitingCopyData() {
			u.request = append(u.request, frame...)
			u.pipeline.IgnoreSync()
			break
		}
		u.forward(frame, pipeline.Reply{Request: pipeline.Sync})
		u.pipeline.FinishBatch()
	case wire.Flush:
		u.request = append(u.request, frame...)
		u.noteFlush()
	case wire.CopyData:
		u.request = append(u.request, frame...)
	case wire.CopyDone, wire.CopyFail:
		u.pipeline.EndCopyData()
		u.forward(frame, pipeline.Reply{Request: pipeline.CopyEnd})
	}
	u.consumeInput(size)
	if typ == wire.Query || typ == wire.Sync {
		u.askForCommitPosition()
	}
	u.emitLocalIfSafe()
	return true, nil
}

// forward sends a frame unchanged and queues the reply that is expected.
func (u *exchange) forward(frame []byte, e pipeline.Reply) {
	u.request = append(u.request, frame...)
	u.pipeline.Expect(e)
}

// encodeExecute forwards an Execute message. It assumes that the portal is the one that was bound last.
func (u *exchange) encodeExecute(frame []byte) {
	portal, _, _ := wire.CString(frame[wire.HeaderLen:])
	u.pipeline.Open().NoteExecute()
	u.forward(frame, pipeline.Reply{Request: pipeline.Execute, Facts: u.pipeline.Open().Facts(), LogSQL: u.pipeline.LogSQLOf(portal)})
}

// encodeLarge streams a frame that is too large to buffer. Its contents are not analyzed, so its
// effects are unknown.
func (u *exchange) encodeLarge(typ byte, size int) (bool, error) {
	if u.refuseUnanalyzed(typ == wire.Query || typ == wire.FunctionCall, size) {
		return true, nil
	}
	b := u.input.Pending()
	switch typ {
	case wire.CopyData:
	case wire.Query:
		u.isolate(u.session.worker.parser.OversizedFacts(), true)
		before := u.saveUnnamed()
		u.session.Statements.DropUnnamed()
		u.pipeline.Open().AddStreamedQuery()
		u.pipeline.Expect(pipeline.Reply{Request: pipeline.Query, UnnamedEffect: pipeline.ReplacesUnnamed, PreviousUnnamed: before})
		u.pipeline.FinishBatch()
	case wire.FunctionCall:
		u.encodeFunctionCall(nil)
	default:
		if len(b) < stream.BufferSize/2 { // Wait for the beginning of the frame, which has the names.
			u.input.Reserve(stream.BufferSize)
			return false, nil
		}
		if u.progress.awaitingReplies = u.mustWaitForNames(typ, b); u.progress.awaitingReplies {
			return false, nil
		}
		if typ == wire.Bind && u.rules != nil && u.refuseByRule(typ, b, size) {
			return true, nil
		}
		if typ == wire.Bind {
			return true, u.encodeBind(b, size)
		}
		if err := u.encodeLargeParse(b); err != nil {
			return false, err
		}
	}
	u.disableRetry()
	u.input.StreamFrame(size)
	return u.passFrameBytes(), nil
}

func (u *exchange) encodeQuery(frame []byte) {
	s := u.session
	sql, _, _ := wire.CString(frame[wire.HeaderLen:])
	f := u.nextFacts(sql)
	text := func() []byte { return sql }
	d := s.details(f, text)
	refused := s.validateStatement(d)
	if refused == nil {
		refused = u.admitStatement(f)
	}
	refused = cmp.Or(refused, u.isolate(f, true))
	before := u.saveUnnamed()
	s.Statements.Unnamed.ClearSQL()
	if refused != nil {
		u.rejectQuery(refused, before)
		return
	}
	u.countStatement(f)
	u.pipeline.Open().AddTrackingLocks(s.resolveFacts(f), d)
	u.syncNamesForQuery(f, d, text)
	if u.keepsLocalSetting(f) {
		u.pipeline.Open().AddLocalSetting(state.LocalSetting{SQL: string(sql)})
	}
	if !u.encodeTemplate(sql, f, before) {
		u.forward(frame, pipeline.Reply{Request: pipeline.Query, Facts: f, LogSQL: u.statementForLog(sql, nil), UnnamedEffect: pipeline.ReplacesUnnamed, PreviousUnnamed: before})
	}
	u.pipeline.FinishBatch()
}

// encodeFunctionCall forwards a FunctionCall message. frame is nil if the caller streams it.
func (u *exchange) encodeFunctionCall(frame []byte) {
	u.isolate(fastPathCall, true)
	u.pipeline.Open().AddFunctionCall()
	u.forward(frame, pipeline.Reply{Request: pipeline.Call})
	u.pipeline.FinishBatch()
}

// fastPathCall holds the facts of a FunctionCall message, which names its function by OID.
var fastPathCall = &sqlparse.Facts{Kind: sqlparse.Unknown, Traits: sqlparse.Writes}

// A Parse larger than stream.MaxBufferedFrame is streamed to the server, and pgherd keeps no copy. The
// statement cannot be prepared on another connection, so the session keeps this one until the statement
// is closed or replaced. The statement's effects are unknown: it runs on the primary, and the session's
// state is queried once the statement is gone.

// encodeLargeParse records the statement that a streamed Parse prepares. b is the beginning of the
// frame. A named statement has the same name on the server as in the client.
func (u *exchange) encodeLargeParse(b []byte) error {
	s := u.session
	text, _, ok := wire.CString(b[wire.HeaderLen:])
	if !ok {
		return wire.Violation("malformed Parse message")
	}
	name, f := string(text), s.worker.parser.OversizedFacts()
	s.group.Counts().ClientParses++
	e := pipeline.Reply{Request: pipeline.Parse, Facts: f}
	switch {
	case name == "":
		e.UnnamedEffect, e.PreviousUnnamed = pipeline.ReplacesUnnamed, u.saveUnnamed()
		s.SetStreamedUnnamed(f, s.server)
	case s.usesClientNames():
		e.ClientName, e.Previous = name, s.Statements.Lookup(name)
		s.PutStatement(name, state.NewPrepared(pool.NewStreamedStatement(), f, 0))
	case u.serverWillReject(f): // The server reports the error.
	case s.Statements.Has(name):
		u.preparePlaceholder(name)
	default:
		e.ClientName, e.ServerName = name, name
		u.freeName(name)
		s.PutStreamed(name, f, s.server)
	}
	u.pipeline.Expect(e)
	return nil
}
