package decide

import "github.com/pgherd/pgherd/internal/cluster"

// relays maps each cascading standby to the standby from which it streams. It is never modified in place.
type relays map[cluster.NodeID]cluster.NodeID

func (s *State) currentRelays() relays {
	all := relays{}
	for _, n := range s.nodes {
		if from := n.Link.From; from != cluster.NoNode && from != s.primary {
			all[n.ID] = from
		}
	}
	return all
}

// survivingRelay returns the standby from which n can go on streaming after the operation, if there is one.
// Neither of the two may have WAL beyond end.
func (s *State) survivingRelay(n *nodeView, end cluster.LSN) (cluster.NodeID, bool) {
	id, cascades := s.op.Relays[n.ID]
	if !cascades || id == s.primary {
		return cluster.NoNode, false
	}
	relay := &s.nodes[id]
	received := max(relay.Last.Received, n.Last.Received)
	for _, c := range s.op.Candidates {
		if c.Node == id || c.Node == n.ID {
			received = max(received, c.Received)
		}
	}
	return id, relay.canRelay() && received <= end
}

// stayingWith returns the standbys that go on streaming from relay after the promotion.
func (s *State) stayingWith(relay cluster.NodeID) (ids []cluster.NodeID) {
	for _, n := range s.nodes {
		if from, stays := s.survivingRelay(&n, s.op.receivedByCandidate()); stays && from == relay && n.canRelay() {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// canRelay reports whether n follows the primary, or is expected to.
func (n *nodeView) canRelay() bool {
	return n.Status.InService() && n.isLiveStandby() && !n.Diverged && !n.Forked
}

// receivedByCandidate returns the end of the promoted standby's WAL, including an incomplete last record.
func (o *operation) receivedByCandidate() cluster.LSN {
	for _, c := range o.Candidates {
		if c.Node == o.To {
			return max(c.Received, o.CandidateEnd)
		}
	}
	return o.CandidateEnd
}
