package server

import (
	"cmp"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/routing"
)

// A session stays on one node, but its read does not queue there while another node has a connection for
// it. The read looks for such a node before it joins the queue, and again while it waits.

// A queued read looks at the other nodes after as long again as it has waited, within these limits.
const (
	minQueueRecheck = 20 * time.Millisecond
	maxQueueRecheck = time.Second
)

// nodeChange is the state of a read's change to a node that has a free connection.
type nodeChange struct {
	// full has the nodes that the read avoids. It is not updated during the change, so the read queues on
	// its new node if another session has taken the connection meanwhile.
	full routing.NodeSet
	// tried is set if the read must join a queue before it may change its node again.
	tried     bool
	recheckAt time.Time     // recheckAt is when a queued read looks at the other nodes again, or zero for never.
	queued    time.Duration // See routing.Input.Queued.
}

// mayChangeNode reports whether other nodes could serve the read as well as the chosen one.
func (l *leaseSearch) mayChangeNode() bool {
	return !l.atLogin && l.need == routing.Read && (l.route.Balances() || l.route.StandsIn()) &&
		l.session.cluster.nodeCount() > 1
}

// shouldAvoidQueue reports whether the read should look for another node before it joins the queue of p. A quick read
// accepts the first place in the queue, because a change would take longer.
func (l *leaseSearch) shouldAvoidQueue(p *pool.Pool) bool {
	if l.change.tried || !l.route.Balances() || !l.mayChangeNode() {
		return false
	}
	own := p.Occupancy(l.session.worker.loop)
	return own == pool.Queueing || (own == pool.Full && !l.batch.isQuick())
}

// isRecheckDue reports whether a queued read should look at the other nodes now.
func (l *leaseSearch) isRecheckDue() bool {
	return !l.change.recheckAt.IsZero() && !l.session.worker.loop.Now().Before(l.change.recheckAt) && !l.waiter.Done()
}

// changeNodeIfStillFull is like changeNode, but leaves a queued read where it is if its own pool has room again.
func (l *leaseSearch) changeNodeIfStillFull() (changed bool) {
	if l.session.poolOn(l.route.Node).Occupancy(l.session.worker.loop) == pool.Free {
		return false
	}
	return l.changeNode()
}

// scheduleRecheck sets when the read, which is queued, looks at the other nodes again.
func (l *leaseSearch) scheduleRecheck() {
	l.change = nodeChange{}
	if !l.mayChangeNode() && !l.takesTurns() {
		return
	}
	now := l.session.worker.loop.Now()
	l.change.queued = l.wait.meter.Waited(l.session.now())
	l.change.recheckAt = now.Add(min(max(l.change.queued, minQueueRecheck), maxQueueRecheck))
	l.turn.end = cmp.Or(l.turn.end, now.Add(max(l.change.queued, maxStandbySilence)))
}

// class returns the queue in which the batch waits for a connection. A Parse does not wait behind the reads for which
// the primary stands in, because a synchronous client could not even send its other sessions' writes meanwhile. Nor
// does a change of the session, which may have a write behind it.
func (l *leaseSearch) class() pool.Class {
	b := &l.ahead.batch
	runs := !l.atLogin && (b.isQuery || b.executes > 0) && !b.onlyChangesSession
	if runs && l.route.StandsIn() && expectsStandbyReads(l.session.cluster.topology.Current()) {
		return pool.StandIn
	}
	return pool.Ordinary
}

func expectsStandbyReads(now *cluster.Snapshot) bool {
	for i := range now.Nodes {
		if n := &now.Nodes[i]; n.ID != now.Primary && n.Weight > 0 && n.Status != cluster.Unused {
			return true
		}
	}
	return false
}

// queueDeadline returns when a queued exchange must wake up, or the zero time for never.
func (l *leaseSearch) queueDeadline() time.Time {
	if timeout, at := l.wait.waitDeadline(), l.change.recheckAt; at.IsZero() || (!timeout.IsZero() && timeout.Before(at)) {
		return timeout
	}
	return l.change.recheckAt
}

// changeNode starts a change to a node with a free connection, and reports whether there is one.
func (l *leaseSearch) changeNode() bool {
	s, now := l.session, l.session.cluster.topology.Current()
	var full routing.NodeSet
	anyFree := false
	for i := range now.Nodes {
		id := cluster.NodeID(i)
		takesReads := now.Nodes[i].Status.InService() && (id != now.Primary || s.config().Policy.PrimaryByWeight)
		if id != l.route.Node && takesReads && s.poolOn(id).Occupancy(l.session.worker.loop) == pool.Free {
			anyFree = true
		} else {
			full.Add(id)
		}
	}
	if !anyFree {
		return false
	}
	in := l.batch.routingInputAfter(routing.Read, s.cluster.writes.Newest())
	in.Full, in.Queued = full, l.change.queued
	if !routing.LeaveFullNode(in, &s.routing) {
		return false
	}
	l.change, l.catchupBegan = nodeChange{full: full, tried: true, queued: in.Queued}, time.Time{}
	return true
}

// changeHasFailed reports whether the free nodes have turned out unable to serve the read.
func (l *leaseSearch) changeHasFailed() bool { return !l.change.full.Empty() && !l.route.Balances() }

// abandonChange lets the full nodes count again, so that the read does not fall back to the primary.
func (l *leaseSearch) abandonChange() { l.change.full = routing.NodeSet{} }
