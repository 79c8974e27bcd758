package failover

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/failover/positions"
	"github.com/pgherd/pgherd/internal/cluster"
)

// tickInterval is how often Step receives a Tick.
const tickInterval = 100 * time.Millisecond

// ErrStopped is returned by requests after Run has returned.
var ErrStopped = error(decide.Refuse("An unfinished promotion is rolled back or completed when pgherd restarts, or by the fleet's "+
	"next leader. Check SHOW POOL_FAILOVER.",
	"the failover engine has stopped"))

// Engine monitors the nodes, changes the primary, and publishes the cluster snapshot. All methods
// except Run are safe for concurrent use. Requests made before Run wait for it.
type Engine struct {
	config    *atomic.Pointer[decide.Config] // config is replaced by a reload.
	topology  *cluster.Topology
	store     Store
	log       hclog.Logger
	runner    *runner
	eventLog  *cluster.Events
	monitors  [cluster.MaxNodes]atomic.Pointer[monitor] // monitors is indexed by node.
	lastLSN   [cluster.MaxNodes]atomic.Uint64           // lastLSN is each node's position when its connection broke.
	positions *positions.Tracker
	watchers  watchers

	events       chan decide.Event
	requests     chan request
	lastRequest  atomic.Uint64 // lastRequest is the number of the most recent request.
	inspections  chan func(*decide.State)
	nodesChanged chan struct{} // nodesChanged signals that Relist was called. Its capacity is 1.
	currentRun   atomic.Pointer[runState]
	finalState   atomic.Pointer[decide.State]  // finalState is nil until a run has ended.
	hasAnswered  [cluster.MaxNodes]atomic.Bool // hasAnswered is set for each node that has answered since pgherd started.
	observations [cluster.MaxNodes]atomic.Pointer[decide.Observation]
	// demotionProbedAt is when suspectDemotion last probed the nodes.
	demotionProbedAt atomic.Pointer[time.Time]

	fleet    Fleet     // fleet is nil if this instance runs alone.
	stores   WALStores // stores is nil if there are no WAL stores.
	members  func() int
	writable func() error
	examined atomic.Pointer[examinationResult] // examined is nil until Examine has completed.

	stateDir      string
	saveError     atomic.Pointer[string] // saveError is nil unless the last save has failed or is overdue.
	isSaveOverdue atomic.Bool

	memberAccess MemberAccess
	unusedLogins sync.Map // unusedLogins maps a Login to the time at which every member was refused.

	settings          settingsCache
	restartingCluster atomic.Bool // restartingCluster is set during RestartCluster.
}

// runState represents one call of Run. Its channel is closed when that call returns.
type runState struct{ done chan struct{} }

// stopped returns a channel that is closed once the current Run has returned, until the next one
// begins.
func (e *Engine) stopped() <-chan struct{} { return e.currentRun.Load().done }

// New returns an engine for c's nodes, which must match those of d.Topology.
func New(c decide.Config, d Deps) *Engine {
	config := newSharedConfig(c.WithWALStores(d.WALStores))
	e := &Engine{
		config: config, topology: d.Topology, store: d.Store, stateDir: d.StateDir, log: d.Log.Named("failover"), eventLog: d.Events,
		runner:       &runner{config: config, topology: d.Topology, instances: d.Instances, sessions: d.Sessions, fleet: d.Fleet, stores: d.WALStores, conns: newActionConns(), log: d.Log.Named("failover")},
		events:       make(chan decide.Event, 64),
		requests:     make(chan request),
		inspections:  make(chan func(*decide.State)),
		nodesChanged: make(chan struct{}, 1),
		fleet:        d.Fleet, members: d.Members, stores: d.WALStores, writable: d.Writable, memberAccess: d.MemberAccess,
	}
	if e.members == nil {
		e.members = func() int { return 1 }
	}
	e.currentRun.Store(&runState{make(chan struct{})})
	if d.InUse == nil {
		d.InUse = func(cluster.NodeID) bool { return false }
	}
	e.positions = positions.NewTracker(d.Topology, func(id cluster.NodeID) { e.monitor(id).wakeup.signal(false) }, e.Suspect, d.InUse)
	return e
}

