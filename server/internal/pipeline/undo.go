package pipeline

import (
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/server/internal/state"
)

// UndoSkipped undoes and removes the failed request and the requests that the server skips after it, up
// to the next Sync.
func (q *Queue) UndoSkipped(s *state.Session, server *pool.Conn) {
	end := q.head
	for end < len(q.pending) && q.pending[end].Request != Sync {
		if r := q.pending[end]; (r.Request == Query || r.Request == Call) && r.Visibility == Shown {
			q.skipQuery(r)
		}
		end++
	}
	for i := end - 1; i > q.head; i-- {
		q.undo(i, s, server)
	}
	// A failed Parse of the unnamed statement still discards the previous unnamed statement.
	if e := q.First(); e.UnnamedEffect == ReplacesUnnamed {
		e.PreviousUnnamed = &state.Unnamed{}
	}
	q.undo(q.head, s, server)
	for range end - q.head {
		q.Pop()
	}
	q.skipping = q.Empty()
	if q.skipping {
		q.atBoundary = false
		q.split = NotSplit // If the first part of a Query is skipped, so is its remainder.
	}
}

// skipQuery handles a skipped Query or FunctionCall, which therefore ends no batch. The statements before it may have
// run, so their batch is open again. No later message has been encoded; see HasMidBatchQuery.
func (q *Queue) skipQuery(r Reply) {
	effects := q.popEffects()
	if r.MidBatch {
		q.openBatch = effects
	}
}

// undo reverts what the encoder recorded for the i-th pending request, which the server did not
// execute. Requests must be undone in reverse order.
func (q *Queue) undo(i int, s *state.Session, server *pool.Conn) {
	q.deferRestoreToLaterClose(i)
	q.pending[i].undoNames(s, server)
	q.restoreUnnamed(i, s)
	q.forgetClosedStatement(i)
}

// forgetClosedStatement handles an undone request that would have prepared a statement. A later Close
// of that name then closes nothing, so undoing that Close must restore nothing.
func (q *Queue) forgetClosedStatement(i int) {
	pending := q.pending
	if pending[i].ServerName == "" || pending[i].Request == Close {
		return
	}
	for j := i + 1; j < len(pending); j++ {
		if pending[j].Request == Close && pending[j].ServerName == pending[i].ServerName {
			pending[j].ClosedID = ""
		}
	}
}

// deferRestoreToLaterClose handles an undone Close when a later batch closes the same name. The later
// Close takes over the statement, which is restored only if that Close is undone as well.
func (q *Queue) deferRestoreToLaterClose(i int) {
	pending := q.pending
	if pending[i].Request != Close || pending[i].ServerName == "" {
		return
	}
	inLaterBatch := false // Later requests of the same batch are already undone.
	for j := i + 1; j < len(pending); j++ {
		if inLaterBatch && pending[j].Request == Close && pending[j].ServerName == pending[i].ServerName {
			pending[j].ClosedID, pending[i].ClosedID = pending[i].ClosedID, ""
			return
		}
		inLaterBatch = inLaterBatch || pending[j].Request.EndsWithReady()
	}
}

// undoNames reverts a request's changes to statement names, in the session and on the server
// connection.
func (r *Reply) undoNames(s *state.Session, server *pool.Conn) {
	switch {
	case r.Previous != nil:
		s.PutStatement(r.ClientName, *r.Previous)
	case r.ClientName != "":
		s.Statements.Remove(r.ClientName)
	}
	if r.ServerName == "" || server == nil {
		return
	}
	switch r.Request {
	case Parse, Execute:
		server.Statements.Remove(r.ServerName)
	case Close:
		if r.ClosedID != "" {
			server.Statements.Restore(r.ServerName, r.ClosedID)
		}
	}
}

// UndoBatch undoes all outstanding requests, and then the completed requests of the current batch.
func (q *Queue) UndoBatch(s *state.Session, server *pool.Conn) {
	q.UndoAll(s, server)
	for i := len(q.undoable) - 1; i >= 0; i-- {
		q.undoable[i].undoNames(s, server)
	}
	q.undoable = q.undoable[:0]
}

// UndoAll undoes all outstanding requests, which will not be answered.
func (q *Queue) UndoAll(s *state.Session, server *pool.Conn) {
	for i := len(q.pending) - 1; i >= q.head; i-- {
		q.undo(i, s, server)
	}
}

// restoreUnnamed undoes the i-th pending request's effect on the unnamed statement. If a later request
// replaces the unnamed statement, that request takes over the saved statement.
func (q *Queue) restoreUnnamed(i int, s *state.Session) {
	e := &q.pending[i]
	effect, before := e.UnnamedEffect, e.PreviousUnnamed
	q.adjustCounts(e, -1)
	e.UnnamedEffect, e.PreviousUnnamed = KeepsUnnamed, nil
	q.adjustCounts(e, 1)
	next := q.nextUnnamedReplacement(i)
	switch {
	case effect == ReparsesUnnamed && next == nil:
		s.Statements.Unnamed.MarkUnparsed()
	case effect == ReparsesUnnamed:
		if next.PreviousUnnamed != nil {
			next.PreviousUnnamed.MarkUnparsed()
		}
	case effect == KeepsUnnamed || before == nil:
	case next == nil:
		s.Statements.PutUnnamed(before)
	case next.PreviousUnnamed != nil:
		next.PreviousUnnamed = before
	}
}

// nextUnnamedReplacement returns the first request after the i-th that replaces the unnamed statement,
// or nil.
func (q *Queue) nextUnnamedReplacement(i int) *Reply {
	for i++; i < len(q.pending); i++ {
		if q.pending[i].UnnamedEffect == ReplacesUnnamed {
			return &q.pending[i]
		}
	}
	return nil
}

// Complete removes the oldest request, which the server has executed. If retryable is set, UndoBatch can
// still undo it, until ForgetCompleted is called.
func (q *Queue) Complete(retryable bool) {
	if e := q.First(); e.ClientName != "" && retryable {
		q.undoable = append(q.undoable, *e)
	}
	q.Pop()
}

// ForgetCompleted records that the completed requests will not be undone.
func (q *Queue) ForgetCompleted() { q.undoable = q.undoable[:0] }
