package server

import (
	"bytes"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// A statement can change the catalog without being DDL: it may commit a prepared transaction that has run DDL, or call a
// helper. A helper is a function or procedure that runs DDL, such as one that creates next month's partition.

// noteIndirectDDL makes a statement count as DDL if it may change the catalog in a way that its text does not show.
// sql returns nothing for a statement that is streamed.
func (ex *exchange) noteIndirectDDL(f *sqlparse.Facts, sql func() []byte) {
	s := ex.session
	switch {
	case s.config().Catalogs == nil || s.leasedNode.role != cluster.Primary:
	case f.Kind == sqlparse.PrepareTransaction && f.Statements == 1:
		id := preparedTransactionID(sql())
		s.catalogEntry().NotePrepared(id, id == "" || ex.uncommittedDDL() != nil)
	case f.Kind == sqlparse.RollbackPrepared:
		s.catalogEntry().EndPrepared(preparedTransactionID(sql()))
	case f.Kind == sqlparse.CommitPrepared:
		if s.catalogEntry().EndPrepared(preparedTransactionID(sql())) {
			// The transaction may have run DDL, of which neither the objects nor the side effects are known here.
			ex.pipeline.Open().Redefine(sqlparse.Redefinition{Anything: true, Unexplained: true})
		}
	case f.Kind == sqlparse.Unknown && len(sql()) == 0:
		ex.noteHelper(f, s.catalog().HelperScope())
	case f.Kind == sqlparse.DDL || ex.ahead.reach(f).Has(routing.ReachCode):
		text := func() string { return string(sql()) + ex.bindText() }
		ex.noteHelper(f, s.catalog().IndirectDDL(f,
			routing.Caller{Text: text, Uncommitted: ex.uncommittedDDL(), IsUnseenHelper: ex.isUnseenHelper}))
	}
}

// noteHelper records that a statement may run DDL of the given scope.
func (ex *exchange) noteHelper(f *sqlparse.Facts, scope sqlparse.DDLScope) {
	s := ex.session
	switch c := s.catalog(); scope {
	case sqlparse.PlainTables:
		s.catalogEntry().Doubt() // The snapshot may be out of date, but remains safe to use.
	case sqlparse.AnyWrite, sqlparse.AnyStatement:
		usesUnseenCode := c.MissingName(f) != "" // The known side effects may then be incomplete.
		ex.pipeline.Open().Redefine(sqlparse.Redefinition{Anything: scope == sqlparse.AnyStatement,
			AnyWrite: scope == sqlparse.AnyWrite, Effects: c.SideEffects(f), Unexplained: usesUnseenCode})
	}
}

// isUnseenHelper reports whether a function that the catalog snapshot lacks may be a helper.
func (ex *exchange) isUnseenHelper(called sqlparse.Function) bool {
	s := ex.session
	if called.Schema == "pg_temp" { // See noteTemporaryCode.
		code := s.OnServer.TemporaryCode()
		return code != nil && code.State.Has(sqlparse.StateDynamic)
	}
	// The function's definition has bypassed pgherd, unless known DDL explains it or a check has failed to find it.
	return !s.catalog().Pending() && ex.uncommittedDDL() == nil && !s.catalogEntry().WasMissing(called.Name)
}

// definesHelper reports whether DDL may define a temporary function that has DDL itself, or calls a function that has.
func (s *session) definesHelper(definition string) bool {
	_, rest, found := strings.Cut(strings.ToLower(definition), "pg_temp")
	return found && (sqlparse.MayDefine(rest) || s.catalog().NamesHelper(definition))
}

// maxTransactionIDSize is twice PostgreSQL's limit, because quotes are doubled.
const maxTransactionIDSize = 400

// preparedTransactionID returns the quoted part of a command of two-phase commit, or "".
func preparedTransactionID(sql []byte) string {
	first, last := bytes.IndexByte(sql, '\''), bytes.LastIndexByte(sql, '\'')
	if first < 0 || last-first > maxTransactionIDSize {
		return ""
	}
	return string(sql[first:last])
}

// bindText returns the client's next message as far as it has arrived, unless that is a Query.
func (ex *exchange) bindText() string {
	pending := ex.input.Pending()
	if typ, size := wire.Peek(pending); typ != wire.Query {
		return string(pending[:min(size, len(pending))])
	}
	return ""
}

// uncommittedDDL returns the DDL that invalidates the catalog snapshot once the session's open transaction and its
// unanswered batches have ended, or nil if there is none.
func (ex *exchange) uncommittedDDL() *sqlparse.Redefinition {
	var all *sqlparse.Redefinition
	add := func(ddl *sqlparse.Redefinition) {
		if all == nil {
			all = new(sqlparse.Redefinition)
		}
		all.Merge(sqlparse.Redefinition{Effects: ddl.Effects, Helpers: ddl.Helpers, Functions: ddl.Functions})
	}
	if ddl := ex.session.Tx.Defined(); ddl != nil {
		add(ddl)
	}
	for e := range ex.pipeline.AllBatches {
		if e.ChangesCatalog() {
			add(e.Definitions())
		}
	}
	return all
}
