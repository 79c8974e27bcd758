package server

import (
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
func (ex *exchange) examineBatch() (placement, routing.Need, error) {
	s := ex.session
	switch {
	case ex.pipeline.AwaitingCopyData(): // The next message is COPY data or ends the COPY.
		return placementKept, 0, nil
	case ex.described.open:
		return ex.examineDescribed()
	case ex.pipeline.BlocksNextBatch(), ex.mustAwaitBatch(), ex.blockChange.Begin != nil && ex.pipeline.AtBoundary(),
		ex.standbyBlockEnding():
		return placementWaits, 0, nil // The outcome of the outstanding batches decides where the next one may run.
	case ex.concurrent.hasTableLocked() && ex.pipeline.AtBoundary():
		return placementWaits, 0, nil // See finishConcurrent.
	case ex.ahead.batch.unnamed == unnamedInherited && ex.pipeline.AtBoundary() && ex.pipeline.DescribePending(""):
		return placementWaits, 0, nil // The batch must stay ready for a retry; see verifyUnnamed.
	case ex.stateQueryFollows(), s.server != nil && ex.mustDrainForVisibility():
		return placementWaits, 0, nil
	case ex.blockMayMove():
		return ex.examineInMovableBlock()
	case ex.keepsCurrentServer():
		if !ex.isolation.sequenceDeadline.IsZero() && ex.pipeline.Idle() {
			ex.beginRequest() // The exchange has stayed open since the previous request.
			ex.retry.disable()
		}
		if ex.pipeline.AtBoundary() && !ex.pipeline.Empty() {
			ex.retry.disable() // At most one batch can be retried.
		}
		ready, err := ex.prepareKeptServer()
		return keptIf(ready), 0, err
	case s.server != nil && ex.ahead.batch.unnamed == unnamedInherited:
		// The next batch may replace the unnamed statement that a retry of this batch would need.
		return placementWaits, 0, nil
	}
	need, ok, err := ex.ahead.scanBatch(ex.described.open)
	if !ok || err != nil {
		return placementWaits, 0, err
	}
	if s.PrimaryOnly() {
		need = routing.Write
	}
	need = ex.applyFallback(need)
	if s.server != nil {
		return keptIf(ex.canPipelineOnStandby(need)), 0, nil
	}
	return placementOpen, need, nil
}

// stateQueryFollows reports whether unknown state keeps the session on a standby until the outstanding batches are
// answered. The next batch may need the primary.
func (ex *exchange) stateQueryFollows() bool {
	s := ex.session
	betweenBatches := ex.pipeline.AtBoundary() && ex.pipeline.Unanswered() > 0
	return s.OnServer.Unknown() != 0 && betweenBatches && s.Tx.Status() == wire.TxIdle && s.onStandby()
}

// keepsCurrentServer reports whether the next batch uses the session's current server connection
// without being scanned. It does if the session cannot switch connections, or is on the primary, which
// can run anything.
func (ex *exchange) keepsCurrentServer() bool {
	s := ex.session
	return s.server != nil && (!s.MayRelease() || !ex.pipeline.AtBoundary() || s.onPrimary())
}

// canPipelineOnStandby reports whether a batch may be sent to a standby behind other batches, each of
// which may have to be retried. A standby that was chosen by the first batch's tables is too far behind.
func (ex *exchange) canPipelineOnStandby(need routing.Need) bool {
	b := &ex.ahead.batch
	mayBeRetried := ex.retry.mode.perBatch() && b.begin == nil && !b.onlyDescribes && b.unnamed != unnamedBoth &&
		ex.input.Consumed() <= maxUnsentBytes
	leaseAllows := ex.leasing.route.Reason != routing.TablesUnchanged && !ex.session.mustRenewLease()
	return need == routing.Read && !b.onlyChangesSession && leaseAllows && mayBeRetried && ex.standbyIsFresh()
}

// leaseServer gets a server connection that suits the batch. It may wait in the pool's queue, for a
// primary, or for a standby that is about to catch up.
func (ex *exchange) leaseServer(need routing.Need) error {
	s := ex.session
	s.canceled = false // Any earlier cancel request was meant for a previous statement.
	ex.presence.end()
	waiter := ex.leasing.waiter
	ex.leasing = ex.newLeaseSearch(need)
	ex.leasing.waiter, ex.leasing.wait.notifies = waiter, true
	refusal := ex.fallback.retries.refusal()
	if ex.fallback.wait.canceled || (ex.fallback.retries.canceled && ex.fallback.retries.last != nil) {
		refusal = pgerr.Canceled()
	}
	if refusal != nil {
		ex.fallback = fallback{}
		return ex.failBatch(refusal)
	}
	ex.fallback.wait, ex.fallback.retries.canceled = earlierWait{}, false
	ex.markRoutedInputFresh()
	return ex.continueLease()
}

// continueLease continues the search for a server connection. After errParked it is called again.
func (ex *exchange) continueLease() error {
	s, need := ex.session, ex.leasing.need
	err := ex.acquireConfigured(&ex.leasing, (*exchange).configureServer)
	if err == errParked {
		return err
	}
	if err != nil {
		ex.fallback = fallback{}
		ex.presence.end()
		ex.read.Reset()
		return ex.failBatch(err)
	}
	if ex.leasing.catalogChanged {
		need = routing.Write
	}
	ex.markInputVisible(ex.leasing.visibility)
	if ex.read.Filling() {
		ex.read.Sending(ex.leasing.route, s.cacheScope())
	}
	s.group.Counts().Assignments++
	s.clock.leased, ex.timing.waitEnded = s.clock.requested, s.now()
	ex.prepareForBatch(need)
	ex.pipeline.StartLease()
	if b := &ex.ahead.batch; b.onlyChangesSession && !b.onlyDescribes {
		ex.pipeline.Open().NoteOnlyChangesSession()
	}
	ex.watchStandby()
	inBatch := ex.isolation.discardForeignState()
	ex.noteBlockTie(need)
	ex.retry.mode = ex.retryModeFor(need)
	ex.output.Settle()
	ex.positions.sendProof(ex.leasing.route, ex.session.worker.loop.Now())
	ex.countRoute()
	ex.sendDeferredBegin()
	if inBatch {
		ex.isolation.discardSequencesInBatch()
	}
	return nil
}

// retryModeFor returns whether the batch can be retried if its server connection is lost. It cannot in
// a transaction that is tied to a connection.
func (ex *exchange) retryModeFor(need routing.Need) retryMode {
	switch {
	case ex.ahead.batch.unnamed == unnamedBoth, ex.session.Tx.Tied():
		return retryNever
	case ex.ahead.batch.onlyChangesSession:
		return retryEachRead
	case ex.ahead.batch.unproven && ex.session.onPrimary(): // The batch may write, and only a standby would refuse that.
		return retryUnsent
	case need == routing.Read && !ex.blockChange.BindsServer:
		return retryEachRead
	case need == routing.Read:
		return retryRead
	}
	return retryUnsent
}

// applyFallback overrides what the batch needs if a standby has refused it or is silent: the batch then goes to the
// primary.
func (ex *exchange) applyFallback(need routing.Need) routing.Need {
	if r := &ex.fallback.retries; r.needStandby() && ex.ahead.primaryMayStandIn() {
		r.next = routing.RetryOnPrimary
	}
	if ex.fallback.standsIn {
		ex.ahead.routingInfo.needPrimary(routing.StandbysBusy)
		return routing.Write
	}
	if !ex.fallback.retries.needPrimary() {
		return need
	}
	ex.ahead.routingInfo.writes, ex.ahead.routingInfo.reason = true, routing.Refused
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
		if l.need == routing.Read && topology.Current().FinalWAL.LSN != 0 {
			// The final position of an upgrade stands in for a poll.
			l.ahead.routingInfo.sawEarlierWrites = true
			if s.routing.Freshness.Pending() {
				topology.RequestPoll(time.Now())
			}
		}
	case routing.QuickRead, routing.StandbysBusy:
		if now := l.session.worker.loop.Now(); now.Sub(topology.LastPollRequest()) >= quickReadPollInterval {
			topology.RequestPrimaryPoll(now)
		}
	case routing.TokenPending, routing.Behind, routing.KeptUntilCaughtUp, routing.SoonerThanReplay:
		l.ahead.routingInfo.sawEarlierWrites = true
		switch {
		case route.WorthWaiting && route.Reason == routing.TokenPending:
			topology.RequestPollNow(s.routing.Freshness.PendingSince())
		case route.WorthWaiting && route.Lag == 0, route.Reason == routing.KeptUntilCaughtUp:
			topology.RequestPoll(time.Now())
		default:
			topology.RequestRefresh(time.Now(), route.RefreshInterval(int(s.worker.balance.load.waiting.Load())))
		}
		l.read.AwaitDecoded(tables, s.routing.Freshness.Token().LSN)
	}
}
