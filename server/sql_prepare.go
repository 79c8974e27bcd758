package server

import (
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/charset"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// Statement names in SQL PREPARE, EXECUTE and DEALLOCATE are forwarded unchanged. Before such a
// statement runs, pgherd makes each name mean the same on the server connection as in the session:
// either the session's statement or nothing. In session pool mode the names always match.

// syncNamesForQuery synchronizes the statement names that a simple Query uses. The preparatory messages
// end with their own Sync, so a failure among them does not make the server skip the query.
func (u *exchange) syncNamesForQuery(f *sqlparse.Facts, d *sqlparse.Details, getSQL func() []byte) {
	before := len(u.pipeline.Outstanding())
	u.noteCalls(f, getSQL)
	u.syncNames(f, d)
	u.syncSilently(before)
}

// syncSilently appends a Sync if more than n replies are pending, and hides the errors of all requests
// after the first n from the client.
func (u *exchange) syncSilently(n int) {
	if u.pipeline.SilenceAfter(n) {
		u.request = wire.AppendFrame(u.request, wire.Sync, "")
		u.pipeline.Expect(pipeline.Reply{Request: pipeline.Sync, Visibility: pipeline.Silent})
	}
}

// syncNames synchronizes the statement names that a query prepares, deallocates or executes. In the
// extended protocol it runs before Bind.
func (u *exchange) syncNames(f *sqlparse.Facts, d *sqlparse.Details) {
	if f.Traits.Has(sqlparse.Prepares) {
		u.pipeline.Open().AddPrepareCommands(d)
		for _, n := range d.PrepareCommands {
			u.syncName(n.Name, u.preparePlaceholder)
			u.recordNaming(n)
		}
	}
	for _, name := range f.Executes {
		u.syncName(name, u.prepareForExecute)
		for _, p := range u.pipeline.Open().ChangesTo(name) { // The batch itself may have prepared the statement.
			u.recordExecuteEffects(p)
		}
	}
}

// prepareExecuteTargets prepares the statements that an EXECUTE names. The server looks them up to
// determine the result columns, both at Parse and at Describe.
func (u *exchange) prepareExecuteTargets(f *sqlparse.Facts) {
	if f == nil {
		return
	}
	for _, name := range f.Executes {
		u.syncName(name, func(name string) { u.prepareUnderClientName(name, u.session.Statements.Get(name)) })
	}
}

// recordNaming records the effect of a PREPARE or DEALLOCATE. The effect is applied when the command
// tag arrives.
func (u *exchange) recordNaming(n sqlparse.PrepareCommand) {
	s, next := u.session, state.Prepared{}
	if n.Inner != nil {
		context := s.PlanContext(n.Inner)
		if u.needsPrivateStatement() {
			context = s.Statements.PrivateContext(s.id)
		}
		next = state.NewPrepared(pool.NewSQLStatement(n.Text, context), n.Inner, s.cluster.parses.next())
	}
	// The name could be mistaken for that of a shared statement.
	if strings.HasPrefix(n.Name, pool.SharedPrefix) && !s.usesClientNames() {
		u.pipeline.Open().AddPin(sqlparse.PinPrepare)
	}
	u.pipeline.Open().AddNameChange(n.Name, next)
}

// syncName makes a name mean the same on the server connection as in the session. It calls prepare if
// the session has a statement of that name, and frees the name otherwise. A name that the current batch
// has already prepared or deallocated needs no action.
func (u *exchange) syncName(name string, prepare func(name string)) {
	if u.pipeline.Open().ChangesTo(name) != nil {
		return
	}
	if u.session.Statements.Has(name) && !u.pipeline.Open().DeallocatesAll() {
		prepare(name)
		return
	}
	u.freeName(name)
}

// prepareForExecute prepares the session's statement under the client's name and records the effects of
// executing it.
func (u *exchange) prepareForExecute(name string) {
	p := u.session.Statements.Get(name)
	u.prepareUnderClientName(name, p)
	if p.Statement().Streamed() {
		u.pipeline.Open().AddUnknown(false)
	}
	u.recordExecuteEffects(p)
}

// prepareForFunction makes a prepared statement available to a function that names it, either in its
// source or in dynamic SQL that it executes.
func (u *exchange) prepareForFunction(name string) {
	if !u.session.usesClientNames() && u.pipeline.Open().AddPreparedForFunction(name) {
		u.syncName(name, u.prepareForExecute)
	}
}

// recordExecuteEffects records how executing a prepared statement affects the session.
func (u *exchange) recordExecuteEffects(p state.Prepared) {
	if p.Facts() == nil {
		return
	}
	getSQL := func() []byte { return statementSQL(p.Statement()) }
	if d := u.session.details(p.Facts(), getSQL); d != nil {
		// EXPLAIN may or may not execute the statement.
		if u.pipeline.Open().Facts() != nil && u.pipeline.Open().Facts().Kind == sqlparse.Explain {
			u.pipeline.Open().AddUnknown(false)
			return
		}
		u.pipeline.Open().AddStatement(u.session.resolveFacts(p.Facts()), d)
		if len(d.SetConfig.ParamNumbers) > 0 {
			// The setting names are expressions, so pgherd cannot track them.
			u.pipeline.Open().AddPin(sqlparse.PinSessionSet)
		}
	}
	u.noteCalls(p.Facts(), getSQL)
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
func (u *exchange) prepareUnderClientName(name string, p state.Prepared) {
	s := u.session
	if s.usesClientNames() {
		return
	}
	if s.server.Statements.Matches(name, p.Statement().Name, p.ParseSeq()) {
		return
	}
	u.freeName(name)
	body, encodable := charset.Reencode(p.Statement().Body(), p.Reported(), s.Settings.Reported())
	// The SQL is lost or cannot be encoded, so the server will report that the statement does not
	// exist.
	if p.Statement().Streamed() || !encodable {
		return
	}
	if p.Statement().SQL {
		u.executeHidden(name, body)
	} else {
		u.request = message.AppendParse(u.request, name, body)
		u.pipeline.Expect(pipeline.Reply{Request: pipeline.Parse, Visibility: pipeline.Hidden, ServerName: name})
	}
	parsed := s.cluster.parses.current()
	if u.constantsDiffer() {
		parsed = 0
	}
	s.server.Statements.Put(name, p.Statement().Name, parsed)
}

// emptyStatement is the statement ID recorded for a placeholder; see preparePlaceholder.
const emptyStatement = "empty"

// preparePlaceholder makes sure that a name is in use on the server connection, by preparing an empty
// query if necessary. A PREPARE or Parse of that name then fails, and a DEALLOCATE succeeds, as the
// client expects.
func (u *exchange) preparePlaceholder(name string) {
	s := u.session
	if _, ok := s.server.Statements.Lookup(name); ok || s.usesClientNames() {
		return
	}
	u.request = message.AppendParse(u.request, name, "\x00\x00\x00")
	u.pipeline.Expect(pipeline.Reply{Request: pipeline.Parse, Visibility: pipeline.Hidden, ServerName: name})
	s.server.Statements.Put(name, emptyStatement, 0)
}

// freeName closes the statement that has this name on the server connection, because the name means
// something else in the session.
func (u *exchange) freeName(name string) {
	statements := &u.session.server.Statements
	// A shared statement belongs to no single session and stays.
	if statementID, ok := statements.Lookup(name); ok && statementID != name && !u.session.usesClientNames() {
		statements.Remove(name)
		u.closeStatement(name, statementID)
	}
}

// closeStatement sends a hidden Close for a name that is, or may be, in use on the server connection.
// statementID identifies the statement under that name, or is empty if it is unknown.
func (u *exchange) closeStatement(name, statementID string) {
	u.request = message.AppendForStatement(u.request, wire.Close, name)
	u.pipeline.Expect(pipeline.Reply{Request: pipeline.Close, Visibility: pipeline.Hidden, ServerName: name, ClosedID: statementID})
}

// forwardError forwards or hides an ErrorResponse. If a replacement error is set, the client gets that
// error instead. For example, the client sees why its statement could not be prepared, rather than the
// later error that the statement does not exist.
func (u *exchange) forwardError(frame []byte, visible bool) {
	if !visible || u.current.replacementErr == nil {
		u.output.ConsumeFrame(frame, visible)
		return
	}
	u.output.ConsumeFrame(frame, false)
	u.output.MoveScannedToLocal()
	u.sendError(u.current.replacementErr)
	u.current.replacementErr = nil
}
