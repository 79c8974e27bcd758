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
func (u *exchange) encodeParse(frame []byte) error {
	s := u.session
	name, body, ok := wire.CString(frame[wire.HeaderLen:])
	sql, _, ok2 := wire.CString(body)
	if !ok || !ok2 {
		return wire.Violation("malformed Parse")
	}
	f := u.nextFacts(sql)
	if e := s.validateStatement(s.details(f, func() []byte { return sql })); e != nil {
		u.pipeline.Expect(u.rejectParse(string(name), e))
		return nil
	}
	if e := s.checkPreparedSize(name, len(body)); e != nil {
		u.pipeline.Expect(u.rejectParse(string(name), e))
		return nil
	}
	if e := u.awaitFreshStandby(f); e != nil { // The statement may name a table that has just been created.
		u.pipeline.Expect(u.rejectParse(string(name), e))
		return nil
	}
	u.isolateEarly(f)
	if len(name) == 0 {
		u.parseUnnamed(frame, body, f)
		return nil
	}
	if s.usesClientNames() {
		u.forwardNamedParse(string(name), frame, state.NewPrepared(pool.NewClientNamedStatement(string(name), body), f, 0))
		return nil
	}
	if u.serverWillReject(f) {
		u.forward(frame, pipeline.Reply{Request: pipeline.Parse})
		return nil
	}
	if _, ok := s.Statements.Find(name); ok { // Let the server report the duplicate name.
		u.preparePlaceholder(string(name))
		u.forward(frame, pipeline.Reply{Request: pipeline.Parse})
		return nil
	}
	s.PutStatement(string(name), state.NewPrepared(u.statementFor(body, f), f, s.cluster.parses.next()))
	p, _ := s.Statements.Find(name)
	u.prepare(p, pipeline.Reply{Request: pipeline.Parse, ClientName: string(name), Facts: f})
	return nil
}

// statementFor returns the shared or private statement for the body of a Parse message, depending on
// the session's current state.
func (u *exchange) statementFor(body []byte, f *sqlparse.Facts) pool.Statement {
	if u.needsPrivateStatement() {
		return pool.NewStatement(body, u.session.Statements.PrivateContext(u.session.id))
	}
	return u.session.SharedStatement(body, f)
}

// needsPrivateStatement reports whether SQL may mean something different in this session than in
// others. The session may have temporary tables, tables that its open transaction created, or
// transaction-local settings that change how constants are read. A statement that another session
// prepared refers to that session's tables: PostgreSQL resolves names at Parse, and does not resolve
// them again when a table of the same name is created.
func (u *exchange) needsPrivateStatement() bool {
	return u.session.MayShadowTables() || u.pipeline.AnyBatch((*state.Effects).MayShadowTables) || u.constantsDiffer()
}

// constantsDiffer reports whether the session's transaction may have changed a setting that affects how
// constants are read.
func (u *exchange) constantsDiffer() bool {
	return u.session.Tx.ConstantsDiffer() || u.pipeline.AnyBatch((*state.Effects).ChangesConstants)
}

// forwardNamedParse forwards the Parse of a named statement unchanged. If the server rejects it, the
// name gets its previous meaning back.
func (u *exchange) forwardNamedParse(name string, frame []byte, p state.Prepared) {
	before := u.session.Statements.Lookup(name)
	u.session.PutStatement(name, p)
	u.forward(frame, pipeline.Reply{Request: pipeline.Parse, ClientName: name, Previous: before})
}

// serverWillReject reports whether a single statement is certain to fail, because the transaction has failed
// and the statement does not end it.
func (u *exchange) serverWillReject(f *sqlparse.Facts) bool {
	if u.session.Tx.Status() != wire.TxFailed {
		return false
	}
	allowedAfterFailure := f.Traits.Has(sqlparse.Ends) || f.Kind == sqlparse.RollbackTo || f.Kind == sqlparse.Empty
	mayEndEarlier := u.pipeline.Open().Ends() || u.pipeline.Open().Facts() != nil || u.pipeline.Unanswered() > 0
	return !allowedAfterFailure && !mayEndEarlier
}

// prepare parses a client's statement on the server connection and asks the server to describe it. It
// returns the server-side name.
func (u *exchange) prepare(p state.Prepared, e pipeline.Reply) string {
	s := u.session
	name := s.server.Statements.NewName()
	statementID, private := p.Statement().Name, u.constantsDiffer() && !p.Statement().Private()
	// Keep other sessions from finding the statement, either for good or until its columns are
	// verified.
	if private || p.ClientKnowsColumns() {
		statementID = name
	}
	u.registerStatement(name, statementID, s.cluster.parses.current())
	u.prepareExecuteTargets(e.Facts)
	s.group.Counts().ServerParses++
	// ensurePrepared has checked that the SQL can be encoded.
	body, _ := charset.Reencode(p.Statement().Body(), p.Reported(), s.Settings.Reported())
	u.request = message.AppendParse(u.request, name, body)
	e.ServerName = name
	u.pipeline.Expect(e)
	u.pipeline.Open().NoteParse(p.Facts())
	u.describeAfterParse(name, p, private)
	return name
}

