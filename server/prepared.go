package server

import (
	"errors"
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/charset"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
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
		ex.pipeline.Expect(ex.request.rejectParse(string(name), e))
		return nil
	}
	if e := ex.awaitFreshStandby(f); e != nil { // The statement may name a table that has just been created.
		ex.pipeline.Expect(ex.request.rejectParse(string(name), e))
		return nil
	}
	ex.isolation.isolateEarly(f)
	if len(name) == 0 {
		ex.parseUnnamed(frame, body, f)
		return nil
	}
	if s.usesClientNames() {
		ex.forwardNamedParse(string(name), frame, state.NewPrepared(pool.NewClientNamedStatement(string(name), body), f, 0))
		return nil
	}
	if ex.request.serverWillReject(f) {
		ex.request.forward(frame, pipeline.Reply{Request: pipeline.Parse})
		return nil
	}
	if _, ok := s.Statements.Find(name); ok { // Let the server report the duplicate name.
		ex.preparePlaceholder(string(name))
		ex.request.forward(frame, pipeline.Reply{Request: pipeline.Parse})
		return nil
	}
	s.PutStatement(string(name), state.NewPrepared(ex.statementFor(body, f), f, s.cluster.parses.next()))
	p, _ := s.Statements.Find(name)
	ex.prepare(p, pipeline.Reply{Request: pipeline.Parse, ClientName: string(name), Facts: f})
	return nil
}

// statementFor returns the shared or private statement for the body of a Parse message, depending on
// the session's current state.
func (ex *exchange) statementFor(body []byte, f *sqlparse.Facts) pool.Statement {
	if ex.needsPrivateStatement() {
		return pool.NewStatement(body, ex.session.Statements.PrivateContext(ex.session.id))
	}
	return ex.session.SharedStatement(body, f)
}

// needsPrivateStatement reports whether SQL may mean something different in this session than in
// others. The session may have temporary tables, tables that its open transaction created, or
// transaction-local settings that change how constants are read. A statement that another session
// prepared refers to that session's tables: PostgreSQL resolves names at Parse, and does not resolve
// them again when a table of the same name is created.
func (ex *exchange) needsPrivateStatement() bool {
	return ex.session.MayShadowTables() || ex.pipeline.AnyBatch((*state.Effects).MayShadowTables) || ex.constantsDiffer()
}

// constantsDiffer reports whether the session's transaction may have changed a setting that affects how
// constants are read.
func (ex *exchange) constantsDiffer() bool {
	return ex.session.Tx.ConstantsDiffer() || ex.pipeline.AnyBatch((*state.Effects).ChangesConstants)
}

// forwardNamedParse forwards the Parse of a named statement unchanged. If the server rejects it, the
// name gets its previous meaning back.
func (ex *exchange) forwardNamedParse(name string, frame []byte, p state.Prepared) {
	before := ex.session.Statements.Lookup(name)
	ex.session.PutStatement(name, p)
	ex.request.forward(frame, pipeline.Reply{Request: pipeline.Parse, ClientName: name, Previous: before})
}

// prepare parses a client's statement on the server connection and asks the server to describe it. It
// returns the server-side name.
func (ex *exchange) prepare(p state.Prepared, e pipeline.Reply) string {
	s := ex.session
	name := s.server.Statements.NewName()
	statementID, private := p.Statement().Name, ex.constantsDiffer() && !p.Statement().Private()
	// Keep other sessions from finding the statement, either for good or until its columns are
	// verified.
	if private || p.ClientKnowsColumns() {
		statementID = name
	}
	ex.request.registerStatement(name, statementID, s.cluster.parses.current())
	ex.prepareExecuteTargets(e.Facts)
	s.group.Counts().ServerParses++
	// ensurePrepared has checked that the SQL can be encoded.
	body, _ := charset.Reencode(p.Statement().Body(), p.Reported(), s.Settings.Reported())
	ex.request.buf = message.AppendParse(ex.request.buf, name, body)
	e.ServerName = name
	ex.pipeline.Expect(e)
	ex.pipeline.Open().NoteParse(p.Facts())
	ex.describeAfterParse(name, p, private)
	return name
}

// errAwaitingDescribe means that a message must wait until the server has described its statement, or has
// answered the earlier batches.
var errAwaitingDescribe = errors.New("waiting for the server to describe the statement")

