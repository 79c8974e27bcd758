package server

import (
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file implements the two rewrites that shortcut.go can choose. Both prepare a client's unnamed
// statement or simple Query under a server-side name, so that the next client with the same SQL and
// settings can skip parsing.

// parseUnnamed encodes the Parse of an unnamed statement, and keeps the statement for a Bind on
// another server connection.
func (ex *exchange) parseUnnamed(frame, body []byte, f *sqlparse.Facts) {
	s := ex.session
	ex.prepared.prepareExecuteTargets(f)
	before := ex.request.saveUnnamed()
	s.Statements.SetUnnamed(body, f, s.server, s.Settings.Reported())
	e := pipeline.Reply{Request: pipeline.Parse, Facts: f, UnnamedEffect: pipeline.ReplacesUnnamed,
		PreviousUnnamed: before}
	how, age := ex.shortcutFor(shortcutRequest{onEncoding, wire.Parse, body, f})
	switch {
	case how == rewriteUnnamed && ex.prepared.parsedWithin(body, age) != "":
		e.Request = pipeline.LocalParse
		ex.pipeline.Open().AddRewrite()
	case how == rewriteUnnamed && !relativeTimeLiteral.Match(body):
		e.ServerName = ex.prepared.nameUnnamed(body)
		ex.request.buf = message.AppendParse(ex.request.buf, e.ServerName, body)
	default:
		ex.request.add(frame)
		ex.pipeline.Open().NoteParse(f)
	}
	s.Statements.Unnamed.MarkParsed(s.server, e.Request == pipeline.LocalParse || e.ServerName != "")
	ex.pipeline.Expect(e)
}

// parsedWithin returns the server's name for a statement that it parsed at most age ago and after
// the latest DDL, or "".
func (pr *preparer) parsedWithin(body []byte, age time.Duration) string {
	s := pr.session
	since := max(s.now()-age, time.Duration(s.cluster.lastDDL.Load())+1)
	name, _ := s.server.Statements.FindUnnamed(s.Settings.Current(), body, uint64(since))
	return name
}

// nameUnnamed returns a new name under which the server is to parse a statement.
func (pr *preparer) nameUnnamed(body []byte) string {
	s := pr.session
	name := s.server.Statements.NewName()
	pr.request.registerStatement(name, s.server.Statements.UnnamedKey(s.Settings.Current(), body), uint64(s.now()))
	return name
}

// reusedName returns the server's name for the client's unnamed statement, or "" if it has none
// or was evicted.
func (pr *preparer) reusedName() string {
	s, n := pr.session, &pr.session.Statements.Unnamed
	if !n.Reused() || !n.ParsedOn(s.server) {
		return ""
	}
	name, _ := s.server.Statements.FindUnnamed(s.Settings.Current(), n.Body(), 0)
	return name
}

// encodeTemplate encodes a simple Query as a prepared statement whose parameters are the query's
// constants. It reports false if the query must be sent as it is.
func (ex *exchange) encodeTemplate(sql []byte, f *sqlparse.Facts, before *state.Unnamed) bool {
	how, age := ex.shortcutFor(shortcutRequest{onEncoding, wire.Query, sql, f})
	if how != rewriteQuery {
		return false
	}
	t := &ex.session.worker.template
	rewritten := len(t.Values) > 0
	e := pipeline.Reply{Visibility: pipeline.ErrorsOnly, Rewritten: rewritten, Facts: f,
		UnnamedEffect: pipeline.ReplacesUnnamed, PreviousUnnamed: before}
	name := ex.prepared.parsedWithin(t.Body, age)
	if name == "" {
		if relativeTimeLiteral.Match(t.Body) || !ex.session.worker.parser.SeenBefore(t) {
			return false
		}
		name = ex.prepared.nameUnnamed(t.Body)
		ex.request.buf = message.AppendParse(ex.request.buf, name, t.Body)
		e.Request, e.ServerName, e.ReusedName = pipeline.Parse, name, name
		ex.pipeline.Expect(e)
		e = pipeline.Reply{Visibility: pipeline.ErrorsOnly, Rewritten: rewritten, Facts: f}
	}
	ex.pipeline.Open().AddRewrite()
	ex.request.buf = message.AppendTemplate(ex.request.buf, name, t)
	e.Request, e.ReusedName = pipeline.Bind, name
	ex.pipeline.Expect(e)
	ex.pipeline.Expect(pipeline.Reply{Request: pipeline.Describe, Facts: f})
	ex.pipeline.Expect(pipeline.Reply{Request: pipeline.Execute, Facts: f,
		LogSQL: ex.session.statementForLog(sql, nil)})
	ex.pipeline.Expect(pipeline.Reply{Request: pipeline.Sync})
	return true
}

// rejectsRewrite reports whether the server has rejected a rewritten statement before running it. The cause can be a
// value, a type or the result columns.
func (ex *exchange) rejectsRewrite(e *wire.Error) bool {
	mayBeCause := strings.HasPrefix(e.Code, "22") || strings.HasPrefix(e.Code, "42") || e.Code == sqlstate.FeatureNotSupported
	return ex.pipeline.First().ReusedName != "" && mayBeCause
}

// retryVerbatim forgets such a statement, and sends the batch again as the client wrote it if that is possible. The
// second attempt succeeds or gets PostgreSQL's own error.
func (ex *exchange) retryVerbatim(e *wire.Error) (retried bool) {
	if first := ex.pipeline.First(); first.Request != pipeline.Parse {
		on := &ex.session.server.Statements
		on.Remove(first.ReusedName)
		on.Restore(first.ReusedName, "") // it is closed with the next Parse
	}
	ex.fallback.verbatim = ex.retry.canMove()
	if !ex.fallback.verbatim {
		return false
	}
	next := ex.spendRetry(routing.ConnectionUnusable, e)
	if next.Runs() {
		ex.retryFailedBatch()
	}
	return next.Runs()
}
