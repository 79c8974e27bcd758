package metrics

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/pgherd/pgherd/internal/report"
)

type latencies []*report.Latency

func (l latencies) Latencies(context.Context) ([]*report.Latency, error) { return l, nil }

// TestLatencies checks that latencies are native histograms that also have classic buckets, for
// scrapers that do not support native ones.
func TestLatencies(t *testing.T) {
	l := &report.Latency{Database: "shop", User: "ann", Node: 1}
	for _, d := range []time.Duration{0, time.Millisecond, 3 * time.Millisecond, 2 * time.Second, time.Hour} {
		l.Total.Observe(d)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(newLatencyCollector(latencies{l}))
	families, err := registry.Gather()
	if err != nil || len(families) != 3 || families[1].GetName() != "pgherd_request_seconds" {
		t.Fatalf("%v %v", families, err)
	}
	h := families[1].Metric[0].Histogram
	if h.GetSchema() != 3 || h.GetSampleCount() != 5 || h.GetSampleSum() != 3602.004 || len(h.PositiveSpan) == 0 {
		t.Errorf("%v", h)
	}
	for end, want := range map[float64]uint64{1.0 / 4096: 1, 1.0 / 256: 3, 1: 3, 4: 4, 64: 4} {
		found := false
		for _, b := range h.Bucket {
			if b.GetUpperBound() == end {
				found = b.GetCumulativeCount() == want
			}
		}
		if !found {
			t.Errorf("want %d observations up to %v s: %v", want, end, h.Bucket)
		}
	}
}