// ensurePrepared makes sure that a client's statement is prepared on the server connection, and returns
// its server-side name. A copy that was parsed before the client prepared the statement is not used,
// because it may mean something else.
func (ex *exchange) ensurePrepared(p state.Prepared) (string, error) {
	s := ex.session
	if name, ok := s.server.Statements.Find(p.Statement().Name, p.ParseSeq()); ok {
		return name, nil
	}
	// Let the server report that the statement does not exist.
	if _, encodable := charset.Reencode(p.Statement().Body(), p.Reported(), s.Settings.Reported()); !encodable {
		ex.freeName(p.Name())
		return p.Name(), nil
	}
	if p.ClientKnowsColumns() {
		return ex.verifyColumns(p)
	}
	return ex.prepare(p, pipeline.Reply{Request: pipeline.Parse, Visibility: pipeline.Hidden, Facts: p.Facts()}), nil
}

// resolveStatement prepares the client's statement on the server connection if necessary, and returns
// its server-side name. A name that the client never prepared is returned unchanged, so that the server
// rejects it.
func (ex *exchange) resolveStatement(name []byte) (string, state.Prepared, error) {
	if len(name) == 0 {
		return ex.resolveUnnamed()
	}
	p, ok := ex.session.Statements.Find(name)
	switch {
	case !ok:
		ex.freeName(string(name))
		return string(name), p, nil
	case ex.session.usesClientNames():
		return p.Name(), p, nil
	case p.Statement().Streamed():
		if !p.IsOn(ex.session.server) {
			ex.freeName(p.Name())
		}
		return p.Name(), p, nil
	case p.Statement().SQL:
		ex.prepareUnderClientName(p.Name(), p)
		return p.Name(), p, nil
	}
	p = ex.session.PrivatizeIfNeeded(p, ex.constantsDiffer(), ex.session.server, ex.session.id)
	server, err := ex.ensurePrepared(p)
	return server, p, err
}

// resolveUnnamed makes the client's unnamed statement available on the server connection. If the client
// has none, it closes any unnamed statement that another session left there.
func (ex *exchange) resolveUnnamed() (server string, p state.Prepared, err error) {
	s, n := ex.session, &ex.session.Statements.Unnamed
	switch {
	case s.usesClientNames():
	case n.StreamedOn(s.server):
		return "", state.NewPrepared(pool.NewStreamedStatement(), n.Facts(), 0), nil
	case n.Body() == nil:
		ex.request.closeStatement("", "")
	case n.TakeChanged():
		ex.pipeline.Expect(ex.request.rejectParse(message.HiddenName, pgerr.ResultTypeChanged()))
		server = message.HiddenName
	case len(n.Description()) > 0 && ex.pipeline.DescribePending(""):
		err = errAwaitingDescribe
	case n.ParsedOn(s.server) && !n.Reused():
	default:
		if server = ex.reusedName(); server == "" {
			err = ex.reparseUnnamed()
		}
	}
	return server, state.NewPrepared(pool.Statement{}, n.Facts(), 0), err
}

// reparseUnnamed parses the client's unnamed statement on the current server connection.
func (ex *exchange) reparseUnnamed() error {
	s, n := ex.session, &ex.session.Statements.Unnamed
	body, columns := n.AsDescribed()
	body, encodable := charset.Reencode(body, n.Reported(), s.Settings.Reported())
	if !encodable {
		ex.request.closeStatement("", "")
		return nil
	}
	ex.prepareExecuteTargets(n.Facts())
	ex.request.buf = message.AppendParse(ex.request.buf, "", body)
	ex.pipeline.Expect(pipeline.Reply{Request: pipeline.Parse, Visibility: pipeline.Hidden, Facts: n.Facts(), UnnamedEffect: pipeline.ReparsesUnnamed})
	n.MarkParsed(s.server, false)
	return ex.verifyUnnamed(columns)
}

