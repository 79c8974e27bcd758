package cluster

import (
	"sync/atomic"
	"time"
)

// pollRequests tells the pollers that sessions need more recent WAL positions.
type pollRequests struct {
	// These are the highest times passed to any request, to RequestPollNow and to RequestPoll, in nanoseconds
	// since Topology.createdAt. They are 0 before the first request.
	latest, urgent, standbys atomic.Int64
	wake                     [MaxNodes]chan struct{} // wake has a channel with one slot for each node's poller.
}

func (p *pollRequests) init() {
	for i := range p.wake {
		p.wake[i] = make(chan struct{}, 1)
	}
}

// RequestPoll asks the pollers for samples whose Began is later than at. The pollers pace these polls, so
// it suits a caller that does not wait for the result.
func (t *Topology) RequestPoll(at time.Time) {
	t.raise(&t.pollRequests.latest, at)
	t.raise(&t.pollRequests.standbys, at)
	t.WakePollers()
}

// RequestPrimaryPoll is like RequestPoll, but leaves the standbys alone.
func (t *Topology) RequestPrimaryPoll(at time.Time) {
	if t.raise(&t.pollRequests.latest, at) {
		t.wakePrimaryPoller()
	}
}

// RequestPollNow asks for a sample of the primary whose Began is later than at, on behalf of a statement
// that waits for it. The poll starts at once, unless a nearby primary has yet to answer another. It serves all
// requests made until then. A caller that repeats the request with the same time causes no further poll.
func (t *Topology) RequestPollNow(at time.Time) {
	t.raise(&t.pollRequests.latest, at)
	if t.raise(&t.pollRequests.urgent, at) {
		t.wakePrimaryPoller()
	}
}

func (t *Topology) wakePrimaryPoller() {
	switch now := t.Current(); {
	case now.Primary != NoNode:
		t.WakePoller(now.Primary)
	case now.Upgrading, now.FinalWAL.LSN != 0:
		t.WakePollers()
	}
}

// LastPollRequest returns the latest time passed to any request, or the zero time.
func (t *Topology) LastPollRequest() time.Time { return t.timeOf(&t.pollRequests.latest) }

// LastStandbyPollRequest returns the latest time passed to RequestPoll, or the zero time.
func (t *Topology) LastStandbyPollRequest() time.Time { return t.timeOf(&t.pollRequests.standbys) }

// LastUrgentPollRequest returns the latest time passed to RequestPollNow, or the zero time.
func (t *Topology) LastUrgentPollRequest() time.Time { return t.timeOf(&t.pollRequests.urgent) }

// raise stores at in a time that is kept as nanoseconds since createdAt, and reports whether it was later
// than the stored one.
func (t *Topology) raise(stored *atomic.Int64, at time.Time) bool {
	n := int64(at.Sub(t.createdAt))
	for old := stored.Load(); old < n; old = stored.Load() {
		if stored.CompareAndSwap(old, n) {
			return true
		}
	}
	return false
}

func (t *Topology) timeOf(stored *atomic.Int64) time.Time {
	if n := stored.Load(); n != 0 {
		return t.createdAt.Add(time.Duration(n))
	}
	return time.Time{}
}

// WakePoller makes a node's poller recompute when to poll next. It never blocks.
func (t *Topology) WakePoller(id NodeID) {
	select {
	case t.pollRequests.wake[id] <- struct{}{}:
	default:
	}
}

// WakePollers calls WakePoller for all nodes.
func (t *Topology) WakePollers() {
	for id := range t.Current().Nodes {
		t.WakePoller(NodeID(id))
	}
}

// PollerWakeups returns the channel that WakePoller signals. It is meant for one receiver.
func (t *Topology) PollerWakeups(id NodeID) <-chan struct{} { return t.pollRequests.wake[id] }
