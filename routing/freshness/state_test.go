package freshness

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestExample follows the example of the package comment. The scenarios of package routing test each rule.
func TestExample(t *testing.T) {
	start := time.Now()
	at := func(n time.Duration) time.Time { return start.Add(n * time.Second) }
	topology := cluster.NewTopology([]cluster.Node{{ID: 0}, {ID: 1}}, start)
	snap := topology.Current().Clone()
	snap.Epoch, snap.Primary = 1, 0
	topology.Publish(snap)
	s := New()
	poll := func(began time.Duration, lsn cluster.LSN) {
		topology.RecordSample(0, cluster.Sample{Began: at(began), Epoch: 1, LSN: lsn})
		s.Resolve(topology, 1)
	}
	want := func(token cluster.LSN, pendingSince time.Time) {
		t.Helper()
		if s.Token().LSN != token || !s.PendingSince().Equal(pendingSince) {
			t.Fatalf("got %v, pending since %v; want %v and %v", s.Token().LSN, s.PendingSince(), token, pendingSince)
		}
	}

	s.Observe(at(1), 1, true)
	want(0, at(1))
	s.ResolveWrite(cluster.Token{Epoch: 1, LSN: 0x500})
	s.StickTo(1)
	s.NoteStandbyReply(1, at(3), 1)
	want(0x500, time.Time{})
	s.Require(cluster.Token{}, at(4), 1)
	poll(3, 0x540)
	want(0x500, at(4))
	poll(6, 0x600)
	s.NoteStandbyReply(1, at(8), 1)
	want(0x600, time.Time{})
	s.Leave(at(9), 1)
	want(0x600, at(9))
	poll(10, 0x700)
	want(0x700, time.Time{})

	for end, survives := range map[cluster.LSN]bool{0x650: false, 0x700: true} {
		after, next := s, snap.Clone()
		next.Epoch, next.Primary, next.Switches = 2, 1, []cluster.Switch{{EndedEpoch: 1, LSN: end}}
		if got := after.EnterEpoch(next); got != survives {
			t.Errorf("after a failover at %v, EnterEpoch returned %v", end, got)
		}
	}
}
