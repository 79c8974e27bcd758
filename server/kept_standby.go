package server

import (
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/state"
	"github.com/pgherd/pgherd/sqlparse"
)

// Routing chooses a standby that is fresh enough for the requests that have arrived by then. A later
// request may have to use the same server connection, because a transaction or a pin ties the session to
// it. Such a request waits until the standby has caught up, and it fails if it takes an advisory lock.

// admitStatement returns once a statement may be sent for execution on the session's server connection, or
// returns the error that the statement gets instead.
func (ex *exchange) admitStatement(f *sqlparse.Facts) *wire.Error {
	s := ex.session
	if e := s.admitAfterEarlySnapshot(f); e != nil {
		return e
	}
	if e := ex.awaitVisibilityOnPrimary(f); e != nil {
		return e
	}
	switch {
	case !s.onStandby() && len(f.ExclusiveDatabases) > 0 && s.Tx.Status() != wire.TxFailed:
		return ex.vacateDatabases(f)
	case !s.onStandby() && f.Concurrent:
		return ex.beginConcurrent(f)
	case !s.onStandby():
		ex.closeKeptConnsFor(f)
		return nil
	case readsNoData(f) || ex.request.cannotRun(f):
		return nil
	case ex.ahead.reachOf(f).Has(routing.ReachAdvisoryLock):
		return pgerr.AdvisoryLockOnStandby(s.cluster.topology.Current(), s.server.Node())
	}
	e := ex.admitOnKeptStandby(f)
	if e == nil && s.Tie() != state.NotTied && s.reachesOldDatabase() {
		return pgerr.OldDatabase(s.nodeDatabase(), s.server.Node())
	}
	return e
}

// refuseUnanalyzed is admitStatement for a FunctionCall or a streamed Query of the given size, if applies
// is true. It reports whether it has failed the message.
func (ex *exchange) refuseUnanalyzed(applies bool, size int) bool {
	if !applies {
		return false
	}
	e := ex.awaitVisibilityOnPrimary(fastPathCall)
	if e == nil {
		e = ex.admitOnKeptStandby(fastPathCall)
	}
	if e != nil {
		ex.dropRefused(e, size)
	}
	return e != nil
}

// admitOnKeptStandby makes sure that the session's standby, if it is on one, gives a statement the primary's answer.
func (ex *exchange) admitOnKeptStandby(f *sqlparse.Facts) *wire.Error {
	if e := ex.awaitFreshStandby(f); e != nil {
		return e
	}
	return ex.admitBesideDDL(f)
}

// onStandby reports whether the session's server connection goes to a standby. Unlike !onPrimary, it is
// false for a connection to a primary that pgherd may not use at the moment.
func (s *session) onStandby() bool { return s.onStandbyIn(s.cluster.topology) }

func (s *backendState) onStandbyIn(topology *cluster.Topology) bool {
	return s.leasedNode.role != cluster.Primary && !topology.Current().IsPrimaryOrHeld(s.server.Node())
}

// markInputFresh records that the session's node is fresh enough for all requests that have arrived.
func (ex *exchange) markInputFresh() { ex.freshUntil = ex.input.Offset() + len(ex.input.Pending()) }

// markRoutedInputFresh is markInputFresh for a node that has been chosen for the scanned batch. If that reads no data,
// the node may be too far behind for the batches that follow it.
func (ex *exchange) markRoutedInputFresh() {
	ex.markInputFresh()
	if b := &ex.ahead.batch; b.readsNoData() || b.onlyEndsBlock() {
		ex.freshUntil = min(ex.freshUntil, ex.input.Offset()+b.size)
	}
}

// standbyIsFresh reports whether the session's standby is known to be fresh enough for the next message.
func (ex *exchange) standbyIsFresh() bool {
	s := ex.session
	if ex.input.Offset() < ex.freshUntil {
		return true
	}
	if routing.Stay(ex.routingInput(routing.Read), &s.routing, s.server.Node()) != routing.KeptOnStandby ||
		s.reachesOldDatabase() {
		return false
	}
	ex.markInputFresh()
	return true
}

// renewPollInterval is how often a statement that waits for its standby tells the pollers that it still
// does. Each request also has the primary polled.
const renewPollInterval = 100 * time.Millisecond

// awaitFreshNode waits until the session's node, whatever its role, shows what a statement must see.
func (ex *exchange) awaitFreshNode(f *sqlparse.Facts) *wire.Error {
	if ex.session.onStandby() {
		return ex.awaitFreshStandby(f)
	}
	return ex.awaitVisibilityOnPrimary(f)
}

// awaitFreshStandby waits until the session's standby, if it is on one, has replayed what a statement must
// see. It returns an error for the statement if that takes longer than query_wait_timeout or cannot happen.
func (ex *exchange) awaitFreshStandby(f *sqlparse.Facts) *wire.Error {
	s := ex.session
	if ex.input.Offset() < ex.freshUntil || !s.onStandby() || s.KeepsSnapshot() || readsNoData(f) ||
		ex.request.cannotRun(f) {
		return nil
	}
	if ex.pipeline.Unanswered() == 0 && s.KeepsSnapshotAfter(ex.pipeline.Open()) {
		return nil
	}
	node, topology := s.server.Node(), s.cluster.topology
	wait := ex.newWait()
	defer ex.stopWaiting()
	ex.ahead.routingInfo.sawEarlierWrites = false
	for s.canceled = false; ; {
		reason := routing.Stay(ex.routingInput(routing.Read), &s.routing, node)
		ex.ahead.routingInfo.sawEarlierWrites = true
		switch stall := topology.Position(node).Load().Stall; {
		case reason == routing.KeptOnStandby:
			ex.markInputFresh()
			return nil
		case reason == routing.WritesLost:
			return s.takeLostWrites(topology.Current().Epoch)
		case reason == routing.NoStandby:
			return pgerr.StandbyBehind(node, "it is out of service")
		case stall != nil && slices.Contains(stall.Holders, s.server.PID):
			return pgerr.StandbyBehind(node, "its replay waits for a lock of this transaction")
		case ex.dropHeldCancels():
			return pgerr.Canceled()
		}
		if reason == routing.TokenPending {
			topology.RequestPollNow(s.routing.Freshness.PendingSince())
		} else if time.Since(topology.LastStandbyPollRequest()) > renewPollInterval {
			topology.RequestPoll(time.Now())
		}
		ex.progress.yielded = true
		timeout := pgerr.StandbyBehind(node, "query_wait_timeout has passed")
		if err := wait.awaitTopology(wait.waitDeadline(), timeout); err == timeout {
			return timeout
		} else if err != nil { // The statement was canceled, or the session is ending.
			return pgerr.Canceled()
		}
	}
}

// readsNoData reports whether a statement's result is the same however far the standby has replayed. A
// cursor has its snapshot already.
func readsNoData(f *sqlparse.Facts) bool {
	switch f.Kind {
	case sqlparse.Empty, sqlparse.Begin, sqlparse.Commit, sqlparse.Rollback,
		sqlparse.Savepoint, sqlparse.Release, sqlparse.RollbackTo,
		sqlparse.Set, sqlparse.Reset, sqlparse.Show, sqlparse.Fetch, sqlparse.Close, sqlparse.Deallocate:
		return !f.Traits.Has(sqlparse.MultiStatement)
	}
	return false
}
