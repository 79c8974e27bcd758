package decide

import (
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestIsLossless starts from a failover that is proven to lose nothing, and takes away one part of the proof.
func TestIsLossless(t *testing.T) {
	const acknowledged = 0x500
	proven := func() *stepper {
		c := DefaultConfig()
		c.Nodes = []cluster.Node{{ID: 0}, {ID: 1}, {ID: 2}}
		s := &stepper{State: NewState(c, cluster.Record{Primary: cluster.NoNode}, epochStart)}
		s.sync.set, s.wal.acknowledged = cluster.Synchronous{Acks: 1, Members: []cluster.NodeID{1, 2}}, acknowledged
		at := Result{Timeline: 1, Received: acknowledged}
		s.op = &operation{Kind: OpFailover, From: 0, To: 1, CandidateEnd: acknowledged, Candidates: []candidate{{Node: 1, Result: at}, {Node: 2, Result: at}}}
		return s
	}
	if !proven().election().isLossless() {
		t.Fatal("a failover with the whole proof is not lossless")
	}
	for what, change := range map[string]func(*stepper){
		"no commit waited for a standby":           func(s *stepper) { s.sync.set.Acks = 0 },
		"some commits did not wait":                func(s *stepper) { s.sync.asynchronous = true },
		"the replay has not finished":              func(s *stepper) { s.op.Unproven = true },
		"the replay has ended before a commit":     func(s *stepper) { s.op.CandidateEnd-- },
		"the standbys have less than was reported": func(s *stepper) { s.op.Candidates[0].Received--; s.op.Candidates[1].Received-- },
		"another standby has more":                 func(s *stepper) { s.op.Candidates[1].Received++ },
		"another standby has not reported":         func(s *stepper) { s.op.Candidates = s.op.Candidates[:1] },
		"another standby does not know its end":    func(s *stepper) { s.op.Candidates[1].EndUnknown = true },
		"another standby has lost WAL":             func(s *stepper) { s.nodes[2].MaxReplayed = acknowledged + 1 },
		"a synchronous standby is not a node":      func(s *stepper) { s.sync.set.Others = 1 },
		"a WAL store has not reported":             func(s *stepper) { s.sync.set.WALStores = []string{"a"} },
		"the candidate has diverged":               func(s *stepper) { s.nodes[1].Diverged = true },
		"the candidate has forked":                 func(s *stepper) { s.nodes[1].Forked = true },
	} {
		s := proven()
		change(s)
		if s.election().isLossless() {
			t.Errorf("the failover is lossless although %s", what)
		}
	}
}
