// Package pipeline keeps the queue of replies that a server connection owes, with the effects of the
// batches that they belong to. It knows what the server skips after an error or during a COPY, and
// undoes what was recorded for those requests. It does no I/O.
package pipeline

import (
	"slices"

	"github.com/pgherd/pgherd/server/internal/state"
)

// Queue is the queue of outstanding replies, together with the effects of the batches that they
// belong to. pending[head] is the next reply.
type Queue struct {
	pending        []Reply
	head           int
	batches        []state.Effects // batches holds the effects of the complete batches that are not answered yet.
	batchStorage   []state.Effects // batchStorage is an empty slice at the start of the array behind batches, kept for reuse.
	atBoundary     bool            // atBoundary is set if the last request ended a batch.
	nameChanges    int             // nameChanges counts the pending replies for which changesNames is true.
	unnamedChanges int             // unnamedChanges counts the pending replies that affect the unnamed statement.
	copyIns        int             // copyIns counts the pending replies that may start a COPY FROM.
	midBatchCount  int             // midBatchCount counts the pending replies with MidBatch set.
	flushSent      bool            // flushSent is set if pgherd has sent Flush since the last request.

	openBatch        state.Effects // openBatch holds the effects of the batch that is being encoded.
	bound            lastBound
	implicit         implicitTransaction
	awaitingCopyData bool        // awaitingCopyData is set while the server waits for the client's COPY data.
	inCopyIn         bool        // inCopyIn is set from CopyInResponse until the COPY completes or fails.
	recount          syncRecount // recount tracks the Syncs sent during a COPY, in case it fails.
	split            SplitKind   // split is set while the first part of a split batch runs.
	skipping         bool        // skipping is set from an error until the client's next Sync.
	// undoable holds completed requests that a retry must undo, while the client has seen none of the
	// batch's replies.
	undoable []Reply
}

func (q *Queue) AtBoundary() bool       { return q.atBoundary }
func (q *Queue) NameChanges() int       { return q.nameChanges }
func (q *Queue) UnnamedChanges() int    { return q.unnamedChanges }
func (q *Queue) AwaitingCopyData() bool { return q.awaitingCopyData }
func (q *Queue) Split() SplitKind       { return q.split }
func (q *Queue) Skipping() bool         { return q.skipping }

// New returns an empty queue.
func New() Queue { return Queue{atBoundary: true} }

// maxPendingReplies is how many replies may be outstanding before pgherd stops accepting requests from
// the client. A request of eight bytes occupies hundreds of bytes until it is answered.
const maxPendingReplies = 4096

// Full reports whether maxPendingReplies is reached.
func (q *Queue) Full() bool { return len(q.pending)-q.head >= maxPendingReplies }

// Empty reports whether no reply is outstanding.
func (q *Queue) Empty() bool { return q.head == len(q.pending) }

// Idle reports whether no reply is outstanding and no batch is open on the server.
func (q *Queue) Idle() bool { return q.Empty() && q.atBoundary }

// Outstanding returns the outstanding replies, oldest first. The result must not be modified.
func (q *Queue) Outstanding() []Reply { return q.pending[q.head:] }

// Open returns the effects of the batch that is being encoded.
func (q *Queue) Open() *state.Effects { return &q.openBatch }

// Unanswered returns the number of complete batches that are not answered yet.
func (q *Queue) Unanswered() int { return len(q.batches) }

// ClientWaiting reports whether the client is waiting for any of the outstanding replies.
func (q *Queue) ClientWaiting() bool {
	return slices.ContainsFunc(q.pending[q.head:], func(e Reply) bool { return e.Visibility == Shown })
}

// OwnBatchFirst reports whether the server must next answer a batch of pgherd's own that ends with its own
// ReadyForQuery. An error in such a batch does not keep the server from running the client's next one.
func (q *Queue) OwnBatchFirst() bool {
	if q.Empty() {
		return false
	}
	first := q.First()
	switch first.Request {
	case Query, StateQuery, Restore, Reset, Position:
		return first.Visibility != Shown
	case Begin:
		return q.head+1 < len(q.pending) && q.pending[q.head+1].Request == Reset
	}
	return false
}

// First returns the oldest outstanding reply. The queue must not be empty.
func (q *Queue) First() *Reply { return &q.pending[q.head] }

