package server

import (
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// Isolation between sessions does not depend on the analysis of function sources, which can be misled.
// After a statement that the catalog does not prove harmless, the server resets the backend at the start
// of the next lease. The analysis only decides what a session takes along to its next connection.
//
// pool.Residue.NeedsReset decides that. The reset also runs for the same session if that session may have changed
// the same state on another connection in the meantime.

func (s *backendState) owner() pool.Owner {
	return pool.Owner{Session: s.id, Changes: s.OnServer.Changes()}
}

// noteResidue records what a statement may leave in the backend. version is that of the catalog snapshot
// from which reach comes.
func (i *isolator) noteResidue(f *sqlparse.Facts, reach routing.Reach, version uint64) {
	s := i.session
	switch residueOf(f, reach) {
	case unknownResidue:
		s.noteCode()
	case trackedResidue:
		s.OnServer.CountChange()
		s.server.Residue.RecordChange(s.owner())
	}
	if dependsOnCatalog(f) {
		s.server.Residue.RecordHarmless(s.owner(), version)
	}
}

// noteCode records that the session may leave unknown state in its backend.
func (s *backendState) noteCode() {
	s.OnServer.CountChange()
	s.server.Residue.RecordCode(s.owner())
}

// residue is what a statement may leave in its backend.
type residue uint8

const (
	noResidue      residue = iota
	trackedResidue         // The statement changes state that pgherd tracks.
	unknownResidue
)

func residueOf(f *sqlparse.Facts, reach routing.Reach) residue {
	switch {
	case reach.Has(routing.ReachCode), f.State.Has(sqlparse.StateDynamic):
		return unknownResidue
	case f.Kind == sqlparse.DDL, f.Opaque(), f.Traits.Has(sqlparse.Redefines):
		return unknownResidue
	case f.Traits&(sqlparse.SessionState|sqlparse.Releases) != 0:
		return trackedResidue
	}
	return noResidue
}

// mustReset reports, at the start of a lease, whether the backend may have state that the session must not find.
func (s *session) mustReset() bool {
	if !s.server.Residue.ReliesOnCatalog() {
		return s.server.Residue.NeedsReset(s.owner(), 0, false)
	}
	entry, node, now := s.catalogEntry(), s.server.Node(), s.worker.loop.Now()
	if s.server.Residue.CheckSparesReset(s.owner()) {
		entry.NoteHandover(node, now)
	}
	entry.CheckDue(node, s.cluster.topology.Position(node).Load(), now) // The polls may show that nothing has changed.
	return s.server.Residue.NeedsReset(s.owner(), entry.Version(), entry.Trusted(node, now))
}

// resetBackend resets the backend. If it can, it also applies the settings in want, and sends both with
// the client's batch. Otherwise it waits for the reset, and leaves the settings to the caller.
func (ex *exchange) resetBackend(want pool.Settings) error {
	s := ex.session
	steps := pool.Settings{}.Steps(want)
	if !s.server.Settings.AcceptsAgain(steps) || !ex.maySendGuarded() {
		return ex.queries.resetAndWait()
	}
	ex.request.sendGuarded(sql.ResetInBlock + ";" + pool.StepsSQL(steps))
	s.server.RecordReset()
	s.server.Settings = want
	return nil
}

func (ex *exchange) maySendGuarded() bool {
	return !ex.session.inbox.Subscribed() && !ex.fallback.verbatim && ex.ahead.batch.failsInFailedBlock()
}

func (q *ownQueries) resetAndWait() error {
	q.output.MoveScannedToLocal() // Preserve the replies that the client has not received yet.
	err := q.execSQL(sql.ResetSession)
	if err == nil {
		q.session.server.RecordReset()
	}
	return err
}
