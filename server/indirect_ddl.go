package server

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// commitPrepared is the sqlparse.Redefinition.Suspect of every COMMIT PREPARED.
const commitPrepared = "COMMIT PREPARED"

// noteIndirectDDL makes a statement count as DDL if it may change the catalog in a way that its text does not show.
func (ex *exchange) noteIndirectDDL(f *sqlparse.Facts, sql func() []byte) {
	s := ex.session
	if s.config().Catalogs == nil || s.leasedNode.role != cluster.Primary {
		return
	}
	ddl := sqlparse.Redefinition{Anything: true}
	switch {
	case f.Kind == sqlparse.CommitPrepared:
		ddl.Suspect, ddl.Unexplained = commitPrepared, true
	case f.Kind == sqlparse.PrepareTransaction && ex.uncommittedDDL() != nil:
		s.catalogEntry().Acquit(commitPrepared)
		return
	case f.Kind != sqlparse.DDL && !ex.ahead.reach(f).Has(routing.ReachCode):
		return
	case s.catalog().MayRunDDL(f, func() string { return string(sql()) + ex.bindText() }, ex.uncommittedDDL()):
		ddl.Suspect, ddl.Effects = "statement "+f.ID(), s.catalog().SideEffects(f)
		ddl.Unexplained = s.catalog().MissingName(f) != ""
	default:
		return
	}
	if s.catalogEntry().Suspect(ddl.Suspect) {
		ex.pipeline.Open().Redefine(ddl)
	}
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
		all.Merge(sqlparse.Redefinition{Effects: ddl.Effects, Helpers: ddl.Helpers})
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
