package decide

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// runActionsInAnyOrder performs some of the pending actions, and delivers some of the results.
func (w *world) runActionsInAnyOrder() {
	for w.random.IntN(3) > 0 && !w.crashed {
		switch count := len(w.pending) + len(w.finished); {
		case count == 0:
			return
		case w.random.IntN(count) < len(w.pending):
			i := w.random.IntN(len(w.pending))
			a := w.pending[i]
			w.pending = slices.Delete(w.pending, i, i+1)
			found, err := w.perform(a)
			w.finished = append(w.finished, Done{Op: a.Op, Kind: a.Kind, Node: a.Node, Err: err, Result: found})
		default:
			i := w.random.IntN(len(w.finished))
			e := w.finished[i]
			w.finished = slices.Delete(w.finished, i, i+1)
			w.step(e)
		}
	}
}

// TestModelInAnyOrder lets the primary fail and return at random times, and switchovers be canceled, while actions
// finish in any order. In addition to the checks of TestModel, every standby in service must stream in the end.
func TestModelInAnyOrder(t *testing.T) {
	t.Parallel()
	first := pgtest.Seed(t)
	for seed := first; seed != first+uint64(pgtest.Rounds(300, 10000)) && !t.Failed(); seed++ {
		random := rand.New(rand.NewPCG(seed, 0))
		access := []cluster.Access{cluster.AccessLocal, cluster.AccessNone}[random.IntN(2)]
		w := newWorld(t, fmt.Sprint("seed ", seed), 2+random.IntN(2), random.IntN(2), access)
		if w.acks > 0 && random.IntN(2) == 0 {
			w.manageSync()
		}
		w.rounds(5)
		w.random = random
		for range 2 {
			w.disturb()
		}
		w.settle()
	}
}

func (w *world) rounds(count int) {
	for range count {
		w.round()
	}
}

// disturb makes the primary unreachable for a while, or begins a switchover and cancels it.
func (w *world) disturb() {
	if w.random.IntN(4) == 0 {
		w.requestPromotion(false)
		w.rounds(w.random.IntN(6))
		w.step(Canceled{w.request})
	} else if p := w.state.Snapshot().WritableNode(); p != cluster.NoNode {
		w.nodes[p].running = false
		w.rounds(w.random.IntN(8))
		w.nodes[p].running = true
	}
	w.rounds(w.random.IntN(25))
}

func (w *world) settle() {
	for range maxSettleRounds {
		for _, n := range w.nodes {
			if len(w.pending)+len(w.finished) == 0 && w.state.op == nil {
				n.start()
			}
		}
		w.round()
		idle := slices.ContainsFunc(w.state.Snapshot().Nodes, func(n cluster.NodeState) bool {
			return n.Status == cluster.Up && n.Role == cluster.Standby && !w.streams(n.ID)
		})
		if w.failed || (w.isHealthy() && !idle && len(w.pending)+len(w.finished) == 0) {
			return
		}
	}
	w.fail("the cluster does not stabilize: %s, operation %+v", describeSnapshot(w.state.Snapshot()), w.state.op)
}
