package pool

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/auth/certs"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/text"
)

// Config configures the pools. Loops never changes, and Nodes changes only through SetNodes.
type Config struct {
	Nodes          []cluster.Node
	Size           int              // Size is the number of connections for each Key (default_pool_size).
	Limits         func(Key) Limits // Limits must be a pure function. If it is nil, only Size applies.
	ConnectTimeout time.Duration    // ConnectTimeout covers connecting and logging in (server_connect_timeout).
	IdleTimeout    time.Duration    // IdleTimeout is server_idle_timeout; 0 disables it.
	LoginRetry     time.Duration    // LoginRetry is server_login_retry.
	TCP            reactor.TCP
	Loops          int
	TLS            TLS

	AllowPlainPassword bool // AllowPlainPassword permits sending a cleartext password without TLS.
}

func (c *Config) limitsOf(k Key) Limits {
	if c.Limits == nil {
		return Limits{Size: c.Size}
	}
	return c.Limits(k)
}

// Observer is notified of connection failures that suggest a node is down. Its methods must not block.
type Observer interface {
	Suspect(node cluster.NodeID, err error)
	// Started identifies, by its start time, the PostgreSQL instance that connections to the node must
	// reach. It returns 0 if any instance is acceptable.
	Started(node cluster.NodeID) cluster.ServerStart
}

// Pools holds all connection pools.
type Pools struct {
	dateStyle configuredDateStyle

	currentConfig atomic.Pointer[Config]
	secrets       Secrets
	observer      Observer
	log           hclog.Logger
	ctx           context.Context // ctx is the parent context of dials and cancel requests.
	stop          context.CancelFunc
	work          sync.WaitGroup
	ticks         atomic.Uint32 // ticks is a coarse clock, in seconds, that the reaper advances.
	lastConnID    atomic.Uint64
	keyCache      keyCache
	accounts      accountCache
	accountSource AccountSource // accountSource is nil if changes to roles and databases are not detected.
	shared        sharedLimits
	hosts         hostRegistry
	dials         dialResults
	opened        openedConns
	freeElsewhere atomic.Pointer[func(context.Context, SlotLimit) bool]
	// nodeFullAt is the tick at which each node last rejected a login with too_many_connections.
	nodeFullAt [cluster.MaxNodes]atomic.Uint32
	holdGroups [cluster.MaxNodes]reactor.HoldGroup

	pauseMu sync.Mutex // pauseMu serializes pausing and resuming, so that the last command applies to every pool.

	mu           sync.RWMutex // mu guards the fields below.
	pools        map[Key]*Pool
	loggedErrors map[Key]loggedError
	// sequenceUsers has those who call currval or lastval. It outlasts their pools.
	sequenceUsers map[databaseUser]bool
	// sweepThreshold is the number of pools at which unused ones are removed immediately.
	sweepThreshold int
	// paused has a channel for each paused database, which Resume closes. The key "" means all
	// databases.
	paused map[string]chan struct{}
	holds  int // holds counts the calls of Hold that Release has not undone.

	loginParamsMu sync.RWMutex
	loginParams   map[databaseUser]loginParams
}

type databaseUser struct{ name, user string }

// New creates the pools and starts the reaper goroutine, which Close stops.
func New(c Config, secrets Secrets, observer Observer, log hclog.Logger) *Pools {
	ctx, stop := context.WithCancel(context.Background())
	p := &Pools{secrets: secrets, observer: observer, log: log, ctx: ctx, stop: stop,
		pools: map[Key]*Pool{}, loggedErrors: map[Key]loggedError{}, loginParams: map[databaseUser]loginParams{}}
	p.accounts.known, p.accounts.defaults = map[Account]*accountEntry{}, map[string]string{}
	p.shared.open, p.paused, p.sweepThreshold = map[limitScope]int{}, map[string]chan struct{}{}, minSweepThreshold
	p.sequenceUsers = map[databaseUser]bool{}
	p.currentConfig.Store(&c)
	p.work.Go(p.reap)
	return p
}

func (p *Pools) config() *Config { return p.currentConfig.Load() }

// SetNodes updates the list of nodes and their TLS modes after nodes have been added. It must not run
// concurrently with Configure.
func (p *Pools) SetNodes(nodes []cluster.Node, modes []certs.Mode) {
	c := *p.config()
	c.Nodes, c.TLS.Modes = nodes, modes
	p.mu.Lock()
	p.currentConfig.Store(&c)
	p.mu.Unlock()
}

