package server

import (
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/catalog"
	"github.com/pgherd/pgherd/sqlparse"
)

// statementJudge tells what a statement is and does, from its SQL and the catalog. A session is one.
type statementJudge interface {
	parse(sql []byte) *sqlparse.Facts
	details(f *sqlparse.Facts, getSQL func() []byte) *sqlparse.Details
	resolveFacts(f *sqlparse.Facts) *sqlparse.Facts
	reach(f *sqlparse.Facts) routing.Reach
	sideEffects(f *sqlparse.Facts) sqlparse.SideEffects
	isHeavy(f *sqlparse.Facts) bool
	usesSubscriptions(f *sqlparse.Facts) bool

	catalog() *routing.Catalog
	catalogVersion() uint64
	catalogEntry() *catalog.Entry
}

// reach returns what a statement can reach in the session's database. Without a catalog.Reader, all
// names in the statement are assumed to be plain tables.
func (s *session) reach(f *sqlparse.Facts) routing.Reach {
	if s.config().Catalogs == nil {
		return routing.ReachOfText(f)
	}
	return s.catalog().Reach(f)
}

// resolveFacts returns the facts of a statement, corrected by the configuration and the catalog.
func (s *session) resolveFacts(f *sqlparse.Facts) *sqlparse.Facts {
	if f == nil {
		return nil
	}
	onlyPrimary := s.cluster.nodeCount() == 1 && s.cluster.cache == nil
	if onlyPrimary && !f.Traits.Has(sqlparse.CatalogDecides) {
		return f // The catalog could only add that the statement needs the primary.
	}
	if !s.inbox.Subscribed() { // A session with any other state there keeps its connection.
		f = f.ForStatelessSession()
	}
	standby := s.routing.WantsStandby(preferenceFromHint(f.Hint, s.cluster.nodeCount()))
	return s.config().Judge.Classify(f, s.catalog(), standby)
}

// awaitCatalogWithoutPrimary waits briefly for a pending catalog while no primary is writable. A read that only
// the catalog can prove to be one would otherwise wait for a primary, which may be gone for a whole upgrade.
// If the catalog takes longer, leaseSearch.awaitPrimary keeps watching it.
func (l *lookahead) awaitCatalogWithoutPrimary(f *sqlparse.Facts) {
	if l.topology.Current().WritableNode() != cluster.NoNode || l.judge.catalog() == nil {
		return
	}
	l.awaitCatalog(false)
	mayOnlyRead := f != nil && (needOf(f) == routing.Read || f.Traits.Has(sqlparse.CatalogDecides))
	if mayOnlyRead && l.judge.catalog().Pending() {
		l.routingInfo.lacksCatalog = true
	}
}

// awaitCatalog waits briefly for a pending catalog, and reports whether there was one to wait for. See
// catalog.Entry.Await for onlyBriefly.
func (l *lookahead) awaitCatalog(onlyBriefly bool) bool {
	entry := l.judge.catalogEntry()
	if !entry.WorthAwaiting() || (onlyBriefly && entry.ReadIsFarOff()) {
		return false
	}
	l.progress.yielded = true
	l.task.Await(func() { entry.Await(onlyBriefly) })
	return true
}

// sideEffects returns the session side effects that a statement may have through user-defined
// functions. On the first use of a database it waits briefly for the catalog, so that a session is not
// pinned to its server connection only because a function is still unknown.
func (s *session) sideEffects(f *sqlparse.Facts) sqlparse.SideEffects {
	l := s.lookUpSideEffects(f, func(c *routing.Catalog) sqlparse.SideEffects { return c.SideEffects(f) })
	return s.withTemporaryCode(l, f)
}

// withTemporaryCode adds the side effects of the session's temporary objects to those of a statement that
// may use them.
func (s *session) withTemporaryCode(l sqlparse.SideEffects, f *sqlparse.Facts) sqlparse.SideEffects {
	if temporary := s.OnServer.TemporaryCode(); temporary != nil && s.catalog().MayRunCode(f) {
		l.Merge(*temporary)
	}
	return l
}

