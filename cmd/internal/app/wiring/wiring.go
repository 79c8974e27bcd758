package wiring

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/recovery"
	"github.com/pgherd/pgherd/recovery/walsender"
	"github.com/pgherd/pgherd/recovery/walstore"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server"
	"github.com/pgherd/pgherd/server/cache"
	"github.com/pgherd/pgherd/server/catalog"
)

// This fails to compile if the file allows more nodes than the topology can hold.
const _ uint = cluster.MaxNodes - config.MaxNodes

// IOMethod returns the I/O method of the event loops.
func IOMethod(m config.IOMethod) reactor.Method {
	return map[config.IOMethod]reactor.Method{config.IOURing: reactor.IOUring, config.IOEpoll: reactor.Epoll}[m]
}

func tcpOf(cfg *config.Config) reactor.TCP {
	t := cfg.TCP
	return reactor.TCP{KeepAlive: t.KeepAlive, KeepIdle: t.KeepIdle, KeepIntvl: t.KeepIntvl, KeepCnt: t.KeepCnt, UserTimeout: t.UserTimeout}
}

// profileOf returns the settings for a user's sessions on a database.
func profileOf(cfg *config.Config, database, user string) server.Profile {
	scope := cfg.Scope(database, user)
	p := scope.Effective()
	return server.Profile{Mode: p.Mode, User: scope.Database.User, Database: scope.Database.DBName, Consistency: scope.Consistency(),
		MaxDatabaseClients: p.MaxDBClientConnections, MaxUserClients: p.MaxUserClientConnections,
		QueryWaitTimeout: p.QueryWaitTimeout, QueryTimeout: p.QueryTimeout, TransactionTimeout: p.TransactionTimeout,
		IdleTransactionTimeout: p.IdleTransactionTimeout, ClientIdleTimeout: p.ClientIdleTimeout}
}

// judgeOf builds a routing.Classifier from the function and query lists. config.Load has validated the
// patterns.
func judgeOf(r config.Routing) *routing.Classifier {
	lists := routing.Lists{NoComments: !r.AllowSQLComments}
	lists.ReadOnly, _ = config.Patterns(r.ReadOnlyFunctions)
	lists.Write, _ = config.Patterns(r.WriteFunctions)
	lists.Primary, _ = config.Patterns(r.PrimaryQueries)
	return routing.NewClassifier(lists)
}

func cacheOf(cfg *config.Config) cache.Config {
	return cache.Config{Size: int64(cfg.Cache.Size), Verify: cfg.Cache.Verify, ByTable: cfg.Routing.ByTable,
		Monitor: func() cluster.Credentials { return Monitor(cfg) }}
}

// Server returns the configuration of the server.
func Server(cfg *config.Config, topology *cluster.Topology) server.Config {
	databases := []string{cfg.Console.Database}
	if !slices.Contains(databases, "pgbouncer") {
		databases = append(databases, "pgbouncer") // PgBouncer users expect the console under this name.
	}
	followed := cfg.Failover.By == config.FailoverByOthers // Other instances may then serve the same cluster.
	return server.Config{MaxClients: cfg.Pool.MaxClients, Cache: cacheOf(cfg), ClusterOf: cfg.ClusterOf, Followed: followed,
		Admins: cfg.Console.AdminUsers, Proxies: cfg.Proxy.Networks(),
		Profile:         func(database, user string) server.Profile { return profileOf(cfg, database, user) },
		QueryWaitNotify: cfg.Pool.QueryWaitNotify, LoginTimeout: cfg.Pool.ClientLoginTimeout, SuspendTimeout: cfg.Pool.SuspendTimeout, TCP: tcpOf(cfg),
		Reset:       server.Reset{Query: cfg.Pool.ServerResetQuery, Always: cfg.Pool.ServerResetQueryAlways},
		MaxPrepared: cfg.Pool.MaxPreparedStatements, MaxPreparedSize: int64(cfg.Pool.MaxPreparedSize),
		ReuseUnnamed: cfg.Pool.ReuseUnnamedStatements, ReuseLookups: cfg.Pool.ReuseKeyLookups, ReuseSimple: cfg.Pool.ReuseSimpleQueries,
		Routing: server.Routing{Shared: cfg.Fleet.Name != "" || followed || len(cfg.Peers) > 0, CatchupWait: cfg.Routing.CatchupWait, DeferBegin: cfg.Routing.DeferBegin, RelcacheExpire: cfg.Routing.RelcacheExpire,
			Policy: routing.PolicyOf(cfg.Routing), Redirects: routing.RedirectsOf(cfg.Routing, len(cfg.Nodes)), Judge: judgeOf(cfg.Routing),
			Catalogs: catalog.Query{Credentials: Monitor(cfg), Topology: topology, Unlogged: cfg.Routing.CheckUnloggedTable}},
		ConsoleDatabases: databases, SocketMode: fs.FileMode(cfg.SocketMode), AddHost: cfg.Pool.AddHost,
		Log: server.Log{Connections: cfg.Log.Connections, Disconnections: cfg.Log.Disconnections,
			Slow: cfg.Log.MinDuration != config.Never, MinDuration: time.Duration(cfg.Log.MinDuration), Parameters: cfg.Log.Parameters}}
}

// Recovery returns the configuration of the recovery engine.
func Recovery(cfg *config.Config) recovery.Config {
	r := cfg.Recovery
	return recovery.Config{Monitor: Monitor(cfg), Timeout: r.Timeout, KeepOld: r.KeepOld, MaxRate: Rate(r.MaxRate),
		ArchiveDir: r.ArchiveDir, AutoLimit: AutoRecoverLimit(cfg.Failover.AutoRecover), Scripts: Scripts(cfg), ProfileDir: filepath.Join(cfg.StateDir, "nodes")}
}

// AutoRecoverLimit returns the most invasive procedure that automatic recovery may use.
func AutoRecoverLimit(a config.AutoRecover) recovery.Procedure {
	return map[config.AutoRecover]recovery.Procedure{config.AutoRecoverFollow: recovery.Follow,
		config.AutoRecoverRewind: recovery.Rewind, config.AutoRecoverRebuild: recovery.Rebuild}[a]
}

// Rate formats a number of bytes per second for pg_basebackup. It returns "" for no limit.
func Rate(bytes config.Size) string {
	if bytes == 0 {
		return ""
	}
	return fmt.Sprintf("%dk", int64(bytes)/1024)
}

// Loops returns the number of event loops. The default is half the CPUs, which leaves the other half
// to nodes and clients on the same host.
func Loops(cfg *config.Config) int {
	if cfg.Loops > 0 {
		return cfg.Loops
	}
	return max(1, runtime.NumCPU()/2)
}

// WALStore returns the configuration of the WAL store.
func WALStore(cfg *config.Config, access walsender.Access) walstore.Config {
	c := walstore.Config{WAL: cfg.WAL, Monitor: Monitor(cfg), Access: access, Member: cfg.Fleet.Name}
	if c.Member != "" {
		c.Host = MemberHost(cfg.Fleet)
	}
	return c
}