// registerStatement records a statement that the server is about to parse; see pool.Statements.Add. To
// make room, it closes the least recently used statement or one that is no longer in use.
func (u *exchange) registerStatement(name, statementID string, parsed uint64) {
	evicted, evictedID := u.session.server.Statements.Add(name, statementID, parsed, u.session.config().Pool.MaxPreparedStatements)
	if evicted != "" {
		u.closeStatement(evicted, evictedID)
	}
}

// errAwaitingDescribe means that a message must wait until the server has described its statement.
var errAwaitingDescribe = errors.New("waiting for the server to describe the statement")

// ensurePrepared makes sure that a client's statement is prepared on the server connection, and returns
// its server-side name. A copy that was parsed before the client prepared the statement is not used,
// because it may mean something else.
func (u *exchange) ensurePrepared(p state.Prepared) (string, error) {
	s := u.session
	if name, ok := s.server.Statements.Find(p.Statement().Name, p.ParseSeq()); ok {
		return name, nil
	}
	// Let the server report that the statement does not exist.
	if _, encodable := charset.Reencode(p.Statement().Body(), p.Reported(), s.Settings.Reported()); !encodable {
		u.freeName(p.Name())
		return p.Name(), nil
	}
	if p.ClientKnowsColumns() {
		return u.verifyColumns(p)
	}
	return u.prepare(p, pipeline.Reply{Request: pipeline.Parse, Visibility: pipeline.Hidden, Facts: p.Facts()}), nil
}

// resolveStatement prepares the client's statement on the server connection if necessary, and returns
// its server-side name. A name that the client never prepared is returned unchanged, so that the server
// rejects it.
func (u *exchange) resolveStatement(name []byte) (string, state.Prepared, error) {
	if len(name) == 0 {
		return u.resolveUnnamed()
	}
	p, ok := u.session.Statements.Find(name)
	switch {
	case !ok:
		u.freeName(string(name))
		return string(name), p, nil
	case u.session.usesClientNames():
		return p.Name(), p, nil
	case p.Statement().Streamed():
		if !p.IsOn(u.session.server) {
			u.freeName(p.Name())
		}
		return p.Name(), p, nil
	case p.Statement().SQL:
		u.prepareUnderClientName(p.Name(), p)
		return p.Name(), p, nil
	}
	p = u.session.PrivatizeIfNeeded(p, u.constantsDiffer(), u.session.server, u.session.id)
	server, err := u.ensurePrepared(p)
	return server, p, err
}

// resolveUnnamed makes the client's unnamed statement available on the server connection. If the client
// has none, it closes any unnamed statement that another session left there.
func (u *exchange) resolveUnnamed() (server string, p state.Prepared, err error) {
	s, n := u.session, &u.session.Statements.Unnamed
	switch {
	case s.usesClientNames():
	case n.StreamedOn(s.server):
		return "", state.NewPrepared(pool.NewStreamedStatement(), n.Facts(), 0), nil
	case n.Body() == nil:
		u.closeStatement("", "")
	case n.TakeChanged():
		u.pipeline.Expect(u.rejectParse(message.HiddenName, pgerr.ResultTypeChanged()))
		server = message.HiddenName
	case len(n.Description()) > 0 && u.pipeline.DescribePending(""):
		err = errAwaitingDescribe
	case n.ParsedOn(s.server) && !n.Reused():
	default:
		if server = u.reusedName(); server == "" {
			err = u.reparseUnnamed()
		}
	}
	return server, state.NewPrepared(pool.Statement{}, n.Facts(), 0), err
}

// reparseUnnamed parses the client's unnamed statement on the current server connection.
func (u *exchange) reparseUnnamed() error {
	s, n := u.session, &u.session.Statements.Unnamed
	body, columns := n.AsDescribed()
	body, encodable := charset.Reencode(body, n.Reported(), s.Settings.Reported())
	if !encodable {
		u.closeStatement("", "")
		return nil
	}
	u.prepareExecuteTargets(n.Facts())
	u.request = message.AppendParse(u.request, "", body)
	u.pipeline.Expect(pipeline.Reply{Request: pipeline.Parse, Visibility: pipeline.Hidden, Facts: n.Facts(), UnnamedEffect: pipeline.ReparsesUnnamed})
	n.MarkParsed(s.server, false)
	return u.verifyUnnamed(columns)
}

