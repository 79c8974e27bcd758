package server

import (
	"cmp"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/message"
	"github.com/pgherd/pgherd/server/internal/pipeline"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// Some drivers send Parse, Describe and Flush, and the rest of the batch only when they have the description. In PostgreSQL,
// the locks of the Parse keep that description true until the Sync. A standby may describe a read, and the session keeps
// that connection with its locks. The rest of the batch is routed when it arrives:
//
//  1. It usually runs on the same connection.
//  2. If it needs the primary, or the standby has fallen behind, the primary parses the statement again, and
//     result_types.go compares the descriptions. The standby's connection stays in reserve meanwhile.
//  3. The descriptions differ if a migration has committed, which a standby's lock cannot prevent. The standby then runs
//     the read when its replay has come to wait for that lock. The client sees what it would if the migration had waited.

// describedRead is the state of such a batch.
type describedRead struct {
	open      bool   // open is set while the session's standby has a batch that has only parsed and described.
	statement string // statement is the ID of the read.

	reserve     *pool.Conn // reserve is the standby's connection in step 2, or nil.
	reserveNode chosenNode
	returns     bool // returns is set in step 3.
}

// needAtFlush returns the kind of node for a batch that has a Flush, and needs so far the given kind.
func (ex *exchange) needAtFlush(soFar routing.Need) routing.Need {
	s, b := ex.session, &ex.ahead.batch
	runsNothing := soFar == routing.Read && b.binds+b.executes == 0 && ex.ahead.routingInfo.block == routing.NoBlock
	describes := ex.described.open || (b.describes && b.takesSnapshot() && s.cluster.nodeCount() > 1)
	// A block that can move would leave the locks behind. At a higher level, the Parse takes the snapshot of the read.
	keepsLocks := b.tiesBlock || (s.Tx.Status() == wire.TxIdle && s.Settings.Isolation() == sqlparse.ReadCommitted)
	if runsNothing && describes && keepsLocks {
		b.onlyDescribes = true
		return routing.Read
	}
	ex.ahead.routingInfo.incomplete = true
	return routing.Write
}

// noteFlush runs when a Flush has been encoded.
func (ex *exchange) noteFlush() {
	if !ex.ahead.batch.onlyDescribes {
		return
	}
	ex.ahead.batch.onlyDescribes = false
	switch {
	case ex.onPrimary():
		ex.disableRetry() // The rest of the batch may write.
	case ex.session.Tx.Status() == wire.TxIdle:
		ex.described.open, ex.described.statement = true, cmp.Or(ex.ahead.batch.firstStatement.ID(), ex.described.statement)
	}
	ex.emitLocal()
}

// examineDescribed is examineBatch for the rest of such a batch.
func (ex *exchange) examineDescribed() (placement, routing.Need, error) {
	if !ex.pipeline.Empty() || !ex.output.Flushed() {
		return placementWaits, 0, nil
	}
	ex.disableRetry()
	ex.current.earlyReplyIn = 0
	if ex.pipeline.Skipping() || ex.onPrimary() {
		ex.described.open = false
		return placementKept, 0, nil
	}
	need, ok, err := ex.scanBatch()
	if !ok || err != nil {
		return placementWaits, 0, err
	}
	ex.beginRequest()
	// Just after DDL, the catalog proves nothing, so even the described read may seem to write.
	info := &ex.ahead.routingInfo
	mayWrite := info.writes && (ex.described.statement == "" || info.soleStatement().ID() != ex.described.statement)
	if mayWrite || info.block != routing.NoBlock || ex.ahead.batch.isQuery {
		ex.leaveDescribed()
	}
	return placementOpen, need, nil
}

// continueDescribed chooses between steps 1 and 2.
func (ex *exchange) continueDescribed(need routing.Need) error {
	s := ex.session
	if need == routing.Read && ex.standbyMayContinue() {
		ex.described.open = false
		ex.markInputFresh()
		ex.retry = ex.retryModeFor(need)
		ex.output.Settle()
		return nil
	}
	primaryWaits := s.cluster.topology.Current().WritableNode() == cluster.NoNode || s.cluster.pools.Paused(s.Database)
	if s.server == nil || primaryWaits {
		ex.leaveDescribed()
		return ex.leaseServer(need)
	}
	ex.putInReserve()
	if need == routing.Read { // Sessions that hold standbys' connections must not queue for more of them.
		ex.ahead.routingInfo.needPrimary(routing.Behind)
	}
	return ex.leaseServer(routing.Write)
}

// standbyMayContinue reports whether the standby is fresh enough for the rest of the batch. The proof gets a round trip of
// its own, because the batch's Sync would release the locks even if the proof had failed.
func (ex *exchange) standbyMayContinue() bool {
	s := ex.session
	if ex.ahead.batch.firstStatement == nil {
		return true
	}
	route := ex.routeFromStandby()
	if route.Node != s.server.Node() || s.reachesOldDatabase() {
		return false
	}
	if route.MustReplay == 0 {
		return true
	}
	var answer positionRow
	ex.queryInOpenBatch(ex.appendProof(nil, route.MustReplay), func(frame []byte) { answer = parsePositionRow(frame) })
	return s.server != nil && ex.recordProof(route.MustReplay, answer)
}

// maxDescribedWait limits each wait for the standby of a described read.
const maxDescribedWait = 2 * time.Second

// queryInOpenBatch runs a statement without ending the open batch. It closes the connection if that fails.
func (ex *exchange) queryInOpenBatch(request []byte, row func(frame []byte)) {
	ex.progress.yielded = true
	if _, err := ex.roundTripUntil(wire.CommandComplete, wire.AppendFrame(request, wire.Flush, ""), maxDescribedWait, row); err != nil {
		ex.output.DropUnscanned()
		ex.session.dropServer()
		ex.pipeline.Abandon(false)
	}
}

func (ex *exchange) putInReserve() {
	ex.described.reserveNode = ex.session.leasedNode
	ex.described.reserve = ex.session.detachServer()
	ex.pipeline.Abandon(false)
}

// leaveDescribed gives up the standby's connection, if the session has one with such a batch.
func (ex *exchange) leaveDescribed() {
	if ex.described.open {
		ex.putInReserve()
		ex.releaseReserve()
	}
}

func (ex *exchange) releaseReserve() {
	if server := ex.described.reserve; server != nil {
		ex.described = describedRead{}
		endAndRelease(server, wire.AppendFrame(nil, wire.Sync, ""))
	}
}

// overtakenByMigration reports whether an error in step 2 shows that the statement no longer is what was described.
func (ex *exchange) overtakenByMigration(e *wire.Error) bool {
	changed := strings.HasPrefix(e.Code, "42") || e.Code == sqlstate.FeatureNotSupported
	return ex.described.reserve != nil && changed && ex.pipeline.First().Request != pipeline.Execute && ex.canRetry()
}

// returnToReserve is step 3. If the standby does not get that far, the batch is routed again, and gets the primary's error.
func (ex *exchange) returnToReserve() {
	s, d := ex.session, ex.described
	ex.described, ex.freshUntil = describedRead{open: true}, 0
	s.attachServer(d.reserve, routing.Route{Epoch: d.reserveNode.epoch, Role: d.reserveNode.role})
	ex.pipeline.ResumeBatch()
	for deadline := time.Now().Add(maxDescribedWait); s.server != nil && time.Now().Before(deadline); {
		if ex.standbyIsFresh() || ex.blocksReplay() {
			ex.described.open = false
			ex.markInputFresh()
			return
		}
		ex.ahead.routingInfo.sawEarlierWrites = true
		s.cluster.topology.RequestPoll(time.Now())
		ex.task.Wait(time.Now().Add(recheckInterval))
	}
	ex.leaveDescribed()
}

// blocksReplay reports whether the standby's replay waits for a lock of the open batch.
func (ex *exchange) blocksReplay() (blocks bool) {
	request := message.AppendForStatement(nil, wire.Close, message.HiddenName)
	request = message.AppendParse(request, message.HiddenName, sql.BlocksReplay+"\x00\x00\x00")
	ex.queryInOpenBatch(message.AppendExecute(request, "", message.HiddenName), func([]byte) { blocks = true })
	return blocks && ex.session.server != nil
}
