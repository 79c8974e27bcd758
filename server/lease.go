package server

import (
	"cmp"
	"errors"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/cache"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/writes"
	"github.com/pgherd/pgherd/server/notify"
)

// errAnswered means that the batch was answered without a server connection, locally or with an error.
var errAnswered = errors.New("answered without a server connection")

// errParked means that the exchange is waiting in a pool's queue and gives up its coroutine. All
// callers return, and serve is called again when the task is woken.
var errParked = errors.New("parked")

// errScanAgain means that the batch has left its wait because the catalog may now show that it needs no primary.
var errScanAgain = errors.New("the batch must be scanned again")

// dispatchGoesOn reports whether dispatch continues with the pending input after err.
func dispatchGoesOn(err error) bool { return err == errAnswered || err == errScanAgain }

// dialRetryDelay is how long a session waits before it tries again after a node was unreachable.
const dialRetryDelay = 20 * time.Millisecond

// acquireConfigured leases a server connection on which configure succeeds.
func (ex *exchange) acquireConfigured(l *leaseSearch, configure func(*exchange) error) error {
	for {
		server, err := l.findServer()
		if err != errParked {
			ex.stopWaiting()
		}
		if err != nil {
			return err
		}
		l.session.attachServer(server, l.route)
		server.Socket.Attach(ex.task)
		ex.watchStandby()
		err = configure(ex)
		if err == nil || ex.batchOverridesRejected(err) {
			return nil
		}
		if err = ex.handleSettingsError(l, err); err != nil {
			return err
		}
	}
}

// leaseSearch is the state of a search for a server connection. The deadlines are set only when the
// session first has to wait, so the fast path does not read the clock.
//
// A route is the decision for one node. A proof is the query with which a standby shows that it is fresh.
type leaseSearch struct {
	session  *session // session is nil if the exchange has not searched yet.
	ahead    *lookahead
	retries  *retries
	presence *presence
	read     *cache.Read // read is nil unless the exchange has consulted the result cache.
	batch    leasingBatch
	wait     batchWait
	waiter   *pool.Waiter // waiter is the session's place in a pool's queue. It is kept for reuse in the next wait.

	atLogin          bool // atLogin is set if there is no batch, and the search is for the settings of a login.
	need             routing.Need
	route            routing.Route // route is the latest routing decision.
	loginDeadline    time.Time     // loginDeadline is when client_login_timeout expires. It is zero after the login.
	catchupBegan     time.Time     // catchupBegan is when the read began to wait for a standby, or zero.
	listenerDeadline time.Time     // listenerDeadline ends the wait for listening connections to reconnect.
	losses           int           // losses counts the server connections that closed before they were used.
	rechecked        bool          // rechecked is set once handleRefusedLogin has checked the password.
	inQueue          bool          // inQueue is set while waiter is in a pool's queue.
	firstRead        bool          // firstRead is set if the session had seen nothing when the search began.
	awaitsListeners  bool          // awaitsListeners is set while a write must wait for listening connections.

	// arrived is the newest write that the batch must see, of those that bring their position back.
	arrived           writes.Ticket
	positionsDeadline time.Time // positionsDeadline ends the wait for those positions.
	awaitsPositions   bool      // awaitsPositions is set while a read must wait for them.
	retried           bool      // retried is set if the batch has waited for a standby before this search.

	routedIn       *cluster.Snapshot // routedIn is the topology from just before the latest routing decision.
	change         nodeChange
	turn           standInTurn
	visibility     visibilityWait
	catalogChanged bool // catalogChanged is set if the batch no longer counts as a read; see readMayHaveChanged.
}

// leasingBatch is what a leaseSearch asks its exchange about the scanned batch.
type leasingBatch interface {
	routingInputAfter(need routing.Need, arrived writes.Ticket) routing.Input
	isQuick() bool
	isQuickOnIdlePrimary() bool
	mayCarryProof() bool
	answerLocally(shortcutRequest) bool
}

