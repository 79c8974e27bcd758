package stats

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// countersOf returns this loop's counters for a database, and creates them if necessary.
func (l *Loop) countersOf(database string) *report.Counts {
	t := l.counters[database]
	if t == nil {
		t = &report.Counts{}
		l.counters[database] = t
	}
	return t
}

// sumCounts adds up the counters of all event loops, by database. The name "" stands for the databases
// that were forgotten.
func (coll *Collector) sumCounts(ctx context.Context) (map[string]report.Counts, error) {
	sum := map[string]report.Counts{}
	var forgotten report.Counts
	err := coll.readLoops(ctx, func(w *Loop) {
		forgotten.Add(w.forgotten)
		for database, t := range w.counters {
			c := sum[database]
			c.Add(*t)
			sum[database] = c
		}
	})
	if err != nil {
		return nil, err // An event loop may still be adding to sum.
	}
	delete(sum, "") // This entry counts the clients that have not logged in.
	if forgotten != (report.Counts{}) {
		sum[""] = forgotten
	}
	return sum, nil
}

// Traffic returns the counters of each database that has had clients. An entry without a name adds up
// those that were forgotten.
func (coll *Collector) Traffic(ctx context.Context) ([]report.Traffic, error) {
	sum, err := coll.sumCounts(ctx)
	if err != nil {
		return nil, err
	}
	var all []report.Traffic
	for database, total := range sum {
		t := report.Traffic{Database: database, Total: total}
		t.Period, t.Length = coll.periods.lastPeriod(database)
		all = append(all, t)
	}
	slices.SortFunc(all, func(a, b report.Traffic) int { return strings.Compare(a.Database, b.Database) })
	return all, nil
}

// statsPeriod is the interval over which averages are computed (PgBouncer's stats_period).
const statsPeriod = time.Minute

// periodCounts holds the counters as they were at the end of the last two periods.
type periodCounts struct {
	mu             sync.Mutex // mu guards the following fields.
	previous, last map[string]report.Counts
	length         time.Duration
}

// RunPeriods records the counters once per statsPeriod, until ctx ends.
func (coll *Collector) RunPeriods(ctx context.Context) {
	for range sleep.Every(ctx, statsPeriod) {
		coll.endPeriod(ctx)
	}
}

func (coll *Collector) endPeriod(ctx context.Context) {
	coll.forgetMu.Lock()
	defer coll.forgetMu.Unlock()
	counts, err := coll.sumCounts(ctx)
	if err != nil {
		return // The server is stopping.
	}
	delete(counts, "") // These counts belong to earlier periods.
	p := &coll.periods
	p.mu.Lock()
	defer p.mu.Unlock()
	p.previous, p.last, p.length = p.last, counts, statsPeriod
}

// lastPeriod returns a database's counts for the last complete period, and the length of that period.
func (p *periodCounts) lastPeriod(database string) (report.Counts, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last[database].Since(p.previous[database]), p.length
}
