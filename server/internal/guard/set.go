// Package guard enforces the rules of BLOCK STATEMENT and LIMIT STATEMENT in one process.
//
// A Set holds one Guard for each rule. A limit has a number of slots, and a session needs one of them to
// run the statement. A session runs its statements one after another, so one slot covers all of those
// that it has pipelined. Slots holds the slots of one session. The package does no I/O.
package guard

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/report"
)

// Set holds the rules of one cluster. Its zero value has none. It is safe for concurrent use.
type Set struct {
	current atomic.Pointer[Rules]

	mu     sync.Mutex  // mu is held while the rules change, and guards expiry.
	expiry *time.Timer // expiry fires when the next rule ends. It may be nil.
}

// Rules is an immutable snapshot of a Set that is not empty.
type Rules struct{ byID map[string]*Guard }

// Current returns the rules, or nil if there are none. It costs one atomic load.
func (s *Set) Current() *Rules { return s.current.Load() }

// Find returns the guard of a statement ID, or nil. r may be nil.
func (r *Rules) Find(id string) *Guard {
	if r == nil {
		return nil
	}
	return r.byID[id]
}

// Replace makes rules the only rules. A statement that had a rule before keeps its counters, its slots and
// its queue. Each rule is removed when it expires.
func (s *Set) Replace(rules []report.Rule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replace(rules)
}

func (s *Set) replace(rules []report.Rule) {
	now, before, next := time.Now(), s.Current(), &Rules{byID: map[string]*Guard{}}
	var firstEnd time.Time
	for _, r := range rules {
		if r.Expired(now) {
			continue
		}
		g := cmp.Or(before.Find(r.ID), &Guard{id: r.ID})
		g.setRule(r)
		next.byID[r.ID] = g
		if !r.Expires.IsZero() && (firstEnd.IsZero() || r.Expires.Before(firstEnd)) {
			firstEnd = r.Expires
		}
	}
	if len(next.byID) == 0 {
		next = nil
	}
	s.current.Store(next)
	for _, g := range before.all() {
		if next.Find(g.id) == nil {
			g.lift()
		}
	}
	if s.expiry != nil {
		s.expiry.Stop()
	}
	if !firstEnd.IsZero() {
		s.expiry = time.AfterFunc(firstEnd.Sub(now), s.expire)
	}
}

func (s *Set) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	var rules []report.Rule
	for _, status := range s.Report() {
		rules = append(rules, status.Rule)
	}
	s.replace(rules)
}

func (r *Rules) all() map[string]*Guard {
	if r == nil {
		return nil
	}
	return r.byID
}

// Report returns the rules with their counters, oldest first.
func (s *Set) Report() (all []report.RuleStatus) {
	for _, g := range s.Current().all() {
		all = append(all, g.report())
	}
	slices.SortFunc(all, func(a, b report.RuleStatus) int { return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID)) })
	return all
}
