package server

import (
	"errors"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// A new client gets the defaults and checks that PostgreSQL would apply at that moment, although its
// role or database may have changed since the pooled server connections were opened. Existing sessions
// keep the defaults that they got at login.

// accountCheck checks the role and database of one login. The zero value checks nothing, for console
// and replication clients.
type accountCheck struct {
	task    *reactor.Task
	pools   *pool.Pools
	account pool.Account
	changed func() bool // changed waits for the result of start. It is nil until the check has started.
}

// newAccountCheck returns the check for the login that task runs. account is named as on the nodes.
func newAccountCheck(task *reactor.Task, pools *pool.Pools, account pool.Account) accountCheck {
	return accountCheck{task: task, pools: pools, account: account}
}

// Start starts asking the primary whether the role or database has changed, at most once. The login
// continues meanwhile. Only accounts that have logged in before are checked, so that unknown clients
// cannot cause queries on the nodes.
func (c *accountCheck) Start() {
	switch {
	case c.changed != nil:
	case c.pools == nil || !c.pools.KnowsAccount(c.account) || c.pools.AccountUpToDate(c.account):
		c.changed = func() bool { return false }
	default:
		changed := false
		wait := c.task.Start(func() { changed = c.pools.AccountChanged(c.account) })
		c.changed = func() bool {
			wait()
			return changed
		}
	}
}

// Changed calls start and waits for the result.
func (c *accountCheck) Changed() bool {
	c.Start()
	return c.changed()
}

// Unchanged reports whether the account has logged in before, and is not known to have changed since.
func (c *accountCheck) Unchanged() bool {
	return c.pools != nil && c.pools.KnowsAccount(c.account) && !c.Changed()
}

// Finish runs after authentication. It checks the account, and replaces its server connections if the
// role or database has changed. It returns the error that PostgreSQL would give the client. database is
// the name that the client gave.
func (c *accountCheck) Finish(topology *cluster.Topology, database string) (err error) {
	if c.pools == nil {
		return nil
	}
	changed := c.Changed()
	if !c.pools.KnowsAccount(c.account) {
		c.task.Await(func() { changed = c.pools.AccountChanged(c.account) })
	}
	if err := c.checkLimits(); err != nil || !changed {
		return err
	}
	primary := topology.Current().CatalogNode()
	if primary == cluster.NoNode {
		return nil // Only the primary has the current account data.
	}
	key := pool.Key{Node: primary, Database: database, User: c.account.User}
	c.task.Await(func() { err = c.pools.RefreshAccount(key, c.account) })
	if _, refused := errors.AsType[*pool.DialError](err); refused {
		return pgerr.AsFatal(pgerr.AsClientError(err))
	}
	return err
}

// checkLimits applies what PostgreSQL would check at login, but does not check when the client
// gets a server connection that is already open.
func (c *accountCheck) checkLimits() error {
	account := c.account
	switch d := c.pools.CachedAccountState(account); {
	case d.RoleClosed:
		return wire.Fatalf(sqlstate.TooManyConnections, "too many connections for role %q", account.User)
	case d.DatabaseClosed:
		return wire.Fatalf(sqlstate.TooManyConnections, "too many connections for database %q", account.Database)
	}
	return nil
}
