package server

import (
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
)

// encodeParse encodes a Parse message. A named statement becomes a statement that sessions share,
// except in session pool mode, where the server manages the names.
func (ex *exchange) encodeParse(frame []byte) error {
	s := ex.session
	name, body, ok := wire.CString(frame[wire.HeaderLen:])
	sql, _, ok2 := wire.CString(body)
	if !ok || !ok2 {
		return wire.Violation("malformed Parse")
	}
	f := ex.ahead.nextFacts(sql)
	if e := s.validateStatement(s.details(f, func() []byte { return sql })); e != nil {
		ex.pipeline.Expect(ex.request.rejectParse(string(name), e))
		return nil
	}
	if e := s.checkPreparedSize(name, len(body)); e != nil {
		ex.noteOwnError(e)
		ex.pipeline.Expect(ex.request.rejectParse(string(name), e))
		return nil
	}
	if e := ex.awaitFreshNode(f); e != nil { // The statement may name a table that has just been created.
		ex.noteOwnError(e)
		ex.pipeline.Expect(ex.request.rejectParse(string(name), e))
		return nil
	}
	if !readsNoData(f) {
		ex.noteParseOnStandby()
	}
	if state.IsPlannable(f) { // The client itself takes the snapshot now.
		s.server.EarlySnapshot = false
	}
	ex.isolation.isolateEarly(f)
	ex.prepared.freeForeignNames()
	if len(name) == 0 {
		ex.parseUnnamed(frame, body, f)
		return nil
	}
	if s.usesClientNames() {
		ex.prepared.forwardNamedParse(string(name), frame,
			state.NewPrepared(pool.NewClientNamedStatement(string(name), body), f, 0))
		return nil
	}
	if ex.request.serverWillReject(f) {
		ex.request.forward(frame, pipeline.Reply{Request: pipeline.Parse})
		return nil
	}
	if _, ok := s.Statements.Find(name); ok { // Let the server report the duplicate name.
		ex.prepared.preparePlaceholder(string(name))
		ex.request.forward(frame, pipeline.Reply{Request: pipeline.Parse})
		return nil
	}
	s.PutStatement(string(name), state.NewPrepared(ex.prepared.statementFor(body, f), f, s.cluster.parses.next()))
	p, _ := s.Statements.Find(name)
	ex.prepared.prepare(p, pipeline.Reply{Request: pipeline.Parse, ClientName: string(name), Facts: f})
	return nil
}

// encodeBind forwards a Bind message with the server-side name of the statement. size is the length of
// the whole message, of which b may be only the beginning.
func (ex *exchange) encodeBind(b []byte, size int) (frameResult, error) {
	portal, rest, ok := wire.CString(b[wire.HeaderLen:])
	name, rest, ok2 := wire.CString(rest)
	if !ok || !ok2 {
		return 0, wire.Violation("malformed Bind")
	}
	if f := ex.session.Statements.FactsOf(name); f != nil {
		if ex.concurrentMustWait(f) {
			return needsIdleServer, nil
		}
		if ex.isolation.mustKnowTransaction(f) {
			return needsEarlyReply, nil
		}
		if e := ex.admitStatement(f); e != nil {
			ex.noteOwnError(e)
			ex.pipeline.Expect(ex.request.rejectParse(message.HiddenName, e))
			if size > len(b) {
				ex.retry.disable()
				ex.input.DropFrame(size)
			}
			return advanced, nil
		}
		ex.isolation.isolate(f, false)
	}
	server, p, result := ex.prepared.resolveStatement(name)
	if result != advanced {
		return result, nil
	}
	if p.Facts() != nil {
		getSQL := func() []byte { return ex.session.sqlOf(name) }
		d := ex.session.details(p.Facts(), getSQL)
		ex.positions.countStatement(p.Facts())
		ex.session.noteQuerySent(p.Facts())
		ex.pipeline.Open().AddTrackingLocks(ex.session.resolveFacts(p.Facts()), d)
		ex.pipeline.Open().NoteBoundPortal(p.Facts())
		if p.Statement().Streamed() {
			ex.pipeline.Open().AddUnknown(true)
		}
		ex.pipeline.Open().RecordSettingNames(d, rest)
		ex.noteCalls(p.Facts(), getSQL)
		ex.syncNames(p.Facts(), d)
		ex.isolation.noteParameterTypes(name)
		if needsOwnTransaction(p.Facts()) && ex.pipeline.OnlyHiddenInTransaction(ex.session.Tx.Status() == wire.TxIdle) {
			ex.request.executeHidden("", "COMMIT") // Unlike a Sync, this does not end the skipping after an error.
		}
		if ex.keepsLocalSetting(p.Facts()) {
			text, types, _ := strings.Cut(ex.session.bodyOf(name), "\x00")
			ex.pipeline.Open().AddLocalSetting(state.LocalSetting{SQL: text, Types: types, Values: string(rest)})
		}
	} else if ex.session.usesClientNames() { // A function may have prepared it.
		ex.pipeline.Open().AddUnknownWrite()
	}
	ex.pipeline.NoteBind(portal, p.Facts())
	ex.noteBound(portal, name, rest)
	head, at := wire.Begin(ex.request.buf, wire.Bind)
	head = wire.AppendString(wire.AppendString(head, portal), server)
	ex.request.buf = wire.End(append(head, rest...), at)
	ex.pipeline.Expect(ex.prepared.expectUse(pipeline.Bind, p, name, server))
	if missing := size - len(b); missing > 0 {
		message.SetLength(ex.request.buf[at:], len(ex.request.buf)-at-1+missing)
		ex.retry.disable()
		ex.retry.consumeInput(len(b))
		ex.input.StreamFrame(missing)
	}
	return advanced, nil
}

// sqlOf returns the SQL of a named or the unnamed statement, or nil if there is none.
func (s *backendState) sqlOf(name []byte) []byte {
	if len(name) > 0 {
		p, found := s.Statements.Find(name)
		if !found {
			return nil
		}
		return statementSQL(p.Statement())
	}
	sql, _, _ := wire.CString(s.Statements.Unnamed.Body())
	return sql
}

// bodyOf returns the part of the Parse message of a named or the unnamed statement that follows the name.
func (s *backendState) bodyOf(name []byte) string {
	if len(name) > 0 {
		p, _ := s.Statements.Find(name)
		return p.Statement().Body()
	}
	return string(s.Statements.Unnamed.Body())
}

// checkPreparedSize returns an error if another named statement of size bytes would exceed
// max_prepared_statements_size.
func (s *session) checkPreparedSize(name []byte, size int) *wire.Error {
	limit := int64(s.config().Pool.MaxPreparedSize)
	if len(name) == 0 || limit == 0 || s.Statements.SizeWith(len(name)+size) <= limit {
		return nil
	}
	return pgerr.PreparedSizeLimit(limit)
}

// usesClientNames reports whether statements have the client's names on the server connection. In that
// case the server alone decides what a name refers to, and pgherd does not synchronize names. It still
// tracks the facts of each statement.
func (s *backendState) usesClientNames() bool { return s.InSessionMode() }
