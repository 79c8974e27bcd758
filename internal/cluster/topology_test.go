package cluster

import (
	"sync"
	"testing"
	"time"
)

var (
	noon       = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	threeNodes = []Node{{ID: 0, Name: "node0"}, {ID: 1, Name: "node1"}, {ID: 2, Name: "node2"}}
)

func TestInitialTopology(t *testing.T) {
	s := NewTopology(threeNodes, noon).Current()
	if s.Primary != NoNode || s.WritableNode() != NoNode || s.Epoch != 0 || len(s.Nodes) != 3 {
		t.Errorf("got %+v", s)
	}
	for _, n := range s.Nodes {
		if n.Status != Waiting || n.Role != RoleUnknown || !n.Since.Equal(noon) {
			t.Errorf("got %+v", n)
		}
	}
}

func TestWritable(t *testing.T) {
	for _, c := range []struct {
		s    Snapshot
		want NodeID
	}{{Snapshot{Primary: 1}, 1}, {Snapshot{Primary: NoNode}, NoNode}, {Snapshot{Primary: 1, Hold: HoldWrites}, NoNode}} {
		if got := c.s.WritableNode(); got != c.want {
			t.Errorf("%+v: node %d, want %d", c.s, got, c.want)
		}
	}
}

func TestCloneIsDeep(t *testing.T) {
	b := NewTopology(threeNodes, noon)
	before := b.Current()
	c := before.Clone()
	c.Nodes[0].Status, c.Switches = Down, append(c.Switches, Switch{})
	b.Publish(c)
	if before.Nodes[0].Status != Waiting || len(before.Switches) != 0 || b.Current().Nodes[0].Status != Down {
		t.Errorf("a clone shares its nodes: %+v", before)
	}
}

// TestTopologyWatchAndPublishRace runs publishers, late watchers and readers concurrently. It checks
// that each generation is assigned once, that no watcher sees the generation decrease, and that all
// watchers see the last one.
func TestTopologyWatchAndPublishRace(t *testing.T) {
	const publishers, watchers, each = 4, 4, 200
	b := NewTopology(threeNodes, noon)
	seen := make([]watcher, watchers)
	var group sync.WaitGroup
	for range publishers {
		group.Go(func() {
			for range each {
				b.Publish(b.Current().Clone())
				b.RecordSample(1, Sample{LSN: 1})
			}
		})
	}
	for i := range seen {
		group.Go(func() {
			b.Watch(func() { seen[i].observe(b) })
			seen[i].observe(b)
		})
	}
	group.Wait()
	if got := b.Current().Generation; got != publishers*each {
		t.Errorf("generation %d after %d publications", got, publishers*each)
	}
	for i := range seen {
		if seen[i].newest != publishers*each || seen[i].decreased {
			t.Errorf("watcher %d: %+v", i, &seen[i])
		}
	}
}

// watcher records the generations that it sees. It is called from several goroutines.
type watcher struct {
	mu        sync.Mutex
	newest    uint64
	decreased bool
}

func (w *watcher) observe(b *Topology) {
	w.mu.Lock()
	defer w.mu.Unlock()
	g := b.Current().Generation
	w.decreased = w.decreased || g < w.newest
	w.newest = g
}

// TestWatcherMayUseTopology checks that a watcher can call methods of the topology.
func TestWatcherMayUseTopology(t *testing.T) {
	b := NewTopology(threeNodes, noon)
	calls := 0
	b.Watch(func() {
		calls++
		if calls == 1 {
			b.Watch(func() { calls += 10 })
			b.RecordSample(0, Sample{LSN: 7})
		}
	})
	b.Publish(b.Current().Clone())
	if calls != 12 || b.Position(0).Load().LSN != 7 {
		t.Errorf("%d calls", calls)
	}
}

func TestPositions(t *testing.T) {
	b := NewTopology(threeNodes, noon)
	p := b.Position(2)
	if p.Load().LSN != 0 {
		t.Errorf("got %+v", p.Load())
	}
	b.RecordSample(2, Sample{Began: noon, Epoch: 1, LSN: 5})
	if p.Load().LSN != 5 || b.Position(1).Load().LSN != 0 {
		t.Errorf("got %+v", p.Load())
	}
	b.ForgetPosition(2, time.Now())
	if p.Load().LSN != 0 {
		t.Errorf("not forgotten: %+v", p.Load())
	}
}

