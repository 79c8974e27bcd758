package positions

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
)

// ApplicationName is the application_name of the pollers' connections, and of the health checks'.
const ApplicationName = "pgherd"

// Tracker holds what the pollers share: the primary's current and recent WAL positions.
type Tracker struct {
	topology     *cluster.Topology
	requestProbe func(cluster.NodeID)
	suspect      func(cluster.NodeID, error)
	inUse        func(cluster.NodeID) bool
	sharedPolls  chan transactionPoll // sharedPolls has one slot, and leads from the primary's poller to the visibilityTracker.

	mu       sync.Mutex    // mu guards the fields below.
	epoch    cluster.Epoch // epoch is the epoch that timeline and history belong to.
	timeline cluster.Timeline
	history  lsnHistory
	mark     cluster.Mark // mark is the flushed position by which the standbys' usual lag is being measured.
}

// NewTracker returns a tracker that publishes its samples in topology. It calls requestProbe when a standby has a new
// stream, and suspect when a node's address leads to another server. inUse reports whether this process has server
// connections to a node.
func NewTracker(topology *cluster.Topology, requestProbe func(cluster.NodeID), suspect func(cluster.NodeID, error),
	inUse func(cluster.NodeID) bool) *Tracker {
	return &Tracker{topology: topology, requestProbe: requestProbe, suspect: suspect, inUse: inUse,
		sharedPolls: make(chan transactionPoll, 1)}
}

// Poll samples the position of one node until ctx ends.
func (t *Tracker) Poll(ctx context.Context, n cluster.Node, config *atomic.Pointer[decide.Config], log hclog.Logger) {
	p := poller{node: n, config: config, shared: t, log: log.With("node", n.ID)}
	p.run(ctx)
}

// wakeStandbysBehind wakes the pollers of the standbys that are not known to have replayed up to lsn, if
// sessions need their positions.
func (t *Tracker) wakeStandbysBehind(lsn cluster.LSN) {
	if min(time.Since(t.topology.LastStandbyPollRequest()), time.Since(t.topology.LastRefreshRequest())) > demandWindow {
		return
	}
	now := t.topology.Current()
	for i := range now.Nodes {
		if id := cluster.NodeID(i); id != now.Primary && isPolled(&now.Nodes[i]) && t.topology.Position(id).Load().LSN < lsn {
			t.topology.WakePoller(id)
		}
	}
}

// primaryLSN returns the primary's newest position in epoch, or 0.
func (t *Tracker) primaryLSN(epoch cluster.Epoch) cluster.LSN {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.epoch != epoch {
		return 0
	}
	return t.history.newest
}

// flushedLSN returns the primary's newest position in epoch that is known to be flushed, or 0.
func (t *Tracker) flushedLSN(epoch cluster.Epoch) cluster.LSN {
	if s := t.topology.LastPrimarySample(); s.Epoch == epoch {
		return s.Flushed.LSN
	}
	return 0
}

// recordPrimary stores a sample of the primary.
func (t *Tracker) recordPrimary(s cluster.Sample, flushed cluster.LSN, timeline cluster.Timeline) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s.Epoch != t.epoch {
		t.epoch, t.history, t.mark = s.Epoch, lsnHistory{}, cluster.Mark{}
	}
	t.timeline = timeline
	t.history.add(s.Began, s.LSN)
	// A poll just after a commit shows the whole lag. If only other processes write, any poll must do.
	commit, lsn := t.topology.LastMeasuredCommit(), min(flushed, s.LSN)
	followsCommit := commit.After(t.mark.Began) && s.Began.After(commit)
	othersWrite := s.Began.Sub(commit) > 5*cluster.LagInterval && s.Began.Sub(t.mark.Began) >= cluster.LagInterval
	if lsn > t.mark.LSN && (followsCommit || othersWrite) {
		t.mark = cluster.Mark{Began: s.Began, LSN: lsn}
		t.topology.WakePollers()
	}
}

func (t *Tracker) lagMark() cluster.Mark {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mark
}

// primaryTimeline returns the primary's timeline in epoch, or 0 if it is not known.
func (t *Tracker) primaryTimeline(epoch cluster.Epoch) cluster.Timeline {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.epoch != epoch {
		return 0
	}
	return t.timeline
}

func (t *Tracker) lag(s cluster.Sample) (atLeast time.Duration, completeAt time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.epoch != s.Epoch {
		return 0, time.Time{}
	}
	return t.history.lag(s.Began, s.LSN)
}
