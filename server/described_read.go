package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// Some drivers send Parse, Describe and Flush, and the rest of the batch only when they have the description.
// In PostgreSQL, the locks of the Parse keep that description true until the Sync. A standby may describe a
// read, and the session keeps that connection with its locks. The rest of the batch is routed when it arrives:
//
//  1. It usually runs on the same connection.
//  2. If it needs the primary, or the standby has fallen behind, another connection parses the statement again, and
//     result_types.go compares the descriptions. They differ if a migration has committed, which a standby's
//     lock cannot prevent. The read then fails: no node has both the described table and the commits that
//     followed the migration.

// describedRead is the state of such a batch.
type describedRead struct {
	open bool // open is set while the session's standby has a batch that has only parsed and described.
}

// addFlush ends the scan of a batch at a Flush. Unless the batch only describes, it may continue with a write.
func (l *lookahead) addFlush(described bool) {
	s, b := l.session, &l.batch
	runsNothing := !b.needsPrimary && b.binds+b.executes == 0 && l.routingInfo.block == routing.NoBlock
	describes := described || (b.describes && b.takesSnapshot() && l.nodeCount() > 1)
	// A block that can move would leave the locks behind. At a higher level, the Parse takes the snapshot of the read.
	keepsLocks := b.tiesBlock || (s.Tx.Status() == wire.TxIdle && s.Settings.Isolation() == sqlparse.ReadCommitted)
	if runsNothing && describes && keepsLocks {
		b.onlyDescribes = true
		return
	}
	l.routingInfo.incomplete = true
	b.add(onPrimaryNode)
}

// noteFlush runs when a Flush has been encoded.
func (ex *exchange) noteFlush() {
	if !ex.ahead.batch.onlyDescribes {
		return
	}
	ex.ahead.batch.onlyDescribes = false
	switch {
	case ex.session.onPrimary():
		ex.retry.disable() // The rest of the batch may write.
	case ex.session.Tx.Status() == wire.TxIdle:
		ex.described.open = true
		ex.session.server.Gate.NoteQuery()
	}
	ex.emitLocal()
}

// examineDescribed is examineBatch for the rest of such a batch.
func (ex *exchange) examineDescribed() (placement, routing.Need, error) {
	if !ex.pipeline.Empty() || !ex.output.Flushed() {
		return placementWaits, 0, nil
	}
	ex.retry.disable()
	ex.current.earlyReplyIn, ex.current.begun = 0, false
	ex.progress.standInAt = time.Time{}
	if ex.pipeline.Skipping() || ex.session.onPrimary() {
		ex.described.open = false
		return placementKept, 0, nil
	}
	need, ok, err := ex.ahead.scanBatch(ex.described.open)
	if !ok || err != nil {
		return placementWaits, 0, err
	}
	ex.beginRequest()
	if need == routing.Write || ex.ahead.routingInfo.block != routing.NoBlock || ex.ahead.batch.isQuery {
		ex.leaveDescribed()
	}
	return placementOpen, need, nil
}

// continueDescribed chooses between steps 1 and 2 for a read. examineDescribed has taken step 2 for anything else.
func (ex *exchange) continueDescribed() error {
	if ex.standbyMayContinue() {
		ex.described.open = false
		ex.markRoutedInputFresh()
		ex.watchStandby()
		ex.retry.mode = ex.retryModeFor(routing.Read)
		ex.output.Settle()
		return nil
	}
	ex.leaveDescribed()
	if ex.fallback.wait.began.IsZero() { // A failed proof has been a wait.
		ex.fallback.wait.began = time.Now().Add(-maxProofWait)
	}
	return ex.leaseServer(routing.Read)
}

// standbyMayContinue reports whether the standby is fresh enough for the rest of the batch. The proof gets a
// round trip of its own, because the batch's Sync would release the locks even if the proof had failed.
func (ex *exchange) standbyMayContinue() bool {
	s := ex.session
	if ex.ahead.batch.firstStatement == nil {
		return true
	}
	route := ex.routeFromStandby()
	if route.Node != s.server.Node() || s.reachesOldDatabase() || s.mustRenewLease() {
		return false
	}
	if route.MustReplay == 0 {
		return true
	}
	var answer positionRow
	ex.queryInOpenBatch(ex.positions.appendProof(nil, route), func(frame []byte) { answer = parsePositionRow(frame) })
	return s.server != nil && ex.positions.recordProof(route.MustReplay, answer) && !s.mustRenewLease()
}

// maxDescribedWait limits each wait for the standby of a described read.
const maxDescribedWait = 2 * time.Second

// queryInOpenBatch runs a statement without ending the open batch. It closes the connection if that fails.
func (ex *exchange) queryInOpenBatch(request []byte, row func(frame []byte)) {
	ex.progress.yielded = true
	request = wire.AppendFrame(request, wire.Flush, "")
	if _, err := ex.queries.roundTripUntil(wire.CommandComplete, request, maxDescribedWait, row); err != nil {
		ex.output.DropUnscanned()
		ex.session.dropServer()
		ex.pipeline.Abandon(false)
	}
}

// leaveDescribed gives up the standby's connection, if the session has one with such a batch.
func (ex *exchange) leaveDescribed() {
	if ex.described.open {
		ex.pipeline.Abandon(false)
		endAndRelease(ex.session.detachServer(), wire.AppendFrame(nil, wire.Sync, ""))
	}
}