// encodeBind forwards a Bind message with the server-side name of the statement. size is the length of
// the whole message, of which b may be only the beginning.
func (ex *exchange) encodeBind(b []byte, size int) error {
	portal, rest, ok := wire.CString(b[wire.HeaderLen:])
	name, rest, ok2 := wire.CString(rest)
	if !ok || !ok2 {
		return wire.Violation("malformed Bind")
	}
	if f := ex.session.Statements.FactsOf(name); f != nil {
		if ex.isolation.mustKnowTransaction(f) {
			return errAwaitingDescribe
		}
		if e := ex.admitStatement(f); e != nil {
			ex.pipeline.Expect(ex.request.rejectParse(message.HiddenName, e))
			if size > len(b) {
				ex.retry.disable()
				ex.input.DropFrame(size)
			}
			return nil
		}
		ex.isolation.isolate(f, false)
	}
	server, p, err := ex.resolveStatement(name)
	if err != nil {
		return err
	}
	if p.Facts() != nil {
		getSQL := func() []byte { return ex.session.sqlOf(name) }
		d := ex.session.details(p.Facts(), getSQL)
		ex.positions.countStatement(p.Facts())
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
	}
	ex.pipeline.NoteBind(portal, p.Facts())
	ex.noteBound(portal, name, rest)
	head, at := wire.Begin(ex.request.buf, wire.Bind)
	head = wire.AppendString(wire.AppendString(head, portal), server)
	ex.request.buf = wire.End(append(head, rest...), at)
	ex.pipeline.Expect(ex.expectUse(pipeline.Bind, p, name, server))
	if missing := size - len(b); missing > 0 {
		message.SetLength(ex.request.buf[at:], len(ex.request.buf)-at-1+missing)
		ex.retry.disable()
		ex.retry.consumeInput(len(b))
		ex.input.StreamFrame(missing)
	}
	return nil
}

// sqlOf returns the SQL of a named or the unnamed statement.
func (s *session) sqlOf(name []byte) []byte {
	if len(name) > 0 {
		p, _ := s.Statements.Find(name)
		return statementSQL(p.Statement())
	}
	sql, _, _ := wire.CString(s.Statements.Unnamed.Body())
	return sql
}

// bodyOf returns the part of the Parse message of a named or the unnamed statement that follows the name.
func (s *session) bodyOf(name []byte) string {
	if len(name) > 0 {
		p, _ := s.Statements.Find(name)
		return p.Statement().Body()
	}
	return string(s.Statements.Unnamed.Body())
}

// encodeDescribeOrClose encodes a Describe or Close message for a statement or a portal.
func (ex *exchange) encodeDescribeOrClose(typ byte, frame []byte) error {
	kind, name, ok := message.ParseTarget(frame[wire.HeaderLen:])
	if !ok {
		return wire.Violation("malformed Describe or Close")
	}
	switch {
	case kind == 'P' && typ == wire.Describe:
		ex.request.forward(frame, pipeline.Reply{Request: pipeline.Describe})
	case kind == 'P':
		ex.request.forward(frame, pipeline.Reply{Request: pipeline.Close})
	case typ == wire.Describe:
		server, p, err := ex.resolveStatement(name)
		if err != nil {
			return err
		}
		ex.prepareExecuteTargets(p.Facts()) // Describe looks up the target of an EXECUTE again.
		ex.request.buf = message.AppendForStatement(ex.request.buf, wire.Describe, server)
		ex.pipeline.Expect(ex.expectUse(pipeline.DescribeStatement, p, name, server))
	case len(name) == 0:
		before := ex.request.saveUnnamed()
		ex.session.Statements.DropUnnamed()
		ex.request.forward(frame, pipeline.Reply{Request: pipeline.Close, UnnamedEffect: pipeline.ReplacesUnnamed, PreviousUnnamed: before})
	case ex.session.usesClientNames():
		ex.forwardNamedClose(string(name), frame)
	default: // Other sessions may use the statement on the server connection.
		ex.encodeClose(string(name))
	}
	return nil
}

func (ex *exchange) encodeClose(name string) {
	p := ex.session.Statements.Lookup(name)
	if p == nil || p.Statement().SQL || p.Statement().Streamed() {
		ex.freeName(name)
	}
	if p == nil {
		ex.pipeline.Expect(pipeline.Reply{Request: pipeline.LocalClose})
		return
	}
	ex.session.Statements.Remove(name)
	ex.pipeline.Expect(pipeline.Reply{Request: pipeline.LocalClose, ClientName: name, Previous: p})
}

func (ex *exchange) forwardNamedClose(name string, frame []byte) {
	before := ex.session.Statements.Lookup(name)
	ex.session.Statements.Remove(name)
	ex.request.forward(frame, pipeline.Reply{Request: pipeline.Close, ClientName: name, Previous: before})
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
func (s *session) usesClientNames() bool { return s.InSessionMode() }

// statementVanished reports whether a shared statement is missing from the server connection, because a
// function ran DEALLOCATE, and the batch can be retried on another connection.
func (ex *exchange) statementVanished(e *wire.Error) bool {
	name := ex.pipeline.SharedNameIn(e)
	if e.Code != sqlstate.InvalidStatementName || name == "" {
		return false
	}
	ex.session.server.Statements.Remove(name)
	return ex.retry.mode.possible() && ex.session.MayRelease()
}
