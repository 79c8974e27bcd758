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
func (l *Loop) GroupOf(a Account) *Group {
	c := l.groups[a]
	if c == nil {
		c = &Group{Account: a, owner: l, counters: l.countersOf(a.Database)}
		if a != (Account{}) {
			if l.accounts[a] == nil {
				l.accounts[a] = new(a)
			}
			c.interned, c.usage = l.accounts[a], l.latenciesOf(a, l.collector.slots.claim(a, time.Now()))
		}
		l.groups[a] = c
	}
	return c
}

// ConsoleGroup returns the group of the console's clients, which reports omit.
func (l *Loop) ConsoleGroup() *Group { return &l.console }

// Join adds a session to the group. active says whether it has a server connection.
func (g *Group) Join(active bool) {
	g.clients++
	if active {
		g.active++
	}
}

// Leave undoes Join.
func (g *Group) Leave(active bool) {
	g.clients--
	if active {
		g.active--
	}
	if g.clients == 0 && g.owner.groups[g.Account] == g {
		g.moveToTally()
		delete(g.owner.groups, g.Account)
	}
}

// AddActive adds n to the number of sessions that have a server connection.
func (g *Group) AddActive(n int) { g.active += n }

// Counts returns the counters of the group's database, for the caller to increment.
func (g *Group) Counts() *report.Counts { return g.counters }

// report returns the number of the group's clients in each state.
func (g *Group) report(now time.Duration) []report.ClientGroup {
	if g.Account == (Account{}) {
		return []report.ClientGroup{{State: report.ClientLogin, Clients: g.clients}}
	}
	row := func(state report.ClientState, clients int) report.ClientGroup {
		return report.ClientGroup{Database: g.Database, User: g.User, State: state, Clients: clients}
	}
	waiting := row(report.ClientWaiting, g.waiting.len)
	if first := g.waiting.first; first != nil {
		waiting.Longest = now - first.since
	}
	return []report.ClientGroup{waiting, row(report.ClientActive, g.active), row(report.ClientIdle, g.clients-g.active-waiting.Clients)}
}

// ClientGroups counts the clients by database, user and state, excluding console clients. Its cost does
// not depend on the number of clients.
func (coll *Collector) ClientGroups(ctx context.Context) ([]report.ClientGroup, error) {
	type key struct {
		Account
		state report.ClientState
	}
	groups := map[key]report.ClientGroup{}
	err := coll.readLoops(ctx, func(w *Loop) {
		for _, c := range w.groups {
			for _, r := range c.report(time.Since(coll.started)) {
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

func (l *waitList) add(w *waitEntry, now time.Duration) {
	*w = waitEntry{since: now, prev: l.last}
	if l.last == nil {
		l.first = w
	} else {
		l.last.next = w
	}
	l.last = w
	l.len++
}

func (l *waitList) remove(w *waitEntry) {
	if w.prev == nil {
		l.first = w.next
	} else {
		w.prev.next = w.next
	}
	if w.next == nil {
		l.last = w.prev
	} else {
		w.next.prev = w.prev
	}
	l.len--
}
