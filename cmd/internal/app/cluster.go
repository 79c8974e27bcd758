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

	followedStore *statedir.Followed // followedStore is nil unless others manage the cluster.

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
	if a.followed {
		if a.followedStore, err = statedir.OpenFollowed(a.stateDir); err != nil {
			return nil, err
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
func (comp *components) numberedConfig() *config.Config {
	return comp.withNodes(comp.reloads.started, comp.reloads.roster)
}

// recordStore is where the failover engine keeps its decisions.
type recordStore interface {
	failover.Store
	CheckWritable() error
}

// buildEngines creates the pools, the failover engine and the recovery engine.
func (comp *components) buildEngines(store recordStore, stores walstore.Stores) {
	cfg := comp.numberedConfig()
	nodes, observer := wiring.Nodes(cfg), &poolObserver{topology: comp.topology}
	comp.pools = pool.New(wiring.Pool(cfg, nodes, wiring.Loops(cfg), comp.certs.Nodes), comp.users, observer, comp.log.Named("pool"))
	comp.auth.SetVerifier(pool.Verifier{Pools: comp.pools, Topology: comp.topology, Database: cfg.Monitor.Database})
	transactions := func(ctx context.Context, node cluster.NodeID) error {
		return comp.sessions.AwaitTransactions(ctx, node)
	}
	d := failover.Deps{Topology: comp.topology, Store: store, Writable: store.CheckWritable, Log: comp.log, Instances: instanceAs[failover.Instance](comp.instances.Get), Sessions: allSessions{transactions, comp.fleet}, Events: comp.events, WALStores: stores}
	d.StateDir = cfg.StateDir
	d.InUse = comp.pools.ConnectedTo
	if comp.fleet != nil {
		d.Store, d.Fleet, d.Members, d.MemberAccess = comp.fleet, comp.fleet, comp.fleet.Size, comp.fleet
	}
	comp.failover = failover.New(comp.fleet.WithSettings(wiring.Failover(cfg, nodes)), d)
	observer.engine = comp.failover
	c := wiring.Recovery(cfg)
	c.TablespaceMapping, c.LogIn = comp.hosts.Tablespaces, comp.hosts.LogIn
	c.Scripts.Clients, c.WALStore = &comp.clientsOfRecovery, stores.ForRecovery()
	comp.recovery = recovery.New(c, comp.topology, instanceAs[recovery.Instance](comp.instances.Reopen), comp.failover, comp.log.Named("recovery"))
}

// serverDeps returns what the cluster's server is built from.
func (comp *components) serverDeps() server.Deps {
	return server.Deps{Auth: comp.auth, Topology: comp.topology, Pools: comp.pools, Console: &comp.consoleOfServer, Log: comp.log.Named("server"),
		Monitor: func() cluster.Credentials { return wiring.Monitor(comp.Config()) }}
}

// consoleDeps returns the dependencies of the console that belong to the cluster.
func (comp *components) consoleDeps() admin.Deps {
	return admin.Deps{Name: comp.name, Topology: comp.topology, Cluster: comp.clusterCommands(), Recovery: recoveryCommands{comp.recovery, comp.events},
		Counters: comp.server, Cache: comp.server, Outcomes: comp.server, Traffic: comp.sessions, Gates: comp.sessions, HasDatabase: comp.hasDatabase,
		Parameters: nodeParameters{comp.failover, comp.pools, comp.Config, comp.recovery}, Guards: comp.rules, Config: comp.Config, Events: comp.events, Certificates: comp.certificateWarnings, Log: comp.log.Named("console")}
}

func (comp *components) certificateWarnings() []report.CertificateWarning {
	return comp.certs.Warnings(time.Now(), comp.nodesInUse())
}

// nodesInUse returns the nodes that have not been removed.
func (comp *components) nodesInUse() (nodes []cluster.Node) {
	for _, n := range comp.topology.Current().ConfiguredNodes() {
		nodes = append(nodes, n.Node)
	}
	return nodes
}

func (comp *components) clusterCommands() clusterCommands {
	return clusterCommands{comp.failover, allSessions{comp.sessions.AwaitConnections, comp.fleet}, comp.topology}
}

// process returns the components that take part in a takeover.
func (comp *components) process(version string) succession.Process {
	p := succession.Process{Version: version, Cluster: comp.name, Followed: comp.followed, Topology: comp.topology, Server: comp.server, Pools: comp.pools,
		Users: comp.users, Nodes: comp.failover.Nodes, RenumberNodes: comp.renumberNodes, Log: comp.log}
	if comp.fleet != nil {
		p.Member = comp.fleet
	}
	return p
}

// keepEvents loads the events of earlier runs, and saves new ones until stop is called.
func (comp *components) keepEvents() (stop func()) {
	return statedir.KeepEvents(comp.stateDir, comp.events, func(err error) { comp.log.Warn("could not load or save the events", "error", err) })
}

// close releases the connections to the nodes and their hosts. The engines must have stopped.
func (comp *components) close() {
	comp.hosts.Close()
	comp.pools.Close()
	comp.authQuery.Close()
	comp.roleQuery.Close()
}
