package cluster

import (
	"testing"
	"time"
)

// TestPollHistory polls a primary whose position is the time in milliseconds.
func TestPollHistory(t *testing.T) {
	const last = 100_000
	var topology Topology
	for ms := int64(1); ms <= last; ms++ {
		topology.history.add(&Sample{Epoch: 1, Began: time.UnixMilli(ms), LSN: LSN(ms), Flushed: Mark{Began: time.UnixMilli(ms - 1), LSN: LSN(ms - 1)}})
	}
	if n := len(topology.history.epochs[1]); n > 40 {
		t.Errorf("%d marks remain", n)
	}
	for ms := range int64(last) {
		got, ok := topology.LowestCovering(1, time.UnixMilli(ms))
		if !ok || got.LSN <= LSN(ms) || got.LSN > LSN(ms+last)/2+1 {
			t.Fatalf("a write at %d ms is covered by %d (%t), want a poll in the first half of the time since", ms, got.LSN, ok)
		}
	}
	if _, ok := topology.LowestCovering(1, time.UnixMilli(last)); ok {
		t.Error("a poll covers a write that did not precede it")
	}
}
