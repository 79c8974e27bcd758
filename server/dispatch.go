package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/server/internal/stream"
)

// dispatchFrames processes frames from the client for as long as they are complete and the outgoing
// buffers have room. It reports whether it made progress.
func (ex *exchange) dispatchFrames() (moved bool, err error) {
	ex.progress.awaitingClient = false
	ex.guards.refresh()
	for ex.request.hasRoom() && ex.output.LocalBytes() <= maxUnsentBytes {
		if ex.pipeline.Full() && ex.input.FrameRemaining() == 0 {
			ex.prepareWait(needsAllReplies)
			return moved, nil
		}
		more, err := ex.dispatchFrame()
		if !more || err != nil {
			return moved, err
		}
		moved = true
	}
	return moved, nil
}

// dispatchFrame answers, drops or encodes the client's next frame. It returns false if the frame is
// incomplete or has to wait.
func (ex *exchange) dispatchFrame() (bool, error) {
	ex.progress.awaitingReplies, ex.progress.keepsServer = false, false
	switch {
	case ex.input.FrameRemaining() > 0:
		return ex.passFrameBytes(), nil
	case ex.positions.holdsNextMessage():
		return false, nil
	case ex.pipeline.Recounting():
		return ex.sendRecountProbe(), nil
	case ex.pipeline.Split() != pipeline.NotSplit, ex.current.readyDeferred:
		return false, nil
	}
	typ, size := wire.Peek(ex.input.Pending())
	switch {
	case size == 0:
		return false, nil
	case size < 0:
		return false, wire.BadLength(ex.input.Pending())
	case size > stream.MaxBufferedFrame && !message.MayBeLarge(typ):
		return false, wire.Violation("message type %q is too long: %d bytes", typ, size)
	case typ == wire.Terminate && (ex.serverNeedsInput() || (ex.pipeline.Empty() && ex.output.Flushed())):
		return false, pgerr.ErrTerminate
	case typ == wire.Terminate:
		return false, nil
	case !message.IsClientMessage(typ):
		return false, wire.Violation("unknown message type %q", typ)
	}
	if (!ex.pipeline.AwaitingCopyData() && ex.pipeline.HasMidBatchQuery()) || ex.blockedByCopy(typ) {
		ex.prepareWait(needsEarlierBatches)
		return false, nil
	}
	if ex.session.server != nil && ex.pipeline.Skipping() && typ != wire.Sync {
		return ex.skipFrame(size), nil // The server would ignore this frame.
	}
	moved, err := ex.answerOrForward(typ, size)
	if dispatchGoesOn(err) {
		return true, nil
	}
	return moved, err
}

