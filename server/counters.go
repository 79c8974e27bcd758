package server

import (
	"context"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/wire"
)

// counters are those for one database on one loop; only that loop touches them.
type counters struct {
	report.Counts
	users map[string]*usage // nil before the first login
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

// beginRequest starts its clock: what was waited for another does not count for it.
func (u *turn) beginRequest() { u.session.clock.asked, u.queued = u.session.now(), 0 }

// began counts a lease.
func (s *session) began() {
	s.crowd.counters.Assignments++
	s.clock.leased = s.clock.asked
}

// measure counts an answer of the session's server that ended with this status.
func (u *turn) measure(status wire.TxStatus) {
	s, now := u.session, u.session.now()
	counters := s.crowd.counters
	counters.Queries++
	counters.InQuery += now - s.clock.asked
	s.crowd.usage.observe(s.server.Node(), u.queued, now-s.clock.asked)
	u.beginRequest() // what follows in the pipeline begins here
	if status == wire.TxIdle {
		counters.Transactions++
		counters.InTransaction += now - s.clock.leased
		s.clock.leased = now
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