// encodeBind forwards a Bind message with the server-side name of the statement. size is the length of
// the whole message, of which b may be only the beginning.
func (u *exchange) encodeBind(b []byte, size int) error {
	portal, rest, ok := wire.CString(b[wire.HeaderLen:])
	name, rest, ok2 := wire.CString(rest)
	if !ok || !ok2 {
		return wire.Violation("malformed Bind")
	}
	if f := u.session.Statements.FactsOf(name); f != nil {
		if e := u.admitStatement(f); e != nil {
			u.pipeline.Expect(u.rejectParse(message.HiddenName, e))
			if size > len(b) {
				u.disableRetry()
				u.input.DropFrame(size)
			}
			return nil
		}
		u.isolate(f, false)
	}
	server, p, err := u.resolveStatement(name)
	if err != nil {
		return err
	}
	if p.Facts() != nil {
		getSQL := func() []byte { return u.sqlOf(name) }
		d := u.session.details(p.Facts(), getSQL)
		u.countStatement(p.Facts())
		u.pipeline.Open().AddTrackingLocks(u.session.resolveFacts(p.Facts()), d)
		u.pipeline.Open().NoteBoundPortal(p.Facts())
		if p.Statement().Streamed() {
			u.pipeline.Open().AddUnknown(true)
		}
		u.pipeline.Open().RecordSettingNames(d, rest)
		u.noteCalls(p.Facts(), getSQL)
		u.syncNames(p.Facts(), d)
		u.noteParameterTypes(name)
		if u.keepsLocalSetting(p.Facts()) {
			text, types, _ := strings.Cut(u.bodyOf(name), "\x00")
			u.pipeline.Open().AddLocalSetting(state.LocalSetting{SQL: text, Types: types, Values: string(rest)})
		}
	}
	u.noteBound(portal, name, rest)
	head, at := wire.Begin(u.request, wire.Bind)
	head = wire.AppendString(wire.AppendString(head, portal), server)
	u.request = wire.End(append(head, rest...), at)
	u.pipeline.Expect(u.expectUse(pipeline.Bind, p, name, server))
	if missing := size - len(b); missing > 0 {
		message.SetLength(u.request[at:], len(u.request)-at-1+missing)
		u.disableRetry()
		u.consumeInput(len(b))
		u.input.StreamFrame(missing)
	}
	return nil
}

// sqlOf returns the SQL of a named or the unnamed statement.
func (u *exchange) sqlOf(name []byte) []byte {
	if len(name) > 0 {
		p, _ := u.session.Statements.Find(name)
		return statementSQL(p.Statement())
	}
	sql, _, _ := wire.CString(u.session.Statements.Unnamed.Body())
	return sql
}

// bodyOf returns the part of the Parse message of a named or the unnamed statement that follows the name.
func (u *exchange) bodyOf(name []byte) string {
	if len(name) > 0 {
		p, _ := u.session.Statements.Find(name)
		return p.Statement().Body()
	}
	return string(u.session.Statements.Unnamed.Body())
}

// encodeDescribeOrClose encodes a Describe or Close message for a statement or a portal.
func (u *exchange) encodeDescribeOrClose(typ byte, frame []byte) error {
	kind, name, ok := message.ParseTarget(frame[wire.HeaderLen:])
	if !ok {
		return wire.Violation("malformed Describe or Close")
	}
	switch {
	case kind == 'P' && typ == wire.Describe:
		u.forward(frame, pipeline.Reply{Request: pipeline.Describe})
	case kind == 'P':
		u.forward(frame, pipeline.Reply{Request: pipeline.Close})
	case typ == wire.Describe:
		server, p, err := u.resolveStatement(name)
		if err != nil {
			return err
		}
		u.prepareExecuteTargets(p.Facts()) // Describe looks up the target of an EXECUTE again.
		u.request = message.AppendForStatement(u.request, wire.Describe, server)
		u.pipeline.Expect(u.expectUse(pipeline.DescribeStatement, p, name, server))
	case len(name) == 0:
		before := u.saveUnnamed()
		u.session.Statements.DropUnnamed()
		u.forward(frame, pipeline.Reply{Request: pipeline.Close, UnnamedEffect: pipeline.ReplacesUnnamed, PreviousUnnamed: before})
	case u.session.usesClientNames():
		u.forwardNamedClose(string(name), frame)
	default: // Other sessions may use the statement on the server connection.
		u.encodeClose(string(name))
	}
	return nil
}

func (u *exchange) encodeClose(name string) {
	p := u.session.Statements.Lookup(name)
	if p == nil || p.Statement().SQL || p.Statement().Streamed() {
		u.freeName(name)
	}
	if p == nil {
		u.pipeline.Expect(pipeline.Reply{Request: pipeline.LocalClose})
		return
	}
	u.session.Statements.Remove(name)
	u.pipeline.Expect(pipeline.Reply{Request: pipeline.LocalClose, ClientName: name, Previous: p})
}

func (u *exchange) forwardNamedClose(name string, frame []byte) {
	before := u.session.Statements.Lookup(name)
	u.session.Statements.Remove(name)
	u.forward(frame, pipeline.Reply{Request: pipeline.Close, ClientName: name, Previous: before})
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
func (u *exchange) statementVanished(e *wire.Error) bool {
	name := u.pipeline.SharedNameIn(e)
	if e.Code != sqlstate.InvalidStatementName || name == "" {
		return false
	}
	u.session.server.Statements.Remove(name)
	return u.retry.possible() && u.session.MayRelease()
}
