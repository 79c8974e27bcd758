package app

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/app/authfiles"
	"github.com/pgherd/pgherd/cmd/internal/app/logging"
	"github.com/pgherd/pgherd/cmd/internal/app/member"
	"github.com/pgherd/pgherd/cmd/internal/app/rules"
	"github.com/pgherd/pgherd/cmd/internal/app/succession"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/cmd/internal/discovery"
	"github.com/pgherd/pgherd/cmd/internal/peers"
	"github.com/pgherd/pgherd/cmd/internal/ports"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/recovery/walstore"
	"github.com/pgherd/pgherd/server"
)

// maxEvents is the number of events that SHOW POOL_EVENTS retains.
const maxEvents = 1000

// Options are the inputs of an App besides its configuration.
type Options struct {
	File       string // File is the path of the configuration file, which a reload reads again.
	Version    string
	HTTPListen string // HTTPListen, if set, overrides http.listen.
	Log        hclog.Logger
	LogFile    *logging.File      // LogFile is the destination of Log, or nil if the caller manages it.
	Resolver   discovery.Resolver // Resolver looks up nodes.dns and peers. If it is nil, the system's is used.
	ClientWait time.Duration      // ClientWait is the flag --wait-for-clients.

	predecessor *succession.Predecessor // predecessor is set by Serve in a takeover.
}

// New builds the components and binds the ports, but starts nothing. Its errors are ones that an
// operator can fix, such as an address in use, a damaged state file or a bad users_file.
func New(cfg *config.Config, o Options) (*App, error) {
	lock, err := o.predecessor.LockDir(cfg.StateDir)
	if err != nil {
		return nil, err
	}
	a := &App{version: o.Version, file: o.File, startedClusters: cfg.Clusters, passwords: cfg.Passwords, logs: o.LogFile, lock: lock, predecessor: o.predecessor,
		resolver: o.Resolver, peers: peers.New(cfg.Peers, o.Resolver, o.Log.Named("peers")),
		shutdownRequests: make(chan admin.ShutdownMode, 1), modeSwitches: make(chan chan struct{})}
	cfg.Passwords.SetLogger(o.Log.Named("auth"))
	if err := a.build(cfg, o.Log); err != nil {
		cfg.Passwords.Close()
		return nil, errors.Join(err, lock.Close())
	}
	if err := a.openPorts(cfg, o.HTTPListen); err != nil {
		return nil, err
	}
	for _, c := range a.clusters() {
		c.pools.WatchAccounts(c.users)
	}
	return a, nil
}

// build reads the files that the configuration names and builds the components from the lowest layer
// up. If a lower component calls a higher one, it gets an adapter whose target is set later.
func (a *App) build(cfg *config.Config, log hclog.Logger) (err error) {
	for _, name := range cfg.ClusterNames()[1:] {
		c, err := newComponents(name, cfg.ForCluster(name), cluster.Record{}, log.With("cluster", name))
		if err != nil {
			return fmt.Errorf("clusters.%s: %w", name, err)
		}
		a.further = append(a.further, c)
	}
	if err := a.buildDefaultCluster(cfg, log); err != nil {
		return err
	}
	for _, c := range a.further {
		c.buildEngines(c.followedStore, walstore.Stores{})
		c.server = a.server.AddCluster(c.name, c.serverConfig(c.numberedConfig()), c.serverDeps())
		c.sessions = succession.NewSessions(c.process(a.version), a.predecessor, a.newerProcesses)
	}
	a.server.ForwardCancels(server.ToInstances, a.peers.Forward)
	if a.fleet != nil {
		a.peers.SetFleet(a.fleet.ForwardCancel)
		a.server.SeparateIDs(slices.Index(slices.Sorted(maps.Keys(cfg.Fleet.Members)), cfg.Fleet.Name))
	}
	if err = a.openRules(); err == nil {
		a.buildConsoles(cfg)
		a.successors = succession.NewSuccessors(a.process(), a.predecessor)
		a.server.SetSiblings(a.successors)
		a.predecessor.ApplyState(a.process())
		err = a.listen(cfg)
	}
	if err != nil {
		for _, c := range a.clusters() {
			c.pools.Close()
		}
		if a.fleet != nil {
			err = errors.Join(err, a.fleet.Close())
		}
	}
	return err
}

// buildDefaultCluster creates the event loops and the default cluster's components, except its console.
func (a *App) buildDefaultCluster(cfg *config.Config, log hclog.Logger) (err error) {
	var store recordStore
	var record cluster.Record
	var file *statedir.Store
	if cfg.Failover.By != config.FailoverByOthers {
		if file, err = statedir.OpenStore(cfg.StateDir); err != nil {
			return err
		}
		store, record = file, file.Load()
	}
	if a.components, err = newComponents(config.DefaultCluster, cfg, record, log); err != nil {
		return err
	}
	if a.followed {
		store = a.followedStore
		if err := a.inheritDetached(cfg); err != nil {
			return err
		}
	}
	if a.group, err = reactor.NewGroup(wiring.Loops(cfg), wiring.IOMethod(cfg.IOMethod), server.Panicked(log)); err != nil {
		return err
	}
	cfg = a.numberedConfig()
	if cfg.Fleet.Name != "" {
		a.fleet, err = member.Open(cfg, a.reloads.started.Nodes, a.version, a.topology, file, a.events, a.predecessor, log)
		if err != nil {
			return err
		}
		a.group.Guard(a.fleet.Guard)
	}
	a.walUsers.Store(&cfg.WAL.Users)
	a.buildEngines(store, a.buildWALStore(cfg))
	a.server = server.New(a.serverConfig(cfg), a.group, a.serverDeps())
	a.clientsOfRecovery.Server = a.server
	a.sessions = succession.NewSessions(a.components.process(a.version), a.predecessor, a.newerProcesses)
	return nil
}

