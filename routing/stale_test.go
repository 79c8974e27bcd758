package routing

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// simulation models a cluster whose true WAL positions are known, and one session with the newest data
// that it has seen.
type simulation struct {
	*rand.Rand
	t            *testing.T
	topology     *cluster.Topology
	now          time.Time
	walEnd       cluster.LSN // walEnd is the end of the primary's WAL.
	replay       map[cluster.NodeID]cluster.LSN
	session      Session
	policy       Policy
	readMostly   bool        // readMostly makes the session write rarely and use no hints.
	seen         cluster.LSN // seen is the highest LSN that the session has written or read.
	lastWriteAt  time.Time
	lastWriteLSN cluster.LSN // lastWriteLSN is the LSN of the newest write acknowledged to any session.
}

// TestNeverStale checks, over random histories with switchovers, that no read goes to a standby that is
// behind the session's token or behind what the session has seen.
func TestNeverStale(t *testing.T) {
	first := pgtest.Seed(t)
	for i := range uint64(300) {
		seed := first + i
		c := config.ConsistencySession
		if seed%3 == 0 {
			c = config.ConsistencyGlobal
		}
		nodes := []cluster.Node{{ID: 0, Weight: 1}, {ID: 1, Weight: 1}, {ID: 2, Weight: 1}}
		w := &simulation{Rand: rand.New(rand.NewPCG(seed, 7)), t: t, topology: cluster.NewTopology(nodes, start), now: start,
			walEnd: 1000, replay: map[cluster.NodeID]cluster.LSN{}, session: NewSession(c), readMostly: seed%4 < 2,
			policy: Policy{StatementLevel: seed%2 == 0, PrimaryByWeight: seed%5 == 0, Delay: DelayLimit{Bytes: cluster.LSN(seed % 5 * 40), PreferLowest: seed%7 == 0}}}
		publish(w.topology, 1, 0)
		for range 400 {
			w.now = w.now.Add(time.Duration(1+w.IntN(5)) * time.Millisecond)
			w.randomStep()
		}
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

func (w *simulation) randomStep() {
	snap := w.topology.Current()
	switch n := w.IntN(100); {
	case n < 15: // Another session writes.
		w.walEnd += cluster.LSN(1 + w.IntN(50))
		w.lastWriteAt, w.lastWriteLSN = w.now, w.walEnd
	case n < 40: // A node replays WAL.
		id := cluster.NodeID(w.IntN(3))
		w.replay[id] += cluster.LSN(w.IntN(int(w.walEnd-min(w.replay[id], w.walEnd)) + 1))
	case n < 60: // pgherd polls a node's position.
		id := cluster.NodeID(w.IntN(3))
		lsn := w.replay[id]
		if id == snap.Primary {
			lsn = w.walEnd
		}
		w.topology.RecordSample(id, cluster.Sample{Began: w.now.Add(-time.Microsecond), Epoch: snap.Epoch, LSN: lsn})
	case n < 70 && !w.readMostly, n < 61:
		w.write(snap)
	case n < 71 && !w.readMostly, n < 62:
		w.switchOver(snap)
	default:
		w.read(snap)
	}
}

func (w *simulation) write(snap *cluster.Snapshot) {
	if r := Decide(Input{Need: Write, Topology: w.topology, Now: w.now}, &w.session); r.Node != snap.Primary {
		w.t.Errorf("a write goes to node %d", r.Node)
	}
	w.walEnd += 10
	w.seen = max(w.seen, w.walEnd)
	w.lastWriteAt, w.lastWriteLSN = w.now, w.walEnd
	w.session.Freshness.Observe(w.now, snap.Epoch, true)
}

func (w *simulation) read(snap *cluster.Snapshot) {
	in := Input{Need: Read, Topology: w.topology, Now: w.now, LastWrite: w.lastWriteAt, Roll: w.Uint32(), Policy: w.policy}
	if !w.readMostly && w.IntN(4) == 0 {
		in.Hint, _ = ParsePreference([...]string{"primary", "standby", "node=0", "node=1", "node=2"}[w.IntN(5)], 3)
	}
	if w.IntN(4) == 0 {
		in.Standings = &Standings{Round: uint8(w.IntN(2)), Nodes: []Standing{{Shed: w.Float64()}, {Shed: w.Float64()}, {Shed: w.Float64()}}}
		in.Rank, in.BetweenTransactions, in.Queued = w.Uint32(), true, time.Duration(w.IntN(4)/3)
		in.Load, in.Standings.Congested = new(Load), true
		for i := range in.Standings.Nodes {
			in.Load[i].Store(w.Int32N(4))
			in.Standings.Nodes[i].Friction = time.Millisecond
		}
		in.Trial, _ = ParsePreference([...]string{"", "", "node=0", "node=1", "node=2"}[w.IntN(5)], 3)
	}
	r := Decide(in, &w.session)
	switch {
	case r.Reason == WritesLost:
		w.session.Freshness.ResetAfterLoss(snap.Epoch)
		w.seen = 0
	case r.Node == snap.Primary:
		w.seen = max(w.seen, w.walEnd)
		w.session.Freshness.Observe(w.now, snap.Epoch, false)
	case r.Node == cluster.NoNode:
		w.t.Errorf("a read waits: %s", r.Reason)
	default:
		w.check(r.Node)
		w.session.Freshness.NoteStandbyReply(r.Node, w.now, snap.Epoch)
	}
}

func (w *simulation) check(node cluster.NodeID) {
	sample := w.topology.Position(node).Load()
	if sample.LSN < w.session.Freshness.Token().LSN {
		w.t.Errorf("node %d at %s serves token %s", node, sample.LSN, w.session.Freshness.Token().LSN)
	}
	if w.replay[node] < w.seen {
		w.t.Errorf("node %d at %s serves a session that has seen %s", node, w.replay[node], w.seen)
	}
	if w.session.Consistency == config.ConsistencyGlobal && w.replay[node] < w.lastWriteLSN {
		w.t.Errorf("node %d at %s is behind the write at %s", node, w.replay[node], w.lastWriteLSN)
	}
	w.seen = max(w.seen, w.replay[node])
}

// switchOver promotes a standby that has replayed all WAL.
func (w *simulation) switchOver(snap *cluster.Snapshot) {
	next := (snap.Primary + 1) % 3
	w.replay[next] = w.walEnd
	w.replay[snap.Primary] = w.walEnd
	s := snap.Clone()
	s.Switches = append(s.Switches, cluster.Switch{EndedEpoch: snap.Epoch, LSN: w.walEnd, Complete: true})
	w.topology.Publish(s)
	publish(w.topology, snap.Epoch+1, next)
}
