package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/server/internal/stream"
)

// dispatchFrames processes frames from the client for as long as they are complete and the outgoing
// buffers have room. It reports whether it made progress.
func (u *exchange) dispatchFrames() (moved bool, err error) {
	u.progress.awaitingClient = false
	if rules := u.session.cluster.guards.Current(); rules != u.rules {
		u.rules, u.rulesAreNew = rules, true
	}
	for len(u.request)-u.sent <= maxUnsentBytes && u.output.LocalBytes() <= maxUnsentBytes {
		if u.pipeline.Full() && u.input.FrameRemaining() == 0 {
			u.awaitAnswers()
			return moved, nil
		}
		more, err := u.dispatchFrame()
		if !more || err != nil {
			return moved, err
		}
		moved = true
	}
	return moved, nil
}

// dispatchFrame answers, drops or encodes the client's next frame. It returns false if the frame is
// incomplete or has to wait.
func (u *exchange) dispatchFrame() (bool, error) {
	u.progress.awaitingReplies = false
	switch {
	case u.input.FrameRemaining() > 0:
		return u.passFrameBytes(), nil
	case u.awaitsPosition():
		return false, nil
	case u.pipeline.Recounting():
		return u.sendRecountProbe(), nil
	case u.pipeline.Split() != pipeline.NotSplit, u.current.readyDeferred:
		return false, nil
	}
	typ, size := wire.Peek(u.input.Pending())
	switch {
	case size == 0:
		return false, nil
	case size < 0:
		return false, wire.BadLength(u.input.Pending())
	case size > stream.MaxBufferedFrame && !message.MayBeLarge(typ):
		return false, wire.Violation("message type %q is too long: %d bytes", typ, size)
	case typ == wire.Terminate && (u.serverNeedsInput() || (u.pipeline.Empty() && u.output.Flushed())):
		return false, pgerr.ErrTerminate
	case typ == wire.Terminate:
		return false, nil
	case !message.IsClientMessage(typ):
		return false, wire.Violation("unknown message type %q", typ)
	}
	if u.progress.awaitingReplies = (!u.pipeline.AwaitingCopyData() && u.pipeline.HasMidBatchQuery()) || u.blockedByCopy(typ); u.progress.awaitingReplies {
		return false, nil
	}
	if u.session.server != nil && u.pipeline.Skipping() && typ != wire.Sync {
		return u.dropFrame(size), nil // The server would ignore this frame.
	}
	moved, err := u.answerOrForward(typ, size)
	if err == errAnswered {
		return true, nil
	}
	return moved, err
}

// answerOrForward lists, in order, everything that may answer the next frame or its batch without a server. If
// nothing does, it gets a server connection and encodes the frame. It returns false if the frame has to wait, and
// errAnswered if a step has answered or failed the whole batch.
func (u *exchange) answerOrForward(typ byte, size int) (bool, error) {
	s := u.session
	if u.described.returns {
		u.returnToReserve()
	}
	// 1. What is left of a failed batch or a lost transaction, and a Sync that ends local answers.
	if s.server == nil {
		u.output.MoveScannedToLocal() // Local replies must follow what the server has already sent.
		if done, handled := u.handleWithoutServer(typ, size); handled {
			return done, nil
		}
	}
	// 2. A local statement, such as EXPLAIN ROUTE.
	if done, handled := u.handleLocalFrame(typ, size); handled {
		return done, nil
	}
	// 3. The shortcut for Close.
	if s.server == nil && size <= len(u.input.Pending()) &&
		u.answerLocally(shortcutRequest{stage: onArrival, typ: typ, body: u.input.Pending()[wire.HeaderLen:size]}) {
		return true, nil
	}
	// 4. A rule that blocks or limits a statement.
	if u.rules != nil {
		if admitted, err := u.admitBatch(typ); !admitted || err != nil {
			return false, err
		}
	}
	// The remaining steps need the whole batch, and a session that has received all earlier replies.
	where, need, err := u.examineBatch()
	if err == nil {
		err = u.outdatedLogin(need)
	}
	switch {
	case err != nil, where == placementWaits:
		return false, err
	case where == placementKept:
		return u.encodeFrame(typ, size)
	// 5. The shortcuts for BEGIN, for the end of a block that no server has open, and for DEALLOCATE.
	case u.answerLocally(shortcutRequest{stage: onBatchScanned}):
		return false, errAnswered
	case s.Tx.Movable() && !u.output.Flushed():
		return false, nil // A standby may refuse the batch, and a retry is possible only if earlier output has been flushed.
	// 6. The refusal of a transaction block in pool mode statement.
	case s.server == nil && u.opensForbiddenBlock():
		return false, u.failBatch(pgerr.TransactionBlock())
	// 7. The result cache.
	case s.cluster.cache != nil && (s.server == nil || !u.ahead.batch.onlyEndsBlock()):
		if err := u.answerFromCache(need); err != nil {
			u.leaveDescribed()
			return false, err
		}
	}
	// 8. The shortcut for a known Parse, which leaseServer takes only if it would have to queue.
	switch {
	case s.server == nil:
		err = u.leaseServer(need)
	case u.described.open:
		err = u.continueDescribed(need)
	default:
		err = u.continueMovableBlock(need)
	}
	if err != nil {
		return false, err
	}
	return u.encodeFrame(typ, size)
}

