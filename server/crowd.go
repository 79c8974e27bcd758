package server

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/routing"
)

// account is a user on a database; zero for those who have yet to prove who they are.
type account struct{ database, user string }

// crowd is the clients of an account on one loop. Each session is in one, and counts there
// what it does as that changes: nobody needs to look at every client for it. Only that loop
// touches it.
type crowd struct {
	account
	clients, active int // all; those with a server
	waiting         waits
	counters        *counters // of its database, once somebody is let in; never nil
	usage           *usage    // nil before the first has logged in
}

// crowdOf is where the clients of an account count.
func (w *worker) crowdOf(a account) *crowd {
	c := w.crowds[a]
	if c == nil {
		c = &crowd{account: a, counters: w.countersOf("")}
		w.crowds[a] = c
	}
	return c
}

// join has the session count in a crowd, and no longer in the one before.
func (s *session) join(c *crowd) {
	if s.crowd != nil {
		s.leaveCrowd()
	}
	if s.crowd = c; c.account != (account{}) {
		s.account = &c.account // the same, kept once for all
	}
	c.clients++
	if s.server != nil {
		c.active++
	}
}

// joinAccount has a session that is let in count with the others of its account: there is such a database.
func (s *session) joinAccount() {
	s.join(s.worker.crowdOf(*s.account))
	s.crowd.counters = s.worker.countersOf(s.database)
	s.crowd.usage = s.crowd.counters.usage(s.user)
}

func (s *session) leaveCrowd() {
	c := s.crowd
	c.clients--
	if s.server != nil {
		c.active--
	}
	if c.clients == 0 && s.worker.crowds[c.account] == c {
		delete(s.worker.crowds, c.account)
	}
}

// take notes the lease.
func (s *session) take(server *pool.Server, route routing.Route) {
	s.server, s.chosen = server, chosen{route.Epoch, server.Node(), route.Role}
	s.crowd.active++
}

// part ends the lease, and returns what was leased.
func (s *session) part() *pool.Server {
	server := s.server
	s.server, s.statements.unnamed.server, s.state.listens = nil, nil, false
	s.crowd.active--
	return server
}

// report is how many of the crowd do what.
func (c *crowd) report(now time.Duration) []report.Crowd {
	if c.account == (account{}) {
		return []report.Crowd{{State: report.ClientLogin, Clients: c.clients}}
	}
	of := func(state report.ClientState, clients int) report.Crowd {
		return report.Crowd{Database: c.database, User: c.user, State: state, Clients: clients}
	}
	waiting := of(report.ClientWaiting, c.waiting.len)
	if first := c.waiting.first; first != nil {
		waiting.Longest = now - first.since
	}
	return []report.Crowd{waiting, of(report.ClientActive, c.active), of(report.ClientIdle, c.clients-c.active-waiting.Clients)}
}

// chosen says what the server's node was when it was chosen.
type chosen struct {
	epoch cluster.Epoch
	node  cluster.NodeID
	role  cluster.Role
}
