package wiring

import (
	"fmt"
	"path/filepath"
	"slices"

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
	return server.Config{Config: *cfg, Proxies: cfg.Proxy.Networks(), ConsoleDatabases: databases, ResultCache: cacheOf(cfg),
		Shared: cfg.Fleet.Name != "" || cfg.SeesOutsideWrites(),
		Policy: routing.PolicyOf(cfg), Redirects: routing.RedirectsOf(cfg.Routing, len(cfg.Nodes)), Judge: judgeOf(cfg.Routing),
		Catalogs: catalog.Query{Credentials: Monitor(cfg), Topology: topology, Unlogged: cfg.Routing.CheckUnloggedTable}}
}

// Recovery returns the configuration of the recovery engine.
func Recovery(cfg *config.Config) recovery.Config {
	r := cfg.Recovery
	return recovery.Config{Monitor: Monitor(cfg), Timeout: r.Timeout, KeepOld: r.KeepOld, MaxRate: Rate(r.MaxRate), CopyCommand: r.CopyCommand,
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
	return max(1, reactor.CPUs/2)
}

// WALStore returns the configuration of the WAL store.
func WALStore(cfg *config.Config, access walsender.Access) walstore.Config {
	c := walstore.Config{WAL: cfg.WAL, Monitor: Monitor(cfg), Access: access, Member: cfg.Fleet.Name}
	if c.Member != "" {
		c.Host = MemberHost(cfg.Fleet)
	}
	return c
}

// StateDir returns the directory for the files of a cluster, or "" if pgherd keeps none.
func StateDir(cfg *config.Config, name string) string {
	if name == config.DefaultCluster || cfg.StateDir == "" {
		return cfg.StateDir
	}
	return filepath.Join(cfg.StateDir, "clusters", name)
}
