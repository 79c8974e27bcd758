package server

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/crash"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/server/handover"
	"github.com/pgherd/pgherd/server/internal/admit"
	"github.com/pgherd/pgherd/server/internal/concurrent"
	"github.com/pgherd/pgherd/server/internal/lifetime"
	"github.com/pgherd/pgherd/server/internal/parselimit"
	"github.com/pgherd/pgherd/server/internal/pgerr"
	"github.com/pgherd/pgherd/server/internal/stats"
	"github.com/pgherd/pgherd/server/socket"
	"github.com/pgherd/pgherd/sqlparse"
)

// Server accepts clients and runs their sessions on one PostgreSQL cluster.
type Server struct {
	blockers *concurrent.Blockers
	monitor  func() cluster.Credentials // monitor is Deps.Monitor.

	*stats.Collector
	gates

	name          string                 // name is the name of the cluster.
	currentConfig atomic.Pointer[Config] // Configure replaces currentConfig.
	group         *reactor.Group
	workers       []*worker // workers is indexed by event loop.
	cluster       *pgCluster
	auth          *auth.Authenticator
	parser        *sqlparse.Parser
	outcomes      *outcomeWatch
	balance       *balance
	log           hclog.Logger

	uptime
	*admission
	consoleClients
}

// gates holds the state that decides which clients of one cluster may proceed.
type gates struct {
	suspended       admit.Databases // In suspended, "" means all databases.
	onSuspensionEnd func()          // onSuspensionEnd may be nil.
	disabled        admit.Databases
	recentLogins    recentLogins
	clientCounts    admit.Counts
	accounts        lifetime.Register // accounts lists the accounts that have been let in.
}

// admission holds the listening sockets, the state that decides whether clients are admitted, and the
// client counts. The Servers of all clusters share it.
type admission struct {
	servers     []*Server // servers begins with the default cluster's Server.
	sockets     *socket.Set
	siblings    Siblings // siblings may be nil.
	longParses  *parselimit.Limiter
	draining    atomic.Bool
	replaced    atomic.Bool // replaced is set once another process has taken over the listening sockets.
	portsClosed atomic.Bool // portsClosed is set once new clients are refused because of a shutdown.
	// lastAcceptErrorLog is when an accept failure was last logged. Only the first event loop uses it.
	lastAcceptErrorLog   time.Time
	clients              atomic.Int64
	authenticatedClients atomic.Int64 // authenticatedClients counts the clients that have authenticated.
	cancels              admit.Keys[cancelTarget]
	// cancelForwarders receive the cancel requests for sessions that are not in this process.
	cancelForwarders [cancelScopes]atomic.Pointer[CancelForwarder]
	transfers        atomic.Pointer[handover.Queue] // transfers is nil unless sessions are moving to a successor process.
	lastSessionID    atomic.Uint64                  // lastSessionID is the most recently assigned session ID.
}

// Deps holds the components of one cluster.
type Deps struct {
	Auth     *auth.Authenticator
	Topology *cluster.Topology
	Pools    *pool.Pools
	Console  Console
	// Monitor returns the credentials of the monitor role. If it is nil, the outcomes are not judged.
	Monitor func() cluster.Credentials
	Log     hclog.Logger
}

// New creates the Server of the default cluster, which runs on the event loops of group. Call Listen and
// then Run.
func New(c Config, group *reactor.Group, d Deps) *Server {
	return newServer(config.DefaultCluster, c, group, d, nil)
}

