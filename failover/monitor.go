package failover

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config/sections"
	"github.com/pgherd/pgherd/internal/dns"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
)

const (
	refusedRecheckDelay = 20 * time.Millisecond // refusedRecheckDelay is the wait before confirming a refused connection.
	finalMessageTimeout = 5 * time.Millisecond  // finalMessageTimeout is how long to wait for a server's shutdown message.
	minProbeInterval    = 5 * time.Millisecond  // minProbeInterval applies however often Suspect is called.
)

// monitor probes one node repeatedly. Between probes it waits on its connection, so it notices a dying
// server as soon as the connection breaks.
type monitor struct {
	node           cluster.Node
	config         *atomic.Pointer[decide.Config]
	report         func(context.Context, cluster.NodeID, decide.Report)
	onConnLost     func(cluster.NodeID)    // onConnLost is called when the connection breaks.
	newestTimeline func() cluster.Timeline // newestTimeline returns the latest timeline of any node.
	wakeup         wakeup
	overdue        chan struct{} // overdue signals to a waiting receiver that a probe takes unusually long.
	newLeader      chan struct{} // newLeader has one slot, and signals a call of probeForNewLeader.
	answered       chan struct{} // answered has one slot, and signals that an attempt has completed a round trip.
	outage         decide.Outage
	dns            *dns.Name
	conn           *pgx.Conn
	late           *attempt      // late is an attempt that timed out but may still be answered, or nil.
	timeout        time.Duration // timeout limits each round trip of the next probe.
	health         healthStats
	privileges     privilegeCache // privileges is the result of the last privilege check.
	timelines      timelineCache
	refusal        positionsRefusal
	latest         atomic.Pointer[decide.Report] // latest is nil before the first report.
	localPID       atomic.Int64                  // localPID is the last backend if that ran on this host, or 0.
	held           atomic.Bool                   // held is decide.OwnPrimary.Held.
	newConn        newConnCheck

	outOfResources bool        // outOfResources is set while pgherd lacks a resource that it needs to probe.
	shuttingDown   bool        // shuttingDown is set if the server announced a shutdown and has not answered since.
	immediate      bool        // immediate is set if that shutdown is an immediate one.
	crashed        atomic.Bool // crashed is set if the server has reported a crash and has not answered since.
	shutdownNotice atomic.Bool // shutdownNotice is set by the notice that an immediate shutdown sends.
	// terminatedAt is when a session's backend last ended as in a fast shutdown, or nil. On a busy host, the monitor may have
	// dropped its connection before its own backend says so.
	terminatedAt atomic.Pointer[time.Time]
}

func newMonitor(n cluster.Node, c *atomic.Pointer[decide.Config], report func(context.Context, cluster.NodeID, decide.Report), onConnLost func(cluster.NodeID)) *monitor {
	return &monitor{node: n, config: c, report: report, onConnLost: onConnLost, timeout: probeTimeout(decide.Alive, 0, c.Load().HealthCheck),
		newestTimeline: func() cluster.Timeline { return 0 }, dns: dns.Watch(n.Host), overdue: make(chan struct{}),
		newLeader: make(chan struct{}, 1), answered: make(chan struct{}, 1)}
}

func (m *monitor) run(ctx context.Context) {
	defer m.close()
	defer m.abandonLate()
	// A slow password_command must not count as a timeout. If it fails, the probe reports the cause.
	_ = m.config.Load().Monitor.AwaitPassword(ctx, m.node)
	for ctx.Err() == nil {
		r := m.probe(ctx)
		if ctx.Err() != nil {
			return
		}
		if m.checkResources(ctx, r) {
			m.wakeup.wait(ctx, m.config.Load().HealthCheck.RetryWait(), m.waitOnConn)
			continue
		}
		m.health.recordProbe(r, time.Now(), m.config.Load().HealthCheck.MaxRetries)
		r.Earlier, r.Held = m.outage, m.held.Load()
		m.latest.Store(&r)
		m.report(ctx, m.node.ID, r)
		m.outage = m.outage.After(r, time.Now())
		failures := m.outage.Failures
		if (failures == 0 && !r.Partial) || failures > m.config.Load().HealthCheck.MaxRetries {
			m.abandonLate()
		}
		m.timeout = probeTimeout(r.Outcome, failures, m.config.Load().HealthCheck)
		delay := probeDelay(r.Outcome, failures, m.config.Load().HealthCheck)
		if failures == 0 {
			delay = sleep.Aligned(delay)
		}
		m.wakeup.wait(ctx, delay, m.waitOnConn)
	}
}