// Expect queues the reply to a request that is being sent.
func (q *Queue) Expect(e Reply) {
	// Compact the queue, which would grow without limit if it never became empty.
	if len(q.pending) == cap(q.pending) && q.head > len(q.pending)/2 {
		n := copy(q.pending, q.pending[q.head:])
		clear(q.pending[n:])
		q.pending, q.head = q.pending[:n], 0
	}
	e.MidBatch = (e.Request == Query || e.Request == Call) && !q.atBoundary && (q.Empty() || q.NextMayBeSkipped())
	q.pending, q.flushSent = append(q.pending, e), false
	q.adjustCounts(&e, 1)
	if e.Request != CopyEnd {
		q.atBoundary = false
	}
}

// ExpectLocal queues a reply that pgherd generates itself, which does not change the server's batch
// boundaries.
func (q *Queue) ExpectLocal(e Reply) { q.pending = append(q.pending, e) }

// SilenceAfter hides all of the outstanding replies after the first n, including their errors, and
// reports whether there were any.
func (q *Queue) SilenceAfter(n int) bool {
	added := q.pending[q.head+n:]
	for i := range added {
		added[i].Visibility = Silent
	}
	return len(added) > 0
}

// MarkPreparesQuery sets PreparesQuery for the outstanding replies after the first n.
func (q *Queue) MarkPreparesQuery(n int) {
	for i := q.head + n; i < len(q.pending); i++ {
		q.pending[i].PreparesQuery = true
	}
}

// StartLease records that the next request is the first on a newly leased server connection.
func (q *Queue) StartLease() { q.atBoundary = true }

// NeedsFlush reports whether the server has part of a batch whose replies it may be buffering. The
// caller must then send Flush.
func (q *Queue) NeedsFlush() bool {
	needed := !q.atBoundary && !q.flushSent
	q.flushSent = q.flushSent || needed
	return needed
}

// ExpectOwnBatch queues the reply to a complete batch that pgherd sends for itself.
func (q *Queue) ExpectOwnBatch(e Reply) {
	q.Expect(e)
	q.atBoundary = true
}

// closeOpenBatch queues the effects of the batch that was being encoded.
func (q *Queue) closeOpenBatch() {
	before := cap(q.batches)
	q.batches = append(q.batches, q.openBatch)
	if cap(q.batches) > before {
		q.batchStorage = q.batches[:0]
	}
	q.openBatch, q.implicit, q.atBoundary = state.Effects{}, implicitTransaction{}, true
}

// BlocksNextBatch reports whether the next batch must wait for the outstanding replies. It must while a
// state query or a reset is running, and while a batch may change the prepared statements or the settings, or start
// listening.
func (q *Queue) BlocksNextBatch() bool {
	return (!q.Empty() && q.First().Request == StateQuery) || q.resetsAhead() || q.AnyUnanswered((*state.Effects).BlocksNextBatch)
}

// resetsAhead reports whether a reset is outstanding with a whole batch behind it. If the reset fails, that batch
// fails too, but a later one could end the failed transaction.
func (q *Queue) resetsAhead() bool {
	return len(q.batches) > 0 && slices.ContainsFunc(q.pending[q.head:min(q.head+2, len(q.pending))], func(e Reply) bool { return e.Request == Reset })
}

// Pop removes the oldest outstanding reply.
func (q *Queue) Pop() {
	q.adjustCounts(&q.pending[q.head], -1)
	q.pending[q.head] = Reply{}
	q.head++
	if q.head == len(q.pending) {
		q.pending, q.head = q.pending[:0], 0
	}
}

// PopAll removes all outstanding replies, but not the effects of their batches.
func (q *Queue) PopAll() {
	for !q.Empty() {
		q.Pop()
	}
}

// CompleteBatch is called at a ReadyForQuery, and returns the effects of the batch that it ends.
func (q *Queue) CompleteBatch() state.Effects {
	q.awaitingCopyData = false
	return q.popEffects()
}

// popEffects removes and returns the effects of the oldest unanswered batch.
func (q *Queue) popEffects() state.Effects {
	if len(q.batches) == 0 {
		return state.Effects{}
	}
	e := q.batches[0]
	q.batches[0] = state.Effects{}
	q.batches = q.batches[1:]
	if len(q.batches) == 0 {
		q.batches = q.batchStorage
	}
	return e
}

// Emptied returns an empty pipeline that reuses the arrays of q.
func (q *Queue) Emptied() Queue {
	clear(q.pending)
	clear(q.batches)
	return Queue{pending: q.pending[:0], batches: q.batchStorage, batchStorage: q.batchStorage, atBoundary: true}
}

// Abandon drops the outstanding replies and the batch that is being encoded. skipping says whether the
// client has yet to send the Sync of that batch.
func (q *Queue) Abandon(skipping bool) {
	next := q.Emptied()
	next.skipping = skipping
	next.bound, next.split, next.undoable = q.bound, q.split, q.undoable
	*q = next
}