func (ex *exchange) newLeaseSearch(need routing.Need) leaseSearch {
	before := ex.fallback.wait
	retried := !before.began.IsZero() || ex.fallback.retries.needStandby()
	return leaseSearch{session: ex.session, ahead: &ex.ahead, retries: &ex.fallback.retries, presence: &ex.presence, read: ex.read,
		batch: ex, wait: ex.newWait(), atLogin: !ex.running, need: need, arrived: ex.session.cluster.writes.Newest(),
		catchupBegan: before.began, retried: retried, firstRead: before.firstRead}
}

// findServer returns a server connection, and waits for one if necessary. It repeats one of two steps. A step that
// returns neither a connection nor an error has waited once, or has changed what the batch needs. Three errors are not
// failures: errParked suspends the search, and errAnswered and errScanAgain end it.
func (l *leaseSearch) findServer() (server *pool.Conn, err error) {
	for server == nil && err == nil {
		if l.inQueue {
			server, err = l.resumeAfterQueueWait()
		} else {
			server, err = l.routeAndAcquire()
		}
		if server != nil {
			server = l.keepIfRouteHolds(server)
		}
	}
	return server, err
}

// keepIfRouteHolds returns server if the route still holds now that the batch has a connection to its node. Otherwise
// it releases the connection and returns nil, so that the batch is routed again.
func (l *leaseSearch) keepIfRouteHolds(server *pool.Conn) *pool.Conn {
	node := server.Node()
	holds := !l.stoppedTakingWork(node)
	if holds && l.readMayHaveChanged() {
		l.need, l.catalogChanged = routing.Write, true
		l.ahead.routingInfo.needPrimary(routing.NodeBound)
		holds = false
	}
	if !holds || (l.session.isExposedOn(node) && l.ahead.outlastsPlan()) { // Concurrent DDL may have begun since the routing.
		server.Pool().Release(server)
		return nil
	}
	return server
}

// stoppedTakingWork reports whether a node may have ceased to take new work since the batch was routed to it. Quiesce waits
// only for leased connections, so the batch must check this once it has one, and is then routed again.
func (l *leaseSearch) stoppedTakingWork(node cluster.NodeID) bool {
	now := l.session.cluster.topology.Current()
	if now == l.routedIn || node == now.WritableNode() {
		return false
	}
	return node == now.Primary || !now.At(node).IsStandbyInUse()
}

// readMayHaveChanged reports whether the catalog has changed while a read waited for a standby. The read may now run code
// that leaves state, and the loss of the standby would then end the session. It needs the primary, as a new read would.
func (l *leaseSearch) readMayHaveChanged() bool {
	s, info := l.session, &l.ahead.routingInfo
	if l.route.Role != cluster.Standby || !info.affectedByDDL(s.catalog()) {
		return false
	}
	return !s.routing.WantsStandby(info.hint) && s.cluster.topology.Current().WritableNode() != cluster.NoNode
}

// routeAndAcquire chooses a node and takes a connection from its pool, or waits once. After a wait it
// returns nil, nil.
func (l *leaseSearch) routeAndAcquire() (*pool.Conn, error) {
	l.updatePositionWait()
	if l.awaitsPositions {
		return nil, l.wait.awaitTopology(l.positionsDeadline, nil)
	}
	l.route = l.decideRoute()
	switch route := &l.route; {
	case route.Reason == routing.WritesLost && l.mayStandIn(): // The error is for the next statement that reads.
		l.standIn()
		return nil, nil
	case route.Reason == routing.WritesLost:
		return nil, l.handleLostWrites()
	case l.retries.needStandby() && (route.Role == cluster.Primary || route.Node == cluster.NoNode):
		return nil, l.awaitStandby()
	case route.Reason == routing.NoPrimary:
		return nil, l.awaitPrimary()
	case route.WorthWaiting:
		return nil, l.wait.awaitTopology(l.catchupDeadline(*route), nil)
	case l.changeHasFailed():
		l.abandonChange()
		return nil, nil
	case l.needsVisibility():
		if err := l.awaitVisibility(); !l.visibility.passed {
			return nil, err
		}
	}
	l.updateListenerWait()
	if l.awaitsListeners {
		return nil, l.wait.awaitTopology(l.listenerDeadline, nil)
	}
	return l.acquire(l.route.Node)
}

