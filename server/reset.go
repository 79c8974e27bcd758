package server

import (
	"strings"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// Isolation between sessions does not depend on the analysis of function sources, which can be misled.
// After a statement that the catalog does not prove harmless, the server resets the backend at the start
// of the next lease. The analysis only decides what a session takes along to its next connection.
//
// The reset also runs if the next lease is by the same session. That session may have changed the same
// state on another connection in the meantime.

// noteResidue records what a statement may leave in the backend. version is that of the catalog snapshot
// from which reach comes.
func (u *exchange) noteResidue(f *sqlparse.Facts, reach routing.Reach, version uint64) {
	switch residue := &u.session.server.Residue; {
	case reach.Has(routing.ReachCode), f.Kind == sqlparse.DDL, f.Kind == sqlparse.Unknown, f.Traits.Has(sqlparse.Redefines), f.State.Has(sqlparse.StateDynamic):
		residue.RecordCode()
	case dependsOnCatalog(f):
		residue.RecordHarmless(version)
	}
}

// mustReset reports, at the start of a lease, whether the backend may have state that pgherd does not know
// of. A proof by the catalog holds only while the catalog is known not to have changed.
func (s *session) mustReset() bool {
	residue := &s.server.Residue
	if residue.Possible() || residue.JudgedBy() == 0 {
		return residue.Possible()
	}
	entry := s.catalogEntry()
	return residue.JudgedBy() != entry.Version() || !entry.Trusted(s.server.Node(), s.worker.loop.Now())
}

// resetBackend resets the backend. If it can, it also applies the settings in want, and sends both with
// the client's batch. Otherwise it waits for the reset, and leaves the settings to the caller.
func (u *exchange) resetBackend(want pool.Settings) error {
	s := u.session
	steps := pool.Settings{}.Steps(want)
	if s.inbox.Subscribed() || !s.server.Settings.AcceptsAgain(steps) {
		return u.resetAndWait()
	}
	// No Sync follows, so after an error the server skips the client's batch. The transaction block then
	// stays open and failed, which stops later batches too, and pgherd closes the connection.
	u.sendResetStep("BEGIN")
	for statement := range strings.SplitSeq(sql.ResetSession, ";") {
		u.sendResetStep(statement)
	}
	for _, t := range steps {
		u.sendResetStep(t.SQL())
	}
	u.sendResetStep("COMMIT")
	u.request = wire.AppendFrame(u.request, wire.Flush, "") // pgherd may answer the client's batch itself.
	s.server.RecordReset()
	s.server.Settings = want
	return nil
}

func (u *exchange) sendResetStep(statement string) {
	u.request = message.AppendExecute(message.AppendParse(u.request, "", statement+"\x00\x00\x00"), "", "")
	u.pipeline.ExpectOwnBatch(pipeline.Reply{Request: pipeline.Begin, Visibility: pipeline.Hidden})
}

func (u *exchange) resetAndWait() error {
	u.output.MoveScannedToLocal() // Preserve the replies that the client has not received yet.
	err := u.execSQL(sql.ResetSession)
	if err == nil {
		u.session.server.RecordReset()
	}
	return err
}
