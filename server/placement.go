package server

import (
	"errors"
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// placement says how far the server connection for the next batch is decided.
type placement uint8

const (
	// placementWaits means that more of the batch must arrive, or the replies to earlier batches.
	placementWaits placement = iota
	placementKept            // The batch goes to the session's current server connection.
	// placementOpen means that the batch is scanned and no reply is outstanding. pgherd may answer the batch itself.
	placementOpen
)

// keptIf returns placementKept if the batch is ready to be sent, and otherwise placementWaits.
func keptIf(ready bool) placement {
	if ready {
		return placementKept
	}
	return placementWaits
}

// examineBatch finds out whether the next batch is bound to the session's server connection. For placementOpen, it
// also returns the kind of node that the batch needs.
func (u *exchange) examineBatch() (placement, routing.Need, error) {
	s := u.session
	switch {
	case u.pipeline.AwaitingCopyData(): // The next message is COPY data or ends the COPY.
		return placementKept, 0, nil
	case u.described.open:
		return u.examineDescribed()
	case u.pipeline.BlocksNextBatch(), u.mustAwaitBatch(), u.blockChange.Begin != nil && u.pipeline.AtBoundary(), u.standbyBlockEnding():
		return placementWaits, 0, nil // The outcome of the outstanding batches decides where the next one may run.
	case u.ahead.batch.unnamed == unnamedInherited && u.pipeline.AtBoundary() && u.pipeline.DescribePending(""):
		return placementWaits, 0, nil // The batch must stay ready for a retry; see verifyUnnamed.
	case u.blockMayMove():
		return u.examineInMovableBlock()
	case u.keepsCurrentServer():
		if !u.progress.sequenceDeadline.IsZero() && u.pipeline.Idle() {
			u.beginRequest() // The exchange has stayed open since the previous request.
			u.disableRetry()
		}
		if u.pipeline.AtBoundary() && !u.pipeline.Empty() {
			u.disableRetry() // At most one batch can be retried.
		}
		ready, err := u.prepareKeptServer()
		return keptIf(ready), 0, err
	case s.server != nil && u.ahead.batch.unnamed == unnamedInherited:
		return placementWaits, 0, nil // The next batch may replace the unnamed statement that a retry of this batch would need.
	}
	need, ok, err := u.scanBatch()
	if !ok || err != nil {
		return placementWaits, 0, err
	}
	if s.PrimaryOnly() {
		need = routing.Write
	}
	need = u.applyFallback(need)
	if s.server != nil {
		return keptIf(u.canPipelineOnStandby(need)), 0, nil
	}
	return placementOpen, need, nil
}

// keepsCurrentServer reports whether the next batch uses the session's current server connection
// without being scanned. It does if the session cannot switch connections, or is on the primary, which
// can run anything.
func (u *exchange) keepsCurrentServer() bool {
	s := u.session
	return s.server != nil && (!s.MayRelease() || !u.pipeline.AtBoundary() || u.onPrimary())
}

// canPipelineOnStandby reports whether a batch may be sent to a standby behind other batches, each of
// which may have to be retried. A standby that was chosen by the first batch's tables is too far behind.
func (u *exchange) canPipelineOnStandby(need routing.Need) bool {
	b := &u.ahead.batch
	mayBeRetried := u.retry.perBatch() && b.begin == nil && !b.onlyDescribes && b.unnamed != unnamedBoth && u.input.Consumed() <= maxUnsentBytes
	return need == routing.Read && u.leasing.route.Reason != routing.TablesUnchanged && mayBeRetried && u.standbyIsFresh()
}

// leaseServer gets a server connection that suits the batch. It may wait in the pool's queue, for a
// primary, or for a standby that is about to catch up.
func (u *exchange) leaseServer(need routing.Need) error {
	s := u.session
	s.canceled = false // Any earlier cancel request was meant for a previous statement.
	u.leasing = u.newLeaseSearch(need)
	u.leasing.notifies = true
	if u.fallback.wait.canceled {
		u.fallback = fallback{}
		return u.failBatch(pgerr.Canceled())
	}
	u.fallback.toPrimary, u.fallback.wait = false, earlierWait{}
	u.markInputFresh()
	return u.continueLease()
}

// continueLease continues the search for a server connection. After errParked it is called again.
func (u *exchange) continueLease() error {
	s, need := u.session, u.leasing.need
	err := u.leasing.acquireConfigured((*exchange).configureServer)
	if err == errParked {
		return err
	}
	if err != nil {
		u.fallback = fallback{}
		u.read.Reset()
		return u.failBatch(err)
	}
	if u.read.Filling() {
		u.read.Sending(u.leasing.route, s.cacheScope())
	}
	s.group.Counts().Assignments++
	s.clock.leased, u.timing.waitEnded = s.clock.requested, s.now()
	u.prepareForBatch(need)
	u.pipeline.StartLease()
	inBatch := u.discardForeignState()
	u.noteBlockTie(need)
	u.retry = u.retryModeFor(need)
	u.output.Settle()
	u.sendProof(u.leasing.route)
	u.countRoute()
	u.sendDeferredBegin()
	if inBatch {
		u.discardSequencesInBatch()
	}
	return nil
}

// retryModeFor returns whether the batch can be retried if its server connection is lost. It cannot in
// a transaction that is tied to a connection.
func (u *exchange) retryModeFor(need routing.Need) retryMode {
	switch {
	case u.ahead.batch.unnamed == unnamedBoth, u.session.Tx.Tied():
		return retryNever
	case u.ahead.batch.unproven && u.onPrimary(): // The batch may write, and only a standby would refuse that.
		return retryUnsent
	case need == routing.Read && !u.blockChange.BindsServer:
		return retryEachRead
	case need == routing.Read:
		return retryRead
	}
	return retryUnsent
}

// failBatch answers the batch with an error, without involving a server. It returns errAnswered, or an
// error that ends the session.
func (u *exchange) failBatch(err error) error {
	u.beginRequest()
	var e *wire.Error
	if !errors.As(err, &e) {
		return err
	}
	if e.Severity == wire.SeverityFatal {
		return e
	}
	after := u.session.Tx.Fail()
	u.sendError(e)
	typ, size := wire.Peek(u.input.Pending())
	if typ == wire.Query || typ == wire.FunctionCall {
		u.output.AddReady(after)
		u.input.StreamFrame(size) // Without a server connection, the message is discarded.
		return errAnswered
	}
	u.pipeline.SkipToSync()
	return errAnswered
}

// applyFallback overrides what the batch needs if a standby has refused it: the batch then goes to the
// primary.
func (u *exchange) applyFallback(need routing.Need) routing.Need {
	if !u.fallback.toPrimary {
		return need
	}
	u.ahead.routingInfo.writes, u.ahead.routingInfo.reason = true, routing.Refused
	return routing.Write
}

// quickReadPollInterval is how often the primary is polled while it serves quick reads. Its last position
// decides whether a failover has lost what they showed.
const quickReadPollInterval = 10 * time.Millisecond

// requestPositions asks for the WAL positions that a route lacks. Only a read that will wait for the
// primary's position has it polled at once.
func (l *leaseSearch) requestPositions(route routing.Route, tables routing.Tables) {
	s, topology := l.session, l.session.cluster.topology
	switch route.Reason {
	case routing.NoPrimary:
		if l.need == routing.Read && topology.Current().FinalWAL.LSN != 0 { // The final position of an upgrade stands in for a poll.
			l.ahead.routingInfo.sawEarlierWrites = true
			if s.route.PendingSince != 0 {
				topology.RequestPoll(time.Now())
			}
		}
	case routing.QuickRead:
		if now := l.task.Loop().Now(); now.Sub(topology.LastPollRequest()) >= quickReadPollInterval {
			topology.RequestPrimaryPoll(now)
		}
	case routing.TokenPending, routing.Behind, routing.KeptUntilCaughtUp:
		l.ahead.routingInfo.sawEarlierWrites = true
		if route.Reason == routing.TokenPending && route.WorthWaiting && l.mayAwaitCatchup() {
			topology.RequestPollNow(s.route.PendingSince.Time())
		} else {
			topology.RequestPoll(time.Now())
		}
		l.read.AwaitDecoded(tables, s.route.Token.LSN)
	}
}
