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

	preliminary bool // preliminary is set if the positions are those of the last health checks.

	found   []candidate
	sources []candidate      // sources have positions that prove nothing. Others may fetch their WAL.
	fetched []cluster.NodeID // fetched lists the standbys that have been told to fetch WAL.
}

func (o *operation) poll() poll {
	return poll{from: o.From, wanted: o.To, force: o.Force, found: o.Candidates, sources: o.Sources, fetched: o.Fetched}
}

// pollOfLastReports returns the poll for the promotion of wanted, or for an automatic failover if that is NoNode.
func (s *stepper) pollOfLastReports(wanted cluster.NodeID) poll {
	p := poll{from: s.primary, wanted: wanted, preliminary: true}
	lastKnown := func(n *nodeView) candidate {
		last := Result{Received: n.Last.Received, Replayed: n.Last.Replayed, Paused: n.Last.Paused, Delay: n.Last.Delay,
			Stores: s.lastKnownStores()}
		return candidate{Node: n.ID, Result: last, ProofOnly: !n.Status.InService() && n.ID != wanted, Guessed: n.Last.EndUnknown}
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

// assumedEnd returns the end of c's WAL for comparisons. A guess counts as having all WAL, so that it does not prevent
// the failover that would find the real end.
func (c candidate) assumedEnd() cluster.LSN {
	if c.Guessed {
		return cluster.MaxLSN
	}
	return c.Received
}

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
