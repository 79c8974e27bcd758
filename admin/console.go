package admin

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/report"
)

// Cluster is the console's interface to the failover engine. If an error has the methods SQLState()
// string or Hint() string, their results are sent to the client. progress never blocks and may be
// called from any goroutine.
type Cluster interface {
	Promote(ctx context.Context, node cluster.NodeID, mode report.PromoteMode, progress func(string)) error
	Attach(ctx context.Context, node cluster.NodeID) error
	Detach(ctx context.Context, node cluster.NodeID) error
	// DetachGracefully stops routing to the node, waits for its running statements and detaches it. If
	// ctx ends before the node is detached, the node stays in service.
	DetachGracefully(ctx context.Context, node cluster.NodeID, progress func(string)) error
	Restart(ctx context.Context, node cluster.NodeID, progress func(string)) error
	RestartCluster(ctx context.Context, o report.RestartOptions, progress func(string)) error
	ExplainRestart(ctx context.Context, o report.RestartOptions) (report.Plan, error)
	PauseFailover(ctx context.Context) error
	ResumeFailover(ctx context.Context) error
	Examine(ctx context.Context) []report.Finding // Examine tests the prerequisites of a change of primary.
	Explain(ctx context.Context, node cluster.NodeID, mode report.PromoteMode) (report.Plan, error)
	ExplainNode(ctx context.Context, node cluster.NodeID, command report.NodeCommand) (report.Plan, error)
	Changes(ctx context.Context) ([]report.Change, error) // Changes returns the changes of primary, oldest first.
	Health(node cluster.NodeID) report.Health
}

// Recovery is the console's interface to the recovery engine. Recover returns when the node is back in
// service. Canceling ctx cancels the job. Recover calls ChecksPassed once the node is being recovered.
type Recovery interface {
	Recover(ctx context.Context, node cluster.NodeID, how RecoverOptions, progress func(string)) error
	// KillRecovery cancels a node's recovery and returns when it has ended.
	KillRecovery(ctx context.Context, node cluster.NodeID) error
	ExplainRecover(ctx context.Context, node cluster.NodeID, how RecoverOptions) (report.Plan, error)
	RecoveryJobs() []RecoveryJob // RecoveryJobs returns the finished jobs, oldest first, followed by the running ones.
	// Check returns the error with which Recover would be refused. It changes nothing.
	Check(ctx context.Context, node cluster.NodeID) error
}

// Counters reports the statements that were sent to each node since pgherd started.
type Counters interface {
	Selects(node cluster.NodeID) uint64
	NodeLoad(node cluster.NodeID) report.NodeLoad
	RouteCounts() []report.Route
	RetryCounts() []report.Retries
	NodeStats(ctx context.Context) ([]report.NodeStats, error) // NodeStats returns a slice indexed by node ID.
}

// Traffic is the console's interface to the sessions and pools. Each call returns a fresh snapshot.
type Traffic interface {
	Clients(ctx context.Context) ([]report.Client, error)
	ClientGroups(ctx context.Context) ([]report.ClientGroup, error) // ClientGroups is cheaper than Clients.
	CountedClients() int                                            // CountedClients returns the number that pool.max_clients limits.
	Servers(ctx context.Context) ([]report.Server, error)
	Pools() []report.Pool
	Traffic(ctx context.Context) ([]report.Traffic, error)
	ErrorCounts(ctx context.Context) ([]report.ErrorCount, error)
	Loops(ctx context.Context) ([]report.Loop, error)
	History() []report.Interval // History returns the recent intervals, oldest first.
	Statements(ctx context.Context) ([]report.Statement, error)
	ResetStatements(ctx context.Context) error
	RoleLookupFailure() (since time.Time, err error) // RoleLookupFailure returns nil if the last lookup has succeeded.
	UnreadableCatalogs() []report.UnreadableCatalog
	KeptReads() []report.KeptReads
	AskingReads() report.AskingReads
}

