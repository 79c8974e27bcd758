package server

import (
	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/internal/stats"
)

// Each PostgreSQL cluster has a Server of its own, with its own accounts, settings, statistics and
// sessions. All Servers of a process share one admission, and with it the ports and max_clients. The
// default cluster's Server accepts every client, and passes it on once the database is known.

// AddCluster returns the Server of a further cluster. It must be called before Run. Run, Shutdown and the
// methods for listening and for a takeover cover all clusters, and are called on the first Server only.
func (s *Server) AddCluster(name string, c Config, d Deps) *Server {
	return newServer(name, c, s.group, d, s)
}

// Cluster returns the Server of the cluster with this name, or nil.
func (a *admission) Cluster(name string) *Server {
	for _, s := range a.servers {
		if s.name == name {
			return s
		}
	}
	return nil
}

// serverFor returns the Server of the cluster that has a database.
func (a *admission) serverFor(c *Config, database string) (*Server, *wire.Error) {
	name, open := c.ClusterOf(database)
	s := a.Cluster(name)
	switch {
	case !open:
		return nil, wire.Fatalf(sqlstate.InvalidCatalogName, "database %q does not exist", database).
			WithHint("pgherd serves only the databases that its configuration lists (only_listed_databases).")
	case s == nil:
		return nil, wire.Fatalf(sqlstate.CannotConnectNow, "database %q belongs to cluster %q, which was added after pgherd started", database, name).
			WithHint("Restart pgherd to serve the new cluster.")
	}
	return s, nil
}

// enterCluster moves a session that is logging in to the worker of another Server, on the same event loop.
func (s *session) enterCluster(to *Server) {
	w := to.workers[s.worker.loop.Index()]
	if w == s.worker {
		return
	}
	delete(s.worker.sessions, s)
	s.worker, s.cluster = w, to.cluster
	s.joinGroup(w.stats.GroupOf(stats.Account{}))
	w.sessions[s] = auth.Proof{}
}

// checkCluster returns an error if the configuration no longer assigns the session's database to the
// session's cluster.
func (s *session) checkCluster() *wire.Error {
	if to, _ := s.worker.admission.serverFor(s.config(), s.Database); to != nil && to.cluster == s.cluster {
		return nil
	}
	return wire.Fatalf(sqlstate.AdminShutdown, "terminating connection because the configuration has moved or closed database %q", s.Database).
		WithHint("Connect again.")
}
