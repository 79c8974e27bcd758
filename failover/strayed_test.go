package failover

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A pgherd that is started anew while the primary is dead knows which node has log that was
// left behind, and does not let it take over.
func TestStrayedIsRemembered(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	c := Config{Nodes: []cluster.Node{{ID: 0}, {ID: 1}}, Auto: true}
	says := func(s State, node cluster.NodeID, r Report) (State, []Action) {
		now = now.Add(time.Second)
		r.Began, r.SystemID = now, "1"
		return Step(s, Probed{node, r}, now)
	}
	before := NewState(c, cluster.Record{SystemIdentifier: "1", Epoch: 2, Primary: 1, Switches: []cluster.Switch{{Ended: 1, LSN: 0x500}}}, now)
	before, _ = says(before, 1, Report{Outcome: Alive, Role: cluster.Primary, Timeline: 2, Received: 0x600, Replayed: 0x600})
	_, out := says(before, 0, Report{Outcome: Alive, Role: cluster.Standby, Timeline: 1, Receives: true, Received: 0x580, Replayed: 0x580})
	var saved *cluster.Record
	for _, a := range out {
		if a.Kind == Save {
			saved = a.Record
		}
	}
	if saved == nil {
		t.Fatalf("nothing was saved, but %v", out)
	}
	s := NewState(c, *saved, now)
	for range 30 {
		s, _ = says(s, 1, Report{Outcome: Refused})
		if s, out = says(s, 0, Report{Outcome: Alive, Role: cluster.Standby, Timeline: 1, Received: 0x580, Replayed: 0x580}); s.Op != nil {
			t.Fatalf("node 0 takes over: %v", out)
		}
	}
	if n := s.Nodes[0]; n.Status != cluster.Down || s.Snapshot().Writable() != cluster.NoNode {
		t.Errorf("got %s", describe(s.Snapshot()))
	}
}
