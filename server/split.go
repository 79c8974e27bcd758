package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/sqlparse"
)

// A batch may end a transaction block that ran on a standby and then continue with statements that need
// the primary. pgherd splits such a batch at the end of the block, and routes the remainder as a new
// batch once the block has ended. The client gets a single ReadyForQuery.

// queryParts is what must be remembered between the parts of a split Query.
type queryParts struct {
	split    messageMark // split marks the Query once a part of it, or its syntax check, has been sent.
	checked  messageMark // checked marks it once its syntax check has been sent.
	canceled messageMark // canceled marks it if a cancel request was meant for it.
}

// messageMark identifies a message of the client. Its zero value marks none.
type messageMark int

// nextMessage returns the mark of the client's next message.
func (ex *exchange) nextMessage() messageMark { return messageMark(ex.input.Offset() + 1) }

// noteCancelOfNext records a cancel request if the client is waiting for nothing before its next message. That may be
// a Query that is split, and the request may reach the backend between two parts, where it has no effect.
func (ex *exchange) noteCancelOfNext() {
	earlierBatches := ex.pipeline.Unanswered()
	if ex.pipeline.Split() == pipeline.SplitInQuery {
		earlierBatches-- // The last one is a part of the next message.
	}
	_, size := wire.Peek(ex.input.Pending())
	hasArrived := size > 0 && size <= len(ex.input.Pending())
	hasBegun := ex.parts.split == ex.nextMessage()
	if earlierBatches == 0 && (hasArrived || hasBegun) {
		ex.parts.canceled = ex.nextMessage()
	}
}

// remainderIsCanceled reports whether the next message is the remainder of a Query that the client has canceled.
func (ex *exchange) remainderIsCanceled() bool {
	next := ex.nextMessage()
	return ex.parts.split == next && ex.parts.canceled == next
}

// splitBefore ends the batch before a message that starts a statement, if the batch has already ended
// its transaction block. It reports whether it split the batch.
func (ex *exchange) splitBefore(typ byte) bool {
	switch typ {
	case wire.Parse, wire.Bind, wire.Query, wire.FunctionCall:
	default:
		return false
	}
	if !ex.pipeline.Open().Ends() || !ex.splittable() {
		return false
	}
	ex.pipeline.BeginSplit(pipeline.SplitInFrames)
	ex.sendSync()
	return true
}

// sendSync ends the open batch as if the client had sent Sync.
func (ex *exchange) sendSync() {
	ex.request.addFrame(wire.Sync, "")
	ex.pipeline.Expect(pipeline.Reply{Request: pipeline.Sync})
	ex.pipeline.FinishBatch()
}

// splitQuery sends a multi-statement Query up to the end of its transaction block, and leaves the
// remaining SQL in the input buffer. It reports whether it split the Query.
func (ex *exchange) splitQuery(sql []byte) bool {
	const both = sqlparse.Ends | sqlparse.MultiStatement
	if !ex.splittable() || ex.session.parse(sql).Traits&both != both {
		return false
	}
	n, _ := ex.session.currentEncoding().SplitAfterTransactionEnd(sql)
	if n == 0 {
		return false
	}
	ex.sendFirstPart(n)
	return true
}

// sendFirstPart sends the first n bytes of the SQL of the client's next message, which is a Query.
func (ex *exchange) sendFirstPart(n int) {
	sql := ex.input.Pending()[wire.HeaderLen:]
	ex.ahead.clearFacts()
	ex.encodeQuery(wire.AppendQuery(nil, string(sql[:n])))
	commentOut(sql[:n])
	ex.parts.split = ex.nextMessage()
	ex.pipeline.BeginSplit(pipeline.SplitInQuery)
}

// splittable reports whether the batch is tied to a standby. A batch that can still be retried needs no
// split, because all of it can move to the primary.
func (ex *exchange) splittable() bool {
	return ex.retry.mode == retryNever && !ex.session.onPrimary()
}

// endsFirstPart reports whether a ReadyForQuery ends only the first part of a split batch, and must
// therefore be hidden from the client. If the first part failed, the remainder is dropped.
func (ex *exchange) endsFirstPart() bool {
	if !ex.pipeline.Empty() { // The ReadyForQuery belongs to an earlier batch.
		return false
	}
	was := ex.pipeline.EndSplit(ex.current.failed)
	if was == pipeline.SplitInQuery && ex.current.failed {
		ex.retry.consumeQuery()
		return false
	}
	return was != pipeline.NotSplit
}

// commentOut turns SQL that has been executed into a comment of the same length, so that error
// positions in the remainder still count from the start of the query.
func commentOut(sql []byte) {
	for i, c := range sql {
		mayContinueCharacter := i > 0 && sql[i-1] >= 0x80 && c >= '0' // as in SJIS
		if c < 0x80 && c != '\n' && !mayContinueCharacter {
			sql[i] = ' '
		}
	}
	copy(sql, "/*")
	copy(sql[len(sql)-2:], "*/")
}