// Deps holds the dependencies of a Console. Admins, StatsUsers, Fleet, Senders, Ports, Problems,
// HasDatabase, Certificates and WALFailure are optional. So is Events, in which the console records commands. All
// other fields are required.
type Deps struct {
	Name     string // Name is the name of the cluster; "" means the default cluster.
	Topology *cluster.Topology
	Cluster  Cluster
	Recovery Recovery
	Upgrades Upgrades
	Counters Counters
	Process  Process
	Traffic  Traffic
	Gates    Gates
	// HasDatabase asks the nodes whether a database exists.
	HasDatabase func(ctx context.Context, name string) (bool, error)
	Guards      Guards                // Guards is optional.
	Config      func() *config.Config // Config returns the current configuration.
	Admins      []string              // Admins lists the users who may run every command.
	Version     string                // Version is the result of SHOW POOL_VERSION.
	Log         hclog.Logger

	StatsUsers []string // StatsUsers lists the users who may read every view.
	Fleet      Fleet    // Fleet is nil if this pgherd is standalone.
	Cache      Cache    // Cache may be nil.
	Outcomes   Outcomes // Outcomes may be nil, but TERMINATE BACKEND needs it.
	Events     *cluster.Events
	Parameters Parameters // Parameters is nil only in tests.
	// Senders lists the clients that stream from the WAL store. It is nil if there is no WAL store.
	Senders  func() []report.Sender
	Ports    func() []report.Port                   // Ports lists the addresses that pgherd listens on.
	Problems func(context.Context) []report.Finding // Problems runs this process's self-checks.
	// Certificates lists the certificate files that were refused, and the certificates that expire soon.
	Certificates   func() []report.CertificateWarning
	OverdueRestart func() []report.Finding // OverdueRestart reports that this process should have been replaced.
	// WALFailure returns the reason why the WAL store is not storing WAL, or "".
	WALFailure func() string

	sessions *atomic.Int64 // sessions counts the open console sessions.
	clusters *clusterSet
	takeover *takeoverGate
}

// Session is one authenticated client of the console. Startup is complete: the client has been sent
// AuthenticationOk, ParameterStatus, BackendKeyData and ReadyForQuery.
type Session struct {
	// Conn is read and written from two goroutines; a deadline in the past must
	// wake a blocked call. Serve leaves it open, with deadlines set.
	Conn       net.Conn
	User       string
	Client     string // Client is the address that the user has connected from.
	ForceAdmin bool   // ForceAdmin grants administrator privileges regardless of User.
	Database   string // Database is the name under which the client connected to the console.
	// Params are the ParameterStatus values the client was sent; SHOW answers
	// from them. Drivers need client_encoding and standard_conforming_strings.
	Params  map[string]string
	Options map[string]string // Options holds the settings of the startup packet, by their names in lower case.
	// Cancels receives a value for each CancelRequest with this session's key. The channel must have
	// one slot and must never be closed, and the sender must not block. A request that arrives while no
	// command is running is ignored.
	Cancels <-chan struct{}

	singleQuery bool // singleQuery is set by RunSQL. A takeover does not end such a session.
}

// Console serves the virtual database. Its methods are safe for concurrent use.
type Console struct {
	deps           Deps
	table          commandTable
	pgbouncerTable commandTable // pgbouncerTable is used instead of table in the database pgbouncer.
	strictTable    commandTable // strictTable replaces it if console.strict_compatibility is set.
	sessionTable   commandTable // sessionTable has the commands that are answered in all ordinary databases.
	views          []view       // views have the rows of this cluster only.
	shownViews     []view       // shownViews are the views as a session sees them.
	catalog        *livesql.Catalog
	guestLimiter   guestLimiter
	memory         *livesql.Memory // memory is the budget that all sessions share.
	guestMemory    *livesql.Memory // guestMemory is the part of memory that unprivileged users may use.
	version        string
	users          atomic.Pointer[privilegedUsers]
	log            hclog.Logger
	events         *cluster.Events
	jobs           *jobRunner
	undos          undoList

	sessions *atomic.Int64
}

// privilegedUsers lists the administrators and the stats users.
type privilegedUsers struct{ admins, stats []string }

// New returns the console of the default cluster. The consoles of the further clusters have no
// privileged users of their own, because a user of the same name in another cluster is another account.
func New(d Deps, further ...Deps) *Console {
	d.Name = config.DefaultCluster
	sessions, clusters, takeover := new(atomic.Int64), &clusterSet{}, newTakeoverGate()
	for _, each := range append([]Deps{d}, further...) {
		each.sessions, each.clusters, each.takeover = sessions, clusters, takeover
		clusters.consoles = append(clusters.consoles, newConsole(each))
	}
	return clusters.consoles[0]
}

// newConsole returns the console of one cluster with its tables of commands.
func newConsole(own Deps) *Console {
	d := own
	d.Gates = clusterGates{own}
	all := shownViews(d)
	pgbouncerViews, strictViews := make([]view, len(all)), make([]view, len(all))
	for i, v := range all {
		pgbouncerViews[i] = v.asPgBouncer()
		v.legacyColumns = nil
		strictViews[i] = v.asPgBouncer()
	}
	c := &Console{deps: own, table: commands(d, all), pgbouncerTable: commands(d, pgbouncerViews), sessionTable: sessionCommands(d, all), views: views(own), shownViews: all, catalog: catalog(d), guestLimiter: newGuestLimiter(), version: d.Version, log: d.Log, events: d.Events, sessions: d.sessions}
	c.strictTable = commands(d, strictViews)
	c.jobs = newJobRunner(d)
	c.memory = livesql.NewMemory(maxMemory, nil)
	c.guestMemory = livesql.NewMemory(maxGuestMemory, c.memory)
	c.SetUsers(d.Admins, d.StatsUsers)
	return c
}

