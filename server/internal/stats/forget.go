package stats

import (
	"context"
	"maps"
	"time"
)

// AccountsInUse returns the accounts that have sessions.
func (s *Collector) AccountsInUse(ctx context.Context) (map[Account]bool, error) {
	all := map[Account]bool{}
	err := s.eachLoop(ctx, func(w *Loop) {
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
func (s *Collector) Forget(ctx context.Context, inUse, ended map[Account]bool, now time.Time) error {
	if reassigned := s.slots.reassign(inUse, ended, now); !reassigned && len(ended) == 0 {
		return nil
	}
	s.forgetMu.Lock()
	defer s.forgetMu.Unlock()
	p := &s.periods
	p.mu.Lock()
	for a := range ended {
		if a.User == "" {
			delete(p.previous, a.Database)
			delete(p.last, a.Database)
		}
	}
	p.mu.Unlock()
	return s.eachLoop(ctx, func(w *Loop) {
		w.applySlots()
		w.forget(ended)
	})
}

// forget discards the loop's statistics of the ended accounts, except those to which a client has logged
// in since.
func (w *Loop) forget(ended map[Account]bool) {
	ended = maps.Clone(ended)
	for a := range w.groups {
		delete(ended, a)
		delete(ended, Account{Database: a.Database})
	}
	maps.DeleteFunc(w.statementStats, func(k statementKey, _ *statementStats) bool { return ended[*k.account] })
	for a := range ended {
		delete(w.accounts, a)
		if c := w.counters[a.Database]; c != nil && a.User == "" {
			w.forgotten.Add(*c)
			delete(w.counters, a.Database)
		}
	}
}
