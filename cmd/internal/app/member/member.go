package member

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/admin"
	"github.com/pgherd/pgherd/cmd/internal/app/rules"
	"github.com/pgherd/pgherd/cmd/internal/app/succession"
	"github.com/pgherd/pgherd/cmd/internal/app/wiring"
	"github.com/pgherd/pgherd/cmd/internal/ports/page"
	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/recovery/walstore"
)

// Member connects this process to its fleet.
type Member struct {
	*fleet.Member
	local            Local
	version          string
	log              hclog.Logger
	host             string // host is the host name for clients, taken from this member's address in fleet.members.
	clients          atomic.Int32
	backends         atomic.Value // backends is the value of fleet.Info.Backends.
	peerObservations peerObservations
	roleHooks        roleHooks
	started          time.Time
	page             atomic.Pointer[page.Handler] // page is nil without http.listen.
	nodes            fleetNodes
	fileSettings     atomic.Pointer[fleet.Settings]    // fileSettings has the settings in this member's file.
	fileKeys         atomic.Pointer[map[string]string] // fileKeys is the value of fleet.Info.Keys.
	// settingsUpdates has one slot and signals that the fleet's settings have changed.
	settingsUpdates chan struct{}
	// recoveries tracks recovery goroutines. lead does not wait for them, because a host may be slow or
	// unreachable.
	recoveries    sync.WaitGroup
	autoRecoverMu sync.Mutex              // autoRecoverMu lets only one RunAutoRecovery run at a time.
	rules         map[string]*rules.Store // rules is keyed by the cluster's name.
	rulesMu       sync.Mutex              // rulesMu is held by adoptRules, so that older rules cannot replace newer ones.
	// leaderSince is when this member last became the leader, in nanoseconds since started. It is 0 if
	// the member has never led.
	leaderSince atomic.Int64
	hostStops   atomic.Bool // hostStops is set once the host is known to be shutting down.
}

// Local has the components and operations of the process that a member belongs to.
type Local struct {
	Config   func() *config.Config // Config returns the configuration that is in effect.
	Failover *failover.Engine
	Cluster  admin.Cluster  // Cluster executes commands while the member is the leader.
	Recovery admin.Recovery // Recovery does the same for recovery commands.
	Upgrades Upgrades
	Server   succession.Sessions
	Console  *admin.Console
	WAL      *walstore.Service // WAL is nil without wal.dir.

	RunAutoRecovery     func(context.Context) // RunAutoRecovery recovers nodes automatically until the context ends.
	ReconfigureFailover func(context.Context) // ReconfigureFailover gives the engine the result of WithSettings.
	// RenumberNodes switches all components to a node list. It does nothing after SetLeader(true).
	RenumberNodes func(context.Context, config.NodeNumbers) error
	ChangeNodes   func(context.Context) error // ChangeNodes makes the nodes in the file the nodes of the fleet.
	SetLeader     func(leads bool)
}

// Open opens the member that cfg describes. fileNodes is the node list as written in its file. The
// caller must then call Close, or Connect and Run. If old is a member, ResumeFrom must precede Run.
func Open(cfg *config.Config, fileNodes []config.Node, version string, topology *cluster.Topology,
	store *statedir.Store, events *cluster.Events, old *succession.Predecessor, log hclog.Logger) (*Member, error) {
	c, err := wiring.Fleet(cfg)
	if err == nil {
		c.Socket, err = fleet.Bind(c, old.ListenForFleet)
	}
	if err != nil {
		return nil, err
	}
	m := &Member{version: version, log: log, host: wiring.MemberHost(cfg.Fleet), started: time.Now(),
		rules: map[string]*rules.Store{}, settingsUpdates: make(chan struct{}, 1)}
	m.SetFileSettings(cfg)
	m.SetFileNodes(fileNodes)
	m.nodes.leaderNodes = make(chan config.NodeNumbers, 1)
	m.nodes.refusal.Store("")
	// The components do not exist yet, so the callbacks look them up when they are called.
	m.roleHooks = roleHooks{changes: make(chan bool, 1), command: func(leads bool) (name, command string) {
		f := m.local.Config().Fleet
		if leads {
			return "on_leader", f.OnLeader
		}
		return "on_follower", f.OnFollower
	}, run: func(ctx context.Context, name, command string) {
		if !m.Replaced() { // The new process keeps the role.
			m.local.Failover.RunHook(ctx, name, command)
		}
	}}
	open := fleet.Open
	if old.IsMember() {
		open = fleet.Prepare
	}
	m.Member, err = open(c,
		fleet.Deps{Topology: topology, Store: store, Nodes: func() []cluster.Node { return m.local.Failover.Nodes() }, Info: m.info, SettingsChanged: m.settingsChanged,
			OnSnapshot: m.onLeaderSnapshot,
			MissedNews: func() { m.local.Server.AssumeDDL() },
			QuiesceNode: func(ctx context.Context, node cluster.NodeID) error {
				return m.local.Server.AwaitTransactions(ctx, node)
			},
			Lead: m.lead, Follow: func(ctx context.Context) { m.local.Failover.Follow(ctx) },
			LeaderCommand: survivePanics(log, m.executeLeaderCommand), Events: events, Address: wiring.VirtualIP(cfg.Fleet),
			MemberCommand: survivePanics(log, m.executeMemberCommand), Observations: m.observations, ReportObservations: m.reportObservations, Log: log.Named("fleet")})
	if err != nil {
		return nil, errors.Join(err, c.Socket.Close())
	}
	m.Promises.Allow(!cfg.SeesOutsideWrites())
	return m, nil
}

