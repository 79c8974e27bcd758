package decide

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config/sections"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestStorm feeds random events to Step. It checks that Step never panics, that the invariants hold,
// that every operation ends once its actions are done, and that every request is answered exactly once.
func TestStorm(t *testing.T) {
	t.Parallel()
	first, visited := pgtest.Seed(t), map[OpKind]bool{}
	for i := range uint64(pgtest.Rounds(100, 300)) {
		seed := first + i
		s := newStorm(t, seed)
		for range 300 {
			s.step(s.event())
			if s.state.op != nil {
				visited[s.state.op.Kind] = true
			}
		}
		s.drain()
		for number, n := range s.answers {
			if n != 1 {
				t.Errorf("seed %d: request %d was answered %d times", seed, number, n)
			}
		}
	}
	for _, kind := range []OpKind{OpSwitchover, OpFailover, OpRestart, OpUpgrade} {
		if !visited[kind] {
			t.Errorf("no %s has started", kind.title())
		}
	}
}

type storm struct {
	t       *testing.T
	seed    uint64
	rand    *rand.Rand
	now     time.Time
	state   State
	number  uint64
	answers map[uint64]int
}

func newStorm(t *testing.T, seed uint64) *storm {
	s := &storm{t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 1)), now: epochStart, answers: map[uint64]int{}}
	c := DefaultConfig()
	c.Auto, c.HealthCheck.MaxRetries = seed%5 != 0, 1
	switch seed % 7 {
	case 1:
		c.Synchronous = 1
	case 2:
		c.Synchronous, c.SynchronousStrict = 1, true
	case 3:
		c.By = sections.FailoverByOthers
	case 4:
		c = c.WithWALStores(fakeStores(""))
	case 5:
		c.Members = 3
	}
	for i := range 3 {
		n := cluster.Node{ID: cluster.NodeID(i), Name: fmt.Sprint("node", i), Host: "h", Port: i, Access: cluster.AccessLocal}
		c.Nodes = append(c.Nodes, n)
	}
	s.state = NewState(c, cluster.Record{Primary: cluster.NoNode}, s.now)
	return s
}

func (s *storm) node() cluster.NodeID { return cluster.NodeID(s.rand.IntN(3)) }

func (s *storm) event() Event {
	s.now = s.now.Add(time.Duration(s.rand.IntN(400)) * time.Millisecond)
	switch k := s.rand.IntN(20); {
	case k < 10:
		id := s.node()
		return Probed{id, s.report(id)}
	case k < 17 && s.state.op != nil && len(s.state.op.Pending) > 0:
		return s.result(s.rand.IntN(6) == 0)
	case k == 18:
		kinds := []RequestKind{RequestPromote, RequestAttach, RequestDetach, RequestRecover, RequestRecovered, RequestRestart}
		return s.request(Requested{Kind: kinds[s.rand.IntN(len(kinds))], Node: s.node()})
	case k == 19 && s.seed%2 == 0:
		steps := []report.UpgradeStep{report.StartUpgrade, report.FinishUpgrade, report.CancelUpgrade}
		return s.request(Requested{Kind: RequestUpgrade, Step: steps[s.rand.IntN(len(steps))]})
	}
	return Tick{}
}

// request gives r a number and a random mode.
func (s *storm) request(r Requested) Requested {
	s.number++
	s.answers[s.number] = 0
	r.Number, r.Mode = s.number, Mode(s.rand.IntN(2))
	return r
}

// awaitsEvent reports whether the operation waits for something else than the result of an action.
func awaitsEvent(s *State) bool {
	o := s.op
	awaitsMembers := o.Phase == phaseRejoin && s.config.Members > 1 // Their sessions get a fixed time.
	return o.Kind == OpUpgrade && (o.Phase == phaseWait || o.Phase == phaseProbe || awaitsMembers)
}

func (s *storm) report(id cluster.NodeID) Report {
	began := s.now.Add(-time.Duration(s.rand.IntN(300)) * time.Millisecond)
	if s.rand.IntN(4) == 0 {
		return Report{Began: began, Outcome: Outcome(2 + s.rand.IntN(5)), Detail: "bad"}
	}
	r := Report{Began: began, Outcome: Alive, SystemID: "7", Role: cluster.Standby, Received: 5, Replayed: 5}
	if s.seed%2 == 0 { // An upgrade needs a known timeline.
		r.Timeline, r.Major = 1, oldMajor
	}
	if s.state.upgrade != nil && id == s.state.primary && s.rand.IntN(2) == 0 {
		r.SystemID, r.Major = "8", newMajor
	}
	if s.rand.IntN(3) == 0 {
		r.Role = cluster.Primary
	} else if s.rand.IntN(4) > 0 {
		r.Receiver = linkStream(&s.state, id, s.node())
	}
	return r
}

// result finishes one of the pending actions.
func (s *storm) result(failed bool) Done {
	task := s.state.op.Pending[s.rand.IntN(len(s.state.op.Pending))]
	d := Done{Op: s.state.op.ID, Kind: task.Kind, Node: task.Node, Result: Result{SystemID: "7", Received: 9, Replayed: 9}}
	if failed {
		d.Err = errors.New("bad luck")
	}
	return d
}

func (s *storm) step(e Event) {
	before := s.state
	after, actions := Step(before, e, s.now)
	checkInvariants(s.t, before, after)
	if after.op != nil && len(after.op.Pending) == 0 && !awaitsEvent(&after) {
		s.t.Fatalf("seed %d: the %s waits for nothing in phase %s after %+v", s.seed, after.op.Kind, after.op.Phase, e)
	}
	if p := after.activePrimary(); p != cluster.NoNode && (after.nodes[p].Status != cluster.Up && after.nodes[p].Status != cluster.Waiting) {
		s.t.Fatalf("seed %d: primary %d is %s", s.seed, p, after.nodes[p].Status)
	}
	for _, a := range actions {
		if a.Kind == Reply {
			s.answers[a.Request]++
		}
		// The journal may already describe another operation.
		if a.Kind == PromoteNode && (!after.promotionPending || after.primary != a.Node) {
			s.t.Fatalf("seed %d: node %d is promoted before the epoch was saved", s.seed, a.Node)
		}
	}
	s.state = after
}

// drain lets all actions succeed until no operation is left, or an upgrade waits for the administrator.
func (s *storm) drain() {
	for range 200 {
		switch {
		case s.state.op != nil && s.state.op.Phase == phaseWait:
			return
		case s.state.op != nil && len(s.state.op.Pending) > 0:
			s.step(s.result(false))
		case s.state.op != nil || s.state.preflight != nil:
			s.now = s.now.Add(100 * time.Millisecond)
			s.step(Tick{})
		default:
			return
		}
	}
	s.t.Errorf("seed %d: an operation does not end: %+v", s.seed, s.state.op)
}
