package cluster

import (
	"testing"
	"time"
)

// TestUpgradeSeparatesPositions checks that no position of the old cluster applies to the new one.
func TestUpgradeSeparatesPositions(t *testing.T) {
	t.Parallel()
	s := &Snapshot{Epoch: 3, Switches: []Switch{
		{EndedEpoch: 1, LSN: 100, Timeline: 1, Cause: Cause{Kind: "failover"}},
		{EndedEpoch: 2, LSN: 900, Complete: true, UpgradedFrom: "7", Cause: Cause{Kind: "upgrade"}},
	}}
	for token, want := range map[Token]LSN{{Epoch: 1, LSN: 50}: 0, {Epoch: 2, LSN: 900}: 0, {Epoch: 3, LSN: 40}: 40} {
		if got, ok := s.TranslateToken(token, false); !ok || got != (Token{Epoch: 3, LSN: want}) {
			t.Errorf("%v became %v, %v", token, got, ok)
		}
	}
	if _, ok := s.TranslateToken(Token{Epoch: 1, LSN: 200}, false); ok {
		t.Error("the upgrade hides the loss in an earlier failover")
	}
	if w, found := FindAbandoningSwitch(s.Switches, 1, 500); found {
		t.Errorf("a failover of the old cluster counts for the new one's timeline: %+v", w)
	}
}

// TestFinalSampleNeedsLease checks that a member without a lease does not take the old cluster's end for the
// primary's position, because the other members may have resumed writes.
func TestFinalSampleNeedsLease(t *testing.T) {
	t.Parallel()
	b := NewTopology([]Node{{}}, time.Now())
	b.Publish(&Snapshot{Epoch: 1, Primary: NoNode, Upgrading: true, FinalWAL: FinalWAL{Timeline: 1, LSN: 900}})
	b.RecordFinalSample()
	first := b.LastPrimarySample()
	if first.Epoch != 1 || first.LSN != 900 {
		t.Fatalf("got %+v", first)
	}
	b.HidePrimary("no lease")
	b.RecordFinalSample()
	if b.LastPrimarySample() != first {
		t.Error("a sample was recorded without a lease")
	}
}