// probeForNewLeader requests a report that is newer than this member's leadership, even if a probe is hanging.
func (m *monitor) probeForNewLeader() {
	select {
	case m.newLeader <- struct{}{}:
	default:
	}
	m.wakeup.signal(false)
}

// resumeOutage prepares the first probe for a new leader. One retry confirms an outage that has begun with the loss
// of the previous leader. After a longer one the network has just returned, and the node gets a whole health check.
func (m *monitor) resumeOutage() {
	c := m.config.Load()
	if time.Since(m.outage.Began) > c.Lease+c.HealthCheck.Tolerance() {
		m.outage = decide.Outage{}
	}
	m.timeout = probeTimeout(decide.TimedOut, min(m.outage.Failures, c.HealthCheck.MaxRetries), c.HealthCheck)
}

// checkResources reports whether the probe failed because pgherd lacked a resource, such as file
// descriptors, and so says nothing about the node. Only the first such probe in a row is reported.
func (m *monitor) checkResources(ctx context.Context, r decide.Report) bool {
	before := m.outOfResources
	m.outOfResources = r.Outcome == decide.Unknown
	if m.outOfResources && !before {
		m.report(ctx, m.node.ID, r)
	}
	return m.outOfResources
}

// slowProbeInterval is how often a server that has been down for a long time is probed.
const slowProbeInterval = time.Second

// probeDelay returns the wait before the next probe, given the number of consecutive failures.
func probeDelay(o decide.Outcome, failures int, c sections.HealthCheck) time.Duration {
	switch {
	case failures == 0:
		return c.Period
	case o == decide.Refused && failures == 1:
		return refusedRecheckDelay
	case failures <= c.MaxRetries:
		return c.RetryWait()
	case o == decide.Refused, o == decide.Starting: // The server may return at any moment, but that grows less likely over time.
		return min(c.RetryWait()*time.Duration(1+failures/20), max(c.RetryWait(), slowProbeInterval))
	}
	return c.Period
}

const (
	firstProbeDivisor = 2 // firstProbeDivisor divides Timeout to give the time before retries start.
	overdueDivisor    = 4 // overdueDivisor divides the time for a probe to give the time after which it is overdue.
	retryProbeDivisor = 4 // retryProbeDivisor divides Timeout to give the time for each retry.
)

// probeTimeout returns how long the next probe may take before a retry starts on a new connection,
// given the number of consecutive failures.
func probeTimeout(o decide.Outcome, failures int, c sections.HealthCheck) time.Duration {
	switch {
	case failures == 0 && c.MaxRetries > 0:
		return c.Timeout / firstProbeDivisor
	case o == decide.TimedOut && failures <= c.MaxRetries:
		return c.Timeout / retryProbeDivisor
	}
	return c.Timeout
}

// waitOnConn waits until ctx ends or the connection closes.
func (m *monitor) waitOnConn(ctx context.Context) {
	if m.conn == nil {
		<-ctx.Done()
		return
	}
	if _, err := m.conn.WaitForNotification(ctx); err != nil && m.conn.IsClosed() {
		m.conn, m.shuttingDown = nil, false
		m.noteShutdown(err)
		m.onConnLost(m.node.ID)
	}
}

// noteShutdown records whether the server announced a shutdown before the connection ended with err.
func (m *monitor) noteShutdown(err error) {
	if isCrashError(err) {
		m.crashed.Store(true)
	}
	m.immediate = m.shutdownNotice.Swap(false) || (m.shuttingDown && m.immediate)
	m.shuttingDown = m.shuttingDown || m.immediate || isShutdownError(err)
}

