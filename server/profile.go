package server

import (
	"cmp"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/wire"
)

// Profile holds the pool mode, limits and timeouts for the sessions of one user in one database. The
// names are PgBouncer's, and 0 means no limit.
type Profile struct {
	Mode config.PoolMode // Mode is fixed at login.
	User string          // User is the user that logs in to the nodes; "" means the client's user.
	// Replication is what the client has asked for. It is known before the login ends.
	Replication wire.Replication
	// Database is the database's name on the nodes; "" means the name that the client gave.
	Database           string
	Consistency        config.Consistency
	OnLostTransaction  config.LossResponse
	MaxDatabaseClients int // max_db_client_connections
	MaxUserClients     int // max_user_client_connections

	QueryWaitTimeout       time.Duration
	QueryTimeout           time.Duration
	TransactionTimeout     time.Duration
	IdleTransactionTimeout time.Duration
	ClientIdleTimeout      time.Duration
}

// profileOf returns the profile for a user in a database.
func (c *Config) profileOf(database, user string) Profile {
	scope := c.Scope(database, user)
	p := scope.Effective()
	return Profile{Mode: p.Mode, User: scope.Database.User, Database: scope.Database.DBName, Consistency: scope.Consistency(),
		MaxDatabaseClients: p.MaxDBClientConnections, MaxUserClients: p.MaxUserClientConnections, OnLostTransaction: p.OnLostTransaction,
		QueryWaitTimeout: p.QueryWaitTimeout, QueryTimeout: p.QueryTimeout, TransactionTimeout: p.TransactionTimeout,
		IdleTransactionTimeout: p.IdleTransactionTimeout, ClientIdleTimeout: p.ClientIdleTimeout}
}

// profiles interns the profiles of one event loop's sessions. Most sessions have equal profiles and
// share one immutable copy.
type profiles map[Profile]*Profile

func (ps profiles) intern(p Profile) *Profile {
	if ps[p] == nil {
		ps[p] = &p
	}
	return ps[p]
}

// shortestTimeout returns the shortest of the timeouts that the sweeper enforces, or 0 if none is set.
func (p *Profile) shortestTimeout() (least time.Duration) {
	if p.Replication != wire.NoReplication {
		return 0 // The sweeper does not see the traffic of a replication client.
	}
	for _, t := range [...]time.Duration{p.QueryTimeout, p.TransactionTimeout, p.IdleTransactionTimeout, p.ClientIdleTimeout} {
		if t > 0 && (least == 0 || t < least) {
			least = t
		}
	}
	return least
}

// nodeDatabase is the name of the session's database on the nodes.
func (s *session) nodeDatabase() string { return cmp.Or(s.profile.Database, s.Database) }

// serverUser returns the user whose pool the session uses.
func (s *session) serverUser() string { return cmp.Or(s.profile.User, s.User) }
