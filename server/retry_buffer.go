package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/stream"
)

// retryMode says whether the current batch can be sent again on another server connection.
type retryMode int

const (
	retryNever      retryMode = iota // no: the client has seen part of the reply, or the batch's bytes were discarded
	retryFollowing                   // no, but the batches after it are kept and are read-only
	retryIfRejected                  // only if the server rejects the batch, because part of it was sent
	retryUnsent                      // yes: nothing was sent yet
	retryRead                        // yes: the batch is read-only
	retryEachRead                    // yes, and so can each later batch, which is read-only too
)

// safeAfterLoss reports whether the batch can be retried without knowing what the server did with the
// bytes that it received.
func (r retryMode) safeAfterLoss() bool { return r >= retryUnsent }

// possible reports whether the whole batch is still buffered and the client has seen none of its
// replies.
func (r retryMode) possible() bool { return r >= retryIfRejected }

func (r retryMode) readOnly() bool { return r >= retryRead }

// perBatch reports whether each pipelined batch stays buffered until it is answered.
func (r retryMode) perBatch() bool { return r == retryEachRead || r == retryFollowing }

// retryBuffer keeps the client's consumed input for as long as its batch can be sent again.
type retryBuffer struct {
	session  *session
	input    *stream.Input
	pipeline *pipeline.Queue

	mode retryMode
}

// canMove reports whether the current batch can be sent again on another server connection.
func (r *retryBuffer) canMove() bool {
	return r.mode.possible() && r.session.Unpinned() && !r.session.InSessionMode()
}

// maxRejectedBytes is how much of a batch stays buffered with retryIfRejected.
const maxRejectedBytes = stream.BufferSize / 2

// consumeInput marks n bytes of input as encoded. They stay buffered for as long as a retry may need
// them.
func (r *retryBuffer) consumeInput(n int) {
	r.input.Consume(n)
	if r.mode == retryNever || (r.mode == retryIfRejected && r.input.Consumed() > maxRejectedBytes) {
		r.disable()
	}
}

// consumeQuery consumes the client's next message, which is a Query, or drops it as it arrives.
func (r *retryBuffer) consumeQuery() {
	if _, size := wire.Peek(r.input.Pending()); size > len(r.input.Pending()) {
		r.input.DropFrame(size)
	} else {
		r.consumeInput(size)
	}
}

// disable gives up retrying the batch and discards the consumed input.
func (r *retryBuffer) disable() {
	r.mode = retryNever
	r.input.DiscardTo(r.input.Offset())
}

// markReplyVisible records that the client is about to see part of the current batch's reply, so the
// batch can no longer be retried.
func (r *retryBuffer) markReplyVisible() {
	r.pipeline.ForgetCompleted()
	if r.mode.perBatch() {
		r.mode = retryFollowing
		return
	}
	r.disable()
}
