package decide

import (
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// poll is what an election judges: a request, and the standbys' positions. A failover fills it from the frozen standbys.
// Before that, the last health checks fill it, so that a failover that is bound to be refused changes no standby.
type poll struct {
	from   cluster.NodeID // from is the old primary, or NoNode.
	wanted cluster.NodeID // wanted is the standby that an administrator has named, or NoNode.
	force  bool

	found   []candidate
	sources []candidate      // sources have positions that prove nothing. Others may fetch their WAL.
	fetched []cluster.NodeID // fetched lists the standbys that have been told to fetch WAL.
}

func (o *operation) poll() poll {
	return poll{from: o.From, wanted: o.To, force: o.Force, found: o.Candidates, sources: o.Sources, fetched: o.Fetched}
}

// pollOfLastReports returns the poll for the promotion of wanted, or for an automatic failover if that is NoNode.
func (s *stepper) pollOfLastReports(wanted cluster.NodeID) poll {
	p := poll{from: s.primary, wanted: wanted}
	lastKnown := func(n *nodeView) candidate {
		c := candidate{Node: n.ID, ProofOnly: !n.Status.InService() && n.ID != wanted, Result: Result{Received: n.Last.Received,
			Replayed: n.Last.Replayed, Paused: n.Last.Paused, Delay: n.Last.Delay, Stores: s.lastKnownStores()}}
		if n.Last.EndUnknown {
			c.Received = cluster.MaxLSN // The failover will determine the real position.
		}
		return c
	}
	for _, n := range s.standbysToCompare() {
		p.found = append(p.found, lastKnown(n))
	}
	for _, n := range s.otherSources() {
		if n.ID == wanted {
			p.found = append(p.found, lastKnown(n))
		} else if !n.Last.EndUnknown {
			p.sources = append(p.sources, lastKnown(n))
		}
	}
	return p
}

// isGuess reports whether c is from pollOfLastReports, and must replay its WAL to find its end.
func (c candidate) isGuess() bool { return c.Received == cluster.MaxLSN }

// precheckFailover returns why no standby could be promoted, or nil if one may.
func (s *stepper) precheckFailover() error {
	_, err := s.election().foresee(s.pollOfLastReports(cluster.NoNode))
	return err
}

// candidates returns the standbys that are in service and answer, except the current operation's old
// primary.
func (s *stepper) candidates() []*nodeView {
	var found []*nodeView
	for i := range s.nodes {
		n := &s.nodes[i]
		if n.Status.InService() && n.isLiveStandby() && !s.isForeign(n) && (s.op == nil || n.ID != s.op.From) {
			found = append(found, n)
		}
	}
	return found
}

// standbysToCompare returns the candidates, plus the synchronous standbys that are out of service. The
// latter cannot be promoted, but their positions may prove that a candidate lacks nothing.
func (s *stepper) standbysToCompare() []*nodeView {
	found := s.candidates()
	for _, id := range s.sync.set.Members {
		if n := &s.nodes[id]; s.hasPrimarysWAL(n) && !slices.Contains(found, n) {
			found = append(found, n)
		}
	}
	return found
}

// otherSources returns the other standbys that are out of service. A failover does not change them, but they may have
// the most WAL.
func (s *stepper) otherSources() (found []*nodeView) {
	compared := s.standbysToCompare()
	for i := range s.nodes {
		if n := &s.nodes[i]; s.hasPrimarysWAL(n) && !slices.Contains(compared, n) {
			found = append(found, n)
		}
	}
	return found
}

// hasPrimarysWAL reports whether n is a standby that answers, and whose WAL came from the primary.
func (s *stepper) hasPrimarysWAL(n *nodeView) bool {
	sameHistory := !s.isForeign(n) && !n.Diverged && !n.Forked
	available := n.ID != s.primary && n.isLiveStandby() && n.Status != cluster.Recovering
	return available && sameHistory
}