// ResumeFrom implements succession.Member. The member has never stopped, as far as its nodes and hooks are concerned.
func (m *Member) ResumeFrom(s fleet.TakeoverState) error {
	m.nodes.hasFollowed.Store(true)
	m.roleHooks.inherit(s.Leads, 2*m.Lease())
	return m.Member.ResumeFrom(s)
}

// Connect gives the member the components of its process, which depend on the member and are therefore
// built after it.
func (m *Member) Connect(local Local) {
	m.local = local
	local.Server.SetPromises(m.Promises)
}

func (m *Member) info() fleet.Info {
	i := fleet.Info{Host: m.host, PID: os.Getpid(), Version: m.version, Started: m.started, Clients: int(m.clients.Load()), TestsAccess: true,
		Nodes: m.nodes.file.Load().(string), Refused: m.nodes.refusal.Load().(string), Settings: new(*m.fileSettings.Load()), Keys: *m.fileKeys.Load()}
	for _, address := range m.local.Server.Addresses() {
		if _, port, err := net.SplitHostPort(address); err == nil {
			i.Port, _ = strconv.Atoi(port)
			break
		}
	}
	i.Backends, _ = m.backends.Load().([]byte)
	i.OwnNodes = m.local.Failover.OwnNodes()
	return m.local.WAL.AddToInfo(i)
}

// Run takes part in the fleet until ctx ends.
func (m *Member) Run(ctx context.Context) error {
	var group sync.WaitGroup
	defer group.Wait()
	defer m.recoveries.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group.Go(func() { m.countClients(ctx) })
	group.Go(func() { m.roleHooks.loop(ctx) })
	group.Go(func() { m.followNodes(ctx) })
	group.Go(func() { m.followSettings(ctx) })
	group.Go(func() { m.followRules(ctx) })
	group.Go(func() { m.reportBackends(ctx) })
	group.Go(func() { m.endOrphans(ctx) })
	group.Go(func() { m.guardOwnPrimary(ctx) })
	return m.Member.Run(ctx)
}

// countClients updates the number of clients that this member reports, once a second until ctx ends.
func (m *Member) countClients(ctx context.Context) {
	for range sleep.Every(ctx, time.Second) {
		if loops, err := m.local.Server.Loops(ctx); err == nil {
			clients := 0
			for _, l := range loops {
				clients += l.Clients
			}
			m.clients.Store(int32(clients))
		}
	}
}

// lead runs the engines while this member is the leader. Recoveries that are still running at the end
// are canceled and left as they are. The next leader finds those nodes down and diagnoses them again.
func (m *Member) lead(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	m.leaderSince.Store(int64(time.Since(m.started)))
	m.roleHooks.setLeader(true)
	defer m.roleHooks.setLeader(false)
	m.adoptFleetNodes(ctx)
	m.setLeader(true)
	defer m.setLeader(false)
	m.local.ReconfigureFailover(ctx)
	m.recoveries.Go(func() {
		m.autoRecoverMu.Lock()
		defer m.autoRecoverMu.Unlock()
		if ctx.Err() == nil {
			m.local.RunAutoRecovery(ctx)
		}
	})
	group.Go(func() { m.reconcileNodes(ctx) })
	_ = m.local.Failover.Run(ctx) // The error only says that ctx has ended.
	for _, j := range m.local.Recovery.RecoveryJobs() {
		if j.Ended.IsZero() {
			// The job may have ended already.
			m.recoveries.Go(func() { _ = m.local.Recovery.KillRecovery(context.WithoutCancel(ctx), j.Node) })
		}
	}
}

// IsNewLeader implements walstore.Peers.
func (m *Member) IsNewLeader() bool {
	return time.Since(m.started)-time.Duration(m.leaderSince.Load()) < m.Lease()
}