// TestPollRequestsAreCoalesced checks that several poll requests cause one wakeup, with the time of the
// latest request.
func TestPollRequestsAreCoalesced(t *testing.T) {
	b := NewTopology(threeNodes, noon)
	if !b.LastPollRequest().IsZero() {
		t.Errorf("the last poll request is %v, want none", b.LastPollRequest())
	}
	for _, at := range []time.Duration{1, 2, 1} {
		b.RequestPoll(noon.Add(at))
	}
	<-b.PollerWakeups(1)
	select {
	case <-b.PollerWakeups(1):
		t.Error("woken twice")
	default:
	}
	if want := noon.Add(2); !b.LastPollRequest().Equal(want) {
		t.Errorf("the last poll request is %v, want %v", b.LastPollRequest(), want)
	}
}

func TestTranslateToken(t *testing.T) {
	s := Snapshot{Epoch: 4, Switches: []Switch{
		{EndedEpoch: 1, LSN: 100}, {EndedEpoch: 2, LSN: 150, Complete: true}, {EndedEpoch: 3, LSN: 200},
	}}
	for _, c := range []struct {
		t    Token
		want bool
	}{
		{Token{}, true},
		{Token{1, 100}, true},
		{Token{1, 101}, false}, // The token is beyond the end of its epoch.
		{Token{2, 101}, true},  // The token's epoch began after the first switch.
		{Token{2, 160}, true},  // A switchover loses nothing, whatever LSN was recorded for it.
		{Token{2, 201}, false}, // The token is lost at the next switch.
		{Token{3, 200}, true},
		{Token{3, 201}, false},
		{Token{4, 999}, true}, // The token is from the current epoch.
	} {
		got, ok := s.TranslateToken(c.t, false)
		if ok != c.want || ok && got != (Token{4, c.t.LSN}) {
			t.Errorf("%+v: %+v, %v", c.t, got, ok)
		}
	}
}

// TestAt checks that a snapshot reports a node that was added later as unused.
func TestAt(t *testing.T) {
	s := NewTopology(threeNodes, noon).Current()
	if got := s.At(2); got != &s.Nodes[2] {
		t.Errorf("got %+v", got)
	}
	for _, id := range []NodeID{NoNode, 3} {
		if got := s.At(id); got.ID != id || got.Status != Unused || got.Status.InService() {
			t.Errorf("node %d: %+v", id, got)
		}
	}
}

// TestTranslateTokenLossless checks that with synchronous replication a token beyond the switch point
// is still valid, because the WAL after that point was never acknowledged.
func TestTranslateTokenLossless(t *testing.T) {
	s := Snapshot{Epoch: 3, Switches: []Switch{{EndedEpoch: 1, LSN: 100, Lossless: true}, {EndedEpoch: 2, LSN: 150}}}
	for _, c := range []struct {
		t      Token
		waited bool
		want   Token
		ok     bool
	}{
		{Token{1, 90}, true, Token{3, 90}, true},
		{Token{1, 200}, true, Token{3, 100}, true},
		{Token{1, 200}, false, Token{1, 200}, false},
		{Token{2, 200}, true, Token{2, 200}, false},
	} {
		if got, ok := s.TranslateToken(c.t, c.waited); got != c.want || ok != c.ok {
			t.Errorf("%+v, waited %v: %+v, %v", c.t, c.waited, got, ok)
		}
	}
}

// TestUrgentPollRequest checks that a waiting statement wakes only the primary's poller, and only once.
func TestUrgentPollRequest(t *testing.T) {
	b := NewTopology(threeNodes, noon)
	s := b.Current().Clone()
	s.Primary = 1
	b.Publish(s)
	for _, want := range []int{1, 0} {
		b.RequestPollNow(noon.Add(5))
		if others, primary := len(b.PollerWakeups(0))+len(b.PollerWakeups(2)), len(b.PollerWakeups(1)); others != 0 || primary != want {
			t.Fatalf("the primary's poller has %d wakeups and the others have %d, want %d and 0", primary, others, want)
		}
		if want > 0 {
			<-b.PollerWakeups(1)
		}
	}
	b.RequestPoll(noon.Add(9))
	if !b.LastUrgentPollRequest().Equal(noon.Add(5)) || !b.LastPollRequest().Equal(noon.Add(9)) {
		t.Errorf("the last requests are %v and %v", b.LastUrgentPollRequest(), b.LastPollRequest())
	}
}
