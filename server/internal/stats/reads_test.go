package stats

import (
	"slices"
	"testing"

	"github.com/pgherd/pgherd/routing"
)

func TestReadsKeepTrials(t *testing.T) {
	var r Reads
	trial, hidden := routing.Timing{Node: 2, Session: 1}, routing.Timing{Node: 2, Outcome: routing.Failed}
	r.Record(trial, SampleAlways)
	for range 100 * sampledReads {
		r.Record(routing.Timing{Node: 2}, SampleRandomly)
		r.Record(hidden, SampleNever)
	}
	n := r[2]
	if len(n.Sample) != sampledReads+1 || !slices.Contains(n.Sample, trial) || slices.Contains(n.Sample, hidden) {
		t.Errorf("sample: %v", n.Sample)
	}
	if n.Times.Count != 200*sampledReads+1 || n.Errors != 100*sampledReads {
		t.Errorf("%d reads, %d errors", n.Times.Count, n.Errors)
	}
}

func TestHeavyReads(t *testing.T) {
	var h HeavyReads
	h.Record("shop", "export", true)
	for i := range lightRuns + 2 {
		if h.Has("shop", "export") != (i < lightRuns) || h.Has("other", "export") {
			t.Errorf("wrong after %d light executions", i)
		}
		h.Record("shop", "export", false)
	}
}
