package stats

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/histogram"
	"github.com/pgherd/pgherd/internal/report"
)

const (
	historyInterval = 10 * time.Second
	historyLength   = time.Hour
)

// history holds the samples of the last hour, one for each historyInterval.
type history struct {
	mu      sync.Mutex // mu guards samples.
	samples []report.Interval
}

func (h *history) add(m report.Interval) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.samples) >= int(historyLength/historyInterval) {
		h.samples = slices.Delete(h.samples, 0, 1)
	}
	h.samples = append(h.samples, m)
}

// History returns the samples of the last hour, oldest first.
func (coll *Collector) History() []report.Interval {
	coll.history.mu.Lock()
	defer coll.history.mu.Unlock()
	return slices.Clone(coll.history.samples)
}

// totals holds the cumulative counters at one time. A sample is the difference between two totals.
type totals struct {
	at                       time.Time
	transactions, errors     uint64
	clients, active, waiting int                      // clients, active and waiting count the clients at that time.
	nodes                    [cluster.MaxNodes]uint64 // nodes counts the requests that each node has answered.
	reads                    [cluster.MaxNodes]uint64 // reads counts the reads that were sent to each node.
	all                      histogram.Histogram
}

// RecordHistory records a sample every historyInterval, until ctx ends. It contacts no node, so it
// continues during an outage.
func (coll *Collector) RecordHistory(ctx context.Context, topology *cluster.Topology, pools func() []report.Pool) {
	ticker := time.NewTicker(historyInterval)
	defer ticker.Stop()
	before, err := coll.collectTotals(ctx)
	wasPrimary := topology.Current().Primary
	for err == nil {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		var now *totals
		if now, err = coll.collectTotals(ctx); err == nil {
			primary := topology.Current().Primary
			m := sampleBetween(before, now, wasPrimary, primary)
			m.ReadsBefore = slices.Clone(before.reads[:len(topology.Current().Nodes)])
			addGauges(&m, topology, pools())
			coll.history.add(m)
			before, wasPrimary = now, primary
		}
	}
}

func (coll *Collector) collectTotals(ctx context.Context) (*totals, error) {
	x := &totals{at: time.Now()}
	for node := range x.reads {
		x.reads[node] = coll.selects[node].Load()
	}
	err := coll.readLoops(ctx, func(w *Loop) {
		for _, c := range w.groups {
			x.clients += c.clients
			x.active += c.active
			x.waiting += c.waiting.len
		}
		for _, n := range w.errorCounts {
			x.errors += n
		}
		x.transactions += w.forgotten.Transactions
		for _, t := range w.counters {
			x.transactions += t.Transactions
		}
		x.addLatencies(&w.retired)
		for _, u := range w.latencies {
			x.addLatencies(u)
		}
	})
	if err != nil {
		return nil, err
	}
	return x, nil
}

func (t *totals) addLatencies(u *userLatencies) {
	for node, l := range u {
		if l != nil {
			t.nodes[node] += l.total.Count
			t.all.Add(&l.total)
		}
	}
}

// sampleBetween returns the rates of an interval. It counts a node as a primary if it was one at either end.
func sampleBetween(before, now *totals, primaries ...cluster.NodeID) report.Interval {
	all := now.all.Since(&before.all)
	m := report.Interval{At: now.at, Length: now.at.Sub(before.at), Transactions: now.transactions - before.transactions,
		Errors: now.errors - before.errors, Waiting: now.waiting, Clients: now.clients, Active: now.active,
		Median: all.Quantile(0.5), P99: all.Quantile(0.99)}
	for node, n := range now.nodes {
		answered, reads := n-before.nodes[node], now.reads[node]-before.reads[node]
		m.Reads += reads
		if slices.Contains(primaries, cluster.NodeID(node)) {
			m.Primary += answered
		} else {
			m.Standby += answered
			m.StandbyReads += reads
		}
	}
	return m
}

// addGauges adds the current pool saturation and replication lag to a sample.
func addGauges(m *report.Interval, topology *cluster.Topology, pools []report.Pool) {
	for _, p := range pools {
		m.Saturation = max(m.Saturation, p.Saturation())
	}
	snap := topology.Current()
	m.HasPrimary = snap.Primary != cluster.NoNode
	for _, n := range snap.Nodes {
		if bytes, lag, known := topology.Lag(snap.Primary, n.ID); known && n.Status.InService() {
			m.LagBytes, m.Lag, m.LagKnown = max(m.LagBytes, bytes), max(m.Lag, lag), true
		}
	}
}
