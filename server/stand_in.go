package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file applies the second rule of state.Session. A batch that only changes its session runs on a standby, to spare
// the primary. But the primary stands in if the standby's pool is full, or if the standby is silent.

const (
	// maxStandbySilence is how long a standby may take to accept a connection for such a batch, and again to answer it. It
	// is long enough for another continent, because the connection is then closed.
	maxStandbySilence = 500 * time.Millisecond
	// maxCatalogWait replaces a longer routing.catchup_wait for a value that needs a current catalog, as a role does.
	maxCatalogWait = 50 * time.Millisecond
)

// addForesight records what is known of a statement's changes of settings. getSQL returns its text.
func (l *lookahead) addForesight(f *sqlparse.Facts, getSQL func() []byte) {
	if f == nil || !f.OnlyChangesSession {
		return
	}
	sql := getSQL() // Passing getSQL on would allocate it for every statement.
	d := l.judge.details(f, func() []byte { return sql })
	sum, next := &l.batch.foresight, l.session.Foresee(d)
	sum.NeedsQuery = sum.NeedsQuery || next.NeedsQuery
	sum.NeedsCatalog = sum.NeedsCatalog || next.NeedsCatalog
}

// finishSessionChange runs at the end of the scan, and decides whether the batch is such a one. The primary gets it if a
// state query must follow, because the loss of the node before that would end the session.
func (l *lookahead) finishSessionChange() {
	b := &l.batch
	alone := l.session.Tx.Status() == wire.TxIdle && !l.routingInfo.incomplete
	b.onlyChangesSession = alone && b.firstStatement != nil && !b.needsMoreThanSession && !b.usesChannels
	if b.onlyChangesSession && b.foresight.NeedsQuery && l.topology.Current().WritableNode() != cluster.NoNode {
		l.addPrimaryReason(routing.Writes)
	}
}

// primaryMayStandIn reports whether the scanned batch is such a one, and there is a primary.
func (l *lookahead) primaryMayStandIn() bool {
	return l.batch.onlyChangesSession && l.topology.Current().WritableNode() != cluster.NoNode
}

// standInTurn is the state of such a batch while it queues. If both pools are full, either may be the one that does not
// move, and a reader must not depend on the primary. So the batch queues for them in turns, each as long as all before it.
type standInTurn struct {
	standby *pool.Pool // standby is the pool that the batch has left for the primary's, or nil.
	end     time.Time
}

// mayStandIn reports whether the search may give up the standbys for the primary.
func (l *leaseSearch) mayStandIn() bool {
	return l.need == routing.Read && l.route.Role != cluster.Primary && l.ahead.primaryMayStandIn()
}

// takesTurns reports whether the batch has another pool than that of its route.
func (l *leaseSearch) takesTurns() bool { return l.mayStandIn() || l.turn.standby != nil }

// onlyOtherPoolIsFree reports whether the batch should change to that pool at once.
func (l *leaseSearch) onlyOtherPoolIsFree() bool {
	s, other := l.session, l.turn.standby
	if primary := l.routedIn.WritableNode(); other == nil && primary != cluster.NoNode {
		other = s.poolOn(primary)
	}
	isFree := func(p *pool.Pool) bool { return p != nil && p.Occupancy(s.worker.loop) == pool.Free }
	return isFree(other) && !isFree(s.poolOn(l.route.Node))
}

// changePool ends the turn. The batch must then be routed again.
func (l *leaseSearch) changePool() {
	if l.turn.standby != nil {
		l.turn = standInTurn{}
		l.need, l.ahead.routingInfo.writes = routing.Read, false
		return
	}
	l.turn = standInTurn{standby: l.session.poolOn(l.route.Node)}
	l.standIn()
}

func (l *leaseSearch) standIn() {
	l.need = routing.Write
	l.ahead.routingInfo.needPrimary(routing.StandbysBusy)
}

// watchStandby starts the time that the session's standby has to answer such a batch.
func (ex *exchange) watchStandby() {
	if ex.ahead.primaryMayStandIn() && ex.session.onStandby() {
		ex.progress.standInAt = time.Now().Add(maxStandbySilence)
	}
}

// awaitStandbyReply is waitForEvent during that time. At its end, it takes the batch back if that is still possible.
func (ex *exchange) awaitStandbyReply() {
	inTime := ex.task.Wait(ex.progress.standInAt)
	if inTime {
		return
	}
	ex.progress.standInAt = time.Time{}
	s := ex.session
	isSilent := ex.pipeline.ClientWaiting() && !s.server.Socket.Readable() && !s.suspended()
	if isSilent && ex.retry.mode.readOnly() && s.cluster.topology.Current().WritableNode() != cluster.NoNode {
		ex.fallback.standsIn = true
		ex.dropServerAndRetry()
	}
}
