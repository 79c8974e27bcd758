package failover

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// checkpoint is the first step of a switchover or restart. It finds any reason to refuse while the node
// is still in service, and opens the connection to its host before writes are held.
func (r *runner) checkpoint(ctx context.Context, a decide.Action) (f decide.Result, err error) {
	o := decide.OptionsOf[decide.CheckpointOptions](a)
	shutsDown := o.CheckHost && r.node(a.Node).Access.HasHostAccess()
	if shutsDown && !o.Restarts && !o.Hurried {
		f, err = r.checkArchiver(ctx, a)
		if err != nil || f.ArchiveBacklog > 0 {
			return f, err
		}
	}
	if o.CheckHost {
		if err := r.checkHost(ctx, a); err != nil {
			return f, err
		}
	}
	if shutsDown {
		if err := r.noteRunningValues(ctx, a); err != nil {
			return f, err
		}
	}
	if o.Restarts {
		if err := r.checkLimits(ctx, a); err != nil {
			return f, err
		}
	}
	if o.Handover {
		f.Unlogged = r.unloggedTables(ctx, a.Node)
	}
	if shutsDown {
		r.retainLastWAL(ctx, a.Node)
	}
	// The node may have no free connection slot, so use the long-lived connection.
	err = r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error { return r.tryCheckpoint(ctx, c, a.Node) })
	if err == nil && o.Handover && !o.Hurried {
		err = r.awaitNearlyCaughtUp(ctx, a)
	}
	if err == nil && len(o.Slots) > 0 && !o.Hurried { // The promotion tries again, and reports a failure.
		_ = r.withActionConn(ctx, a.To, func(c *pgx.Conn) error { return createPromotionSlots(ctx, c, o.Slots) })
	}
	if err == nil && shutsDown && o.Restarts {
		r.pauseArchiver(ctx, a.Node)
	}
	return f, err
}

// checkArchiver sets ArchiveBacklog if too many files wait for an archiver that works.
func (r *runner) checkArchiver(ctx context.Context, a decide.Action) (f decide.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.config.Load().CatchupTimeout)
	defer cancel()
	var backlog int
	var fails bool
	err = r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error {
		if err := c.QueryRow(ctx, sql.ArchiveBacklog).Scan(&backlog); err != nil || backlog == 0 {
			return err
		}
		return c.QueryRow(ctx, sql.ArchiverFailure).Scan(&fails, nil)
	})
	switch {
	case privilege.IsDenied(err):
		return f, nil
	case fails:
		f.Warning = fmt.Sprintf("the archiver of node %d is failing, so the archive may never get %d WAL files; repair it, and take a new backup", a.Node, backlog)
	case backlog > decide.OptionsOf[decide.CheckpointOptions](a).MaxBacklog:
		f.ArchiveBacklog = backlog
	}
	return f, err
}

// pauseArchiver leaves the archiver's backlog for the time after a restart.
func (r *runner) pauseArchiver(ctx context.Context, id cluster.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, r.config.Load().SwitchoverTimeout)
	defer cancel()
	i, err := r.instances(id)
	if err == nil {
		err = i.PauseArchiver(ctx)
	}
	if err != nil {
		r.log.Warn("could not pause the archiver; the shutdown may wait for it", "node", id, "error", err)
	}
}

// awaitNearlyCaughtUp waits until the candidate keeps up with the primary: it must replay the primary's
// current position within a second. The wait continues for as long as its lag shrinks.
func (r *runner) awaitNearlyCaughtUp(parent context.Context, a decide.Action) error {
	limit := r.config.Load().CatchupTimeout
	ctx, cancel := sleep.WhileAdvancing(parent, limit, r.lowestLag(a))
	defer cancel()
	for replay := r.newReplayWatch(a.To); ; {
		var goal, at cluster.LSN
		var began time.Time // began is the time of the first answer, so that the distance of the nodes does not count.
		err := r.withActionConn(ctx, a.Node, func(c *pgx.Conn) (err error) {
			goal, err = queryLSN(ctx, c, sql.FlushLSN)
			return err
		})
		if err == nil {
			err = r.withActionConn(ctx, a.To, func(c *pgx.Conn) error {
				return waitUntil(ctx, "waiting for replay up to "+goal.String(), func() (bool, error) {
					poll := replayProgress
					if !began.IsZero() && time.Since(began) > time.Second-replayStallDelay {
						poll = replay.poll
					}
					now, _, err := poll(ctx, c)
					at, began = max(at, now), cmp.Or(began, time.Now())
					return at >= goal, err
				})
			})
		}
		switch {
		case err != nil && ctx.Err() != nil && parent.Err() == nil:
			return decide.Refuse(fmt.Sprintf("Try again when it has caught up. Node %d is still the primary.", a.Node),
				"cannot promote node %d: its replay is %d bytes behind and has not gained for %v (failover.catchup_timeout)",
				a.To, goal.Sub(at), limit)
		case err != nil || time.Since(began) < time.Second:
			return err
		}
	}
}

// lowestLag returns a function that measures the replay lag of a.To, and returns the lowest so far.
func (r *runner) lowestLag(a decide.Action) func(context.Context) string {
	lowest := uint64(cluster.MaxLSN)
	return func(ctx context.Context) string {
		var end cluster.LSN
		err := r.withActionConn(ctx, a.Node, func(c *pgx.Conn) (err error) {
			end, err = queryLSN(ctx, c, sql.FlushLSN)
			return err
		})
		at, unknown := cluster.ParseLSN(r.replayed(ctx, a.To))
		if err != nil || unknown != nil || a.Op != r.operation.Load() {
			return ""
		}
		lowest = min(lowest, end.Sub(at))
		return fmt.Sprint(lowest)
	}
}

// unloggedTimeout limits the search for unlogged tables, which is only needed for a warning.
const unloggedTimeout = 2 * time.Second

// unloggedTables lists some of a node's unlogged tables, in the databases that the monitor's role can
// connect to.
func (r *runner) unloggedTables(ctx context.Context, id cluster.NodeID) (tables []string) {
	const roundTrips = 40 // That allows for a few databases on a distant node.
	ctx, cancel := context.WithTimeout(ctx, unloggedTimeout+roundTrips*r.topology.Position(id).Load().RoundTrip)
	defer cancel()
	creds := r.config.Load().Monitor
	var databases []string
	_ = r.withNewConn(ctx, id, func(c *pgx.Conn) error { return c.QueryRow(ctx, sql.ConnectableDatabases).Scan(&databases) })
	for _, creds.Database = range databases {
		var names []string
		_ = r.withNewConnAs(ctx, id, creds, func(c *pgx.Conn) error { return c.QueryRow(ctx, sql.UnloggedTables).Scan(&names) })
		for _, name := range names {
			tables = append(tables, name+" in "+creds.Database)
		}
		if len(tables) >= 10 {
			return append(tables, "...")
		}
	}
	return tables
}
