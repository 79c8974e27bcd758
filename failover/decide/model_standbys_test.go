package decide

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// withRandomWorlds runs a test in many worlds with three or four nodes, of which node 1 is an ordinary standby.
func withRandomWorlds(t *testing.T, test func(w *world, random *rand.Rand)) {
	t.Parallel()
	first := pgtest.Seed(t)
	for seed := first; seed != first+uint64(pgtest.Rounds(100, 1000)) && !t.Failed(); seed++ {
		random := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(t, fmt.Sprint("seed ", seed), 3+random.IntN(2), random.IntN(2), cluster.AccessLocal)
		w.config.Priorities = slices.Repeat([]int{1}, len(w.nodes))
		for i, n := range w.nodes[2:] {
			w.config.Priorities[2+i], n.delay = random.IntN(2), time.Duration(random.IntN(2))*time.Hour
		}
		w.config.Auto = random.IntN(2) == 0
		w.restart()
		test(w, random)
	}
}

// replacePrimary promotes node 1 after a crash, unless that happens automatically. It returns the new primary, or nil.
func (w *world) replacePrimary() *modelNode {
	w.nodes[0].running = false
	w.rounds(10)
	if !w.config.Auto {
		w.requestPromotion(false)
	}
	w.rounds(30)
	if p := w.state.Snapshot().WritableNode(); p > 0 {
		return w.nodes[p]
	}
	return nil
}

// TestCommitsOfAnyStandbyAreKept lets standbys with priority 0, a delay or no service have the most WAL at a crash. All
// answer, so a fetch can always help: the failover must neither be refused nor lose a commit.
func TestCommitsOfAnyStandbyAreKept(t *testing.T) {
	withRandomWorlds(t, func(w *world, random *rand.Rand) {
		if random.IntN(2) == 0 {
			w.config.MaximumLag = 1
		}
		w.restart()
		w.rounds(5)
		if detached := cluster.NodeID(random.IntN(len(w.nodes))); detached > 1 {
			w.step(Requested{Kind: RequestDetach, Node: detached})
		}
		w.rounds(5)
		for _, i := range random.Perm(len(w.nodes) - 1)[1:] {
			w.nodes[1+i].stalled = true
			w.rounds(random.IntN(12))
		}
		w.replicate(false)
		most := slices.MaxFunc(w.nodes[1:], func(a, b *modelNode) int { return len(a.wal) - len(b.wal) }).wal
		if random.IntN(2) == 0 {
			w.random = random
		}
		switch p := w.replacePrimary(); {
		case p == nil:
			w.fail("the failover is refused: %s", describeSnapshot(w.state.Snapshot()))
		case !slices.Contains(p.wal, most[len(most)-1]):
			w.fail("record %d is lost, although a standby that answers had it", most[len(most)-1])
		}
	})
}

// TestRetainedWALAwaitsStandby keeps node 2 from following a new primary for a while. It must then catch up, and no node
// may keep cluster.RetentionSlot.
func TestRetainedWALAwaitsStandby(t *testing.T) {
	withRandomWorlds(t, func(w *world, random *rand.Rand) {
		late, absence := w.nodes[2], []string{"off", "restarted with a delay", "detached", "none"}[random.IntN(4)]
		w.name, w.acks = w.name+", absence: "+absence, 0
		w.useSlots()
		w.rounds(5)
		switch absence {
		case "off":
			late.running = false
		case "restarted with a delay":
			late.delay, late.backlog = time.Hour, 1
		case "detached":
			w.step(Requested{Kind: RequestDetach, Node: 2})
		}
		w.rounds(3) // Node 1 passes node 2, which could otherwise diverge.
		w.roundsWithCheckpoints(random.IntN(3))
		if random.IntN(2) == 0 {
			w.requestPromotion(false)
		} else if w.replacePrimary() == nil {
			w.fail("the failover is refused")
		}
		w.roundsWithCheckpoints(1)
		restarts := random.IntN(2) == 0
		if restarts {
			w.restart()
		}
		w.roundsWithCheckpoints(2)
		late.running, late.backlog = true, 0
		for range 3 {
			w.rounds(40)
			w.attach()
		}
		if p := w.state.Snapshot().WritableNode(); p < 1 || (p != 2 && (late.follows != p || !w.streams(2))) {
			w.fail("node 2 is stranded: %s", describeSnapshot(w.state.Snapshot()))
		}
		knowsAllNodes := w.nodes[0].running || !restarts
		for i, n := range w.nodes {
			if _, has := n.slots[cluster.RetentionSlot]; has && n.running && knowsAllNodes {
				w.fail("node %d still retains WAL: %s", i, describeSnapshot(w.state.Snapshot()))
			}
		}
	})
}

// TestDroppedRetentionSlotStaysDropped lets an administrator drop the primary's slot just before its next update.
func TestDroppedRetentionSlotStaysDropped(t *testing.T) {
	withRandomWorlds(t, func(w *world, _ *rand.Rand) {
		w.acks = 0
		w.useSlots()
		w.rounds(5)
		w.nodes[2].running = false
		w.rounds(3)
		w.requestPromotion(false)
		w.roundsWithCheckpoints(3)
		primary := w.nodes[w.state.Snapshot().WritableNode()]
		if _, has := primary.slots[cluster.RetentionSlot]; !has {
			w.fail("the primary retains no WAL: %s", describeSnapshot(w.state.Snapshot()))
		}
		delete(primary.slots, cluster.RetentionSlot)
		w.now = w.now.Add(retentionInterval)
		w.step(Tick{})
		w.runActions()
		w.rounds(40)
		for i, n := range w.nodes {
			if _, has := n.slots[cluster.RetentionSlot]; has && n.running {
				w.fail("node %d still retains WAL", i)
			}
		}
	})
}

func (w *world) roundsWithCheckpoints(count int) {
	for range count {
		w.rounds(10)
		w.checkpoint()
	}
}
