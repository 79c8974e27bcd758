package routing

import "github.com/pgherd/pgherd/internal/cluster"

// Candidate says whether one node could serve a statement.
type Candidate struct {
	Node    cluster.NodeID
	Verdict Verdict
	Behind  cluster.LSN // Behind is how many bytes of WAL the node must still replay for the session.
}

// Candidates returns the verdict on every node for a statement. Call it after Decide, with the same
// arguments. It changes neither the session nor the topology.
func Candidates(in Input, s Session) []Candidate {
	list := readCandidates(in, s)
	if in.Need == Read || in.Topology.Current().OnlyStandbys {
		return list
	}
	for i := range list {
		if c := &list[i]; c.Verdict != IsPrimary && c.Verdict != OutOfService {
			*c = Candidate{Node: c.Node, Verdict: NeedsPrimary}
		}
	}
	return list
}

// RestrictToNode adjusts the verdicts for a session that keeps its server connection to the given node.
func RestrictToNode(list []Candidate, to cluster.NodeID) {
	for i := range list {
		c := &list[i]
		switch {
		case c.Verdict == IsPrimary || c.Verdict == OutOfService:
		case c.Node == to:
			*c = Candidate{Node: to, Verdict: Eligible}
		default:
			*c = Candidate{Node: c.Node, Verdict: BoundElsewhere}
		}
	}
}

func readCandidates(in Input, s Session) []Candidate {
	r := readRouter{Input: &in, session: &s, snap: in.Topology.Current()}
	r.preference, r.reason = in.preference(&s)
	primary := r.wantsPrimary() && !r.snap.OnlyStandbys
	if !r.preferredNodeInUse() || (r.wantsPrimary() && r.snap.OnlyStandbys) {
		r.preference = Preference{}
	}
	r.setTolerance()
	if !r.eventual() {
		r.minLSN = r.requiredLSN()
	}
	var list []Candidate
	for _, n := range r.snap.ConfiguredNodes() {
		c := Candidate{Node: n.ID, Verdict: r.verdict(n.ID)}
		if primary && c.Verdict == Eligible {
			c.Verdict = NotPreferred
		}
		if replayed := r.replayed(n.ID); replayed < r.minLSN {
			c.Behind = r.minLSN - replayed
		}
		list = append(list, c)
	}
	return list
}
