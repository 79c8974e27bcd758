package server

import (
	"context"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
)

// counters are those for one database on one loop; only that loop touches them.
type counters struct {
	report.Counts
	users map[string]*usage // nil before the first login

	sequences bool // somebody has asked for currval or lastval
}

// countersOf is where the sessions of a database on this loop count.
func (w *worker) countersOf(database string) *counters {
	t := w.counters[database]
	if t == nil {
		t = &counters{}
		w.counters[database] = t
	}
	return t
}

// clock is when things happened to a session, in time since the server was made.
type clock struct {
	connected time.Duration
	asked     time.Duration // the request under way, or the last one, began
	leased    time.Duration // the request began with which it got its server
	waiting   *wait         // its place among those of its crowd that wait for a server; nil = it does not
	queued    time.Duration // so long the request under way has waited
}

// now reads the clock, cheaply: the monotonic one only.
func (s *Server) now() time.Duration { return time.Since(s.started) }

// now is the loop's clock: it is read once for all that happens at a time.
func (s *session) now() time.Duration { return s.worker.loop.Now().Sub(s.worker.srv.started) }

// at is the time of day of a moment; zero for 0.
func (s *Server) at(d time.Duration) time.Time {
	if d == 0 {
		return time.Time{}
	}
	return s.started.Add(d)
}

// ask begins with a request: what was waited for another does not count for it.
func (c *clock) ask(now time.Duration) { c.asked, c.queued = now, 0 }

// began counts a lease.
func (m *meters) began() {
	m.counters.Assignments++
	m.clock.leased = m.clock.asked
}

// measure counts a node's answer that ended with this status.
func (m *meters) measure(node cluster.NodeID, status wire.TxStatus, now time.Duration) {
	m.counters.Queries++
	m.counters.InQuery += now - m.clock.asked
	m.crowd.usage.observe(node, m.clock.queued, now-m.clock.asked)
	m.clock.ask(now) // what follows in the pipeline begins here
	if status == wire.TxIdle {
		m.counters.Transactions++
		m.counters.InTransaction += now - m.clock.leased
		m.clock.leased = now
	}
}

// period is how often averages are taken (PgBouncer's stats_period).
const period = time.Minute

// periods remembers what was counted at the ends of the last two periods.
type periods struct {
	mu           sync.Mutex // guards what follows
	before, last map[string]report.Counts
	length       time.Duration
}

// keepPeriods takes note of the counts once a period, until ctx ends.
func (s bookkeeper) keepPeriods(ctx context.Context) {
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			s.endPeriod(ctx)
		}
	}
}

func (s bookkeeper) endPeriod(ctx context.Context) {
	counts, err := s.counts(ctx)
	if err != nil {
		return // the server stops
	}
	p := &s.periods
	p.mu.Lock()
	defer p.mu.Unlock()
	p.before, p.last, p.length = p.last, counts, period
}

// of is what was counted for a database in the last whole period.
func (p *periods) of(database string) (report.Counts, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last[database].Since(p.before[database]), p.length
}

// meters are what it counts, and with whom.
type meters struct {
	counters *counters // of its database on its loop; never nil
	crowd    *crowd    // of those who log in, of its account or of the console; never nil
	clock    clock
}
