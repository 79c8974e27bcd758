package stats

import (
	"context"
	"maps"
	"time"
)

// AccountsInUse returns the accounts that have sessions.
func (coll *Collector) AccountsInUse(ctx context.Context) (map[Account]bool, error) {
	all := map[Account]bool{}
	err := coll.readLoops(ctx, func(w *Loop) {
		for a := range w.groups {
			all[a] = true
		}
	})
	if err != nil {
		return nil, err // An event loop may still be adding to all.
	}
	delete(all, Account{})
	return all, nil
}

// Forget discards the statistics of the accounts that have ended, and passes their latency histograms on.
// An Account without a user stands for a database. inUse is a recent result of AccountsInUse. The totals
// of all databases do not change.
func (coll *Collector) Forget(ctx context.Context, inUse, ended map[Account]bool, now time.Time) error {
	if reassigned := coll.slots.reassign(inUse, ended, now); !reassigned && len(ended) == 0 {
		return nil
	}
	coll.forgetMu.Lock()
	defer coll.forgetMu.Unlock()
	p := &coll.periods
	p.mu.Lock()
	for a := range ended {
		if a.User == "" {
			delete(p.previous, a.Database)
			delete(p.last, a.Database)
		}
	}
	p.mu.Unlock()
	return coll.eachLoop(ctx, func(w *Loop) {
		w.applySlots()
		w.forget(ended)
	})
}

// forget discards the loop's statistics of the ended accounts, except those to which a client has logged
// in since.
func (l *Loop) forget(ended map[Account]bool) {
	ended = maps.Clone(ended)
	for a := range l.groups {
		delete(ended, a)
		delete(ended, Account{Database: a.Database})
	}
	maps.DeleteFunc(l.statementStats, func(k statementKey, _ *statementStats) bool { return ended[*k.account] })
	for a := range ended {
		delete(l.accounts, a)
		if c := l.counters[a.Database]; c != nil && a.User == "" {
			l.forgotten.Add(*c)
			delete(l.counters, a.Database)
		}
	}
}
