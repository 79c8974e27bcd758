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
	// refresh and commit are the highest times that RequestRefresh has acted on and that NoteCommit has got.
	// measuredCommit is the last commit after which the standbys' lag was measured.
	refresh, commit, measuredCommit atomic.Int64
	maxInterval                     atomic.Int64            // maxInterval is the argument of LimitPollInterval.
	wake                            [MaxNodes]chan struct{} // wake has a channel with one slot for each node's poller.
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

// RequestRefresh asks for one poll of the primary and of each standby that is behind, unless it has done so within
// the interval.
func (t *Topology) RequestRefresh(now time.Time, interval time.Duration) {
	if now.Sub(t.LastRefreshRequest()) >= interval {
		t.raise(&t.pollRequests.refresh, now)
		t.raise(&t.pollRequests.latest, now)
		t.WakePollers()
	}
}

// LagInterval is how often the standbys' UsualLag is measured. The polls for that replace those of an idle second.
const LagInterval = 800 * time.Millisecond

// NoteCommit records that a write has just been acknowledged. Now and then the pollers follow one to the standbys.
func (t *Topology) NoteCommit(now time.Time) {
	t.raise(&t.pollRequests.commit, now)
	if now.Sub(t.LastMeasuredCommit()) >= LagInterval {
		t.raise(&t.pollRequests.measuredCommit, now)
		t.RequestPrimaryPoll(now)
	} else if t.verifiesWrites() {
		t.RequestPrimaryPoll(now)
	}
}

// verifiesWrites reports whether a poll should show if a write has changed anything, which that of a worker on an empty
// queue has not. A disconnected standby of a quiet primary can be promoted only while that is known.
func (t *Topology) verifiesWrites() bool {
	s := t.LastPrimarySample()
	if s.QuietSince.IsZero() || s.Began.Sub(s.QuietSince) < LagInterval {
		return false
	}
	nodes := t.Current().Nodes
	for i := range nodes {
		if nodes[i].Role == Standby && nodes[i].ReplicationState != "" {
			return false
		}
	}
	return true
}

// LastRefreshRequest returns when RequestRefresh last asked for polls, or the zero time.
func (t *Topology) LastRefreshRequest() time.Time { return t.timeOf(&t.pollRequests.refresh) }

// LastMeasuredCommit returns when NoteCommit last asked for a measurement, or the zero time.
func (t *Topology) LastMeasuredCommit() time.Time { return t.timeOf(&t.pollRequests.measuredCommit) }

// LastOwnCommit returns the latest time at which a write of this process may have committed a change.
func (t *Topology) LastOwnCommit() time.Time {
	noted, s := t.timeOf(&t.pollRequests.commit), t.LastPrimarySample()
	if !s.QuietSince.IsZero() && s.QuietSince.Before(noted) && s.Began.After(noted) {
		return s.QuietSince
	}
	return noted
}

// LastCommit returns about when the primary last committed, as far as this process knows.
func (t *Topology) LastCommit() time.Time {
	own, polled := t.timeOf(&t.pollRequests.commit), t.LastPrimarySample().QuietSince
	if own.After(polled) {
		return own
	}
	return polled
}

// LimitPollInterval has each node polled at least so often. 0 removes the limit.
func (t *Topology) LimitPollInterval(limit time.Duration) {
	if t.pollRequests.maxInterval.Swap(int64(limit)) != int64(limit) {
		t.WakePollers()
	}
}

// MaxPollInterval returns that limit.
func (t *Topology) MaxPollInterval() time.Duration {
	return time.Duration(t.pollRequests.maxInterval.Load())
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
	case now.Upgrading, now.FinalWAL.LSN != 0, now.StoppingPrimary() != NoNode:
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
