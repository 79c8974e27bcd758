package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/server/catalog"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// The catalog can change without this process seeing the DDL. A statement that runs when the snapshot has
// not been checked for a second is therefore unconfirmed. When its transaction has ended, and the client
// has its reply, the session may check the catalog's fingerprint on its server connection. If the code has
// changed, or was never read, the session keeps that connection until the catalog has been read. The
// statements are then judged again, and the state query finds what they have set.

// dependsOnCatalog reports whether a change of the catalog could make a statement run other code.
func dependsOnCatalog(f *sqlparse.Facts) bool {
	return f.NamesObjects() || f.Kind == sqlparse.Unknown || f.State.Has(sqlparse.StateDynamic)
}

// noteUnconfirmed records a statement if the snapshot that judges it has to be confirmed. version is that
// snapshot's. dynamic holds the SQL that the statement may execute, if its facts do not show that.
func (ex *exchange) noteUnconfirmed(f *sqlparse.Facts, version uint64, dynamic string) {
	s := ex.session
	if version == 0 || !dependsOnCatalog(f) {
		return
	}
	c := s.dbCatalog.Snapshot()
	node := s.server.Node()
	due, isNew := false, false
	if !c.HasUnknownCode() {
		name := c.MissingName(f)
		isNew = name != "" && s.dbCatalog.IsNewName(name)
		due = isNew || s.dbCatalog.CheckDue(node, s.cluster.topology.Position(node).Load(), s.worker.loop.Now())
	}
	if !due && !c.HasUnknownCode() && s.OnServer.Unconfirmed() == nil {
		return
	}
	list := s.OnServer.BeginUnconfirmed(version)
	list.Add(f, dynamic)
	if due {
		list.CheckAfter, list.Changed = time.Now(), list.Changed || isNew
	}
}

// invalidateCatalog is called when a transaction with DDL has ended. A check then shows whether the catalog
// must be read again, which it need not be if the DDL concerned only temporary objects.
func (ex *exchange) invalidateCatalog(defined sqlparse.SideEffects) {
	s := ex.session
	if version := s.catalogVersion(); s.catalogEntry().Invalidate(defined) && version != 0 {
		list := s.OnServer.BeginUnconfirmed(version)
		list.CheckAfter, list.Changed = time.Now(), true
	}
}

// confirmStatements takes the next step for the unconfirmed statements of a session that is between
// transactions. It reports whether it has sent a query.
func (ex *exchange) confirmStatements(list *state.Unconfirmed) bool {
	s, entry := ex.session, ex.session.catalogEntry()
	if sent, row := list.TakeCheck(); !sent.IsZero() {
		entry.Report(catalog.Check{Node: s.server.Node(), Primary: s.leasedNode.role == cluster.Primary,
			Fingerprint: catalog.Fingerprint{Code: row[0], Relations: row[1]}, Sent: sent, Took: time.Since(sent)})
		if version := entry.Version(); entry.Trusted(s.server.Node(), sent) {
			s.server.Residue.Confirm(version)
		}
	}
	if !list.CheckAfter.IsZero() && ex.mustCheckCatalog(list) {
		ex.sendCatalogCheck(list)
		return true
	}
	var late sqlparse.SideEffects
	switch version, c := entry.Version(), entry.Snapshot(); {
	case s.leasedNode.role != cluster.Primary: // A session cannot stay on a standby, and the reset isolates it.
	case c.HasUnknownCode() && list.MayHaveRunCode(c):
		s.HoldForCatalog(s.server)
		s.awaitCatalog(list)
		return false
	case !c.HasUnknownCode() && version != list.Version:
		late = list.SideEffects(c)
	}
	s.Confirm(late, s.server)
	return false
}

// checkRetryDelay is how often a session asks whether another session's check has ended.
const checkRetryDelay = time.Millisecond

// mustCheckCatalog reports whether the session runs the check itself. It waits for the check of another session if
// its own statements may have run code that has changed.
func (ex *exchange) mustCheckCatalog(list *state.Unconfirmed) bool {
	s, entry := ex.session, ex.session.catalogEntry()
	after, why := list.CheckAfter, catalog.OnlyReads
	switch {
	case list.Changed:
		why = catalog.Changed
	case list.MayHaveRunCode(entry.Snapshot()):
		why = catalog.MayRunCode
	}
	list.CheckAfter, list.Changed = time.Time{}, false
	for {
		permit := entry.BeginCheck(s.server.Node(), after, time.Now(), why)
		if permit != catalog.AwaitCheck || s.terminateErr != nil {
			return permit == catalog.RunCheck
		}
		ex.progress.yielded = true
		ex.task.Wait(time.Now().Add(checkRetryDelay))
		ex.awaitResume()
	}
}

func (ex *exchange) sendCatalogCheck(list *state.Unconfirmed) {
	ex.disableRetry()
	ex.request = ex.appendTransaction(ex.request, sql.CatalogFingerprint)
	ex.stateQuery = list.BeginCheck(time.Now())
	ex.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.StateQuery, Visibility: pipeline.Silent})
}

// awaitCatalog arranges for confirmStatements to run again when the catalog has been read.
func (s *session) awaitCatalog(list *state.Unconfirmed) {
	if list.Notified {
		return
	}
	list.Notified = true
	loop, entry := s.worker.loop, s.catalogEntry()
	entry.SetAccount(s.cluster.pools, s.server.Key)
	entry.Notify(func() { loop.Post(func() { s.onCatalogRead(list) }) })
}

func (s *session) onCatalogRead(list *state.Unconfirmed) {
	list.Notified = false
	switch {
	case s.closed || s.OnServer.Unconfirmed() != list:
	case s.catalog().HasUnknownCode():
		s.awaitCatalog(list)
	case s.exchange != nil:
		s.exchange.task.Wake()
	default:
		s.worker.loop.Go(s.handler)
	}
}
