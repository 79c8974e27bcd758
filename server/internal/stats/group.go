package stats

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/report"
)

// Account identifies a user in a database. It is zero for clients that have not authenticated yet.
type Account struct{ Database, User string }

// Group counts the clients of one account on one event loop. Every session belongs to one group and
// updates the counts when its state changes, so reports need not scan all sessions. Only that loop
// accesses the group.
type Group struct {
	Account
	owner             *Loop
	clients, active   int           // clients counts all sessions, and active those with a server connection.
	successes, writes int           // successes and writes count the transactions that are not in a tally yet.
	spent             time.Duration // spent is the time of the statements that are not in a tally yet.
	waiting           waitList
	counters          *report.Counts // counters belongs to the database, or to "" for the zero Account.
	usage             *userLatencies // usage is nil for the zero Account.
	interned          *Account       // interned identifies the account in statement statistics, which outlive the group.
}

// GroupOf returns the group of an account, and creates it if necessary. A client of the account must
// have logged in, which shows that the database exists.
func (w *Loop) GroupOf(a Account) *Group {
	c := w.groups[a]
	if c == nil {
		c = &Group{Account: a, owner: w, counters: w.countersOf(a.Database)}
		if a != (Account{}) {
			if w.accounts[a] == nil {
				w.accounts[a] = new(a)
			}
			c.interned, c.usage = w.accounts[a], w.latenciesOf(a, w.collector.slots.claim(a, time.Now()))
		}
		w.groups[a] = c
	}
	return c
}

// ConsoleGroup returns the group of the console's clients, which reports omit.
func (w *Loop) ConsoleGroup() *Group { return &w.console }

// Join adds a session to the group. active says whether it has a server connection.
func (c *Group) Join(active bool) {
	c.clients++
	if active {
		c.active++
	}
}

// Leave undoes Join.
func (c *Group) Leave(active bool) {
	c.clients--
	if active {
		c.active--
	}
	if c.clients == 0 && c.owner.groups[c.Account] == c {
		c.moveToTally()
		delete(c.owner.groups, c.Account)
	}
}

// AddActive adds n to the number of sessions that have a server connection.
func (c *Group) AddActive(n int) { c.active += n }

// Counts returns the counters of the group's database, for the caller to increment.
func (c *Group) Counts() *report.Counts { return c.counters }

// report returns the number of the group's clients in each state.
func (c *Group) report(now time.Duration) []report.ClientGroup {
	if c.Account == (Account{}) {
		return []report.ClientGroup{{State: report.ClientLogin, Clients: c.clients}}
	}
	row := func(state report.ClientState, clients int) report.ClientGroup {
		return report.ClientGroup{Database: c.Database, User: c.User, State: state, Clients: clients}
	}
	waiting := row(report.ClientWaiting, c.waiting.len)
	if first := c.waiting.first; first != nil {
		waiting.Longest = now - first.since
	}
	return []report.ClientGroup{waiting, row(report.ClientActive, c.active), row(report.ClientIdle, c.clients-c.active-waiting.Clients)}
}

// ClientGroups counts the clients by database, user and state, excluding console clients. Its cost does
// not depend on the number of clients.
func (s *Collector) ClientGroups(ctx context.Context) ([]report.ClientGroup, error) {
	type key struct {
		Account
		state report.ClientState
	}
	groups := map[key]report.ClientGroup{}
	err := s.eachLoop(ctx, func(w *Loop) {
		for _, c := range w.groups {
			for _, r := range c.report(time.Since(s.started)) {
				sum := groups[key{c.Account, r.State}]
				r.Clients, r.Longest = r.Clients+sum.Clients, max(r.Longest, sum.Longest)
				groups[key{c.Account, r.State}] = r
			}
		}
	})
	if err != nil {
		return nil, err // An event loop may still be counting.
	}
	var all []report.ClientGroup
	for _, group := range groups {
		if group.Clients > 0 {
			all = append(all, group)
		}
	}
	slices.SortFunc(all, func(a, b report.ClientGroup) int {
		return cmp.Or(cmp.Compare(a.Database, b.Database), cmp.Compare(a.User, b.User), cmp.Compare(a.State, b.State))
	})
	return all, nil
}

// waitEntry records a session's wait for a server connection. It is stored in the Meter, so that
// waiting allocates nothing.
type waitEntry struct {
	since      time.Duration
	prev, next *waitEntry
}

// waitList is a linked list of a client group's waiting sessions, oldest first.
type waitList struct {
	first, last *waitEntry
	len         int
}

func (all *waitList) add(w *waitEntry, now time.Duration) {
	*w = waitEntry{since: now, prev: all.last}
	if all.last == nil {
		all.first = w
	} else {
		all.last.next = w
	}
	all.last = w
	all.len++
}

func (all *waitList) remove(w *waitEntry) {
	if w.prev == nil {
		all.first = w.next
	} else {
		w.prev.next = w.next
	}
	if w.next == nil {
		all.last = w.prev
	} else {
		w.next.prev = w.prev
	}
	all.len--
}
