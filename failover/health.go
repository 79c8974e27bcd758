package failover

import (
	"sync"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// healthStats counts a monitor's health checks. A failed probe and its retries count as one check.
type healthStats struct {
	mu      sync.Mutex // mu guards the fields below.
	totals  report.Health
	began   time.Time // began is when the current check began.
	retries uint64    // retries counts the retries of the current check.
}

// recordProbe adds a probe to the statistics. A failed probe ends the check only after maxRetries
// retries.
func (h *healthStats) recordProbe(r decide.Report, now time.Time, maxRetries int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.began.IsZero() {
		h.began = r.Began
	}
	good := r.Outcome == decide.Alive || r.Outcome == decide.Rejected
	if !good && h.retries < uint64(maxRetries) {
		h.retries++
		return
	}
	h.finishCheck(good, now)
}

func (h *healthStats) finishCheck(good bool, now time.Time) {
	s, took := &h.totals, now.Sub(h.began)
	s.Total++
	if good {
		s.Success++
		s.LastSuccess = now
	} else {
		s.Fail++
		s.LastFail = now
	}
	s.Last = now
	s.Retries += h.retries
	s.MaxRetries = max(s.MaxRetries, h.retries)
	s.Sum += took
	if s.Total == 1 || took < s.Shortest {
		s.Shortest = took
	}
	s.Longest = max(s.Longest, took)
	h.began, h.retries = time.Time{}, 0
}

// Health returns a node's health check statistics. They are zero for a node that is not monitored yet.
func (e *Engine) Health(node cluster.NodeID) report.Health {
	m := e.monitor(node)
	if m == nil {
		return report.Health{}
	}
	h := &m.health
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.totals
}
