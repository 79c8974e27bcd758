package metrics

import (
	"context"
	"math"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/pgherd/pgherd/internal/histogram"
	"github.com/pgherd/pgherd/internal/report"
)

// Latencies is the source of the request latency histograms. It limits the number of names.
type Latencies interface {
	Latencies(ctx context.Context) ([]*report.Latency, error)
}

// latencyCollector exports request latencies as histograms.
type latencyCollector struct {
	source               Latencies
	queue, server, total *prometheus.Desc
}

func newLatencyCollector(source Latencies) *latencyCollector {
	t := &latencyCollector{source: source}
	for i, desc := range []**prometheus.Desc{&t.queue, &t.server, &t.total} {
		s := latencySeries()[i]
		*desc = s.desc()
	}
	return t
}

// latencySeries returns the series of a latencyCollector, in the order queue, server, total.
func latencySeries() []series {
	const labels = "database user node"
	return []series{
		{name: "pgherd_request_queue_seconds", labels: labels, help: "time that requests waited for a server connection"},
		{name: "pgherd_request_server_seconds", labels: labels, help: "time from the assignment of a server connection to " +
			"the end of the response"},
		{name: "pgherd_request_seconds", labels: labels, help: "total time of requests, including the wait for a server connection"},
	}
}

// Describe implements prometheus.Collector.
func (c *latencyCollector) Describe(out chan<- *prometheus.Desc) {
	out <- c.queue
	out <- c.server
	out <- c.total
}

// Collect implements prometheus.Collector.
func (c *latencyCollector) Collect(out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	all, err := c.source.Latencies(ctx)
	if err != nil {
		out <- prometheus.NewInvalidMetric(c.total, err)
		return
	}
	for _, l := range all {
		labels := []string{labelValue(l.Database), labelValue(l.User), strconv.Itoa(l.Node)}
		out <- newDualHistogram(c.queue, &l.Queue, labels)
		out <- newDualHistogram(c.server, &l.Server, labels)
		out <- newDualHistogram(c.total, &l.Total, labels)
	}
}

// dualHistogram is a native histogram that also has classic buckets.
type dualHistogram struct {
	prometheus.Metric
	classic []*dto.Bucket
}

func newDualHistogram(desc *prometheus.Desc, h *histogram.Histogram, labels []string) prometheus.Metric {
	native, err := prometheus.NewConstNativeHistogram(desc, h.Count, h.Sum.Seconds(), h.Native(), nil, 0, histogram.Schema, 0, time.Time{}, labels...)
	if err != nil {
		return prometheus.NewInvalidMetric(desc, err)
	}
	m := dualHistogram{Metric: native}
	for exponent := -12; exponent <= 6; exponent += 2 { // The buckets range from 0.2 ms to 64 s.
		end, n := math.Exp2(float64(exponent)), h.UpTo(exponent)
		m.classic = append(m.classic, &dto.Bucket{UpperBound: &end, CumulativeCount: &n})
	}
	return m
}

// Write implements prometheus.Metric.
func (h dualHistogram) Write(out *dto.Metric) error {
	if err := h.Metric.Write(out); err != nil {
		return err
	}
	out.Histogram.Bucket, out.Histogram.CreatedTimestamp = h.classic, nil
	return nil
}
