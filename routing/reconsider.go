package routing

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// This file applies the Standings to one read.

// followStandings decides which standbys the read avoids, and lets its session reconsider.
func (r *readRouter) followStandings() {
	if r.Trial.Target == config.TargetNode && r.acceptsTrial(r.Trial.Node) {
		r.preference, r.reason = r.Trial, TrialRead
	}
	if r.Standings == nil {
		return
	}
	r.setTolerance()
	if s := r.session; r.BetweenTransactions && s.Round != r.Standings.Round && r.preference.Target != config.TargetNode {
		s.Round = r.Standings.Round
		r.reconsider()
	}
}

// AcceptsTrial reports whether a read may serve as a trial of a node.
func AcceptsTrial(in Input, s *Session, node cluster.NodeID) bool {
	r := readRouter{Input: &in, session: s, snap: in.Topology.Current()}
	r.preference, r.reason = in.preference(s)
	return r.acceptsTrial(node)
}

func (r *readRouter) acceptsTrial(node cluster.NodeID) bool {
	switch {
	case r.wantsPrimary(), r.preference.Target == config.TargetNode:
		return false
	case node == r.snap.Primary:
		return r.primaryMayStandIn()
	}
	return r.verdict(node) == Avoided && !r.Unrepeatable
}

// primaryMayStandIn reports whether the primary may take a read that a standby could serve, but not as well.
func (r *readRouter) primaryMayStandIn() bool {
	askedForStandby := r.preference.Target == config.TargetStandby || r.preference.Target == config.TargetNode
	return !askedForStandby && takesReads(r.snap, r.snap.Primary) && r.preference.admits(&r.snap.Nodes[r.snap.Primary])
}

// setTolerance lets the read use an avoided standby if it has no other node to go to.
func (r *readRouter) setTolerance() {
	if r.primaryMayStandIn() {
		return
	}
	for i := range r.snap.Nodes {
		if r.keepsUp(r.snap.Nodes[i].ID) {
			return
		}
	}
	r.tolerant = true
}

// avoids reports whether the read stays away from a standby that does badly. A slow answer is better than a longer
// wait in another node's queue.
func (r *readRouter) avoids(id cluster.NodeID) bool {
	standing := r.Standings.Of(id)
	beatsQueue := !standing.Trouble.Fails && 2*r.Queued > standing.Trouble.Took
	return !r.tolerant && float64(r.Rank) < standing.Shed*(1<<32) && !beatsQueue
}

// keepsUp reports whether a standby may serve the session, and would soon have replayed a new token.
func (r *readRouter) keepsUp(id cluster.NodeID) bool {
	sample := r.Topology.Position(id).Load()
	limit, _ := r.waitLimit(id)
	current := limit > 0 || sample.NearlyCaughtUp(1, true) // Without a wait, it must have no lag at all.
	return r.verdict(id) == Eligible && (r.eventual() || (sample.Epoch == r.snap.Epoch && current))
}

// reconsider makes the session give up its node if a new session in its place would get another.
func (r *readRouter) reconsider() {
	s := r.session
	getsToken := r.eventual() || r.snap.WritableNode() != cluster.NoNode
	if s.Freshness.Node() == cluster.NoNode || r.Policy.StatementLevel || !getsToken {
		return
	}
	roll, to := r.Roll, r.snap.Primary
	if !r.sharesWithPrimary() || !r.drawsPrimary() {
		to = r.drawStandby()
	}
	r.Roll = roll
	if to != s.Freshness.Node() && to != cluster.NoNode && (to == r.snap.Primary || r.keepsUp(to)) {
		r.leaveNode()
	}
}

// leaveNode frees the session to choose a node again. Its token covers what the primary has shown, but not what a standby has.
func (r *readRouter) leaveNode() {
	f := &r.session.Freshness
	if onlyPrimary := f.Node() == r.snap.Primary && !f.NodeHasReplied(); f.Node() == cluster.NoNode || onlyPrimary || r.eventual() {
		f.StickTo(cluster.NoNode)
	} else {
		f.Leave(r.Now, r.snap.Epoch)
	}
}

// awaitsCascade reports whether the read should wait for a poll of a standby that streams from another one. Such a standby
// cannot give a proof, so under steady writes it would lose all its sessions to those that can.
func (r *readRouter) awaitsCascade(id cluster.NodeID) bool {
	if id == cluster.NoNode {
		return false
	}
	if upstream := r.snap.Nodes[id].Upstream; upstream == r.snap.Primary || upstream == cluster.NoNode || r.snap.WritableNode() == cluster.NoNode {
		return false
	}
	limit, _ := r.waitLimit(id)
	return max(r.Waited, r.Topology.Position(id).Load().RoundTrip) < limit && r.verdict(id) == NotCaughtUp
}
