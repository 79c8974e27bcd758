package server

import (
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// This file finds out whether a read is quick and the primary is nearly idle; see routing.Input.Quick.

const (
	// quickReadTime is how much longer than two polls of the primary a quick read may take.
	quickReadTime = 500 * time.Microsecond
	// maxDetour limits how much longer it may take if the standby is distant.
	maxDetour = 2 * time.Millisecond
	// maxIdleLoad is how many requests a nearly idle primary may have, including the new read.
	maxIdleLoad = 3
	// burstDuration is how long the primary counts as busy after it had more. Each change between a
	// standby and the primary costs a proof, so the gaps in a burst must not cause one.
	burstDuration = 100 * time.Millisecond
)

// primaryLoad counts this instance's requests that run on the primary or wait for its position. It counts
// only if other instances use the cluster too.
type primaryLoad struct {
	requests  atomic.Int32
	busyUntil atomic.Int64 // busyUntil is in nanoseconds since the Server was created.
}

// countOnPrimary sets whether the exchange counts toward the primary's load.
func (ex *exchange) countOnPrimary(on bool) {
	s := ex.session
	switch {
	case !on && ex.countedIn != nil:
		ex.countedIn.requests.Add(-1)
		ex.countedIn = nil
	case on && ex.countedIn == nil && s.config().Shared:
		if ex.countedIn = s.worker.primaryLoad; ex.countedIn.requests.Add(1) > maxIdleLoad {
			ex.countedIn.busyUntil.Store(int64(s.now() + burstDuration))
		}
	}
}

// isQuickOnIdlePrimary returns routing.Input.Quick for the scanned batch.
// With a distant primary, the time of a read does not show what it costs there.
func (ex *exchange) isQuickOnIdlePrimary() bool {
	return ex.pollsAlone() && !ex.session.cluster.topology.LastPrimarySample().Distant && ex.isQuick()
}

// pollsAlone reports whether a read needs a poll of its own, while the primary is nearly idle.
func (ex *exchange) pollsAlone() bool {
	s := ex.session
	if !s.config().Shared || s.route.Consistency != config.ConsistencyGlobal {
		return false
	}
	load := s.worker.primaryLoad
	others := load.requests.Load()
	if ex.countedIn != nil {
		others--
	}
	return others < maxIdleLoad && int64(s.now()) > load.busyUntil.Load()
}

// isQuick reports whether the client has sent only one statement, whose recent executions took about as
// long as a poll of the primary and the way to the standby.
func (ex *exchange) isQuick() bool {
	s, f := ex.session, ex.ahead.routingInfo.soleStatement()
	if size := ex.ahead.batch.size; f == nil || (size > 0 && len(ex.input.Pending()) > size) {
		return false
	}
	took, known := s.worker.recentTimes.Mean(s.group, f.Normalized())
	return known && took < 2*s.cluster.topology.LastPrimarySample().RoundTrip+quickReadTime+min(s.detourTo(s.route.Standby), maxDetour)
}

// detourTo returns how much longer the round trip to a node is than that to the primary, if the node is distant. That time
// is not part of a statement's cost.
func (s *session) detourTo(node cluster.NodeID) time.Duration {
	if node == cluster.NoNode {
		return 0
	}
	if poll := s.cluster.topology.Position(node).Load(); poll.Distant {
		return max(0, poll.RoundTrip-s.cluster.topology.LastPrimarySample().RoundTrip)
	}
	return 0
}