// newSharedConfig returns the pointer through which all goroutines read the configuration. A reload
// stores a new value in it.
func newSharedConfig(c decide.Config) *atomic.Pointer[decide.Config] {
	p := &atomic.Pointer[decide.Config]{}
	p.Store(&c)
	return p
}

// Run monitors and manages the cluster until ctx ends. It returns after all its goroutines have, and
// may then be called again. An operation that is in progress is left in the journal for the next Run.
func (e *Engine) Run(ctx context.Context) error {
	defer e.beginRun()()
	defer e.runner.closeConns()
	defer e.KeepWatching()()
	var group sync.WaitGroup
	defer group.Wait()
	// A former leader gets no lease until Run returns, so it does not wait for the examination. The examination
	// only reads, and its commands on a slow host can take many seconds to end.
	e.watchers.group.Go(func() { e.examinePeriodically(ctx) })
	l := loop{engine: e, group: &group, waiting: map[uint64]*waiter{}, hooks: hookQueue{ended: make(chan struct{}, 1)}}
	config := *e.config.Load()
	l.began = time.Now()
	e.saveError.Store(nil)
	e.isSaveOverdue.Store(false)
	for id := range e.watchers.nodes {
		e.monitor(id).probeForNewLeader()
	}
	e.updateWatchers(config.Nodes)
	l.state = decide.NewState(config, decide.WithNamedStore(e.store.Load(), e.stores), time.Now())
	for id := range cluster.NodeID(len(config.Nodes)) {
		if e.hasAnswered[id].Load() {
			l.state.MarkAnswered(id)
		}
	}
	l.state.Inherit(e.topology.Published())
	l.run(ctx)
	e.finalState.Store(&l.state)
	return ctx.Err()
}

// Nodes returns the current and removed nodes, indexed by ID, with their current weights.
func (e *Engine) Nodes() []cluster.Node { return e.config.Load().Nodes }

// beginRun marks the engine as running and returns the function that marks it as stopped.
func (e *Engine) beginRun() (end func()) {
	r := e.currentRun.Load()
	select {
	case <-r.done: // An earlier run has ended.
		r = &runState{make(chan struct{})}
		e.currentRun.Store(r)
	default:
	}
	return func() {
		close(r.done)
		for len(e.events) > 0 { // The next run reads the configuration and probes the nodes again.
			<-e.events
		}
	}
}

// Suspect reports that a session's connection to node was refused, reset or shut down. The node is
// probed immediately. Suspect never blocks.
func (e *Engine) Suspect(node cluster.NodeID, err error) {
	m := e.monitor(node)
	if m == nil {
		return
	}
	if e.log.IsDebug() {
		e.log.Debug("connection failure reported, probing node", "node", node, "error", err)
	}
	if errors.Is(err, cluster.ErrReadOnly) {
		e.suspectDemotion(m)
		return
	}
	if isShutdownError(err) {
		m.terminatedAt.Store(new(time.Now()))
	}
	other := errors.Is(err, cluster.ErrOtherServer)
	if other {
		m.newConn.requested.Store(true)
	}
	m.wakeup.signal(!other)
}

// demotionProbeInterval limits the probes for refused writes, which clients can also cause in READ ONLY
// transactions.
const demotionProbeInterval = 100 * time.Millisecond

// suspectDemotion probes all nodes after the primary, whose monitor is m, has refused a write. m also
// checks whether a new connection reaches another server.
func (e *Engine) suspectDemotion(m *monitor) {
	now, last := time.Now(), e.demotionProbedAt.Load()
	if (last != nil && now.Sub(*last) < demotionProbeInterval) || !e.demotionProbedAt.CompareAndSwap(last, &now) {
		return
	}
	m.newConn.requested.Store(true)
	for _, n := range e.Nodes() {
		if other := e.monitor(n.ID); other != nil {
			other.wakeup.signal(false)
		}
	}
}