// Configure applies a new configuration, except for Nodes, Loops and TLS. Open connections stay open as
// far as the new limits allow. Cached login rejections are cleared.
func (p *Pools) Configure(c Config) {
	c.Nodes, c.Loops, c.TLS = p.config().Nodes, p.config().Loops, p.config().TLS
	p.mu.Lock() // Prevent a pool from being created during the switch.
	p.currentConfig.Store(&c)
	p.mu.Unlock()
	for _, pool := range p.all() {
		pool.setLimits(c.limitsOf(pool.key))
	}
}

// all returns every pool.
func (p *Pools) all() []*Pool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return slices.Collect(maps.Values(p.pools))
}

// Close cancels dials and waits for background work to finish. The event loops close the connections.
func (p *Pools) Close() {
	p.stop()
	p.work.Wait()
}

// Pool returns the pool for k, creating it if necessary.
func (p *Pools) Pool(k Key) *Pool {
	p.mu.RLock()
	pool := p.pools[k]
	p.mu.RUnlock()
	if pool != nil {
		return pool
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pools[k] == nil {
		p.limitPoolCountLocked()
		p.pools[k] = p.newPool(k)
	}
	return p.pools[k]
}

// HoldGroup returns the group of all server connections to a node that belong to an event loop.
func (p *Pools) HoldGroup(node cluster.NodeID) *reactor.HoldGroup { return &p.holdGroups[node] }

func (p *Pools) newPool(k Key) *Pool {
	c := p.config()
	pool := &Pool{key: k, limits: c.limitsOf(k), tick: p.ticks.Load, shared: &p.shared, makeRoom: p.makeRoom, reportLost: p.ReportLost, closeSocket: p.closeSocket,
		limiters: p.hosts.limitersFor(c.Nodes[k.Node].Host, c.Loops), lastRequestAt: p.ticks.Load(), idle: make([][]*Conn, c.Loops), queues: make([]admissionQueue, c.Loops*int(numClasses)), paused: p.pausedLocked(k.Database)}
	pool.terminations, pool.dials, pool.holdGroup = &p.accounts.terminations, &p.dials, p.HoldGroup(k.Node)
	pool.log = p.log
	pool.shareSequenceUse = p.shareSequenceUse
	pool.keepsSequences.Store(p.sequenceUsers[databaseUser{k.Database, k.User}])
	pool.adaptive.Store(pool.limits.Adaptive)
	pool.dial = func(l *reactor.Loop) {
		generation := pool.generation
		p.work.Go(func() { p.connect(pool, l, generation) })
	}
	return pool
}

// connect opens one connection for pool. It runs on its own goroutine.
func (p *Pools) connect(pool *Pool, l *reactor.Loop, generation int) {
	ctx, cancel := context.WithTimeout(p.ctx, p.config().ConnectTimeout)
	defer cancel()
	in, err := p.login(ctx, pool.key)
	if err != nil {
		p.logDialError(pool.key, err)
		p.suspectNode(pool.key.Node, err)
	}
	if !l.Post(func() { p.registerConn(pool, l, in, generation, err) }) && in != nil {
		in.close()
	}
}

// repeatErrorAfter is how long a dial error that keeps recurring stays out of the log.
const repeatErrorAfter = time.Minute

// logDialError logs a failed dial, unless it has just logged the same error for the pool. Every session
// retries while a node is down.
func (p *Pools) logDialError(k Key, err error) {
	now := loggedError{text.WithoutLocalPorts(err.Error()), time.Now()}
	p.mu.Lock()
	last := p.loggedErrors[k]
	repeated := last.text == now.text && now.at.Sub(last.at) < repeatErrorAfter
	if !repeated {
		p.loggedErrors[k] = now
	}
	p.mu.Unlock()
	if !repeated {
		p.log.Warn("could not connect to node", "node", k.Node, "database", k.Database, "user", k.User, "error", err)
	}
}

// loggedError is the dial error that was last logged for a pool.
type loggedError struct {
	text string
	at   time.Time
}

// registerConn registers a new connection with loop l and passes it, or the dial error, to the pool.
func (p *Pools) registerConn(pool *Pool, l *reactor.Loop, in *loginResult, generation int, err error) {
	if err != nil {
		pool.finishDial(l, nil, generation, err, p.config().LoginRetry)
		return
	}
	conn, err := in.link.registerWithLoop(l, in.fd)
	if err != nil {
		pool.finishDial(l, nil, generation, err, p.config().LoginRetry)
		return
	}
	p.setLoginParams(pool.key, in, false)
	c := newConn(pool, p.lastConnID.Add(1), conn, in)
	pool.finishDial(l, c, generation, nil, 0)
	p.opened.add(c)
}

func (p *Pools) suspectNode(node cluster.NodeID, err error) {
	if p.ctx.Err() == nil && isUnreachable(err) && !cluster.IsLocalResourceShortage(err) {
		p.observer.Suspect(node, err)
	}
}

// ReportLost logs that a connection failed with an I/O error or a fatal error from the backend. If the
// error suggests that the node is down, it notifies the observer.
func (p *Pools) ReportLost(c *Conn, err error) {
	p.log.Warn("lost a server connection", "node", c.Key.Node, "pid", c.PID, "error", err)
	p.accounts.terminations.note(c, err)
	p.suspectNode(c.Key.Node, err)
}

// loginParams holds the parameters that a new connection for one database and user starts with.
type loginParams struct {
	params Settings
	base   Settings
}

// LoginParams returns the parameters that a node reported (ParameterStatus) at a login for this
// database and user, plus DefaultIsolation. It also returns that connection's Base. Both are empty
// before the first login.
func (p *Pools) LoginParams(dbname, user string) (params, base Settings) {
	p.loginParamsMu.RLock()
	defer p.loginParamsMu.RUnlock()
	w := p.loginParams[databaseUser{dbname, user}]
	return w.params, w.base
}

// BaseSettings returns the base result of LoginParams; see Conn.Base.
func (p *Pools) BaseSettings(dbname, user string) Settings {
	_, base := p.LoginParams(dbname, user)
	return base
}

// WatchAccounts enables the detection of changes to roles and databases, using c as the source. It must
// be called before the first client connects.
func (p *Pools) WatchAccounts(c AccountSource) { p.accountSource = c }

// setLoginParams records the parameters of a new connection. While accounts are watched, existing
// values are replaced only by values that are known to be current, because a standby may lag or be
// configured differently. Values from the primary replace them if the role's defaults are unchanged, so
// a change to the primary's configuration files takes effect immediately.
func (p *Pools) setLoginParams(k Key, in *loginResult, replace bool) {
	p.loginParamsMu.Lock()
	defer p.loginParamsMu.Unlock()
	key := databaseUser{k.Database, k.User}
	before := p.loginParams[key]
	replace = replace || (in.params["in_hot_standby"] == "off" && in.roleDefaults == before.base.RoleDefaults())
	if p.accountSource != nil && !replace && before.params != (Settings{}) {
		return
	}
	p.loginParams[key] = loginParams{NewSettings(in.params), in.baseSettings()}
}

// forEachOnNode calls f for each pool of a node.
func (p *Pools) forEachOnNode(node cluster.NodeID, f func(*Pool)) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for k, pool := range p.pools {
		if k.Node == node {
			f(pool)
		}
	}
}