// SetUsers sets the administrators and the stats users. The change also applies to open sessions.
func (c *Console) SetUsers(admins, stats []string) {
	c.users.Store(&privilegedUsers{slices.Clone(admins), slices.Clone(stats)})
}

// tableOf returns the commands that are available in a session.
func (c *Console) tableOf(s Session) commandTable {
	switch {
	case s.Database != "pgbouncer":
		return c.table
	case c.deps.Config().Console.StrictCompatibility:
		return c.strictTable
	}
	return c.pgbouncerTable
}

// privilegeOf returns a user's current privilege.
func (c *Console) privilegeOf(user string) privilege {
	u := c.users.Load()
	switch {
	case slices.Contains(u.admins, user):
		return privilegeAdmin
	case slices.Contains(u.stats, user):
		return privilegeStats
	}
	return privilegeNone
}

// Rights returns the name of a user's privilege level.
func (c *Console) Rights(user string) string { return c.privilegeOf(user).String() }

// IsAdmin reports whether a user may run commands.
func (c *Console) IsAdmin(user string) bool { return c.privilegeOf(user) == privilegeAdmin }

// commands returns the commands that HELP lists.
func commands(d Deps, views []view) commandTable {
	var t commandTable
	for _, v := range views {
		t = append(t, v.command())
	}
	t = append(t, queryHelpEntries()...)
	t = append(t,
		promoteNode(d),
		attachNode(d.Topology, d.Cluster),
		withBackground(d, detachNode(d)),
		withBackground(d, restartNode(d)),
		withBackground(d, restartCluster(d)), explainRestart(d),
		alterSystem(d, "SET"), alterSystem(d, "RESET"),
		withBackground(d, recoverNode(d)), waitJob(d), cancelJob(d),
		explainRecover(d), explainNode(d, "ATTACH", report.AttachNode), explainNode(d, "DETACH", report.DetachNode),
		explainNode(d, "RESTART", report.RestartNode),
		explainPromote(d), explainRoute(), check(d),
		withAllMembers(d, "RESUME", pause(d)), withAllMembers(d, "", resume(d)), pauseFailover(d.Cluster), resumeFailover(d.Cluster),
		withAllMembers(d, "ENABLE", disable(d)), withAllMembers(d, "", enable(d)),
		withAllMembers(d, "RESUME", kill(d)),
		killClient(d, "KILL", "CLIENT"), killClient(d, "KILL_CLIENT"), killRecovery(d), terminateBackend(d),
		withAllMembers(d, "", reconnect(d)), withAllMembers(d, "", waitClose(d)),
		withAllMembers(d, "RESUME", suspend(d)), withAllMembers(d, "", resetStatements(d)),
		withAllMembers(d, "", resetCache(d)),
		withAllMembers(d, "", set(d)), withAllMembers(d, "", reset(d)),
		withAllMembers(d, "", logRotate(d.Process)), withAllMembers(d, "", reload(d.Process)),
		dumpDiagnostics(d), addMember(d), removeMember(d),
		withAllMembers(d, "", shutdown(d)),
	)
	t = append(t, upgradeCommands(d)...)
	t = append(t, guardCommands(d.Guards, d.Traffic)...)
	t = append(t, showKey(d, views))
	t = append(t, pgpoolCommands(d)...)
	return append(t, help(t), showHelp(t))
}

// shutdownWriteTimeout is how long a client has, at shutdown, to read the error that ends its session.
const shutdownWriteTimeout = 5 * time.Second

// Serve answers one session's messages until the client disconnects or ctx ends. In the latter case the
// client is sent SQLSTATE 57P01. Serve returns nil in both cases, even if the client disconnects
// abruptly. It returns an error for a protocol violation or any other failed write, and after a panic. All of the
// session's goroutines have ended when Serve returns.
func (c *Console) Serve(ctx context.Context, s Session) error {
	return catchPanic(c.log, func() error { return c.serve(ctx, s) })
}

func (c *Console) serve(ctx context.Context, s Session) error {
	c.sessions.Add(1)
	defer c.sessions.Add(-1)
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer setDeadlineOnShutdown(ctx, s.Conn)()
	in := startInbox(s.Conn, c.log, func() { stop(errClientGone) })
	defer in.close()
	session := newSession(c, s, in, ctx.Done())
	defer session.account.Set(0)
	return session.loop(running)
}

// setDeadlineOnShutdown sets a write deadline on conn when ctx ends. After release has returned, conn
// is no longer touched.
func setDeadlineOnShutdown(ctx context.Context, conn net.Conn) (release func()) {
	done := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(done)
		conn.SetWriteDeadline(time.Now().Add(shutdownWriteTimeout))
	})
	return func() {
		if !stop() {
			<-done
		}
	}
}
