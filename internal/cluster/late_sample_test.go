package cluster

import (
	"testing"
	"time"
)

// TestLateSampleOfPromotedStandby records a standby's poll that has ended just after its promotion. Taken for a poll of the
// old primary, it would prove that the writes which the standby lacks have survived.
func TestLateSampleOfPromotedStandby(t *testing.T) {
	nodes := []NodeState{{Node: Node{ID: 0}}, {Node: Node{ID: 1}}}
	topology, written := NewTopology([]Node{{ID: 0}, {ID: 1}}, time.Now()), time.Now()
	topology.Publish(&Snapshot{Epoch: 1, Primary: 0, Nodes: nodes})
	topology.RecordSample(0, Sample{Began: written.Add(time.Millisecond), Epoch: 1, LSN: 200})
	topology.Publish(&Snapshot{Epoch: 2, Primary: 1, Nodes: nodes})
	topology.RecordSample(1, Sample{Began: written.Add(time.Second), Epoch: 1, LSN: 100})
	if got, _ := topology.LowestCovering(1, written); got.LSN != 200 || topology.FinalPrimarySample(1).LSN != 200 {
		t.Errorf("the write has the position %s, and the old primary has ended at %s", got.LSN, topology.FinalPrimarySample(1).LSN)
	}
}
