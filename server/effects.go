package server

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// noteCalls records the side effects that a statement may have through user-defined functions. Some
// functions execute dynamic SQL, which may come from the query or from its parameters.
func (ex *exchange) noteCalls(f *sqlparse.Facts, text func() []byte) {
	s := ex.session
	version, dynamic := s.catalogVersion(), ""
	l := s.sideEffects(f)
	if f.Opaque() {
		statements := string(s.currentEncoding().WithoutEscapes(text()))
		l.Merge(s.lookUpSideEffects(nil, func(c *routing.Catalog) sqlparse.SideEffects {
			return c.SideEffectsOfStatements(statements)
		}))
		dynamic = statements
	}
	if (f.State | l.State).Has(sqlparse.StateDynamic) {
		dynamic = string(text())
		l.Merge(s.sideEffectsOfSQL(dynamic))
		if parameters := ex.bindText(); parameters != "" {
			l.Merge(s.sideEffectsOfSQL(parameters))
		}
	}
	ex.noteIndirectDDL(f, text)
	s.noteUnconfirmed(f, version, dynamic)
	if f.Traits.Has(sqlparse.SessionState) && f.State.Has(sqlparse.StateTemporary) && version != 0 {
		ex.noteTemporaryCode(string(text()))
		l = s.withTemporaryCode(l, f)
	}
	if f.Opaque() && len(l.Prepared) > 0 { // In a client's SQL, EXECUTE is not PL/pgSQL's command.
		l.State |= sqlparse.StatePrepared
	}
	if l.State == 0 {
		return
	}
	if l.State != sqlparse.StateLocalSettings { // Those end with the transaction.
		s.noteCode()
	}
	ex.pipeline.Open().AddSideEffects(l)
	if s.codeChangesSettings(f, l) {
		ex.pipeline.Open().AddSettingChange()
	}
	for _, name := range l.Prepared {
		ex.prepareForFunction(name)
	}
}

// noteTemporaryCode records the settings that the functions and defaults of new temporary objects may set.
// The catalog snapshot does not have such objects.
func (ex *exchange) noteTemporaryCode(definition string) {
	l := ex.session.sideEffectsOfSQL(definition)
	if ex.session.definesHelper(definition) {
		l.State |= sqlparse.StateDynamic
	}
	l.State &^= sqlparse.StateTemporary
	if l.State != 0 {
		ex.session.OnServer.AddTemporaryCode(l)
	}
}

// applyEffects applies the effects of an answered batch to the session, its routing and the catalog
// cache.
func (ex *exchange) applyEffects(e *state.Effects, after wire.TxStatus) {
	s := ex.session
	switch {
	case !e.Wrote() || ex.current.failed:
	case s.Tx.Status() != wire.TxIdle || e.Ends():
		s.routing.NoteWrite(routing.WroteInBlock)
	default:
		s.routing.NoteWrite(routing.WroteOutsideBlock)
	}
	c := s.Apply(e,
		state.Outcome{Server: s.server, Encoding: s.currentEncoding(), Failed: ex.current.failed, After: after})
	if c.SetsCommitMode {
		s.routing.Freshness.NoteOwnCommits()
	}
	if c.Defined != nil {
		s.invalidateCatalog(*c.Defined)
	}
	if c.EndedDDL || c.Defined != nil {
		ex.unannounced = ex.unannounced.with(c.Defined)
	}
	if c.SettingsChanged {
		s.updateRouting()
	}
	if ex.pipeline.Empty() {
		s.PinForStreamed(s.server, s.leasedNode.role != cluster.Primary && after == wire.TxIdle)
	}
}

// queryState sends the catalog check or the state query if one is needed and nothing else is in progress,
// and reports whether it did. A query would drop a streamed unnamed statement, so it waits until that
// statement is replaced. The session keeps its connection until then anyway.
func (ex *exchange) queryState() bool {
	s := ex.session
	unconfirmed := s.OnServer.Unconfirmed()
	switch {
	case s.server == nil || s.Tx.Status() != wire.TxIdle: // The query must run outside the session's transactions.
		return false
	case s.OnServer.Unknown() == 0 && unconfirmed == nil && !s.server.Residue.SettingsUnread(): // There is nothing to ask.
		return false
	case !ex.pipeline.Idle() || ex.pipeline.Skipping(): // A batch is not complete.
		return false
	case ex.input.FrameRemaining() > 0 || ex.output.Streaming(): // A message is not complete.
		return false
	case s.Statements.Unnamed.StreamedOn(s.server):
		return false
	}
	if unconfirmed != nil && ex.confirmStatements(unconfirmed) {
		return true
	}
	query, result := s.BeginStateQuery(s.server, s.User)
	if query == "" {
		return false
	}
	ex.retry.disable()
	ex.request.sendStateQuery(query)
	ex.stateQuery = result
	return true
}

// A Query or FunctionCall that arrives in the middle of an extended-protocol batch, without a Sync
// before it, ends the implicit transaction of the earlier messages. PostgreSQL 18 instead leaves that
// transaction open, in a state in which the next statement fails and rolls all of it back. It does
// commit if the next statement is COMMIT, so later messages wait until pgherd has sent one.

// commitAfterMidBatchQuery sends COMMIT if such a message has left its transaction open, and reports
// whether it did. The client then gets the ReadyForQuery of the COMMIT.
//
// sawBegin says whether the server has answered a BEGIN, which pgherd cannot see in SQL that it has not parsed.
func (r *requestWriter) commitAfterMidBatchQuery(status wire.TxStatus, sawBegin bool) bool {
	inClientBlock := r.session.Tx.Status() != wire.TxIdle || r.pipeline.CurrentEffects().Begins() || sawBegin
	if status != wire.TxActive || inClientBlock {
		return false
	}
	r.buf = wire.AppendQuery(r.buf, "COMMIT")
	r.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Restore, Visibility: pipeline.Hidden})
	return true
}
