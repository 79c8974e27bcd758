package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// This file finds out whether a read is quick and the primary is nearly idle; see routing.Input.Quick.

const (
	// quickReadTime is how much longer than two polls of the primary a quick read may take.
	quickReadTime = 500 * time.Microsecond
	// maxDetour limits how much longer it may take if the standby is distant.
	maxDetour = 2 * time.Millisecond
)

// isQuickOnIdlePrimary returns routing.Input.Quick for the scanned batch.
// With a distant primary, the time of a read does not show what it costs there.
func (ex *exchange) isQuickOnIdlePrimary() bool {
	return ex.session.pollsAlone() && !ex.session.cluster.topology.LastPrimarySample().Distant && ex.isQuick()
}

// pollsAlone reports whether a read needs a poll of its own, while the primary is nearly idle.
func (s *session) pollsAlone() bool {
	if !s.pollsForEachRead() {
		return false
	}
	return s.worker.balance.load.primaryIsIdle(s.cluster.topology.Current().Primary, s.now())
}

// isQuick reports whether the client has sent only one statement, whose recent executions took about as
// long as a poll of the primary and the way to the standby.
func (ex *exchange) isQuick() bool {
	s, f := ex.session, ex.ahead.routingInfo.soleStatement()
	if size := ex.ahead.batch.size; f == nil || (size > 0 && len(ex.input.Pending()) > size) {
		return false
	}
	took, known := s.worker.recentTimes.Mean(s.group, f.Normalized())
	return known &&
		took < 2*s.cluster.topology.LastPrimarySample().RoundTrip+quickReadTime+min(s.detourTo(s.routing.Freshness.Node()), maxDetour)
}

// detourTo returns how much longer the round trip to a node is than that to the primary, if the node is
// distant. That time is not part of a statement's cost.
func (s *session) detourTo(node cluster.NodeID) time.Duration {
	if node == cluster.NoNode {
		return 0
	}
	if poll := s.cluster.topology.Position(node).Load(); poll.Distant {
		return max(0, poll.RoundTrip-s.cluster.topology.LastPrimarySample().RoundTrip)
	}
	return 0
}
