package server

import (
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

// preparer makes a statement name mean the same on the server connection as in the session. Its state outlasts the
// exchange, and so is kept in the Statements of those two. It only adds messages to the request, and never waits.
type preparer struct {
	session  *session
	retry    *retryBuffer
	request  *requestWriter
	pipeline *pipeline.Queue
}

// statementFor returns the shared or private statement for the body of a Parse message, depending on
// the session's current state.
func (pr *preparer) statementFor(body []byte, f *sqlparse.Facts) pool.Statement {
	if pr.needsPrivateStatement() {
		return pool.NewStatement(body, pr.session.Statements.PrivateContext(pr.session.id))
	}
	return pr.session.SharedStatement(body, f)
}

// needsPrivateStatement reports whether SQL may mean something different in this session than in
// others. The session may have temporary tables, tables that its open transaction created, or
// transaction-local settings that change how constants are read. A statement that another session
// prepared refers to that session's tables: PostgreSQL resolves names at Parse, and does not resolve
// them again when a table of the same name is created.
func (pr *preparer) needsPrivateStatement() bool {
	return pr.session.MayShadowTables() || pr.pipeline.AnyBatch((*state.Effects).MayShadowTables) || pr.constantsDiffer()
}

// constantsDiffer reports whether the session's transaction may have changed a setting that affects how
// constants are read.
func (pr *preparer) constantsDiffer() bool {
	return pr.session.Settings.ConstantsDiffer() || pr.pipeline.AnyBatch((*state.Effects).ChangesConstants)
}

// forwardNamedParse forwards the Parse of a named statement unchanged. If the server rejects it, the
// name gets its previous meaning back.
func (pr *preparer) forwardNamedParse(name string, frame []byte, p state.Prepared) {
	before := pr.session.Statements.Lookup(name)
	pr.session.PutStatement(name, p)
	pr.request.forward(frame, pipeline.Reply{Request: pipeline.Parse, ClientName: name, Previous: before})
}

// prepare parses a client's statement on the server connection and asks the server to describe it. It
// returns the server-side name.
func (pr *preparer) prepare(p state.Prepared, e pipeline.Reply) string {
	s := pr.session
	name := s.server.Statements.NewName()
	statementID, private := p.Statement().Name, pr.constantsDiffer() && !p.Statement().Private()
	// Keep other sessions from finding the statement, either for good or until its columns are
	// verified.
	if private || p.ClientKnowsColumns() {
		statementID = name
	}
	pr.request.registerStatement(name, statementID, s.cluster.parses.current())
	pr.prepareExecuteTargets(e.Facts)
	s.group.Counts().ServerParses++
	// ensurePrepared has checked that the SQL can be encoded.
	body, _ := charset.Reencode(p.Statement().Body(), p.Reported(), s.Settings.Reported())
	pr.request.buf = message.AppendParse(pr.request.buf, name, body)
	e.ServerName = name
	pr.pipeline.Expect(e)
	pr.pipeline.Open().NoteParse(p.Facts())
	pr.describeAfterParse(name, p, private)
	return name
}

// ensurePrepared makes sure that a client's statement is prepared on the server connection, and returns
// its server-side name. A copy that was parsed before the client prepared the statement is not used,
// because it may mean something else.
func (pr *preparer) ensurePrepared(p state.Prepared) (string, frameResult) {
	s := pr.session
	if name, ok := s.server.Statements.Find(p.Statement().Name, p.ParseSeq()); ok {
		return name, advanced
	}
	// Let the server report that the statement does not exist.
	if _, encodable := charset.Reencode(p.Statement().Body(), p.Reported(), s.Settings.Reported()); !encodable {
		pr.freeName(p.Name())
		return p.Name(), advanced
	}
	if p.ClientKnowsColumns() {
		return pr.verifyColumns(p)
	}
	return pr.prepare(p, pipeline.Reply{Request: pipeline.Parse, Visibility: pipeline.Hidden, Facts: p.Facts()}), advanced
}

// resolveStatement prepares the client's statement on the server connection if necessary, and returns
// its server-side name. A name that the client never prepared is returned unchanged, so that the server
// rejects it.
func (pr *preparer) resolveStatement(name []byte) (string, state.Prepared, frameResult) {
	pr.freeForeignNames()
	if len(name) == 0 {
		return pr.resolveUnnamed()
	}
	p, ok := pr.session.Statements.Find(name)
	switch {
	case !ok:
		pr.freeName(string(name))
		return string(name), p, advanced
	case pr.session.usesClientNames():
		return p.Name(), p, advanced
	case p.Statement().Streamed():
		if !p.IsOn(pr.session.server) {
			pr.freeName(p.Name())
		}
		return p.Name(), p, advanced
	case p.Statement().SQL:
		pr.prepareUnderClientName(p.Name(), p)
		return p.Name(), p, advanced
	}
	p = pr.session.PrivatizeIfNeeded(p, pr.constantsDiffer(), pr.session.server, pr.session.id)
	server, result := pr.ensurePrepared(p)
	return server, p, result
}

// resolveUnnamed makes the client's unnamed statement available on the server connection. If the client
// has none, it closes any unnamed statement that another session left there.
func (pr *preparer) resolveUnnamed() (server string, p state.Prepared, result frameResult) {
	s, n := pr.session, &pr.session.Statements.Unnamed
	switch {
	case s.usesClientNames():
	case n.StreamedOn(s.server):
		return "", state.NewPrepared(pool.NewStreamedStatement(), n.Facts(), 0), advanced
	case n.Body() == nil:
		pr.request.closeStatement("", "")
	case n.TakeChanged():
		pr.pipeline.Expect(pr.request.rejectParse(message.HiddenName, pgerr.ResultTypeChanged()))
		server = message.HiddenName
	case len(n.Description()) > 0 && pr.pipeline.DescribePending(""):
		result = needsEarlyReply
	case n.ParsedOn(s.server) && !n.Reused():
	default:
		server = pr.reusedName()
		if server == "" {
			result = pr.reparseUnnamed()
		}
	}
	return server, state.NewPrepared(pool.Statement{}, n.Facts(), 0), result
}

// reparseUnnamed parses the client's unnamed statement on the current server connection.
func (pr *preparer) reparseUnnamed() frameResult {
	s, n := pr.session, &pr.session.Statements.Unnamed
	body, columns := n.AsDescribed()
	body, encodable := charset.Reencode(body, n.Reported(), s.Settings.Reported())
	if !encodable {
		pr.request.closeStatement("", "")
		return advanced
	}
	pr.prepareExecuteTargets(n.Facts())
	pr.request.buf = message.AppendParse(pr.request.buf, "", body)
	pr.pipeline.Expect(pipeline.Reply{Request: pipeline.Parse, Visibility: pipeline.Hidden, Facts: n.Facts(),
		UnnamedEffect: pipeline.ReparsesUnnamed})
	n.MarkParsed(s.server, false)
	return pr.verifyUnnamed(columns)
}

// encodeDescribeOrClose encodes a Describe or Close message for a statement or a portal. awaitsSnapshot is set if
// preparing the statement would take the snapshot of the transaction; see early_snapshot.go.
func (pr *preparer) encodeDescribeOrClose(typ byte, frame []byte, awaitsSnapshot bool) (frameResult, error) {
	kind, name, ok := message.ParseTarget(frame[wire.HeaderLen:])
	if !ok {
		return 0, wire.Violation("malformed Describe or Close")
	}
	switch {
	case kind == 'P' && typ == wire.Describe:
		pr.request.forward(frame, pipeline.Reply{Request: pipeline.Describe})
	case kind == 'P':
		pr.request.forward(frame, pipeline.Reply{Request: pipeline.Close})
	case typ == wire.Describe:
		before := len(pr.pipeline.Outstanding())
		server, p, result := pr.resolveStatement(name)
		if result == advanced {
			pr.prepareExecuteTargets(p.Facts()) // Describe looks up the target of an EXECUTE again.
		}
		if awaitsSnapshot && pr.request.parsesSince(before) {
			pr.session.server.EarlySnapshot = true
		}
		if result != advanced {
			return result, nil
		}
		pr.request.buf = message.AppendForStatement(pr.request.buf, wire.Describe, server)
		pr.pipeline.Expect(pr.expectUse(pipeline.DescribeStatement, p, name, server))
	case len(name) == 0:
		before := pr.request.saveUnnamed()
		pr.session.Statements.DropUnnamed()
		pr.request.forward(frame,
			pipeline.Reply{Request: pipeline.Close, UnnamedEffect: pipeline.ReplacesUnnamed, PreviousUnnamed: before})
	case pr.session.usesClientNames():
		pr.forwardNamedClose(string(name), frame)
	default: // Other sessions may use the statement on the server connection.
		pr.encodeClose(string(name))
	}
	return advanced, nil
}

func (pr *preparer) encodeClose(name string) {
	p := pr.session.Statements.Lookup(name)
	if p == nil || p.Statement().SQL || p.Statement().Streamed() {
		pr.freeName(name)
	}
	if p == nil {
		pr.pipeline.Expect(pipeline.Reply{Request: pipeline.LocalClose})
		return
	}
	pr.session.Statements.Remove(name)
	pr.pipeline.Expect(pipeline.Reply{Request: pipeline.LocalClose, ClientName: name, Previous: p})
}

func (pr *preparer) forwardNamedClose(name string, frame []byte) {
	before := pr.session.Statements.Lookup(name)
	pr.session.Statements.Remove(name)
	pr.request.forward(frame, pipeline.Reply{Request: pipeline.Close, ClientName: name, Previous: before})
}

// forgetVanishedStatement forgets a shared statement if e says that it is missing from the server connection, because a
// function ran DEALLOCATE. It reports whether it did and the batch can be retried on another connection.
func (pr *preparer) forgetVanishedStatement(e *wire.Error) bool {
	name := pr.pipeline.SharedNameIn(e)
	if e.Code != sqlstate.InvalidStatementName || name == "" {
		return false
	}
	pr.session.server.Statements.Remove(name)
	return pr.retry.mode.possible() && pr.session.MayRelease()
}
