package server

import (
	"regexp"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// If a client describes a statement that its server connection lacks, pgherd must parse it first. That takes the
// snapshot of a REPEATABLE READ transaction, as PostgreSQL's own Describe does only after a change of the schema. Most
// transactions go on with a statement that would have taken it anyway. Those that must precede the snapshot fail.

// admitAfterEarlySnapshot is admitStatement for such a transaction.
func (s *session) admitAfterEarlySnapshot(f *sqlparse.Facts) *wire.Error {
	if !s.server.EarlySnapshot {
		return nil
	}
	switch {
	case f.Opening == sqlparse.OpensWithLock, f.Opening == sqlparse.OpensUnknown && f.StartsWithoutSnapshot:
		return pgerr.SnapshotTakenEarly() // The snapshot would miss what LOCK has waited for.
	case f.Opening != sqlparse.OpensNothing && !setsModes(f):
		s.server.EarlySnapshot = false
	}
	return nil
}

// setsModes reports whether a query may begin with SET TRANSACTION, whose error explainEarlySnapshot must see.
func setsModes(f *sqlparse.Facts) bool { return f.Kind == sqlparse.Set && f.Modes != sqlparse.Modes{} }

// explainEarlySnapshot returns the error that replaces the server's refusal of SET TRANSACTION in such a transaction, or nil.
func (s *session) explainEarlySnapshot(e *wire.Error) *wire.Error {
	if s.server.EarlySnapshot && e.Code == sqlstate.ActiveTransaction {
		return pgerr.SnapshotTakenEarly()
	}
	return nil
}

// guardLock precedes a Query that cannot be split after its first n bytes, and so gets an early snapshot; see hidden.go.
// If it opens with LOCK, the server refuses it unless each statement takes a new snapshot. Only the server knows that.
func (ex *exchange) guardLock(f *sqlparse.Facts, query []byte, n int) {
	mayLock := f.Opening == sqlparse.OpensWithLock
	if f.Opening == sqlparse.OpensUnknown { // The first part ends at a RESET, although LOCK may follow.
		ex.task.Await(func() { mayLock = lockWord.Match(query[:n]) || (resetWord.Match(query[:n]) && lockWord.Match(query)) })
	}
	if !mayLock || ex.pipeline.Open().TakesSnapshot() {
		return
	}
	from := len(ex.pipeline.Outstanding())
	ex.request.executeHidden("", sql.RequireReadCommitted)
	added := ex.pipeline.Outstanding()[from:]
	for i := range added {
		added[i].ReplacementErr = pgerr.LockInOpenBatch()
	}
	ex.request.syncSilently(from)
}

var (
	lockWord  = regexp.MustCompile(`(?i)\block\b`)
	resetWord = regexp.MustCompile(`(?i)\breset\b`)
)