// resumeDispatch continues dispatchFrame at the point where it returned errParked.
func (u *exchange) resumeDispatch() error {
	if rules := u.session.cluster.guards.Current(); rules != u.rules && u.leaveQueueForRules(rules) {
		return nil
	}
	err := u.continueLease()
	if err == nil {
		_, err = u.encodeFrame(wire.Peek(u.input.Pending()))
	}
	return ignoreAnswered(err)
}

// encodeFrame encodes the next frame once the session has a server connection for it.
func (u *exchange) encodeFrame(typ byte, size int) (bool, error) {
	done, err := u.encode(typ, size)
	if err == errAwaitingDescribe {
		u.current.earlyReplyIn = u.pipeline.Unanswered() + 1
		u.awaitAnswers()
		return false, nil
	}
	return done, err
}

// handleWithoutServer handles frames that need no server connection. handled is false if the frame
// needs one. done is false while the frame is incomplete.
func (u *exchange) handleWithoutServer(typ byte, size int) (done, handled bool) {
	switch typ {
	case wire.CopyData, wire.CopyDone, wire.CopyFail, wire.Flush: // These are left over from a COPY that has failed.
		return u.dropFrame(size), true
	case wire.Sync:
		if !u.input.HasWholeFrame(size) {
			return false, true
		}
		u.consumeInput(size)
		u.pipeline.EndSkipping()
		u.lostTxEnd = nil
		u.output.AddReady(u.session.Tx.Status())
		return true, true
	}
	if u.session.Tx.IsLost() {
		return u.answerInLostTx(typ, size), true
	}
	if u.pipeline.Skipping() {
		return u.dropFrame(size), true
	}
	return false, false
}

// dropFrame consumes a frame without forwarding it.
func (u *exchange) dropFrame(size int) bool {
	u.input.DropFrame(size)
	return u.passFrameBytes()
}

// passFrameBytes forwards the available bytes of the current frame, and reports whether there were any.
// It discards them if the frame is being dropped or the session has no server connection.
func (u *exchange) passFrameBytes() bool {
	b, dropped := u.input.NextChunk()
	if u.session.server != nil && !dropped {
		u.request = append(u.request, b...)
	}
	u.consumeInput(len(b))
	return len(b) > 0
}

// awaitAnswers holds back the next frame until pending replies have arrived. It also sends Flush,
// because the server may buffer its replies until the end of the batch, which is being held back.
func (u *exchange) awaitAnswers() {
	u.progress.awaitingReplies = true
	u.requestFlush()
}

// requestFlush sends Flush if the server has part of a batch whose replies it may be buffering.
func (u *exchange) requestFlush() {
	if u.session.server != nil && u.pipeline.NeedsFlush() {
		u.request = wire.AppendFrame(u.request, wire.Flush, "")
	}
}
