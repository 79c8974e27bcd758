package decide

import (
	"slices"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
)

// TestDetachedSurvivesARestart checks that a node that was detached by command stays out of service
// after pgherd restarts, although it streams. A node that was down for another reason returns
// automatically. ATTACH also survives a restart.
func TestDetachedSurvivesARestart(t *testing.T) {
	t.Parallel()
	b := &storedState{t: t, dir: t.TempDir(), now: epochStart}
	b.load()
	b.probeAllHealthy()
	b.step(Requested{Number: 1, Kind: RequestDetach, Node: 1})
	b.step(Probed{2, Report{Began: b.now, Outcome: Refused}})
	b.step(Probed{2, Report{Began: b.now, Outcome: Refused}})
	b.expectStatuses("before the restart", cluster.Up, cluster.Down, cluster.Down)

	b.load()
	if s := b.state.Snapshot(); s.Nodes[1].Status != cluster.Down || s.Nodes[1].Reason != reasonDetached {
		t.Errorf("before the first probe node 1 is %s (%s)", s.Nodes[1].Status, s.Nodes[1].Reason)
	}
	b.probeAllHealthy()
	b.expectStatuses("after the restart", cluster.Up, cluster.Down, cluster.Up)

	b.step(Requested{Number: 2, Kind: RequestAttach, Node: 1})
	b.expectStatuses("attached", cluster.Up, cluster.Up, cluster.Up)
	b.load()
	b.probeAllHealthy()
	b.expectStatuses("attached, after a restart", cluster.Up, cluster.Up, cluster.Up)
}

// storedState is a State whose records are saved in a real store.
type storedState struct {
	t     *testing.T
	dir   string
	now   time.Time
	store *statedir.Store
	state State
}

// load loads the state from the store, as pgherd does at startup.
func (b *storedState) load() {
	b.t.Helper()
	store, err := statedir.OpenStore(b.dir)
	if err != nil {
		b.t.Fatal(err)
	}
	c := DefaultConfig()
	c.Auto = false
	for i := range 3 {
		c.Nodes = append(c.Nodes, cluster.Node{ID: cluster.NodeID(i), Host: "h", Port: i, Access: cluster.AccessLocal})
	}
	b.store, b.state = store, NewState(c, store.Load(), b.now)
}

func (b *storedState) step(e Event) {
	b.t.Helper()
	b.now = b.now.Add(time.Millisecond)
	var actions []Action
	b.state, actions = Step(b.state, e, b.now)
	for _, a := range actions {
		if a.Kind == Save {
			if err := b.store.Save(*a.Record); err != nil {
				b.t.Fatal(err)
			}
		}
		if a.Kind == Reply && a.Err != nil {
			b.t.Fatal(a.Err)
		}
	}
}

func (b *storedState) probeAllHealthy() {
	b.t.Helper()
	for id := range cluster.NodeID(3) {
		r := Report{Began: b.now.Add(time.Millisecond), Outcome: Alive, SystemID: "7", Role: cluster.Primary}
		if id > 0 {
			r.Role, r.Receiver = cluster.Standby, linkStream(&b.state, id, 0)
		}
		b.step(Probed{id, r})
	}
}

func (b *storedState) expectStatuses(when string, statuses ...cluster.Status) {
	b.t.Helper()
	var got []cluster.Status
	for _, n := range b.state.Snapshot().Nodes {
		got = append(got, n.Status)
	}
	if !slices.Equal(got, statuses) {
		b.t.Errorf("%s: %v, want %v", when, got, statuses)
	}
}

// TestOnlyLaterMessagesProveLiveness checks that a message that a standby received during the first
// failed probe does not prove that the primary is alive. It may be the last one that the primary sent
// before it hung, so only later messages count.
func TestOnlyLaterMessagesProveLiveness(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		receivedAfter time.Duration // receivedAfter is measured from the start of the first failed probe.
		alive         bool
	}{{-time.Second, false}, {5 * time.Millisecond, false}, {2100 * time.Millisecond, true}} {
		b := &storedState{t: t, dir: t.TempDir(), now: epochStart}
		b.load()
		b.probeAllHealthy()
		s := &stepper{State: b.state.clone(), now: b.now.Add(4 * time.Second)}
		p, began := &s.nodes[0], b.now
		p.applyReport(Report{Began: began, Outcome: TimedOut}, began.Add(2*time.Second))
		s.nodes[1].Last.Began = began.Add(3 * time.Second)
		s.nodes[1].Last.Receiver.Age = 3*time.Second - c.receivedAfter
		s.nodes[2].Last.Receiver = Receiver{}
		if got := s.standbysStillReceive(p); got != c.alive {
			t.Errorf("message received %v after the probe began: alive is %v", c.receivedAfter, got)
		}
	}
}
