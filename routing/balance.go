package routing

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// choosesPrimaryByWeight reports whether the read, or its session, falls into the primary's share by
// weight. If it does not, the rest of the roll is used to choose among the standbys.
func (r *readRouter) choosesPrimaryByWeight() bool {
	if !r.sharesWithPrimary() {
		return false
	}
	current := r.session.Freshness.Node()
	if current != cluster.NoNode && !r.Policy.StatementLevel {
		return current == r.snap.Primary
	}
	if !r.drawsPrimary() {
		return false
	}
	if !r.Policy.StatementLevel {
		r.session.Freshness.StickTo(r.snap.Primary)
	}
	return true
}

// sharesWithPrimary reports whether the primary is one of the nodes to choose from.
func (r *readRouter) sharesWithPrimary() bool {
	switch {
	case !r.Policy.PrimaryByWeight || r.snap.WritableNode() == cluster.NoNode || r.Full.Has(r.snap.Primary):
		return false
	case r.preference.Target == config.TargetStandby || r.preference.Target == config.TargetNode || !r.preference.admits(&r.snap.Nodes[r.snap.Primary]):
		return false
	}
	return true
}

// drawsPrimary makes a weighted random choice between the primary and all standbys in use. If the
// standbys win, it rescales r.Roll for drawStandby.
func (r *readRouter) drawsPrimary() bool {
	primaryWeight := r.snap.Nodes[r.snap.Primary].Weight
	total := primaryWeight
	for i := range r.snap.Nodes {
		if n := &r.snap.Nodes[i]; n.ID != r.snap.Primary && n.IsStandbyInUse() && r.preference.admits(n) && !r.Full.Has(n.ID) {
			total += n.Weight
		}
	}
	const all = 1 << 32
	point := total * float64(r.Roll) / all
	if point < primaryWeight {
		return true
	}
	if total > primaryWeight {
		r.Roll = uint32((point - primaryWeight) / (total - primaryWeight) * (all - 1))
	}
	return false
}

// drawStandby picks a standby that may serve the read, by lag, zone and weight. It returns NoNode if there
// is none.
func (r *readRouter) drawStandby() cluster.NodeID {
	minLSN, near := r.drawLimits()
	mayDraw := func(id cluster.NodeID) bool { return (!near || r.Policy.Near.Has(id)) && r.mayDraw(id, minLSN) }
	total, last := 0.0, cluster.NoNode
	for i := range r.snap.Nodes {
		if n := &r.snap.Nodes[i]; mayDraw(n.ID) {
			total, last = total+r.weightOf(n), n.ID
		}
	}
	point := total * float64(r.Roll) / (1 << 32)
	for i := range r.snap.Nodes {
		n := &r.snap.Nodes[i]
		if !mayDraw(n.ID) {
			continue
		}
		point -= r.weightOf(n)
		if point < 0 {
			return n.ID
		}
	}
	return last // A node that a preference names may have weight 0.
}

func (r *readRouter) weightOf(n *cluster.NodeState) float64 {
	return n.Weight * r.Standings.Of(n.ID).WeightFactor()
}

// drawLimits returns the position that a standby must have replayed to be drawn, and whether such a standby is
// in pgherd's own zone.
func (r *readRouter) drawLimits() (minLSN cluster.LSN, near bool) {
	if r.Policy.Delay.PreferLowest {
		minLSN = r.maxReplayed()
	}
	for i := range r.snap.Nodes {
		if id := r.snap.Nodes[i].ID; r.Policy.Near.Has(id) && r.mayDraw(id, minLSN) {
			return minLSN, true
		}
	}
	return minLSN, false
}

// keepsStandby reports whether a session stays on its standby. It leaves another zone for pgherd's own.
func (r *readRouter) keepsStandby(current cluster.NodeID) bool {
	if current == cluster.NoNode || r.Policy.StatementLevel || r.verdict(current) != Eligible {
		return false
	}
	if r.Policy.Near.Empty() || r.Policy.Near.Has(current) {
		return true
	}
	_, near := r.drawLimits()
	return !near
}

func (r *readRouter) mayDraw(id cluster.NodeID, minLSN cluster.LSN) bool {
	return (r.verdict(id) == Eligible || r.awaitsCascade(id)) && (minLSN == 0 || r.replayed(id) >= minLSN)
}

// maxReplayed returns the highest replay LSN among the eligible standbys.
func (r *readRouter) maxReplayed() (highest cluster.LSN) {
	for i := range r.snap.Nodes {
		if id := r.snap.Nodes[i].ID; r.verdict(id) == Eligible {
			highest = max(highest, r.replayed(id))
		}
	}
	return highest
}

func (r *readRouter) replayed(id cluster.NodeID) cluster.LSN {
	sample := r.Topology.Position(id).Load()
	if sample.Epoch != r.snap.Epoch {
		return 0
	}
	return sample.LSN
}
