package server

import (
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/message"
)

// blockedByCopy reports whether a client message must wait until an earlier COPY has finished. If the
// server is waiting for data too, the message waits only for midBatchTimeout.
func (u *exchange) blockedByCopy(typ byte) bool {
	blocked, needsClient := u.pipeline.BlockedByCopy(typ)
	if needsClient {
		u.progress.awaitingClient = true
		return !u.progress.clientSilent
	}
	return blocked
}

// sendRecountProbe sends Sync, Close and Flush, once. The server answers this Sync however many earlier
// ones it ignored, and CloseComplete marks the end of the ReadyForQuery messages.
func (u *exchange) sendRecountProbe() (moved bool) {
	u.progress.awaitingReplies = true
	if !u.pipeline.NeedsProbe() {
		return false
	}
	u.request = wire.AppendFrame(u.request, wire.Sync, "")
	u.request = message.AppendForStatement(u.request, wire.Close, message.HiddenName)
	u.request = wire.AppendFrame(u.request, wire.Flush, "")
	return true
}

// onRecountReady handles a ReadyForQuery during a recount. It forwards the previous one, so the last
// one, which answers pgherd's own Sync, never reaches the client.
func (u *exchange) onRecountReady(status wire.TxStatus) error {
	before := u.pipeline.CountReady(status)
	if before == 0 {
		return nil
	}
	u.output.MoveScannedToLocal()
	u.output.AddReady(before)
	return u.completeBatch(before)
}
