package server

import (
	"net/netip"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/cache"
	"github.com/pgherd/pgherd/server/catalog"
)

// Config holds the settings for client sessions: the configuration file, and what is prepared from it once so
// that no session has to.
type Config struct {
	config.Config

	Proxies          []netip.Prefix // Proxies may speak the PROXY protocol.
	ConsoleDatabases []string
	ResultCache      cache.Config // ResultCache is read only when the Server is created.
	// Shared is set if reads must see writes that have not passed through this process; see other_writers.go.
	Shared    bool
	Policy    routing.Policy
	Redirects routing.Redirects
	Judge     *routing.Classifier // Judge applies the configured lists to statements; it is nil if there are none.
	// Catalogs reads the catalogs. If it is nil, functions that are not built in count as writing, and
	// relations as plain tables.
	Catalogs catalog.Reader
}

func (s *Server) config() *Config { return s.currentConfig.Load() }

// Configure applies a new configuration. Timeouts take effect at once. The pool mode and the server
// user change only for new sessions.
func (s *Server) Configure(c Config) {
	if s.config().Shared && !c.Shared { // Reads must still see what was written elsewhere until now.
		s.cluster.writes.Record(time.Now())
	}
	s.currentConfig.Store(&c)
	s.group.Loops()[0].Post(func() { s.sockets.Configure(reactor.TCP(c.TCP)) })
	for _, w := range s.workers {
		w.loop.Post(w.reconfigure)
	}
}

func (w *worker) reconfigure() {
	c := w.config()
	clear(w.profiles)
	for s := range w.sessions {
		if s.profile == nil {
			continue // The session has not logged in yet.
		}
		// Physical replication needs no database, and logical replication keeps its node once it has one.
		replication := s.profile.Replication
		keepsCluster := replication == wire.Physical || (replication == wire.Logical && s.loggedIn)
		if e := s.checkCluster(); e != nil && !keepsCluster {
			s.terminate(e)
			continue
		}
		next := c.profileOf(s.Database, s.User)
		next.Mode, next.User, next.Replication = s.profile.Mode, s.profile.User, replication
		s.profile = w.profiles.intern(next)
		s.updateRouting()
		w.watchTimeouts(s)
	}
}

func (s *session) config() *Config { return s.worker.config() }

func (w *worker) maxPreparedStatements() int { return w.config().Pool.MaxPreparedStatements }

func (w *worker) config() *Config { return w.currentConfig.Load() }
