package stats

import (
	"context"
	"unsafe"

	"github.com/pgherd/pgherd/server/internal/outcome"
)

// This file counts the transactions and errors of each account for package outcome.

// CountSuccess counts a transaction that has succeeded. wrote says whether it may have written.
func (g *Group) CountSuccess(wrote bool) {
	g.successes++
	if wrote {
		g.writes++
	}
}

// TallyOf returns the tally of an account, for the caller to add to. A tally beyond outcome.MaxPools is
// not kept.
func (l *Loop) TallyOf(a Account) *outcome.Tally {
	t := l.tallies[a]
	if t == nil {
		t = &outcome.Tally{Database: a.Database, User: a.User}
		if len(l.tallies) < outcome.MaxPools {
			l.tallies[a] = t
		}
	}
	return t
}

// moveToTally moves the group's counts to the tally of its account, which outlives the group.
func (g *Group) moveToTally() {
	if g.successes > 0 {
		t := g.owner.TallyOf(g.Account)
		t.Successes, t.Writes, t.Time = t.Successes+g.successes, t.Writes+g.writes, t.Time+g.spent
		g.successes, g.writes, g.spent = 0, 0, 0
	}
}

// TakeTallies returns and resets the tallies of all event loops, so an account may have several. It also
// returns the number of clients that hold or wait for server connections.
func (coll *Collector) TakeTallies(ctx context.Context) ([]outcome.Tally, int, error) {
	var all []outcome.Tally
	active := 0
	err := coll.eachLoop(ctx, func(w *Loop) {
		for _, c := range w.groups {
			c.moveToTally()
			active += c.active + c.waiting.len
		}
		for _, t := range w.tallies {
			all = append(all, *t)
		}
		clear(w.tallies)
	})
	if err != nil {
		return nil, 0, err // An event loop may still be appending to all.
	}
	return all, active, nil
}

// PastOf describes the executions of a statement by the group's account on this event loop. text must be the
// result of Facts.Normalized.
func (g *Group) PastOf(text string) outcome.Past {
	if stats := g.owner.statementStats[statementKey{g.interned, unsafe.StringData(text)}]; stats != nil && text != "" {
		return stats.past()
	}
	return outcome.Past{}
}

// past leaves out the latest run of slow executions, unless too few have come before it.
func (s *statementStats) past() outcome.Past {
	if s.beforeSlow.SlowRun > 0 && s.beforeSlow.Calls >= outcome.KnownCalls {
		return s.beforeSlow
	}
	return outcome.Past{Calls: int(s.times.Count), Usual: s.times.Quantile(0.9)}
}

// notePace must be called before the execution is added to s.times.
func (s *statementStats) notePace(slow bool) {
	if !slow {
		s.beforeSlow.SlowRun = 0
		return
	}
	if s.beforeSlow.SlowRun == 0 {
		s.beforeSlow = s.past()
	}
	s.beforeSlow.SlowRun++
}
