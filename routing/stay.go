package routing

import (
	"github.com/pgherd/pgherd/internal/cluster"
)

// Stay decides whether a read may run now on a standby that has already served the session, without
// considering any other node. It returns KeptOnStandby if it may, TokenPending or Behind if it must wait,
// NoStandby if the node's position is no longer polled, and WritesLost as Decide does. Only global
// consistency can make a read wait, because the session itself has seen nothing beyond that standby.
func Stay(in Input, s *Session, node cluster.NodeID) Reason {
	snap := in.Topology.Current()
	if !s.Consistency.SpansSessions() || snap.OnlyStandbys || node == snap.Primary {
		return KeptOnStandby
	}
	s.Freshness.ConfirmWrite(in.Topology, snap)
	if !s.Freshness.EnterEpoch(snap) {
		return WritesLost
	}
	s.updateToken(&in, snap)
	switch n, sample := snap.At(node), in.Topology.Position(node).Load(); {
	case !s.Freshness.Pending() && sample.IsFrom(n, snap.Epoch) && sample.LSN >= s.Freshness.Token().LSN:
		return KeptOnStandby
	case !n.Status.InService() || n.NoPositions:
		return NoStandby
	case s.Freshness.Pending():
		return TokenPending
	}
	return Behind
}