// inheritDetached keeps the nodes detached that an old process of release 0.7.0 has in its memory only.
func (a *App) inheritDetached(cfg *config.Config) error {
	record := a.followedStore.Load()
	if len(record.DetachedServers) > 0 {
		return nil
	}
	for _, n := range a.predecessor.DetachedNodes() {
		server := cluster.NewDetachedServer(n.Address(), n.Started, cfg.Discovery != nil)
		record.DetachedServers = append(record.DetachedServers, server)
	}
	return a.followedStore.Save(record)
}

// buildWALStore creates the WAL service and returns the stores that the engines can use.
func (a *App) buildWALStore(cfg *config.Config) walstore.Stores {
	c, log := wiring.WALStore(cfg, wiring.StreamAccess(cfg, a.auth, func() []string { return *a.walUsers.Load() })), a.log.Named("wal")
	a.walService = walstore.New(c, a.topology, log)
	if a.fleet == nil {
		return walstore.NewStores(c, a.walService, nil, log)
	}
	a.walService.JoinFleet(a.fleet)
	return walstore.NewStores(c, a.walService, a.fleet, log)
}

// openRules loads each cluster's rules for statements.
func (a *App) openRules() (err error) {
	for _, c := range a.clusters() {
		if c.rules, err = rules.Open(c.stateDir, c.sessions); err != nil {
			return err
		}
	}
	return nil
}

// buildConsoles creates the console of each cluster, and connects the fleet member to the default
// cluster's components.
func (a *App) buildConsoles(cfg *config.Config) {
	var all []admin.Deps
	for _, c := range a.clusters() {
		d := c.consoleDeps()
		d.Process, d.Version, d.Ports, d.Upgrades = a, a.version, a.Ports, upgradeCommands{c, a.file}
		if a.fleet != nil {
			d.Guards = a.fleet.ShareRules(c.name, c.rules)
		}
		all = append(all, d)
	}
	first := &all[0]
	first.Admins, first.StatsUsers = cfg.Console.AdminUsers, cfg.Console.StatsUsers
	first.Senders, first.WALFailure, first.Problems = a.walService.Senders, a.walService.Failure, a.walService.CheckLogins
	first.OverdueRestart = func() []report.Finding { return a.successors.OverdueRestart() } // They are built later.
	if a.fleet != nil {
		a.fleet.ExtendConsole(first)
	}
	console := admin.New(*first, all[1:]...)
	for _, c := range a.clusters() {
		c.console = console.Cluster(c.name)
		c.consoleOfServer.Console = c.console
	}
	if a.fleet != nil {
		a.fleet.Connect(member.Local{Config: a.Config, Failover: a.failover, Cluster: a.clusterCommands(), Recovery: recoveryCommands{a.recovery, a.events}, Server: a.sessions,
			Upgrades: upgradeCommands{a.components, a.file}, Console: a.console, WAL: a.walService, RunAutoRecovery: a.runAutoRecovery, ReconfigureFailover: a.reconfigureFailover,
			RenumberNodes: a.renumberNodes, ChangeNodes: a.changeFleetNodes, SetLeader: a.reloads.setLeader})
	}
}

func (a *App) listen(cfg *config.Config) error {
	for _, address := range cfg.Listen {
		if err := a.server.Listen(address); err != nil {
			return err
		}
	}
	for _, address := range cfg.Proxy.Listen {
		if err := a.server.ListenProxied(address); err != nil {
			return err
		}
	}
	return nil
}

// openPorts binds the HTTP and PCP ports. httpListen, if set, overrides http.listen.
func (a *App) openPorts(cfg *config.Config, httpListen string) (err error) {
	c := cfg.HTTP
	c.Listen = cmp.Or(httpListen, c.Listen)
	if c.Listen != "" {
		if a.certs.HTTP, err = authfiles.HTTPCertificate(c); err != nil {
			return err
		}
		if a.ports, err = ports.OpenHTTP(c, a.HTTPHandler(), a.certs, a.predecessor.Listen, a.log.Named("http")); err != nil {
			return err
		}
	}
	pcpPorts, err := ports.OpenPCP(cfg.PCP, cfg.Fleet, a.console, a.auth, a.predecessor.Listen, a.log.Named("pcp"))
	a.ports = append(a.ports, pcpPorts...)
	return err
}

// process returns the components that take part in a takeover.
func (a *App) process() succession.Process {
	p := a.components.process(a.version)
	for _, c := range a.further {
		p.Further = append(p.Further, c.process(a.version))
	}
	return p
}

func (a *App) newerProcesses() *succession.Successors { return a.successors }
