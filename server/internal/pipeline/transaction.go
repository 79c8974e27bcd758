package pipeline

import "github.com/pgherd/pgherd/sqlparse"

// PostgreSQL treats a statement differently if another has been executed before it in its implicit transaction.
// VACUUM and the like fail. From version 18 on, the transaction even counts as a block: a procedure cannot commit,
// and LOCK, DECLARE and SET LOCAL lose their errors and warnings. A statement that pgherd inserts must not cause that.

// implicitTransaction follows the statements of the batch that is being encoded.
type implicitTransaction struct {
	parsed bool // parsed is set if the client has sent a Parse or a Describe, and matters only until used is set.
	used   bool // used is set once the client has sent a Bind or an Execute.
	ending bool // ending is set if its last such message has bound COMMIT or ROLLBACK to the unnamed portal.
	ended  bool // ended is set if its last such message has executed that portal.
	hidden bool // hidden is set if pgherd has executed a statement since.
}

// NoteBind records a Bind of the client. f is nil if the statement does not exist.
func (q *Queue) NoteBind(portal []byte, f *sqlparse.Facts) {
	q.openBatch.NotePortal(portal)
	ends := f != nil && f.Tag != "" && f.Traits.Has(sqlparse.Ends)
	q.implicit = implicitTransaction{used: true, ending: ends && len(portal) == 0}
}

// NoteExecute records an Execute of the client.
func (q *Queue) NoteExecute(portal []byte) {
	q.openBatch.NotePortal(portal)
	q.openBatch.NoteExecute()
	q.implicit = implicitTransaction{used: true, ended: q.implicit.ending && len(portal) == 0}
}

// NoteParseOrDescribe records such a message of the client.
func (q *Queue) NoteParseOrDescribe() { q.implicit.parsed = true }

// SyncWouldShow reports whether the client could notice a Sync after the first n outstanding requests. That would commit
// the statements of its open batch, or end the skipping after an error in it.
func (q *Queue) SyncWouldShow(n int) bool {
	maySkip := n > 0 && !q.Outstanding()[n-1].Request.EndsWithReady()
	return q.implicit.used || (q.implicit.parsed && maySkip)
}

// FollowsTransactionEnd reports whether the client's last statement in the open batch was COMMIT or ROLLBACK.
func (q *Queue) FollowsTransactionEnd() bool { return q.implicit.ended }

// NoteHiddenExecute records a statement that pgherd executes within the client's batch.
func (q *Queue) NoteHiddenExecute() { q.implicit.hidden = true }

// OnlyHiddenInTransaction reports whether the server's implicit transaction has run a statement of pgherd's, and
// certainly none of the client's. With pgherd's statement in brackets, that is so at the dots in these two batches:
//
//	[SET] ...
//	UPDATE, COMMIT, [SET] ...
//
// idle says whether the last answered batch has left the session outside a transaction block.
func (q *Queue) OnlyHiddenInTransaction(idle bool) bool {
	first := idle && q.Unanswered() == 0 && !q.implicit.used && !q.openBatch.Begins()
	return q.implicit.hidden && (first || q.implicit.ended)
}
