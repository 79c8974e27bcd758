package stats

import (
	"context"
	"time"
	"unsafe"

	"github.com/pgherd/pgherd/server/internal/outcome"
)

// This file counts the transactions and errors of each account for package outcome.

// CountSuccess counts a transaction that has succeeded. wrote says whether it may have written.
func (c *Group) CountSuccess(wrote bool) {
	if c.successes++; wrote {
		c.writes++
	}
}

// TallyOf returns the tally of an account, for the caller to add to. A tally beyond outcome.MaxPools is
// not kept.
func (w *Loop) TallyOf(a Account) *outcome.Tally {
	t := w.tallies[a]
	if t == nil {
		t = &outcome.Tally{Database: a.Database, User: a.User}
		if len(w.tallies) < outcome.MaxPools {
			w.tallies[a] = t
		}
	}
	return t
}

// moveToTally moves the group's counts to the tally of its account, which outlives the group.
func (c *Group) moveToTally() {
	if c.successes > 0 {
		t := c.owner.TallyOf(c.Account)
		t.Successes, t.Writes = t.Successes+c.successes, t.Writes+c.writes
		c.successes, c.writes = 0, 0
	}
}

// TakeTallies returns and resets the tallies of all event loops, so an account may have several. It also
// returns the number of clients that hold server connections.
func (s *Collector) TakeTallies(ctx context.Context) ([]outcome.Tally, int, error) {
	var all []outcome.Tally
	active := 0
	err := s.eachLoop(ctx, func(w *Loop) {
		for _, c := range w.groups {
			c.moveToTally()
			active += c.active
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

// UsualDuration returns how often the group's account has run a statement on this event loop, and the
// median duration. text must be the result of Facts.Normalized.
func (c *Group) UsualDuration(text string) (calls int, median time.Duration) {
	stats := c.owner.statementStats[statementKey{c.interned, unsafe.StringData(text)}]
	if stats == nil || text == "" {
		return 0, 0
	}
	return int(stats.times.Count), stats.times.Quantile(0.5)
}
