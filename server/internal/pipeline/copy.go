package pipeline

import (
	"slices"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sqlparse"
)

// While a server reads COPY data it ignores Sync (see "COPY Operations" in the protocol documentation),
// because clients send a Sync before they know that their command was COPY. But a COPY can fail after
// CopyInResponse and before it reads any data, for example on a view or in a trigger, and then the
// server does answer the Sync. So after a failed COPY, pgherd sends a probe to count how many Syncs the
// server has answered.

// syncRecount tracks the Syncs that were sent before the end of a COPY.
type syncRecount struct {
	ignorable int  // ignorable counts the Syncs that the server ignores if it has started reading COPY data.
	needed    bool // needed is set when the COPY has failed and a probe is required.
	sent      bool // sent is set once the probe has been sent.
	// forwarded counts the ReadyForQuery messages passed to the client, which are all but the latest.
	forwarded int
	last      wire.TxStatus // last is the status of the latest ReadyForQuery, or 0 before the first.
}

// isCopyIn reports whether the request may start a COPY FROM.
func (r *Reply) isCopyIn() bool {
	return r.Facts != nil && r.Facts.Kind == sqlparse.CopyFrom && (r.Request == Execute || r.Request == Query)
}

// BlockedByCopy reports whether a client message must wait until an earlier COPY has finished. A client
// that sends an unrelated message without ending the COPY expects the COPY to fail. needsClient is true
// if the server is waiting for data too.
func (q *Queue) BlockedByCopy(typ byte) (blocked, needsClient bool) {
	if q.copyIns == 0 && !q.awaitingCopyData {
		return false, false
	}
	switch typ {
	case wire.CopyData, wire.CopyDone, wire.CopyFail, wire.Sync, wire.Flush, wire.Terminate:
		return false, false
	}
	if !q.atBoundary && q.recount.ignorable == 0 { // The message belongs to the same batch as the COPY.
		return false, false
	}
	syncUncertain, copyEnded := q.recount.ignorable > 0, false
	for _, e := range q.pending[q.head:] {
		syncUncertain = syncUncertain || (e.Request == Sync && !copyEnded)
		copyEnded = copyEnded || e.Request == CopyEnd
	}
	if copyEnded {
		return syncUncertain, false
	}
	return true, true
}

// BeginCopyIn handles CopyInResponse. The server may ignore the Syncs that were sent before the end of
// the COPY data, so they are removed from the queue.
func (q *Queue) BeginCopyIn() {
	extended := q.First().Request == Execute
	q.recount, q.inCopyIn = syncRecount{}, true
	for i := q.head + 1; i < len(q.pending); {
		switch {
		case q.pending[i].Request == CopyEnd:
			return
		case q.pending[i].Request != Sync:
			i++
			continue
		}
		q.pending = slices.Delete(q.pending, i, i+1)
		q.recount.ignorable++
		if extended {
			q.openBatch = q.popEffects() // The effects move to the next Sync that the server answers.
			q.atBoundary, extended = false, false
		} else {
			q.batches = q.batches[:len(q.batches)-1] // This batch was a lone Sync and has no effects.
		}
	}
	q.awaitingCopyData = true
}

// EndCopyIn is called for each completed statement. If the statement was a COPY FROM, it removes the
// matching CopyEnd from the queue, because the same Query may contain another COPY.
func (q *Queue) EndCopyIn() {
	if q.inCopyIn {
		end := slices.IndexFunc(q.pending[q.head:], func(e Reply) bool { return e.Request == CopyEnd })
		if end >= 0 {
			q.pending = slices.Delete(q.pending, q.head+end, q.head+end+1)
		}
	}
	q.awaitingCopyData, q.inCopyIn, q.recount = false, false, syncRecount{}
}

// IgnoreSync records a Sync that is sent while the server waits for COPY data.
func (q *Queue) IgnoreSync() { q.recount.ignorable++ }

// EndCopyData records that the client has sent CopyDone or CopyFail.
func (q *Queue) EndCopyData() { q.awaitingCopyData = false }

// FailCopyIn records an error, which ends any COPY.
func (q *Queue) FailCopyIn() { q.awaitingCopyData, q.inCopyIn = false, false }

// BeginRecount is called after an error. If a COPY has failed for which Syncs were sent, only Syncs
// are outstanding, and it replaces them with a SyncRecount.
func (q *Queue) BeginRecount() {
	if q.recount.ignorable == 0 {
		return
	}
	q.PopAll()
	q.recount.needed = true
	q.Expect(Reply{Request: SyncRecount, Visibility: Hidden})
}

// Recounting reports whether a recount is in progress.
func (q *Queue) Recounting() bool { return q.recount.needed }

// NeedsProbe returns true once for each recount. The caller must then send the probe.
func (q *Queue) NeedsProbe() bool {
	sent := q.recount.sent
	q.recount.sent = true
	return !sent
}

// CountReady records a ReadyForQuery during a recount. It returns the status of the previous one, which
// now ends a batch for the client, or 0 if there was none.
func (q *Queue) CountReady(status wire.TxStatus) (before wire.TxStatus) {
	before, q.recount.last = q.recount.last, status
	if before == 0 {
		return 0
	}
	q.recount.forwarded++
	if len(q.batches) == 0 {
		q.closeOpenBatch()
	}
	return before
}

// EndRecount resumes normal processing. If the server ignored every Sync, the client has yet to send
// one.
func (q *Queue) EndRecount() {
	q.skipping = q.recount.forwarded == 0
	q.recount = syncRecount{}
	q.atBoundary = !q.skipping
}