// newServer creates the Server of a cluster. first is the default cluster's Server, or nil to create it.
func newServer(name string, c Config, group *reactor.Group, d Deps, first *Server) *Server {
	s := &Server{name: name, auth: d.Auth, log: d.Log, group: group, balance: newBalance()}
	if first != nil {
		s.admission, s.parser, s.uptime = first.admission, first.parser, first.uptime
	} else {
		s.admission, s.parser, s.uptime = &admission{}, sqlparse.New(20000), uptime{time.Now()}
		s.longParses = parselimit.New(s.parser)
		s.sockets = socket.NewSet(group.Loops()[0], s.accept, s.onAcceptError, s.log)
	}
	s.servers = append(s.servers, s)
	s.currentConfig.Store(&c)
	s.outcomes = newOutcomeWatch(d.Monitor)
	s.console, s.onAdminExit = d.Console, s.resumeWithoutAdmin
	s.consoleCtx, s.stopConsoles = context.WithCancel(context.Background())
	var counts []*stats.Loop
	s.Collector, counts = stats.New(group.Loops(), s.started, s.log)
	for i, l := range group.Loops() {
		s.workers = append(s.workers, s.newWorker(l, counts[i]))
	}
	s.cluster = s.newCluster(d.Topology, d.Pools)
	s.blockers = &concurrent.Blockers{Tracker: &s.cluster.concurrent, Proofs: &s.cluster.proofs, Sessions: standbyReads{s},
		Topology: d.Topology, Pools: d.Pools, Log: d.Log}
	s.monitor = d.Monitor
	if s.monitor != nil { // An index build may have outlived the previous process.
		s.cluster.concurrent.Doubt(time.Now())
	}
	return s
}

// Panicked returns a handler that logs a panic in a session. Pass it to reactor.NewGroup.
func Panicked(log hclog.Logger) func(any) {
	return func(cause any) { crash.Log(log, cause) }
}

// Run serves clients until the group is stopped, by Shutdown or otherwise.
func (s *Server) Run() error {
	s.updateAccepting()
	ctx, stop := context.WithCancel(context.Background())
	var others sync.WaitGroup
	for _, each := range s.servers {
		others.Go(func() { each.runBackground(ctx) })
	}
	err := s.group.Run()
	stop()
	others.Wait()
	for _, each := range s.servers {
		each.stopConsoles()
		each.running.Wait()
		each.cluster.replications.Close()
	}
	s.sockets.Close(false)
	return err
}

// runBackground does the cluster's work that belongs to no session, until ctx ends.
func (s *Server) runBackground(ctx context.Context) {
	var all sync.WaitGroup
	all.Go(func() { s.cluster.catalogs.Run(ctx) })
	all.Go(func() { s.RecordHistory(ctx, s.cluster.topology, s.Pools) })
	all.Go(func() { s.RunPeriods(ctx) })
	all.Go(func() { s.runBalancer(ctx) })
	all.Go(func() { s.watchConcurrentDDL(ctx) })
	all.Go(func() { s.forgetAccounts(ctx) })
	if c := s.cluster.cache; c != nil {
		all.Go(func() { c.Run(ctx) })
	}
	all.Go(func() { s.auth.Users().RunRoleLookups(ctx) })
	all.Go(func() { s.watchAccounts(ctx) })
	if s.outcomes.enabled {
		all.Go(func() { s.watchOutcomes(ctx) })
	}
	all.Wait()
}

// Shutdown stops accepting clients, ends sessions as they become idle, and stops the event loops when
// none is left. If ctx ends first, the remaining clients get a termination error and their statements
// are canceled.
func (s *Server) Shutdown(ctx context.Context) {
	s.draining.Store(true)
	s.StopAccepting()
	for _, each := range s.servers {
		each.unsuspend("") // Suspended sessions must run again in order to finish.
		each.stopConsoles()
		each.cluster.replications.Drain()
		for _, w := range each.workers {
			w.loop.Post(w.drain)
		}
	}
	if !s.waitForNoClients(ctx) {
		last, stop := context.WithTimeout(context.WithoutCancel(ctx), pgerr.FinalWriteTimeout)
		defer stop()
		for _, each := range s.servers {
			// Clients that cannot be notified are simply disconnected.
			_, _ = each.kill(last, func(*session) bool { return true })
		}
		s.waitForNoClients(last)
	}
	for _, each := range s.servers {
		if c := each.cluster.cache; c != nil {
			c.Close()
		}
	}
	s.group.Stop()
}

// waitForNoClients waits until all clients have disconnected. It returns false if ctx ends first.
func (s *Server) waitForNoClients(ctx context.Context) bool {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for s.clients.Load() > 0 && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
	return s.clients.Load() == 0
}
