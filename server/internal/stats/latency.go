package stats

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/histogram"
	"github.com/pgherd/pgherd/internal/report"
)

// userLatencies holds the request latencies of one user in one database on one event loop, by node.
// Only that loop may access it.
type userLatencies [cluster.MaxNodes]*latency

type latency struct{ queue, server, total histogram.Histogram }

const (
	// maxLatencySlots is the number of accounts that have latency histograms of their own.
	maxLatencySlots = 100
	// slotIdleTime is how long an account must have had no client before another may take its slot.
	slotIdleTime = 5 * time.Minute
)

// otherAccounts is the name under which the accounts without a slot are measured.
var otherAccounts = Account{"other", "other"}

// latencySlots decides which accounts have histograms of their own, on all event loops. A request is
// counted once, under the name that applies at the time, so no histogram ever decreases.
type latencySlots struct {
	mu     sync.Mutex            // mu guards the fields below.
	held   map[Account]time.Time // held has the time at which each holder last had a client.
	wanted map[Account]bool      // wanted has the accounts that were refused since the last reassign.
}

// claim reports whether an account has a slot, and gives it a free one if necessary.
func (s *latencySlots) claim(a Account, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, held := s.held[a]; !held && len(s.held) >= maxLatencySlots {
		s.wanted[a] = true
		return false
	}
	s.held[a] = now
	return true
}

func (s *latencySlots) holders() map[Account]time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.held)
}

// reassign frees the slots of ended accounts, and passes free and idle slots to the accounts that have
// had clients but no slot. It reports whether it has changed anything.
func (s *latencySlots) reassign(inUse, ended map[Account]bool, now time.Time) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.wanted, inUse)
	var idle []Account
	for a, usedAt := range s.held {
		switch {
		case s.wanted[a]:
			s.held[a] = now
			delete(s.wanted, a)
		case ended[a]:
			delete(s.held, a)
			changed = true
		case now.Sub(usedAt) >= slotIdleTime:
			idle = append(idle, a)
		}
	}
	slices.SortFunc(idle, func(a, b Account) int { return s.held[a].Compare(s.held[b]) })
	for a := range s.wanted {
		if !ended[a] && len(s.held) >= maxLatencySlots && len(idle) > 0 {
			delete(s.held, idle[0])
			idle = idle[1:]
		}
		if !ended[a] && len(s.held) < maxLatencySlots {
			s.held[a], changed = now, true
		}
	}
	s.wanted = map[Account]bool{}
	return changed
}

// latenciesOf returns the histograms in which an account is measured, and creates them if necessary.
func (l *Loop) latenciesOf(a Account, hasSlot bool) *userLatencies {
	if !hasSlot {
		a = otherAccounts
	}
	if l.latencies[a] == nil {
		l.latencies[a] = &userLatencies{}
	}
	return l.latencies[a]
}

// applySlots retires the histograms of the accounts that have lost their slot, and lets the groups that
// have gained one use it.
func (l *Loop) applySlots() {
	held := l.collector.slots.holders()
	for a, u := range l.latencies {
		if _, has := held[a]; !has && a != otherAccounts {
			l.retired.add(u)
			delete(l.latencies, a)
		}
	}
	for a, g := range l.groups {
		if _, has := held[a]; g.usage != nil {
			g.usage = l.latenciesOf(a, has)
		}
	}
}

// add adds the total latencies of other to u.
func (u *userLatencies) add(other *userLatencies) {
	for node, l := range other {
		if l == nil {
			continue
		}
		if u[node] == nil {
			u[node] = &latency{}
		}
		u[node].total.Add(&l.total)
	}
}

// observe records the latency of one request.
func (u *userLatencies) observe(node cluster.NodeID, queued, total time.Duration) {
	if u[node] == nil {
		u[node] = &latency{}
	}
	l := u[node]
	l.queue.Observe(queued)
	l.server.Observe(total - queued)
	l.total.Observe(total)
}

// Latencies returns the request latencies by database, user and node.
func (coll *Collector) Latencies(ctx context.Context) ([]*report.Latency, error) {
	type key struct {
		database, user string
		node           int
	}
	sum := map[key]*report.Latency{}
	add := func(k key, l *latency) {
		if sum[k] == nil {
			sum[k] = &report.Latency{Database: k.database, User: k.user, Node: k.node}
		}
		sum[k].Queue.Add(&l.queue)
		sum[k].Server.Add(&l.server)
		sum[k].Total.Add(&l.total)
	}
	err := coll.readLoops(ctx, func(w *Loop) {
		for a, u := range w.latencies {
			for node, l := range u {
				if l != nil {
					add(key{a.Database, a.User, node}, l)
				}
			}
		}
	})
	if err != nil {
		return nil, err // An event loop may still be adding to sum.
	}
	all := make([]*report.Latency, 0, len(sum))
	for _, l := range sum {
		all = append(all, l)
	}
	slices.SortFunc(all, func(a, b *report.Latency) int {
		return cmp.Or(cmp.Compare(a.Database, b.Database), cmp.Compare(a.User, b.User), cmp.Compare(a.Node, b.Node))
	})
	return all, nil
}