// Promote makes node the primary: by a lossless switchover if the primary is alive, and otherwise by a
// failover. It waits up to 2 s for obstacles to clear, and then refuses with all reasons. progress,
// which may be nil, is called at every stage.
//
// Canceling ctx before the epoch is raised rolls the operation back, and the error wraps
// context.Canceled. After that point the operation continues, progress says so, and Promote returns its
// result.
func (e *Engine) Promote(ctx context.Context, node cluster.NodeID, mode decide.Mode, progress func(string)) error {
	return e.request(ctx, decide.Requested{Kind: decide.RequestPromote, Node: node, Mode: mode}, progress)
}

// Restart stops and starts a node's server. Its sessions finish first, and writes wait if it is the
// primary. progress is called at every stage.
func (e *Engine) Restart(ctx context.Context, node cluster.NodeID, progress func(string)) error {
	// A server that counts as stopped is started without checks, and without a wait for its sessions.
	if !e.topology.Published().At(node).PGUp {
		if err := e.recheck(ctx, node); err != nil {
			return err
		}
	}
	begun := false
	err := e.request(ctx, decide.Requested{Kind: decide.RequestRestart, Node: node}, func(text string) {
		begun = true
		if progress != nil {
			progress(text)
		}
	})
	if begun && e.recheck(ctx, node) == nil { // The server may run despite an error.
		e.awaitReadyInSnapshot(ctx, node)
	}
	return err
}

// Vacate announces that a node's host is shutting down, and switches over if the node is the primary.
func (e *Engine) Vacate(ctx context.Context, node cluster.NodeID) error {
	return e.request(ctx, decide.Requested{Kind: decide.RequestVacate, Node: node}, nil)
}

// PauseFailover disables automatic failover until ResumeFailover, even across a restart of pgherd.
// Promote still works.
func (e *Engine) PauseFailover(ctx context.Context) error {
	return e.request(ctx, decide.Requested{Kind: decide.RequestPause}, nil)
}

// ResumeFailover undoes PauseFailover.
func (e *Engine) ResumeFailover(ctx context.Context) error {
	return e.request(ctx, decide.Requested{Kind: decide.RequestResume}, nil)
}

// Detach takes a standby out of service until it is attached.
func (e *Engine) Detach(ctx context.Context, node cluster.NodeID) error {
	return e.request(ctx, decide.Requested{Kind: decide.RequestDetach, Node: node}, nil)
}

// Drain keeps new statements from starting on a standby until undo is called. Running statements
// continue. The caller must call undo exactly once.
func (e *Engine) Drain(ctx context.Context, node cluster.NodeID) (undo func(), err error) {
	if err := e.request(ctx, decide.Requested{Kind: decide.RequestDrain, Node: node}, nil); err != nil {
		return nil, err
	}
	return func() { // An error only means that the engine has stopped.
		_ = e.request(context.WithoutCancel(ctx), decide.Requested{Kind: decide.RequestDrained, Node: node}, nil)
	}, nil
}

// SetWeights sets the nodes' read-balancing weights, indexed by node ID.
func (e *Engine) SetWeights(ctx context.Context, weights []float64) {
	c := *e.config.Load()
	c.Nodes = slices.Clone(c.Nodes)
	for i := range min(len(weights), len(c.Nodes)) {
		c.Nodes[i].Weight = weights[i]
	}
	e.config.Store(&c)
	select {
	case e.events <- decide.WeightsChanged{Weights: weights}:
	case <-e.stopped():
	case <-ctx.Done():
	}
}

// Configure applies a reloaded configuration, except for the nodes, the credentials and failover.by.
func (e *Engine) Configure(ctx context.Context, c decide.Config) {
	was := e.config.Load()
	c.Nodes, c.Monitor, c.Functions, c.By = was.Nodes, was.Monitor, was.Functions, was.By
	c = c.WithWALStores(e.stores)
	c.Members = e.members()
	e.config.Store(&c)
	select {
	case e.events <- decide.Configured{Config: c}:
	case <-e.stopped():
	case <-ctx.Done():
	}
}

