package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
)

// A server ignores Sync while it reads COPY data. If a COPY fails, pgherd cannot tell whether the server had begun to read,
// and so how many ReadyForQuery messages will follow. A recount finds that out: pgherd sends a probe, and counts those
// messages until the probe is answered.

// blockedByCopy reports whether a client message must wait until an earlier COPY has finished. If the
// server is waiting for data too, the message waits only for midBatchTimeout.
func (ex *exchange) blockedByCopy(typ byte) bool {
	blocked, needsClient := ex.pipeline.BlockedByCopy(typ)
	if needsClient {
		ex.progress.awaitingClient = true
		return !ex.progress.clientSilent
	}
	return blocked
}

// sendRecountProbe sends Sync, Close and Flush, once. The server answers this Sync however many earlier
// ones it ignored, and CloseComplete marks the end of the ReadyForQuery messages.
func (ex *exchange) sendRecountProbe() (moved bool) {
	ex.progress.awaitingReplies = true
	if !ex.pipeline.NeedsProbe() {
		return false
	}
	ex.request.addFrame(wire.Sync, "")
	ex.request.buf = message.AppendForStatement(ex.request.buf, wire.Close, message.HiddenName)
	ex.request.addFrame(wire.Flush, "")
	return true
}

// onRecountReady handles a ReadyForQuery during a recount. It forwards the previous one, so the last
// one, which answers pgherd's own Sync, never reaches the client.
func (ex *exchange) onRecountReady(status wire.TxStatus) error {
	before := ex.pipeline.CountReady(status)
	if before == 0 {
		return nil
	}
	ex.output.MoveScannedToLocal()
	ex.output.AddReady(before)
	return ex.completeBatch(before)
}