// handleLostWrites returns the error for a session whose token a failover has lost, or nil if the client has seen
// nothing yet.
func (l *leaseSearch) handleLostWrites() error {
	if l.firstRead {
		l.session.routing.Freshness.RestartFirstRead(l.route.Epoch)
		return nil
	}
	return l.session.takeLostWrites(l.route.Epoch)
}

// catalogPollInterval is how often a batch that waits for a primary looks whether the catalog has been read.
const catalogPollInterval = 200 * time.Millisecond

// awaitPrimary waits once for a primary. If the batch may need one only for lack of a catalog, it is scanned again when
// that has been read.
func (l *leaseSearch) awaitPrimary() error {
	info, deadline := &l.ahead.routingInfo, l.nodeDeadline()
	nextPoll := time.Now().Add(catalogPollInterval)
	switch {
	case info.lacksCatalog && !l.session.catalog().Pending():
		info.lacksCatalog = false
		return errScanAgain
	case info.lacksCatalog && (deadline.IsZero() || nextPoll.Before(deadline)):
		return l.wait.awaitTopology(nextPoll, nil)
	}
	return l.wait.awaitTopology(deadline, pgerr.NoPrimary(l.session.cluster.topology.Current()))
}

// awaitStandby waits once for a standby, for a retry that must not use the primary.
func (l *leaseSearch) awaitStandby() error {
	now, limit := time.Now(), l.wait.waitDeadline()
	timedOut := now.After(l.retries.deadline) || (!limit.IsZero() && now.After(limit))
	if timedOut || l.need != routing.Read {
		return l.retries.giveUp(l.session)
	}
	l.abandonChange()
	return l.wait.awaitTopology(now.Add(dialRetryDelay), nil)
}

// maxPositionWait is how long a read waits for the position of another session's commit before it polls instead. If the
// primary is late, a poll would be too, so the read waits that much longer.
const maxPositionWait = 5 * time.Millisecond

// updatePositionWait starts, continues or ends a read's wait for the positions of writes that were acknowledged just before
// it, and sets awaitsPositions. Those positions arrive sooner than a poll would. At the deadline, it leaves them to a poll.
func (l *leaseSearch) updatePositionWait() {
	s := l.session
	l.awaitsPositions = false
	if l.need != routing.Read || s.routing.Consistency == config.ConsistencyEventual || !s.routing.MustSeeAllWrites() {
		return
	}
	l.wait.broadcasts = s.cluster.changed.Broadcasts()
	limit := min(maxPositionWait+2*s.cluster.topology.LastPrimarySample().Lateness, s.config().Routing.CatchupWait/2)
	if s.cluster.writes.Settled(l.arrived) || limit == 0 {
		return
	}
	now := time.Now()
	if l.positionsDeadline.IsZero() {
		l.positionsDeadline = now.Add(limit)
		l.catchupBegan = cmp.Or(l.catchupBegan, now)
	}
	l.awaitsPositions = now.Before(l.positionsDeadline)
	if !l.awaitsPositions {
		s.cluster.writes.GiveUp(l.arrived)
	}
}