// readFinalMessage reads any shutdown message from the server before the connection is discarded.
func (m *monitor) readFinalMessage(ctx context.Context) {
	if m.conn != nil {
		ctx, cancel := context.WithTimeout(ctx, finalMessageTimeout)
		defer cancel()
		m.waitOnConn(ctx)
	}
}

// probe checks the node once. An error on a reused connection is retried on a new one, because only the
// node's current state matters. A timeout is not retried here, because it has used up its time; the
// next probe opens a new connection.
func (m *monitor) probe(ctx context.Context) decide.Report {
	if m.wakeup.takeReconnect() {
		m.readFinalMessage(ctx)
		m.close()
	}
	m.checkNewConn(ctx)
	old := m.conn != nil
	r, err := m.probeOnce(ctx)
	if old && err != nil && classifyError(err) != decide.TimedOut {
		m.noteShutdown(err)
		r, err = m.probeOnce(ctx)
	}
	if err != nil {
		r.Outcome, r.Detail, r.Damaged = classifyError(err), errorDetail(err), isStorageError(err)
		r.Crashed = m.crashed.Load()
	} else {
		m.crashed.Store(false)
	}
	m.shuttingDown = err != nil && (m.shuttingDown || isShutdownError(err) || m.followsTermination(r))
	r.ShuttingDown, r.Immediate, r.Moves = m.shuttingDown, m.shuttingDown && m.immediate, m.dns.Moves()
	return r
}

// followsTermination reports whether the server has begun to refuse connections just after it has terminated a backend.
func (m *monitor) followsTermination(r decide.Report) bool {
	at := m.terminatedAt.Load()
	return at != nil && time.Since(*at) < time.Second && !r.Crashed && r.Outcome != decide.TimedOut
}

func (m *monitor) close() {
	if m.conn != nil {
		node.Close(m.conn)
		m.conn = nil
	}
}

// wakeup interrupts a monitor's wait between probes.
type wakeup struct {
	mu        sync.Mutex
	signaled  bool               // signaled is set if signal was called before or during the wait.
	reconnect bool               // reconnect is set if the next probe must use a new connection.
	stop      context.CancelFunc // stop ends the current wait.
}

// signal ends the wait and never blocks. reconnect requests a new connection.
func (w *wakeup) signal(reconnect bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.signaled = true
	w.reconnect = w.reconnect || reconnect
	if w.stop != nil {
		w.stop()
	}
}

func (w *wakeup) isSignaled() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.signaled
}

// takeReconnect returns and clears the reconnect flag.
func (w *wakeup) takeReconnect() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	was := w.reconnect
	w.reconnect = false
	return was
}

// wait runs idle for up to d, or until signal is called. It takes at least minProbeInterval.
func (w *wakeup) wait(ctx context.Context, d time.Duration, idle func(context.Context)) {
	began := time.Now()
	sleepCtx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	w.mu.Lock()
	if w.signaled {
		cancel()
	}
	w.stop = cancel
	w.mu.Unlock()
	if sleepCtx.Err() == nil {
		idle(sleepCtx)
	}
	w.mu.Lock()
	w.stop, w.signaled = nil, false
	w.mu.Unlock()
	sleep.For(ctx, minProbeInterval-time.Since(began))
}

// resolveInterval is how often a node's host name is looked up, and the limit for each lookup.
const resolveInterval = 2 * time.Second

// watchHostName looks up the node's host name regularly until ctx ends. When the name has lost an
// address, the monitor reconnects. Its next report has a new value of Moves, which retires the other
// connections to the node.
func (m *monitor) watchHostName(ctx context.Context, interval time.Duration) {
	if _, err := netip.ParseAddr(m.node.Host); err == nil || m.node.UsesUnixSocket() {
		return
	}
	for seen := m.dns.Moves(); sleep.For(ctx, interval); {
		limited, cancel := context.WithTimeout(ctx, resolveInterval)
		_, _ = m.dns.Refresh(limited, m.node.Host) // A failed lookup says nothing about the node.
		cancel()
		if moves := m.dns.Moves(); moves != seen {
			seen = moves
			m.wakeup.signal(true)
		}
	}
}
