package server

import (
	"cmp"
	"io/fs"
	"net/netip"
	"time"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/cache"
	"github.com/pgherd/pgherd/server/catalog"
)

// Config holds the settings for client sessions.
type Config struct {
	Admins  []string       // Admins may use the console even when MaxClients is reached.
	Proxies []netip.Prefix // Proxies may speak the PROXY protocol.
	// ClusterOf is config.Config.ClusterOf. If it is nil, the default cluster has all databases.
	ClusterOf func(database string) (cluster string, open bool)
	// Followed is set if others manage the cluster, so that each pgherd process counts its own epochs.
	Followed bool
	Cache    cache.Config // Cache is read only when the Server is created.
	Routing
	Mode             config.PoolMode
	MaxClients       int
	QueryWaitTimeout time.Duration // QueryWaitTimeout is query_wait_timeout; 0 disables it.
	QueryWaitNotify  time.Duration // QueryWaitNotify is query_wait_notify; 0 disables it.
	LoginTimeout     time.Duration // LoginTimeout is client_login_timeout; 0 means one minute.
	// SuspendTimeout is suspend_timeout; with 0, SUSPEND does not wait for any session.
	SuspendTimeout time.Duration
	// Profile returns the settings of a user in a database and must have no side effects. If it is nil,
	// only Mode and QueryWaitTimeout apply.
	Profile     func(database, user string) Profile
	TCP         reactor.TCP
	MaxPrepared int // MaxPrepared is the number of prepared statements kept on each server connection.
	// MaxPreparedSize limits a session's prepared statements, in bytes; 0 means no limit.
	MaxPreparedSize int64
	// ReuseUnnamed is how long a server's parse of an unnamed statement may be reused; with 0, the
	// statement is parsed each time.
	ReuseUnnamed time.Duration
	ReuseLookups time.Duration // ReuseLookups is the same limit for a statement that finds a row by its key.
	// ReuseSimple is the same limit for simple queries that differ only in their constants.
	ReuseSimple      time.Duration
	Reset            Reset
	ConsoleDatabases []string
	SocketMode       fs.FileMode // SocketMode is the file mode of Unix-domain sockets (unix_socket_mode).
	Log              Log
	AddHost          bool // AddHost appends the client's address to its application_name (application_name_add_host).
}

// Routing holds the settings that decide which node runs a statement.
type Routing struct {
	Consistency config.Consistency // Consistency applies if Config.Profile is nil.
	// Shared is set if other pgherd instances also acknowledge writes, which sessions with global
	// consistency must see.
	Shared      bool
	CatchupWait time.Duration
	DeferBegin  bool // DeferBegin lets the first statement of a transaction block choose the node.
	Policy      routing.Policy
	Redirects   routing.Redirects
	Judge       *routing.Classifier // Judge applies the configured lists to statements; it is nil if there are none.
	// Catalogs reads the catalogs. If it is nil, functions that are not built in count as writing, and
	// relations as plain tables.
	Catalogs       catalog.Reader
	RelcacheExpire time.Duration // RelcacheExpire is relcache_expire; 0 means never.
}

func (s *Server) config() *Config { return s.currentConfig.Load() }

// Configure applies a new configuration. Timeouts take effect at once. The pool mode and the server
// user change only for new sessions.
func (s *Server) Configure(c Config) {
	s.currentConfig.Store(&c)
	s.group.Loops()[0].Post(func() { s.sockets.Configure(c.TCP) })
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
		if e := s.checkCluster(); e != nil && !s.conn.Closed() { // A replication client keeps its node.
			s.end(e)
			continue
		}
		next := c.profileOf(s.Database, s.User)
		next.Mode, next.User = s.profile.Mode, s.profile.User
		s.profile = w.profiles.intern(next)
		s.updateRouting()
		w.watchTimeouts(s)
	}
}

// loginTimeout returns client_login_timeout, which limits the time until the first ReadyForQuery.
func (c *Config) loginTimeout() time.Duration { return cmp.Or(c.LoginTimeout, time.Minute) }

// Reset says how session state is cleared from a server connection.
type Reset struct {
	Query  string // Query is server_reset_query. If it is empty, the connection is closed instead.
	Always bool   // Always is server_reset_query_always, which also resets after each transaction.
}

// Log says what is logged about clients and their statements, in addition to errors.
type Log struct {
	Connections, Disconnections bool
	Slow                        bool // Slow logs statements that take MinDuration or longer.
	MinDuration                 time.Duration
	Parameters                  bool // Parameters includes the constants and parameters of statements.
}

func (s *session) config() *Config { return s.worker.config() }

func (w *worker) config() *Config { return w.currentConfig.Load() }
