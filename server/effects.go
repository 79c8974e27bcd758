package server

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// noteCalls records the side effects that a statement may have through user-defined functions. Some
// functions execute dynamic SQL, which may come from the query or from its parameters.
func (u *exchange) noteCalls(f *sqlparse.Facts, text func() []byte) {
	s := u.session
	version, dynamic := s.catalogVersion(), ""
	l := s.sideEffects(f)
	if f.Opaque() {
		statements := string(s.currentEncoding().WithoutEscapes(text()))
		l.Merge(s.lookUpSideEffects(func(c *routing.Catalog) sqlparse.SideEffects { return c.SideEffectsOfStatements(statements) }))
		dynamic = statements
	}
	if (f.State | l.State).Has(sqlparse.StateDynamic) {
		dynamic = string(text())
		l.Merge(s.sideEffectsOfSQL(dynamic))
		if typ, size := wire.Peek(u.input.Pending()); typ != wire.Query {
			l.Merge(s.sideEffectsOfSQL(string(u.input.Pending()[:min(size, len(u.input.Pending()))])))
		}
	}
	u.noteUnconfirmed(f, version, dynamic)
	if f.Traits.Has(sqlparse.SessionState) && f.State.Has(sqlparse.StateTemporary) && version != 0 {
		u.noteTemporaryCode(string(text()))
		l = s.withTemporaryCode(l, f)
	}
	if l.State == 0 {
		return
	}
	if l.State != sqlparse.StateLocalSettings { // Those end with the transaction.
		s.noteCode()
	}
	u.pipeline.Open().AddSideEffects(l)
	for _, name := range l.Prepared {
		u.prepareForFunction(name)
	}
}

// noteTemporaryCode records the settings that the functions and defaults of new temporary objects may set.
// The catalog snapshot does not have such objects.
func (u *exchange) noteTemporaryCode(definition string) {
	l := u.session.sideEffectsOfSQL(definition)
	if l.State &^= sqlparse.StateTemporary; l.State != 0 {
		u.session.OnServer.AddTemporaryCode(l)
	}
}

// restoreStartupSettings sets the parameters of the client's startup packet again if the batch has
// reset them, because for the client these are the values that RESET returns to. It reports whether it
// sent anything; the batch's ReadyForQuery then waits for the reply. No other batch is in progress; see
// pipeline.BlocksNextBatch.
func (u *exchange) restoreStartupSettings() bool {
	if u.current.failed || u.pipeline.Unanswered() == 0 || !u.pipeline.CurrentEffects().Resets() {
		return false
	}
	statements := pool.Assignments(u.session.Settings.StartupValuesReset(u.pipeline.CurrentEffects()))
	if len(statements) == 0 {
		return false
	}
	u.request = u.appendInternal(u.request, statements...)
	u.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Restore, Visibility: pipeline.Silent})
	return true
}

// applyEffects applies the effects of an answered batch to the session, its routing and the catalog
// cache.
func (u *exchange) applyEffects(e *state.Effects, after wire.TxStatus) {
	s := u.session
	switch {
	case !e.Wrote() || u.current.failed:
	case s.Tx.Status() != wire.TxIdle || e.Ends():
		s.route.NoteWrite(routing.WroteInBlock)
	default:
		s.route.NoteWrite(routing.WroteOutsideBlock)
	}
	c := s.Apply(e, state.Outcome{Server: s.server, Encoding: s.currentEncoding(), Failed: u.current.failed, After: after})
	s.route.OwnCommits = s.route.OwnCommits || c.SetsCommitMode
	if c.Defined != nil {
		u.invalidateCatalog(*c.Defined)
	}
	if c.SettingsChanged {
		s.updateRouting()
	}
	if u.pipeline.Empty() {
		s.PinForStreamed(s.server, s.leasedNode.role != cluster.Primary && after == wire.TxIdle)
	}
}

// queryState sends the catalog check or the state query if one is needed and nothing else is in progress,
// and reports whether it did. A query would drop a streamed unnamed statement, so it waits until that
// statement is replaced. The session keeps its connection until then anyway.
func (u *exchange) queryState() bool {
	s := u.session
	unconfirmed := s.OnServer.Unconfirmed()
	switch {
	case s.server == nil || s.Tx.Status() != wire.TxIdle: // The query must run outside the session's transactions.
		return false
	case s.OnServer.Unknown() == 0 && unconfirmed == nil && !s.server.Residue.SettingsUnread(): // There is nothing to ask.
		return false
	case !u.pipeline.Idle() || u.pipeline.Skipping(): // A batch is not complete.
		return false
	case u.input.FrameRemaining() > 0 || u.output.Streaming(): // A message is not complete.
		return false
	case s.Statements.Unnamed.StreamedOn(s.server):
		return false
	}
	if unconfirmed != nil && u.confirmStatements(unconfirmed) {
		return true
	}
	query, result := s.BeginStateQuery(s.server, s.User)
	if query == "" {
		return false
	}
	u.disableRetry()
	u.request, u.stateQuery = u.appendTransaction(u.request, query), result
	u.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.StateQuery, Visibility: pipeline.Silent})
	return true
}

// A Query or FunctionCall that arrives in the middle of an extended-protocol batch, without a Sync
// before it, ends the implicit transaction of the earlier messages. PostgreSQL 18 instead leaves that
// transaction open, in a state in which the next statement fails and rolls all of it back. It does
// commit if the next statement is COMMIT, so later messages wait until pgherd has sent one.

// commitAfterMidBatchQuery sends COMMIT if such a message has left its transaction open, and reports
// whether it did. The client then gets the ReadyForQuery of the COMMIT.
func (u *exchange) commitAfterMidBatchQuery(status wire.TxStatus) bool {
	if status != wire.TxActive || u.session.Tx.Status() != wire.TxIdle || u.pipeline.CurrentEffects().Begins() {
		return false
	}
	u.request = wire.AppendQuery(u.request, "COMMIT")
	u.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Restore, Visibility: pipeline.Hidden})
	return true
}
