package app

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/app/authfiles"
	"github.com/pgherd/pgherd/cmd/internal/app/member"
	"github.com/pgherd/pgherd/cmd/internal/app/nodehost"
	"github.com/pgherd/pgherd/cmd/internal/app/rules"
	"github.com/pgherd/pgherd/cmd/internal/app/succession"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/recovery"
	"github.com/pgherd/pgherd/recovery/walstore"
	"github.com/pgherd/pgherd/server"
)

// components holds everything that serves one PostgreSQL cluster. Clusters share none of it.
type components struct {
	name      string // name is config.DefaultCluster or a key of clusters.
	followed  bool   // followed is set if others manage the cluster.
	stateDir  string // stateDir is the directory for this cluster's files, or "" if pgherd keeps none.
	log       hclog.Logger
	reloads   reloadState
	users     *users.Directory
	auth      *auth.Authenticator
	authQuery *users.AuthQuery
	roleQuery *users.RoleQuery
	certs     authfiles.Certificates
	topology  *cluster.Topology
	events    *cluster.Events
	hosts     *nodehost.Hosts
	instances *nodehost.Instances
	pools     *pool.Pools
	failover  *failover.Engine
	recovery  *recovery.Engine
	server    *server.Server
	sessions  succession.Sessions
	rules     *rules.Store
	console   *admin.Console
	fleet     *member.Member // fleet is nil without fleet.name, and for every further cluster.

	// These adapters let lower components call the server and the console, which are built later.
	clientsOfRecovery recoveryClients
	consoleOfServer   consoleAdapter
}

// newComponents reads the files that cfg names, and creates what the engines and the server build on.
// record is the cluster's saved state.
func newComponents(name string, cfg *config.Config, record cluster.Record, log hclog.Logger) (*components, error) {
	files, tlsCerts, err := authfiles.LoadWithCertificates(cfg)
	if err != nil {
		return nil, err
	}
	a := &components{name: name, followed: cfg.Failover.By == config.FailoverByOthers, stateDir: wiring.StateDir(cfg, name), log: log,
		reloads: newReloadState(cfg), users: files.Users(), certs: tlsCerts}
	if name != config.DefaultCluster && a.stateDir != "" {
		if err := os.MkdirAll(a.stateDir, 0o700); err != nil {
			return nil, fmt.Errorf("state_dir: %w", err)
		}
	}
	a.reloads.applied.authFiles = files
	cfg, a.reloads.roster = member.RestoreNodeNumbers(cfg, record)
	a.topology = cluster.NewTopology(wiring.Nodes(cfg), time.Now())
	a.events = cluster.NewSharedEvents(maxEvents, cluster.Source{Member: cfg.Fleet.Name, StartedAt: time.Now().UnixNano()})
	a.hosts = nodehost.New(cfg.Nodes)
	a.instances = nodehost.NewInstances(a.hosts, a.topology)
	a.auth = auth.New(files.Policy(cfg, tlsCerts), a.users, log.Named("auth"))
	a.authQuery = files.NewAuthQuery(cfg.Auth, a.topology, log.Named("auth"))
	a.roleQuery = files.NewRoleQuery(a.topology)
	return a, nil
}

// numberedConfig returns the configuration at startup with the nodes by node number.
func (a *components) numberedConfig() *config.Config {
	return a.withNodes(a.reloads.started, a.reloads.roster)
}

// recordStore is where the failover engine keeps its decisions.
type recordStore interface {
	failover.Store
	CheckWritable() error
}

// buildEngines creates the pools, the failover engine and the recovery engine.
func (a *components) buildEngines(store recordStore, stores walstore.Stores) {
	cfg := a.numberedConfig()
	nodes, observer := wiring.Nodes(cfg), &poolObserver{topology: a.topology}
	a.pools = pool.New(wiring.Pool(cfg, nodes, wiring.Loops(cfg), a.certs.Nodes), a.users, observer, a.log.Named("pool"))
	a.auth.SetVerifier(pool.Verifier{Pools: a.pools, Topology: a.topology, Database: cfg.Monitor.Database})
	transactions := func(ctx context.Context, node cluster.NodeID) error { return a.sessions.AwaitTransactions(ctx, node) }
	d := failover.Deps{Topology: a.topology, Store: store, Writable: store.CheckWritable, Log: a.log, Instances: instanceAs[failover.Instance](a.instances.Get), Sessions: allSessions{transactions, a.fleet}, Events: a.events, WALStores: stores}
	if a.fleet != nil {
		d.Store, d.Fleet, d.Members, d.MemberAccess = a.fleet, a.fleet, a.fleet.Size, a.fleet
	}
	a.failover = failover.New(a.fleet.WithSettings(wiring.Failover(cfg, nodes)), d)
	observer.engine = a.failover
	c := wiring.Recovery(cfg)
	c.TablespaceMapping = a.hosts.Tablespaces
	c.Scripts.Clients, c.WALStore = &a.clientsOfRecovery, stores.ForRecovery()
	a.recovery = recovery.New(c, a.topology, instanceAs[recovery.Instance](a.instances.Reopen), a.failover, a.log.Named("recovery"))
}

// serverDeps returns what the cluster's server is built from.
func (a *components) serverDeps() server.Deps {
	return server.Deps{Auth: a.auth, Topology: a.topology, Pools: a.pools, Console: &a.consoleOfServer, Log: a.log.Named("server"),
		Monitor: func() cluster.Credentials { return wiring.Monitor(a.Config()) }}
}

// consoleDeps returns the dependencies of the console that belong to the cluster.
func (a *components) consoleDeps() admin.Deps {
	return admin.Deps{Name: a.name, Topology: a.topology, Cluster: a.clusterCommands(), Recovery: recoveryCommands{a.recovery, a.events},
		Counters: a.server, Cache: a.server, Outcomes: a.server, Traffic: a.sessions, Gates: a.sessions, Parameters: nodeParameters{a.failover, a.pools, a.Config, a.recovery}, Guards: a.rules, Config: a.Config, Events: a.events, Certificates: a.certificateWarnings, Log: a.log.Named("console")}
}

func (a *components) certificateWarnings() []report.CertificateWarning {
	return a.certs.Warnings(time.Now(), a.nodesInUse())
}

// nodesInUse returns the nodes that have not been removed.
func (a *components) nodesInUse() (nodes []cluster.Node) {
	for _, n := range a.topology.Current().ConfiguredNodes() {
		nodes = append(nodes, n.Node)
	}
	return nodes
}

func (a *components) clusterCommands() clusterCommands {
	return clusterCommands{a.failover, allSessions{a.sessions.AwaitConnections, a.fleet}}
}

// process returns the components that take part in a takeover.
func (a *components) process(version string) succession.Process {
	return succession.Process{Version: version, Cluster: a.name, Followed: a.followed, Topology: a.topology, Server: a.server, Pools: a.pools,
		Users: a.users, Nodes: a.failover.Nodes, RenumberNodes: a.renumberNodes, Log: a.log}
}

// keepEvents loads the events of earlier runs, and saves new ones until stop is called.
func (a *components) keepEvents() (stop func()) {
	return statedir.KeepEvents(a.stateDir, a.events, func(err error) { a.log.Warn("could not load or save the events", "error", err) })
}

// close releases the connections to the nodes and their hosts. The engines must have stopped.
func (a *components) close() {
	a.hosts.Close()
	a.pools.Close()
	a.authQuery.Close()
	a.roleQuery.Close()
}
