package server

import (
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
	recheckAt time.Time // recheckAt is when a queued read looks at the other nodes again, or zero for never.
}

// mayChangeNode reports whether other nodes could serve the read as well as the chosen one.
func (l *leaseSearch) mayChangeNode() bool {
	return l.running && l.need == routing.Read && l.route.Balances() && l.session.cluster.nodeCount() > 1
}

// avoidsQueue reports whether the read changes its node instead of joining the queue of p. A quick read
// accepts the first place in the queue, because a change would take longer.
func (l *leaseSearch) avoidsQueue(p *pool.Pool) bool {
	if l.change.tried || !l.mayChangeNode() {
		return false
	}
	own := p.Occupancy(l.task.Loop())
	return (own == pool.Queueing || (own == pool.Full && !l.isQuick())) && l.changeNode()
}

// leavesQueue reports whether a queued read changes its node now.
func (l *leaseSearch) leavesQueue() bool {
	if l.change.recheckAt.IsZero() || l.task.Loop().Now().Before(l.change.recheckAt) || l.waiter.Done() {
		return false
	}
	l.scheduleRecheck()
	switch {
	case l.session.poolOn(l.route.Node).Occupancy(l.task.Loop()) == pool.Free:
		return false
	case l.standsIn():
		l.primaryIsShort, l.catchupDeadline = l.meter.Waited(l.session.now()) >= maxStandInWait, time.Time{}
		return l.primaryIsShort
	}
	return l.changeNode()
}

// maxStandInWait is how long a read that a standby could serve queues for the primary. The primary is then short of
// connections, and its writes need them more.
const maxStandInWait = 50 * time.Millisecond

// standsIn reports whether the read goes to the primary only because a standby does badly.
func (l *leaseSearch) standsIn() bool {
	byStandings := l.route.Reason == routing.StandbysAvoided || l.route.Reason == routing.TrialRead
	return l.running && byStandings && l.route.Role == cluster.Primary && !l.primaryIsShort
}

// scheduleRecheck sets when the read, which is queued, looks at the other nodes again.
func (l *leaseSearch) scheduleRecheck() {
	l.change = nodeChange{}
	if l.mayChangeNode() || l.standsIn() {
		l.change.recheckAt = l.task.Loop().Now().Add(min(max(l.meter.Waited(l.session.now()), minQueueRecheck), maxQueueRecheck))
	}
}

// queueDeadline returns when a queued exchange must wake up, or the zero time for never.
func (l *leaseSearch) queueDeadline() time.Time {
	if timeout, at := l.waitDeadline(), l.change.recheckAt; at.IsZero() || (!timeout.IsZero() && timeout.Before(at)) {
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
		if id != l.route.Node && takesReads && s.poolOn(id).Occupancy(l.task.Loop()) == pool.Free {
			anyFree = true
		} else {
			full.Add(id)
		}
	}
	if !anyFree {
		return false
	}
	in := l.routingInput(routing.Read)
	in.Full = full
	if !routing.LeaveFullNode(in, &s.route) {
		return false
	}
	l.change, l.catchupDeadline = nodeChange{full: full, tried: true}, time.Time{}
	return true
}

// abandonsChange reports whether the free nodes have turned out unable to serve the read. The full ones
// then count again, so that the read does not fall back to the primary.
func (l *leaseSearch) abandonsChange() bool {
	if l.change.full.Empty() || l.route.Balances() {
		return false
	}
	l.change.full = routing.NodeSet{}
	return true
}