// EndSkipping records a Sync that pgherd has answered itself.
func (q *Queue) EndSkipping() { q.skipping, q.openBatch = false, state.Effects{} }

// SkipToSync discards the client's messages up to its next Sync.
func (q *Queue) SkipToSync() { q.skipping = true }

// MayCopyIn reports whether an outstanding request may start a COPY FROM.
func (q *Queue) MayCopyIn() bool { return q.copyIns > 0 }

// HasMidBatchQuery reports whether a reply with MidBatch set is outstanding.
func (q *Queue) HasMidBatchQuery() bool { return q.midBatchCount > 0 }

// FinishBatch ends the batch that is being encoded. Its effects are applied at its ReadyForQuery.
func (q *Queue) FinishBatch() {
	q.openBatch.AbandonPortal()
	q.closeOpenBatch()
	q.skipping = false
}

// Bind records a Bind message. logSQL is its statement as it would be logged, or "".
func (q *Queue) Bind(portal []byte, logSQL string) {
	q.bound = (lastBound{})
	if logSQL != "" {
		q.bound = lastBound{string(portal), logSQL}
	}
}

// LogSQLOf returns what bind has recorded, if portal is the one that was bound last.
func (q *Queue) LogSQLOf(portal []byte) string {
	if string(portal) != q.bound.portal {
		return ""
	}
	return q.bound.logSQL
}

// lastBound is the most recently bound portal, with its statement as it would be logged.
type lastBound struct{ portal, logSQL string }

// NextMayBeSkipped reports whether the server would skip the next request if an earlier request of the
// same batch failed.
func (q *Queue) NextMayBeSkipped() bool {
	return !q.Empty() && !q.pending[len(q.pending)-1].Request.EndsWithReady()
}

// CurrentEffects returns the effects of the batch that is being answered. That batch may still be open.
func (q *Queue) CurrentEffects() *state.Effects {
	if len(q.batches) > 0 {
		return &q.batches[0]
	}
	return &q.openBatch
}

// AnyUnanswered reports whether f is true for a complete batch that is not answered yet.
func (q *Queue) AnyUnanswered(f func(*state.Effects) bool) bool {
	for i := range q.batches {
		if f(&q.batches[i]) {
			return true
		}
	}
	return false
}

// AnyBatch is like AnyUnanswered, but includes the batch that is being encoded.
func (q *Queue) AnyBatch(f func(*state.Effects) bool) bool {
	return f(&q.openBatch) || q.AnyUnanswered(f)
}

// AllBatches iterates over the unanswered batches, and then the one that is being encoded.
func (q *Queue) AllBatches(yield func(*state.Effects) bool) {
	if !q.AnyUnanswered(func(e *state.Effects) bool { return !yield(e) }) {
		yield(&q.openBatch)
	}
}

// Visible reports whether a message that the server sends at this point, such as a notice, is for the
// client.
func (q *Queue) Visible() bool {
	return q.Empty() || q.First().Visibility == Shown
}

// HoldsOneBatch reports whether all outstanding replies belong to one complete batch, which has no
// COPY FROM.
func (q *Queue) HoldsOneBatch() bool {
	if len(q.batches) != 1 || !q.atBoundary || q.copyIns > 0 {
		return false
	}
	for i := q.head; i < len(q.pending)-1; i++ {
		if r := q.pending[i].Request; r.EndsWithReady() && r != Begin {
			return false
		}
	}
	return true
}

// SplitKind says whether the first part of a split batch is running, and what the remainder consists
// of.
type SplitKind uint8

const (
	NotSplit      SplitKind = iota
	SplitInQuery            // the rest of a Query's SQL
	SplitInFrames           // messages up to Sync
)

// BeginSplit records that the last batch is the first part of a split batch.
func (q *Queue) BeginSplit(kind SplitKind) { q.split = kind }

// EndSplit records that the first part, if there is one, has been answered, and returns the kind of the
// split. After a failure, the remaining messages are skipped.
func (q *Queue) EndSplit(failed bool) (was SplitKind) {
	was, q.split = q.split, NotSplit
	if was == SplitInFrames {
		q.skipping = failed
	}
	return was
}

// AbandonSplit is like EndSplit, for a first part that was lost with its server connection.
func (q *Queue) AbandonSplit() (was SplitKind) {
	was, q.split = q.split, NotSplit
	if was == SplitInFrames {
		q.pending = q.pending[:len(q.pending)-1] // pgherd added this Sync; the client's own Sync has yet to arrive.
	}
	return was
}
