package cluster

import (
	"testing"
	"time"
)

// TestWriteThatChangesNothing checks that such a write counts as a commit only until a poll has followed it.
func TestWriteThatChangesNothing(t *testing.T) {
	t.Parallel()
	at := noon.Add(time.Minute)
	for name, c := range map[string]struct {
		stream     string
		quietSince time.Time
		polls      bool
	}{
		"a disconnected standby": {"", noon, true},
		"a standby that streams": {"streaming", noon, false},
		"a busy primary":         {"", at, false},
	} {
		topology := NewTopology(threeNodes[:2], noon)
		topology.Publish(&Snapshot{Epoch: 1, Nodes: []NodeState{{Role: Primary}, {Node: Node{ID: 1}, Role: Standby, ReplicationState: c.stream}}})
		topology.lastPrimary.Store(&Sample{Began: at, QuietSince: c.quietSince})
		topology.NoteCommit(at)
		written := at.Add(time.Millisecond)
		topology.NoteCommit(written)
		if polls := topology.timeOf(&topology.pollRequests.latest).Equal(written); polls != c.polls {
			t.Errorf("%s: polls: %v", name, polls)
		}
		if got := topology.LastOwnCommit(); !got.Equal(written) {
			t.Errorf("%s: before a poll, got %v", name, got)
		}
		topology.lastPrimary.Store(&Sample{Began: at.Add(time.Second), QuietSince: c.quietSince})
		if got := topology.LastOwnCommit(); !got.Equal(c.quietSince) {
			t.Errorf("%s: after a poll, got %v", name, got)
		}
	}
}
