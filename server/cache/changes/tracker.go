package changes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/internal/sqlstate"
)

const (
	defaultTimeout = 3 * time.Second
	startTimeout   = 30 * time.Second // startTimeout limits connecting and starting a stream.
	// The delay before the next attempt doubles from minRetryDelay to maxRetryDelay while attempts fail.
	minRetryDelay = 100 * time.Millisecond
	maxRetryDelay = 10 * time.Second
)

// Config holds what a Tracker needs.
type Config struct {
	Topology *cluster.Topology
	// Credentials returns the current account of the monitor role, which needs the REPLICATION attribute.
	Credentials func() cluster.Credentials
	Log         hclog.Logger // Log may be nil.
	// Timeout is how long a stream may be silent or behind before its View ends. It must be above one
	// second. 0 means 3 seconds.
	Timeout time.Duration
}

// Tracker follows the WAL of a cluster's current primary. All methods are safe for concurrent use.
type Tracker struct {
	config  Config
	view    atomic.Pointer[View]
	problem atomic.Pointer[string] // problem says why the last attempt ended. It is nil while one succeeds.
}

// New returns a Tracker that has no View until Run has started a stream.
func New(c Config) *Tracker {
	c.Timeout = cmp.Or(c.Timeout, defaultTimeout)
	if c.Log == nil {
		c.Log = hclog.NewNullLogger()
	}
	return &Tracker{config: c}
}

// View returns the View of the current stream, or nil if there is none that is alive.
func (t *Tracker) View() *View {
	if v := t.view.Load(); v != nil && v.Alive() {
		return v
	}
	return nil
}

// Problem says why there is no View and, if possible, what to do. It returns "" if there is a View.
func (t *Tracker) Problem() string {
	if t.View() != nil {
		return ""
	}
	if problem := t.problem.Load(); problem != nil {
		return *problem
	}
	return "the WAL stream from the primary is being started"
}

// Run streams from whichever node is the primary, and reconnects after any failure, until ctx ends.
func (t *Tracker) Run(ctx context.Context) {
	delay := minRetryDelay
	for ctx.Err() == nil {
		now, began := t.config.Topology.Current(), clock()
		if now.Primary == cluster.NoNode {
			t.setProblem(hclog.Debug, "there is no primary to stream WAL from")
			t.awaitRetry(ctx, now, maxRetryDelay)
			continue
		}
		err := t.track(ctx, now)
		if ctx.Err() != nil {
			break
		}
		level := hclog.Warn
		if errors.Is(err, errReloaded) || errors.Is(err, errPrimaryChanged) {
			level, delay = hclog.Debug, minRetryDelay
		} else if clock()-began > maxRetryDelay {
			delay = minRetryDelay
		}
		t.setProblem(level, fmt.Sprintf("could not stream WAL from %s: %s%s", now.Primary.Label(), node.Reason(err), advice(err)))
		t.awaitRetry(ctx, now, delay)
		delay = min(2*delay, maxRetryDelay)
	}
	t.setProblem(hclog.Debug, "the WAL stream has been stopped")
}

// setProblem stores a problem, and logs it unless it repeats the last one.
func (t *Tracker) setProblem(level hclog.Level, problem string) {
	if old := t.problem.Swap(&problem); old == nil || *old != problem {
		t.config.Log.Log(level, "changes of tables are not being tracked", "reason", problem)
	}
}

// awaitRetry returns after delay, or as soon as the primary differs from that of old.
func (t *Tracker) awaitRetry(ctx context.Context, old *cluster.Snapshot, delay time.Duration) {
	for ; delay > 0 && sleep.For(ctx, minRetryDelay); delay -= minRetryDelay {
		if !samePrimary(old, t.config.Topology.Current()) {
			return
		}
	}
}

// track runs one stream from the primary of now, and returns why it has ended.
func (t *Tracker) track(ctx context.Context, now *cluster.Snapshot) error {
	ctx, stop := context.WithCancelCause(ctx)
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer stop(nil)
	helpers.Go(func() { // A failed primary may never answer, so do not wait for a timeout.
		for sleep.For(ctx, heartbeatInterval) {
			if !samePrimary(now, t.config.Topology.Current()) {
				stop(errPrimaryChanged)
			}
		}
	})
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	primary, err := connectPrimary(starting, now.At(now.Primary), t.config.Credentials())
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer primary.Close()
	s := newStream()
	defer s.conn.Disconnect()
	if err := s.start(starting, t.config, now, primary); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	t.view.Store(s.view)
	t.problem.Store(nil)
	t.config.Log.Debug("tracking changes of tables", "node", now.Primary, "lsn", s.view.decoded.load())

	p := prober{view: s.view, primary: primary, received: &s.received, awaited: s.atStart}
	helpers.Go(func() { stop(p.run(ctx)) })
	stop(s.run(ctx))
	s.view.end()
	helpers.Wait()
	return context.Cause(ctx)
}

// advice returns what to do about err, as a suffix for its message.
func advice(err error) string {
	var e *pgconn.PgError
	switch {
	case errors.Is(err, errUndecodable):
		return "; if this persists, upgrade pgherd, or turn off the cache and routing by table"
	case !errors.As(err, &e):
		return ""
	case e.Code == sqlstate.InsufficientPrivilege:
		return "; give the monitor role the REPLICATION attribute (ALTER ROLE ... REPLICATION) and the privileges that `pgherd role` grants"
	case e.Code == sqlstate.InvalidAuthorization:
		return "; allow the monitor role to connect to its database and to \"replication\" in pg_hba.conf"
	case e.Code == sqlstate.TooManyConnections:
		return "; each pgherd process needs one WAL sender (max_wal_senders, with wal_level = replica or logical) and one more connection"
	}
	return ""
}
