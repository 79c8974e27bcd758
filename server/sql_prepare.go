package server

import (
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/server/internal/charset"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// Statement names in SQL PREPARE, EXECUTE and DEALLOCATE are forwarded unchanged. Before such a
// statement runs, pgherd makes each name mean the same on the server connection as in the session:
// either the session's statement or nothing. In session pool mode the names always match.

// syncNamesForQuery synchronizes the statement names that a simple Query uses.
func (ex *exchange) syncNamesForQuery(f *sqlparse.Facts, d *sqlparse.Details, getSQL func() []byte) {
	before := len(ex.pipeline.Outstanding())
	ex.prepared.freeForeignNames()
	ex.noteCalls(f, getSQL)
	ex.syncNames(f, d)
	ex.request.syncSilently(before)
}

// syncNames synchronizes the statement names that a query prepares, deallocates or executes. In the
// extended protocol it runs before Bind.
func (ex *exchange) syncNames(f *sqlparse.Facts, d *sqlparse.Details) {
	executes := f.Executes
	if f.Traits.Has(sqlparse.Prepares) && !d.Unparsed {
		executes = d.EarlyExecutes
	}
	for _, name := range executes {
		ex.prepared.syncName(name, ex.prepareForExecute)
	}
	if f.Traits.Has(sqlparse.Prepares) {
		ex.pipeline.Open().AddPrepareCommands(d)
		for _, n := range d.PrepareCommands {
			ex.prepared.syncName(n.Name, ex.prepared.preparePlaceholder)
			ex.prepared.recordNaming(n)
		}
	}
	for _, name := range f.Executes {
		for _, p := range ex.pipeline.Open().ChangesTo(name) { // The batch itself may have prepared the statement.
			ex.recordExecuteEffects(p)
		}
	}
}

// prepareExecuteTargets prepares the statements that an EXECUTE names. The server looks them up to
// determine the result columns, both at Parse and at Describe.
func (pr *preparer) prepareExecuteTargets(f *sqlparse.Facts) {
	if f == nil {
		return
	}
	for _, name := range f.Executes {
		pr.syncName(name, func(name string) { pr.prepareUnderClientName(name, pr.session.Statements.Get(name)) })
	}
}

// recordNaming records the effect of a PREPARE or DEALLOCATE. The effect is applied when the command
// tag arrives.
func (pr *preparer) recordNaming(n sqlparse.PrepareCommand) {
	s, next := pr.session, state.Prepared{}
	if n.Inner != nil {
		context := s.PlanContext(n.Inner)
		if pr.needsPrivateStatement() {
			context = s.Statements.PrivateContext(s.id)
		}
		next = state.NewPrepared(pool.NewSQLStatement(n.Text, context), n.Inner, s.cluster.parses.next())
	}
	looksShared := strings.HasPrefix(n.Name, pool.SharedPrefix)
	dependsOnEncoding := !charset.IsASCII(n.Name) // A session with another encoding could not close the statement.
	if (looksShared || dependsOnEncoding) && !s.usesClientNames() {
		pr.pipeline.Open().AddPin(sqlparse.PinPrepare)
	}
	pr.pipeline.Open().AddNameChange(n.Name, next)
}

// syncName makes a name mean the same on the server connection as in the session. It calls prepare if
// the session has a statement of that name, and frees the name otherwise. A name that the current batch
// has already prepared or deallocated needs no action.
func (pr *preparer) syncName(name string, prepare func(name string)) {
	if pr.pipeline.Open().ChangesTo(name) != nil {
		return
	}
	if pr.session.Statements.Has(name) {
		prepare(name)
		return
	}
	pr.freeName(name)
}

// prepareForExecute prepares the session's statement under the client's name and records the effects of
// executing it.
func (ex *exchange) prepareForExecute(name string) {
	p := ex.session.Statements.Get(name)
	ex.prepared.prepareUnderClientName(name, p)
	if p.Statement().Streamed() {
		ex.pipeline.Open().AddUnknown(false)
	}
	ex.recordExecuteEffects(p)
}

// prepareForFunction makes a prepared statement available to a function that names it, either in its
// source or in dynamic SQL that it executes.
func (ex *exchange) prepareForFunction(name string) {
	if !ex.session.usesClientNames() && ex.pipeline.Open().AddPreparedForFunction(name) {
		ex.prepared.syncName(name, ex.prepareForExecute)
	}
}

// recordExecuteEffects records how executing a prepared statement affects the session.
func (ex *exchange) recordExecuteEffects(p state.Prepared) {
	if p.Facts() == nil {
		return
	}
	getSQL := func() []byte { return statementSQL(p.Statement()) }
	if d := ex.session.details(p.Facts(), getSQL); d != nil {
		// EXPLAIN may or may not execute the statement.
		if ex.pipeline.Open().Facts() != nil && ex.pipeline.Open().Facts().Kind == sqlparse.Explain {
			ex.pipeline.Open().AddUnknown(false)
			return
		}
		ex.pipeline.Open().AddStatement(ex.session.resolveFacts(p.Facts()), d)
		if len(d.SetConfig.ParamNumbers) > 0 {
			// The setting names are expressions, so pgherd cannot track them.
			ex.pipeline.Open().AddPin(sqlparse.PinSessionSet)
		}
	}
	ex.noteCalls(p.Facts(), getSQL)
}

// statementSQL returns the SQL of a statement. For a statement created by SQL PREPARE, the result
// starts with PREPARE.
func statementSQL(st pool.Statement) []byte {
	sql, _, found := strings.Cut(st.Body(), "\x00")
	if !found {
		sql = st.Body()
	}
	return []byte(sql)
}

// prepareUnderClientName prepares a statement on the server connection under the client's name for it.
func (pr *preparer) prepareUnderClientName(name string, p state.Prepared) {
	s := pr.session
	if s.usesClientNames() {
		return
	}
	if s.server.Statements.Matches(name, p.Statement().Name, p.ParseSeq()) {
		return
	}
	pr.freeName(name)
	body, encodable := charset.Reencode(p.Statement().Body(), p.Reported(), s.Settings.Reported())
	// The SQL is lost or cannot be encoded, so the server will report that the statement does not
	// exist.
	if p.Statement().Streamed() || !encodable {
		return
	}
	if p.Statement().SQL {
		pr.request.executeHidden(name, body)
	} else {
		pr.request.buf = message.AppendParse(pr.request.buf, name, body)
		pr.pipeline.Expect(pipeline.Reply{Request: pipeline.Parse, Visibility: pipeline.Hidden, ServerName: name})
	}
	parsed := s.cluster.parses.current()
	if pr.constantsDiffer() {
		parsed = 0
	}
	s.server.Statements.Put(name, p.Statement().Name, parsed)
}

// emptyStatement is the statement ID recorded for a placeholder; see preparePlaceholder.
const emptyStatement = "empty"

// placeholderBody is an empty query with a parameter of the type internal. SQL cannot supply such a value, so an EXECUTE
// that pgherd has not seen fails instead of doing nothing.
const placeholderBody = "\x00" + "\x00\x01" + "\x00\x00\x08\xe9"

// preparePlaceholder makes sure that a name is in use on the server connection, by preparing an empty
// query if necessary. A PREPARE or Parse of that name then fails, and a DEALLOCATE succeeds, as the
// client expects.
func (pr *preparer) preparePlaceholder(name string) {
	s := pr.session
	if _, ok := s.server.Statements.Lookup(name); ok || s.usesClientNames() {
		return
	}
	pr.request.buf = message.AppendParse(pr.request.buf, name, placeholderBody)
	pr.pipeline.Expect(pipeline.Reply{Request: pipeline.Parse, Visibility: pipeline.Hidden, ServerName: name})
	s.server.Statements.Put(name, emptyStatement, 0)
}

// freeForeignNames closes the statements that other sessions have left under names of their own. It precedes every
// message that can run code, because code may execute any name, and the catalog may be too old to show it. Even a Parse
// runs the checks of domains.
func (pr *preparer) freeForeignNames() {
	s := pr.session
	if !s.server.Statements.HasClientNames() || s.usesClientNames() {
		return
	}
	for name, id := range s.server.Statements.ClientNames() {
		isOwn := id == s.Statements.Get(name).Statement().Name || pr.pipeline.Open().ChangesTo(name) != nil
		// A portal of an earlier batch may still run PREPARE or DEALLOCATE.
		isNeededPlaceholder := id == emptyStatement && s.Statements.Has(name) && s.OnServer.Pin() == sqlparse.PinPrepare
		if !isOwn && !isNeededPlaceholder {
			pr.freeName(name)
		}
	}
}

// freeForeignNamesSilently is freeForeignNames before a streamed Query or a FunctionCall.
func (pr *preparer) freeForeignNamesSilently() {
	before := len(pr.pipeline.Outstanding())
	pr.freeForeignNames()
	pr.request.syncSilently(before)
}

// freeName closes the statement that has this name on the server connection, because the name means
// something else in the session.
func (pr *preparer) freeName(name string) {
	statements := &pr.session.server.Statements
	// A shared statement belongs to no single session and stays.
	if statementID, ok := statements.Lookup(name); ok && statementID != name && !pr.session.usesClientNames() {
		statements.Remove(name)
		pr.request.closeStatement(name, statementID)
	}
}

// forwardError forwards or hides an ErrorResponse. If a replacement error is set, the client gets that
// error instead. For example, the client sees why its statement could not be prepared, rather than the
// later error that the statement does not exist.
func (ex *exchange) forwardError(frame []byte, visible bool) {
	if !visible || ex.current.replacementErr == nil {
		ex.output.ConsumeFrame(frame, visible)
		return
	}
	ex.output.ConsumeFrame(frame, false)
	ex.output.MoveScannedToLocal()
	ex.sendError(ex.current.replacementErr)
	ex.current.replacementErr = nil
}