// BeginRecovery hands a standby over to the recovery engine, which must call
// EndRecovery.
func (e *Engine) BeginRecovery(ctx context.Context, node cluster.NodeID) error {
	return e.request(ctx, decide.Requested{Kind: decide.RequestRecover, Node: node}, nil)
}

// EndRecovery takes the node back from the recovery engine. A nil err means that the node streams and
// has caught up. It is then attached, and EndRecovery waits until a failover can rely on it. Otherwise
// the node is marked down.
func (e *Engine) EndRecovery(ctx context.Context, node cluster.NodeID, err error) error {
	if refused := e.request(ctx, decide.Requested{Kind: decide.RequestRecovered, Node: node, Err: err}, nil); refused != nil || err != nil {
		return refused
	}
	e.awaitReadyInSnapshot(ctx, node)
	return e.awaitQuorum(ctx, node)
}

// request passes a Requested event and its waiter to the loop.
type request struct {
	decide.Requested
	waiter *waiter
}

// waiter carries progress messages and the result back to the caller of a request.
type waiter struct {
	progress chan string // progress drops messages when it is full.
	result   chan error  // result has a capacity of 1.
	stopped  <-chan struct{}
}

func (e *Engine) request(ctx context.Context, r decide.Requested, progress func(string)) error {
	w := &waiter{progress: make(chan string, 64), result: make(chan error, 1), stopped: e.stopped()}
	r.Number = e.lastRequest.Add(1)
	select {
	case e.requests <- request{r, w}:
	case <-ctx.Done():
		return ctx.Err()
	case <-w.stopped:
		return ErrStopped
	}
	return e.awaitReply(ctx, r.Number, w, progress)
}

func (e *Engine) awaitReply(ctx context.Context, number uint64, w *waiter, progress func(string)) error {
	notify := func(text string) {
		if progress != nil {
			progress(text)
		}
	}
	canceled := ctx.Done()
	for {
		select {
		case text := <-w.progress:
			notify(text)
		case err := <-w.result:
			for len(w.progress) > 0 {
				notify(<-w.progress)
			}
			return err
		case <-canceled:
			canceled = nil // Cancel only once, and keep waiting for the result.
			e.cancel(number)
		case <-w.stopped:
			return ErrStopped
		}
	}
}

func (e *Engine) cancel(request uint64) {
	select {
	case e.events <- decide.Canceled{Number: request}:
	case <-e.stopped():
	}
}

// onConnLost invalidates node's position, because a restarted server may be further behind. It
// remembers how much WAL the node is known to have had.
func (e *Engine) onConnLost(node cluster.NodeID) {
	if p := e.topology.Position(node).Load(); p != nil && p.LSN > 0 {
		e.lastLSN[node].Store(uint64(p.LSN))
	}
	e.topology.ForgetPosition(node, time.Now())
}

func (e *Engine) onProbed(ctx context.Context, node cluster.NodeID, r decide.Report) {
	if r.Outcome == decide.Unknown {
		e.log.Error("could not run health check; node status is left unchanged", "node", node, "error", r.Detail)
		return
	}
	e.recordObservation(node, r)
	if r.Outcome != decide.TimedOut && r.Outcome != decide.Broken {
		e.runner.silence[node].latest.Store(nil)
	}
	r.MarkWALStores(e.stores)
	if r.Outcome == decide.Alive || r.Outcome == decide.Rejected {
		e.hasAnswered[node].Store(true)
	}
	if r.Outcome != decide.Alive {
		r.LastCommit = e.topology.LastOwnCommit()
		r.Received = cluster.LSN(e.lastLSN[node].Load())
		if p := e.topology.Position(node).Load(); p != nil {
			r.Received = max(r.Received, p.LSN)
		}
	}
	e.post(ctx, decide.Probed{Node: node, Report: r})
}

func (e *Engine) recordEvent(kind cluster.EventKind, node cluster.NodeID, text string) {
	e.eventLog.Add(cluster.Event{At: time.Now(), Node: node, Kind: kind, Text: text})
}

func (e *Engine) post(ctx context.Context, v decide.Event) {
	select {
	case e.events <- v:
	case <-ctx.Done():
	}
}