// answerOrForward lists, in order, everything that may answer the next frame or its batch without a server. If
// nothing does, it gets a server connection and encodes the frame. It returns false if the frame has to wait, and
// errAnswered if a step has answered or failed the whole batch.
func (ex *exchange) answerOrForward(typ byte, size int) (bool, error) {
	s := ex.session
	// 1. What is left of a failed batch or a lost transaction, and a Sync that ends local answers.
	if s.server == nil {
		ex.output.MoveScannedToLocal() // Local replies must follow what the server has already sent.
		if typ == wire.Sync {
			return ex.answerSync(size)
		}
		if done, handled := ex.handleWithoutServer(typ, size); handled {
			return done, nil
		}
	}
	// 2. A local statement, such as EXPLAIN ROUTE.
	if done, handled := ex.handleLocalFrame(typ, size); handled {
		return done, nil
	}
	// 3. The shortcut for Close.
	if s.server == nil && size <= len(ex.input.Pending()) &&
		ex.answerLocally(shortcutRequest{stage: onArrival, typ: typ, body: ex.input.Pending()[wire.HeaderLen:size]}) {
		return true, nil
	}
	// 4. A rule that blocks or limits a statement.
	if ex.guards.rules != nil {
		if admitted, err := ex.admitBatch(typ); !admitted || err != nil {
			return false, err
		}
	}
	// The remaining steps need the whole batch, and a session that has received all earlier replies.
	where, need, err := ex.examineBatch()
	if err == nil {
		err = ex.outdatedLogin(need)
	}
	if where == placementOpen && s.Tx.Portal() != state.NoPortal {
		need = ex.keepPortal(need)
	}
	switch {
	case err != nil, where == placementWaits:
		return false, err
	case where == placementKept:
		return ex.encodeFrame(typ, size)
	// 5. The shortcuts for BEGIN, for the end of a block that no server has open, for DEALLOCATE and for a reset.
	case ex.answerLocally(shortcutRequest{stage: onBatchScanned}):
		return false, errAnswered
	case s.Tx.Movable() && !ex.output.Flushed():
		return false, nil // A standby may refuse the batch, and a retry is possible only if earlier output has been flushed.
	// 6. The refusal of a transaction block in pool mode statement.
	case s.server == nil && ex.ahead.opensForbiddenBlock():
		return false, ex.failBatch(pgerr.TransactionBlock())
	// 7. The result cache.
	case s.cluster.cache != nil && (s.server == nil || !ex.ahead.batch.onlyEndsBlock()):
		if err := ex.answerFromCache(need); err != nil {
			ex.leaveDescribed()
			return false, err
		}
	}
	// 8. The shortcut for a known Parse, which leaseServer takes only if it would have to queue.
	switch {
	case s.server == nil:
		err = ex.leaseServer(need)
	case ex.described.open:
		err = ex.continueDescribed()
	default:
		err = ex.continueMovableBlock(need)
	}
	if err != nil {
		return false, err
	}
	return ex.encodeFrame(typ, size)
}

// resumeDispatch continues dispatchFrame at the point where it returned errParked.
func (ex *exchange) resumeDispatch() error {
	if rules := ex.session.cluster.guards.Current(); rules != ex.guards.rules && ex.leaveQueueForRules(rules) {
		return nil
	}
	err := ex.continueLease()
	if err == nil {
		_, err = ex.encodeFrame(wire.Peek(ex.input.Pending()))
	}
	if dispatchGoesOn(err) {
		return nil
	}
	return err
}

// encodeFrame encodes the next frame once the session has a server connection for it. It returns false if the
// frame has to wait.
func (ex *exchange) encodeFrame(typ byte, size int) (bool, error) {
	result, err := ex.encode(typ, size)
	if err != nil {
		return false, err
	}
	ex.prepareWait(result)
	return result == advanced, nil
}

// answerSync answers a Sync in a session without a server connection. It returns false while the frame is incomplete.
func (ex *exchange) answerSync(size int) (bool, error) {
	if !ex.input.HasWholeFrame(size) {
		return false, nil
	}
	ex.retry.consumeInput(size)
	ex.lostTx.ending = nil
	return true, ex.endBatchWithoutServer()
}

// handleWithoutServer handles the other frames that need no server connection. handled is false if the frame
// needs one. done is false while the frame is incomplete.
func (ex *exchange) handleWithoutServer(typ byte, size int) (done, handled bool) {
	switch typ {
	case wire.CopyData, wire.CopyDone, wire.CopyFail, wire.Flush: // These are left over from a COPY that has failed.
		return ex.dropFrame(size), true
	}
	if ex.session.Tx.IsLost() {
		return ex.answerInLostTx(typ, size), true
	}
	if ex.pipeline.Skipping() {
		return ex.skipFrame(size), true
	}
	return false, false
}

// dropFrame consumes a frame without forwarding it.
func (ex *exchange) dropFrame(size int) bool {
	ex.input.DropFrame(size)
	return ex.passFrameBytes()
}

// passFrameBytes forwards the available bytes of the current frame, and reports whether there were any.
// It discards them if the frame is being dropped or the session has no server connection.
func (ex *exchange) passFrameBytes() bool {
	b, dropped := ex.input.NextChunk()
	if ex.session.server != nil && !dropped {
		ex.request.add(b)
	}
	ex.retry.consumeInput(len(b))
	return len(b) > 0
}