// Retire closes all connections to a node: idle ones immediately, and leased ones when they are
// released. Waiters receive ErrRetired.
func (p *Pools) Retire(node cluster.NodeID) {
	p.forEachOnNode(node, (*Pool).retire)
}

// Quiesce waits until no connection to a node is leased.
func (p *Pools) Quiesce(ctx context.Context, node cluster.NodeID) error {
	var all []*Pool
	p.forEachOnNode(node, func(pool *Pool) { all = append(all, pool) })
	return awaitAll(ctx, nil, all, (*Pool).drainedLocked)
}

// awaitAll waits until condition has held for each pool in turn. It returns ErrResumed if resumed is
// closed first.
func awaitAll(ctx context.Context, resumed <-chan struct{}, pools []*Pool, condition func(*Pool) bool) error {
	for _, pool := range pools {
		select {
		case <-pool.awaitState(condition):
		case <-resumed:
			return ErrResumed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (p *Pools) reap() {
	for range sleep.Every(p.ctx, time.Second) {
		p.reapOnce(p.ticks.Add(1))
	}
}

// nodeFullSeconds is how long idle connections to a node are closed early after the node has run out of
// connection slots. Administrators need free slots, and so does pgherd itself.
const nodeFullSeconds = 60

// idleLimit returns the number of seconds after which an idle connection to a node is closed, or 0 for
// no limit.
func (p *Pools) idleLimit(node cluster.NodeID, now uint32) uint32 {
	if last := p.nodeFullAt[node].Load(); last > 0 && now-last < nodeFullSeconds {
		return 1
	}
	return uint32(p.config().IdleTimeout / time.Second)
}

// reapOnce runs the periodic maintenance of every pool. It closes connections that have been idle for
// longer than server_idle_timeout, and removes unused pools.
func (p *Pools) reapOnce(now uint32) {
	for _, pool := range p.all() {
		before := uint32(0)
		if limit := p.idleLimit(pool.key.Node, now); limit > 0 && now > limit {
			before = now - limit
		}
		pool.maintain(before)
	}
	p.sweep()
	p.opened.prune()
}
