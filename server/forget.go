package server

import (
	"context"
	"maps"
	"time"

	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/server/internal/lifetime"
	"github.com/pgherd/pgherd/server/internal/stats"
)

// Everything that the server keeps for an account or a database is discarded here, when package lifetime
// says that it has ended. A new map with such a key belongs in forget.

const (
	forgetInterval = 2 * time.Second
	// maxAccountLookups limits the accounts that one round looks up on the primary. Logins wait for that query.
	maxAccountLookups = 250
)

// lifetimeAccount returns the names under which things are kept for the session.
func (s *session) lifetimeAccount() lifetime.Account {
	return lifetime.Account{Client: lifetime.Name(*s.Account), Node: lifetime.Name{Database: s.nodeDatabase(), User: s.serverUser()}}
}

// holdAccount keeps the session's account from ending until release is called. By then, a session that
// has logged in must have joined its group.
func (s *session) holdAccount() (release func()) {
	a, accounts := s.lifetimeAccount(), &s.worker.gates.accounts
	accounts.Begin(a)
	return func() { accounts.End(a, s.group != nil && s.group.Account == stats.Account(a.Client), time.Now()) }
}

// forgetAccounts discards what is kept for the accounts and databases that have ended, until ctx ends.
func (s *Server) forgetAccounts(ctx context.Context) {
	for range sleep.Every(ctx, forgetInterval) {
		if s.forgetEnded(ctx) != nil {
			return // The event loops have stopped.
		}
	}
}

func (s *Server) forgetEnded(ctx context.Context) error {
	c, now := s.cluster, time.Now()
	sessions, err := s.AccountsInUse(ctx)
	if err != nil {
		return err
	}
	use := lifetime.Use{At: now, Sessions: convertNames[lifetime.Name](sessions), Pools: convertNames[lifetime.Name](c.pools.InUse())}
	s.findDropped(use)
	var ended lifetime.Ended
	s.accounts.Sweep(use, func(x lifetime.Ended) {
		ended = x
		c.forget(x)
	})
	if err := s.Collector.Forget(ctx, sessions, convertNames[stats.Account](ended.Clients), now); err != nil || len(ended.Clients) == 0 {
		return err
	}
	return s.eachWorker(ctx, func(w *worker) { clear(w.profiles) })
}

func convertNames[To, From ~struct{ Database, User string }](names map[From]bool) map[To]bool {
	converted := make(map[To]bool, len(names))
	for name := range names {
		converted[To(name)] = true
	}
	return converted
}

// findDropped asks the primary whether the roles and databases of unused accounts still exist, and closes
// the server connections of those that do not.
func (s *Server) findDropped(use lifetime.Use) {
	due := s.accounts.Due(use, maxAccountLookups)
	var names []pool.Account
	for _, a := range due {
		names = append(names, pool.Account(a.Node))
		if a.Forced() {
			names = append(names, pool.Account{Database: a.Node.Database, User: a.Client.User})
		}
	}
	states, dropped := s.cluster.pools.LookUpAccounts(names), map[pool.Account]bool{}
	if states == nil {
		return
	}
	for _, a := range due {
		node := states[0]
		if a.Forced() {
			states = states[1:]
		}
		if s.accounts.Found(a, lifetime.Existence{Database: !node.NoDatabase, NodeRole: !node.NoRole, ClientRole: !states[0].NoRole}, use) {
			dropped[pool.Account(a.Pool())] = true
		}
		states = states[1:]
	}
	if len(dropped) > 0 {
		s.cluster.pools.CloseAccounts(dropped)
	}
}

// forget discards what the cluster keeps outside the event loops. It does not block.
func (c *pgCluster) forget(ended lifetime.Ended) {
	for n := range ended.Pools {
		c.pools.ForgetPool(n.Database, n.User)
	}
	for n := range ended.Nodes {
		if n.User == "" {
			c.catalogs.Forget(n.Database)
		} else {
			c.pools.ForgetAccount(pool.Account(n))
		}
	}
	c.pools.ForgetKeys(ended.Users)
	c.listeners.Forget(func(database, user string) bool { return ended.Nodes[lifetime.Name{Database: database, User: user}] })
	c.parses.forget(ended.Pools)
}

// forget discards the statements of the given databases and users.
func (p *parseTracker) forget(ended map[lifetime.Name]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.names, func(n parsedName, _ struct{}) bool { return ended[lifetime.Name{Database: n.database, User: n.user}] })
}
