package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/server/catalog"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file connects a session to its catalog.Confirmation, which decides what happens to unconfirmed statements.

// dependsOnCatalog reports whether a change of the catalog could make a statement run other code.
func dependsOnCatalog(f *sqlparse.Facts) bool {
	return f.NamesObjects() || f.Kind == sqlparse.Unknown || f.State.Has(sqlparse.StateDynamic)
}

// noteUnconfirmed records a statement if the snapshot that judges it has to be confirmed. version is that
// snapshot's. dynamic holds the SQL that the statement may execute, if its facts do not show that.
func (s *session) noteUnconfirmed(f *sqlparse.Facts, version uint64, dynamic string) {
	if version == 0 || !dependsOnCatalog(f) {
		return
	}
	c := s.dbCatalog.Snapshot().For(f)
	node := s.server.Node()
	due, isNew := false, false
	if !c.HasUnknownCode() {
		name := c.MissingName(f)
		isNew = name != "" && s.dbCatalog.IsNewName(name)
		due = isNew || s.dbCatalog.CheckDue(node, s.cluster.topology.Position(node).Load(), s.worker.loop.Now())
	}
	if !due && !c.HasUnknownCode() && s.OnServer.Unconfirmed() == nil && version == s.dbCatalog.Version() {
		return
	}
	list := s.OnServer.BeginUnconfirmed(version)
	list.Add(f, dynamic)
	list.Unjudged = list.Unjudged || (c.IsPlaceholder() && s.dbCatalog.WorthAwaiting())
	if due {
		list.CheckAfter, list.Changed = time.Now(), list.Changed || isNew
	}
}

// invalidateCatalog is called when a transaction with DDL has ended. A check then shows whether the catalog
// must be read again, which it need not be if the DDL concerned only temporary objects.
func (s *session) invalidateCatalog(ddl sqlparse.Redefinition) {
	if version := s.catalogVersion(); s.catalogEntry().Invalidate(ddl) && version != 0 {
		list := s.OnServer.BeginUnconfirmed(version)
		list.CheckAfter, list.Changed = time.Now(), true
	}
}

// checkRetryDelay is how often a session asks whether another session's check has ended.
const checkRetryDelay = time.Millisecond

func (s *session) confirmation(list *state.Unconfirmed) catalog.Confirmation {
	return catalog.Confirmation{Entry: s.catalogEntry(), List: list, Node: s.server.Node(),
		Primary: s.leasedNode.role == cluster.Primary, Residue: &s.server.Residue}
}

// checkCatalogBeforeMove runs the check that is due on a standby, after the rollback of a block that moves on. If every
// transaction ends on the primary, the standby would otherwise never be checked, and be reset before each of them.
func (ex *exchange) checkCatalogBeforeMove() error {
	s := ex.session
	list := s.OnServer.Unconfirmed()
	if list == nil || s.leasedNode.role == cluster.Primary || !s.confirmation(list).DueBeforeMove() {
		return nil
	}
	result := list.BeginCheck(time.Now())
	_, err := ex.queries.roundTrip(s.appendTransaction(nil, sql.CatalogFingerprint), resetTimeout, result.AddRow)
	s.confirmation(list).FinishMove()
	return err
}

// confirmStatements takes the next step for the unconfirmed statements of a session that is between
// transactions. It reports whether it has sent a query.
func (ex *exchange) confirmStatements(list *state.Unconfirmed) bool {
	s := ex.session
	c := s.confirmation(list)
	step := c.Next()
	for ; step.Retry; step = c.Next() {
		if s.terminateErr != nil {
			list.CheckAfter = time.Time{}
			continue
		}
		ex.progress.yielded = true
		ex.task.Wait(time.Now().Add(checkRetryDelay))
		ex.awaitResume()
	}
	switch {
	case step.Query != "":
		ex.retry.disable()
		ex.request.sendStateQuery(step.Query)
		ex.stateQuery = list.BeginCheck(time.Now())
	case step.Hold:
		s.HoldForCatalog(s.server)
		s.awaitCatalog(list)
	default:
		s.Confirm(step.Late, s.server)
	}
	return step.Query != ""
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
	list.Notified, list.Unjudged = false, false
	switch {
	case s.ending() || s.OnServer.Unconfirmed() != list:
	case list.MayHaveRunUnknownCode(s.catalog()):
		s.awaitCatalog(list)
	default:
		s.wake()
	}
}
