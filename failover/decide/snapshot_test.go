package decide

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestSnapshotShowsDetached checks that a snapshot distinguishes a detached node from a failed one.
func TestSnapshotShowsDetached(t *testing.T) {
	t.Parallel()
	c := DefaultConfig([]cluster.Node{{ID: 0}, {ID: 1}}...)
	s := NewState(c, cluster.Record{Epoch: 1, Detached: []cluster.NodeID{1}}, time.Unix(1000, 0))
	nodes := s.Snapshot().Nodes
	if nodes[0].Detached || !nodes[1].Detached || nodes[1].Status != cluster.Down {
		t.Errorf("%+v", nodes)
	}
}

// TestSnapshotClearsReplicationState checks that a snapshot shows no replication state for the standbys
// of a primary that is out of service.
func TestSnapshotClearsReplicationState(t *testing.T) {
	t.Parallel()
	c := DefaultConfig([]cluster.Node{{ID: 0, Name: "n0"}, {ID: 1, Name: "n1"}}...)
	s := NewState(c, cluster.Record{Epoch: 1}, time.Unix(1000, 0))
	s.nodes[1].Last = Report{Outcome: Alive, Role: cluster.Standby, Receiver: linkStream(&s, 1, 0)}
	s.nodes.resolveLinks()
	for status, want := range map[cluster.Status]string{cluster.Up: "streaming", cluster.Quarantine: "", cluster.Down: ""} {
		s.nodes[0].Status = status
		if n := s.Snapshot().Nodes[1]; n.ReplicationState != want || (n.SyncState == "") != (want == "") {
			t.Errorf("with a primary that is %s: %q %q", status, n.ReplicationState, n.SyncState)
		}
	}
}

// TestPresumedChangeIsNotLossless checks that the console reports only a proven change as lossless.
func TestPresumedChangeIsNotLossless(t *testing.T) {
	t.Parallel()
	for _, w := range []cluster.Switch{{Complete: true}, {Lossless: true}} {
		if !finishedChange(w).Complete {
			t.Errorf("%+v is not reported as lossless", w)
		}
		w.Presumed = true
		if finishedChange(w).Complete {
			t.Errorf("%+v is reported as lossless", w)
		}
	}
}