// sideEffectsOfSQL returns the possible session side effects of SQL that the parser does not
// understand.
func (s *session) sideEffectsOfSQL(text string) sqlparse.SideEffects {
	return s.lookUpSideEffects(nil, func(c *routing.Catalog) sqlparse.SideEffects { return c.SideEffectsOfSQL(text) })
}

// lookUpSideEffects applies lookUp to the catalog snapshot. If the snapshot is pending and a fresh one
// may give a better answer, it waits for the refresh and looks again. It also includes functions whose
// definition is not yet committed. f is nil if lookUp does not judge a statement by its facts.
func (s *session) lookUpSideEffects(f *sqlparse.Facts,
	lookUp func(*routing.Catalog) sqlparse.SideEffects) sqlparse.SideEffects {
	if s.InSessionMode() || s.config().Catalogs == nil {
		return sqlparse.SideEffects{}
	}
	c := s.catalog()
	l, pending := lookUp(c), c.Pending() && (f == nil || c.For(f).Pending())
	if pending && l.State != 0 && (c.IsPlaceholder() || l.State.Has(sqlparse.StateHidden)) {
		// Such a statement can as well be judged after it has run; see state.Unconfirmed.Unjudged.
		onlyBriefly := c.IsPlaceholder() && f != nil && !routing.CallsCode(f) && s.leasedNode.role == cluster.Primary
		if s.exchange.ahead.awaitCatalog(onlyBriefly) {
			s.exchange.timing.workEnded = s.now()
			c = s.catalog()
			l = lookUp(c)
		}
	}
	if ddl := s.exchange.uncommittedDDL(); ddl != nil {
		l.Merge(lookUp(c.WithUncommitted(ddl.Effects)))
	}
	return l
}

// catalog returns the catalog snapshot of the session's database, or nil without a catalog.Reader.
func (s *session) catalog() *routing.Catalog {
	if s.config().Catalogs == nil {
		return nil
	}
	return s.catalogEntry().Snapshot()
}

// catalogVersion returns the version of the catalog snapshot, or 0 if the session's isolation does not
// depend on one.
func (s *session) catalogVersion() uint64 {
	if s.InSessionMode() || s.config().Catalogs == nil {
		return 0
	}
	return s.catalogEntry().Version()
}

// catalogEntry returns the cache entry for the session's database, and remembers it in the session.
func (s *session) catalogEntry() *catalog.Entry {
	if s.dbCatalog == nil || s.dbCatalog.Forgotten() {
		s.dbCatalog = s.cluster.catalogs.ForDatabase(s.nodeDatabase())
		s.dbCatalog.SetAccount(s.cluster.pools, pool.Key{Database: s.Database, User: s.serverUser()})
	}
	return s.dbCatalog
}

// UnreadableCatalogs lists the databases in use whose catalog could not be read.
func (s *Server) UnreadableCatalogs() []report.UnreadableCatalog {
	return s.cluster.catalogs.Unreadable()
}

// countRead counts an answered statement if its author would take it for a read that a standby can serve.
func (ex *exchange) countRead(f *sqlparse.Facts) {
	s := ex.session
	switch {
	case s.dbCatalog == nil, s.cluster.nodeCount() == 1, s.Tx.Wrote():
	case looksLikeRead(f) && !ex.ahead.reach(f).Has(routing.ReachWrite):
		s.dbCatalog.CountRead(f, ex.routeReason(), s.leasedNode.role == cluster.Primary)
	}
}

// KeptReads lists the databases in which most reads stay on the primary.
func (s *Server) KeptReads() []report.KeptReads { return s.cluster.catalogs.KeptReads() }

// looksLikeRead reports whether a statement gets data from tables or user-defined functions, and its SQL shows no
// other purpose.
func looksLikeRead(f *sqlparse.Facts) bool {
	if f.Kind != sqlparse.Select || f.Traits&(sqlparse.Locks|sqlparse.NodeLocal|sqlparse.SessionState) != 0 {
		return false
	}
	if len(f.Tables) > 0 {
		return !slices.ContainsFunc(f.Tables, func(t sqlparse.Table) bool { return t.Written })
	}
	return slices.ContainsFunc(f.Functions, func(called sqlparse.Function) bool { return !called.BuiltIn })
}
