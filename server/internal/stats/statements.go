package stats

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"
	"unsafe"

	"github.com/pgherd/pgherd/internal/histogram"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/outcome"
)

// statementKey identifies a normalized query of one user in one database. The query is identified by
// the address of its string, which is faster to look up than the contents. If the parser's cache evicts
// the query, it gets a second entry, and StatementsWith merges the two.
type statementKey struct {
	account *Account // account is an element of Loop.accounts.
	text    *byte
}

// statementStats holds the statistics of one statement.
type statementStats struct {
	text, id                    string
	reasons                     reasonCounts
	errors, rows, sent, standby uint64
	longest, queued             time.Duration
	times                       histogram.Histogram
	// beforeSlow is how the statement ran before its current series of slow executions, whose length is SlowRun. It is
	// valid only while that is positive.
	beforeSlow outcome.Past
}

// reasonCounts counts the executions of a statement by the reason for their route.
type reasonCounts [routing.NumReasons]uint64

func (c *reasonCounts) add(other *reasonCounts) {
	for reason, n := range other {
		c[reason] += n
	}
}

func (c *reasonCounts) mostFrequent() routing.Reason {
	return routing.Reason(slices.Index(c[:], slices.Max(c[:])))
}

// Execution is a statement that a node has not finished yet.
type Execution struct {
	Account
	Text, ID string
	Reason   routing.Reason // Reason is why the statement runs on its node.
	Age      time.Duration
}

// statementStatsMap holds the statement statistics of one event loop. Only that loop accesses it.
type statementStatsMap map[statementKey]*statementStats

// maxTrackedStatements is the number of statements for which one event loop keeps statistics.
const maxTrackedStatements = 1000

// getOrCreate returns the statistics of a statement. If the map is full, it first evicts the least used
// tenth of the entries.
func (m statementStatsMap) getOrCreate(owner *Account, text string) *statementStats {
	id := statementKey{account: owner}
	if text != "" {
		id.text = unsafe.StringData(text)
	}
	stats := m[id]
	if stats != nil {
		return stats
	}
	if len(m) >= maxTrackedStatements {
		m.evict(maxTrackedStatements / 10)
	}
	stats = &statementStats{text: text}
	m[id] = stats
	return stats
}

// UsualTime returns the median time of a normalized statement of the group, or 0 unless it has often succeeded.
func (g *Group) UsualTime(text string) time.Duration {
	stats := g.owner.statementStats[statementKey{g.interned, unsafe.StringData(text)}]
	if text == "" || stats == nil || !stats.hasOftenSucceeded() {
		return 0
	}
	return max(stats.times.Quantile(0.5), time.Microsecond)
}

// hasOftenSucceeded reports whether the successes outnumber the errors by at least three.
func (s *statementStats) hasOftenSucceeded() bool { return s.times.Count >= 2*s.errors+3 }

func (m statementStatsMap) evict(n int) {
	counts := make([]uint64, 0, len(m))
	for _, s := range m {
		counts = append(counts, s.times.Count)
	}
	slices.Sort(counts)
	limit := counts[n-1]
	ties := n - slices.Index(counts, limit)
	maps.DeleteFunc(m, func(_ statementKey, s *statementStats) bool {
		if s.times.Count == limit {
			ties--
			return ties >= 0
		}
		return s.times.Count < limit
	})
}

// StatementsWith returns the statistics of all statements, including those that are running for the first
// time. They are ordered by descending total time, to which the running executions count.
func (coll *Collector) StatementsWith(ctx context.Context, running []Execution) ([]report.Statement, error) {
	totals := statementTotals{}
	if err := coll.readLoops(ctx, totals.addLoop); err != nil {
		return nil, err // An event loop may still be writing to totals.
	}
	for _, e := range running {
		t := totals.of(e.Account, e.Text, e.ID)
		t.Running, t.RunningFor, t.unfinished = t.Running+1, max(t.RunningFor, e.Age), t.unfinished+e.Age
		t.reasons[e.Reason]++
	}
	all := make([]report.Statement, 0, len(totals))
	for _, t := range slices.SortedFunc(maps.Values(totals), func(a, b *statementTotal) int {
		return cmp.Or(cmp.Compare(b.Times.Sum+b.unfinished, a.Times.Sum+a.unfinished), cmp.Compare(a.Text, b.Text))
	}) {
		t.Route = t.reasons.mostFrequent().String()
		all = append(all, t.Statement)
	}
	return all, nil
}

// statementTotal adds up the statistics of one statement from all event loops.
type statementTotal struct {
	report.Statement
	reasons    reasonCounts
	unfinished time.Duration // unfinished is the sum of the ages of the running executions.
}

type statementTotalKey struct {
	Account
	id string
}

type statementTotals map[statementTotalKey]*statementTotal

func (s statementTotals) of(a Account, text, id string) *statementTotal {
	k := statementTotalKey{a, cmp.Or(id, text)} // Texts with one ID differ only in their constants, such as by a sign.
	if s[k] == nil {
		s[k] = &statementTotal{Statement: report.Statement{Database: a.Database, User: a.User, Text: text, ID: id}}
	}
	s[k].Text = min(s[k].Text, text)
	return s[k]
}

func (s statementTotals) addLoop(w *Loop) {
	for key, c := range w.statementStats {
		t := s.of(*key.account, c.text, c.id)
		t.Errors, t.Rows, t.Sent, t.Standby = t.Errors+c.errors, t.Rows+c.rows, t.Sent+c.sent, t.Standby+c.standby
		t.Longest, t.Queued = max(t.Longest, c.longest), t.Queued+c.queued
		t.Times.Add(&c.times)
		t.reasons.add(&c.reasons)
	}
}

// ResetStatements discards the statistics of all statements.
func (coll *Collector) ResetStatements(ctx context.Context) error {
	return coll.eachLoop(ctx, func(w *Loop) { clear(w.statementStats) })
}