func (l *leaseSearch) decideRoute() routing.Route {
	s := l.session
	if s.unobserved && s.cluster.nodeCount() > 1 { // A node was added since the session's last result.
		s.unobserved = false
		s.routing.Freshness.Observe(time.Now(), s.leasedNode.epoch, s.routing.Writes != routing.NeverWrote)
	}
	l.firstRead = l.firstRead || s.routing.Freshness.HasSeenNothing()
	l.presence.leave()
	l.routedIn = s.cluster.topology.Current()
	in := l.batch.routingInputAfter(l.need, l.arrived)
	in.Tables, in.Full = l.read.Tables(), l.change.full
	if r := l.retries; r.last != nil {
		in.Full = in.Full.Union(r.excluded(in.Topology.Current().Primary))
	}
	if l.visibility.isOverdue() && l.routedIn.Primary != cluster.NoNode {
		in.Full.Add(l.routedIn.Primary)
	}
	if s.routing.Consistency == config.ConsistencyLinearizable {
		in.Full = in.Full.Union(s.cluster.unconfirmedStandbys())
	}
	in.Quick = l.need == routing.Read && l.catchupBegan.IsZero() && l.batch.isQuickOnIdlePrimary()
	if l.need == routing.Read && s.cluster.nodeCount() > 1 {
		in.CarriesProof = !l.retried && l.batch.mayCarryProof()
		in.ReadsNoData = l.ahead.batch.readsNoData()
		in.Waited, in.Queued = in.Now.Sub(cmp.Or(l.catchupBegan, in.Now)), l.change.queued
		l.takeTrial(&in)
		in.Trial = l.ahead.routingInfo.trial
	}
	l.wait.broadcasts = s.cluster.changed.Broadcasts()
	route := routing.Decide(in, &s.routing)
	if route.MustReplay != 0 && s.poolOn(route.Node).RefusesPositions(l.session.worker.loop.Now()) {
		in.CarriesProof = false
		route = routing.Decide(in, &s.routing)
	}
	if (route.Role == cluster.Standby || route.WorthWaiting) && s.routing.Consistency != config.ConsistencyEventual {
		s.cluster.writes.NoteRead()
	}
	if s.cluster.hasChoice() {
		l.presence.follow(route, &s.worker.balance.load, s.now())
	}
	l.requestPositions(route, in.Tables)
	return route
}

// nodeDeadline returns until when the session waits while no node is available.
func (l *leaseSearch) nodeDeadline() time.Time {
	if !l.loginDeadline.IsZero() {
		return l.loginDeadline
	}
	return l.wait.waitDeadline()
}

// catchupDeadline returns when a read that waits for a standby must be routed again. The first call starts the wait.
func (l *leaseSearch) catchupDeadline(route routing.Route) time.Time {
	now := time.Now()
	l.catchupBegan = cmp.Or(l.catchupBegan, now)
	left := route.WaitLimit - now.Sub(l.catchupBegan)
	if route.Lag > 0 {
		left = min(left, cmp.Or(route.ReadyIn, route.RefreshInterval(1)))
	}
	return now.Add(left)
}

// acquire takes a connection from a node's pool, or joins the pool's queue. After a wait it may return
// nil, nil.
func (l *leaseSearch) acquire(node cluster.NodeID) (*pool.Conn, error) {
	s := l.session
	p := s.poolOn(node)
	if server := l.takeSequenceConn(p); server != nil {
		return server, nil
	}
	if server := p.TryAcquireFor(s.worker.loop, s.id, l.class()); server != nil {
		return server, nil
	}
	if l.batch.answerLocally(shortcutRequest{stage: onPoolEmpty}) {
		return nil, errAnswered
	}
	if l.mayStandIn() && l.onlyOtherPoolIsFree() {
		l.changePool()
		return nil, nil
	}
	if l.shouldAvoidQueue(p) {
		changed := l.changeNode()
		if changed {
			return nil, nil
		}
	}
	l.waiter, l.inQueue = p.Enqueue(l.wait.task, l.waiter, l.class()), true
	l.scheduleRecheck()
	return l.waitInQueue()
}

// waitInQueue returns the waiter's result if it has one, and otherwise waits once.
func (l *leaseSearch) waitInQueue() (*pool.Conn, error) {
	switch {
	case l.waiter.Done():
		l.inQueue = false
		server, err := l.waiter.Result()
		if err != nil {
			return nil, l.handleAcquireError(err)
		}
		return server, nil
	case !l.atLogin: // A login cannot park, because it cannot be resumed.
		l.wait.task.Park(l.wait.beginWait(l.queueDeadline()))
		return nil, errParked
	}
	l.wait.task.Wait(l.wait.beginWait(l.wait.waitDeadline()))
	return nil, nil
}

// resumeAfterQueueWait continues after a wait in the pool's queue. It leaves the queue if the wait was
// interrupted or has timed out, or if another node has a free connection.
func (l *leaseSearch) resumeAfterQueueWait() (*pool.Conn, error) {
	wakeAt := l.queueDeadline()
	inTime := l.wait.endWait(wakeAt) || !wakeAt.Equal(l.wait.deadline)
	err := l.wait.checkInterrupted()
	if err == nil && !inTime && !l.waiter.Done() {
		err = l.waitTimeoutError()
	}
	leaves := err != nil
	switch {
	case leaves, !l.isRecheckDue():
	case l.takesTurns() && (l.onlyOtherPoolIsFree() || !l.session.worker.loop.Now().Before(l.turn.end)):
		l.changePool()
		leaves = true
	default:
		l.scheduleRecheck()
		if l.mayChangeNode() {
			leaves = l.changeNodeIfStillFull()
		}
	}
	if !leaves {
		return l.waitInQueue()
	}
	l.waiter.Cancel()
	l.waiter, l.inQueue = nil, false
	return nil, err
}

func (l *leaseSearch) waitTimeoutError() error {
	e := pgerr.QueryWait(l.pinHolders())
	l.session.logError("query timed out waiting for a server connection", e)
	return e
}

// handleAcquireError returns nil if the search should try again after err, and otherwise the error for
// the client.
func (l *leaseSearch) handleAcquireError(err error) error {
	var dial *pool.DialError
	if errors.Is(err, pool.ErrRetired) {
		return nil
	}
	if !errors.As(err, &dial) || !dial.Unreachable() {
		if l.fallBackToPrimary() {
			return nil
		}
		return l.handleRefusedLogin(err)
	}
	if l.retries.needStandby() {
		return l.awaitStandby()
	}
	if l.session.cluster.topology.Current().WritableNode() != cluster.NoNode && l.fallBackToPrimary() {
		return nil
	}
	if limit := l.nodeDeadline(); !limit.IsZero() && time.Now().After(limit) {
		return pgerr.AsClientError(err)
	}
	return l.wait.awaitTopology(time.Now().Add(dialRetryDelay), nil)
}

// updateListenerWait starts, continues or ends a write's wait for a LISTEN connection to be replaced, and sets
// awaitsListeners.
func (l *leaseSearch) updateListenerWait() {
	s := l.session
	all := s.cluster.listeners
	l.awaitsListeners = false
	if l.need != routing.Write || !all.Reconnecting() {
		return
	}
	s.cluster.changed.Watch(l.wait.task) // Register before checking, so that no change is missed.
	if !all.ReconnectingIn(s.nodeDatabase()) {
		return
	}
	now := time.Now()
	if l.listenerDeadline.IsZero() {
		l.listenerDeadline = now.Add(notify.ReconnectTimeout)
	}
	l.awaitsListeners = now.Before(l.listenerDeadline)
}

// waitNotice returns the notice of query_wait_notify.
func (l *leaseSearch) waitNotice() *wire.Error {
	if l.route.Reason == routing.NoPrimary {
		return pgerr.NoticeNoPrimary(l.session.cluster.topology.Current())
	}
	return pgerr.NoticeWaiting(l.session.Database, l.pinHolders())
}

// pinHolders describes the pinned sessions of the pool that this session waits for, with their reasons.
// It returns "" if there are none.
func (l *leaseSearch) pinHolders() string {
	if l.route.Node == cluster.NoNode { // The session is waiting for a primary.
		return ""
	}
	return l.session.poolOn(l.route.Node).DescribePinHolders()
}
