package failover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
)

// idlePollsAtEnd is how many consecutive polls must find the startup process waiting for WAL at the
// same position before replay counts as finished.
const idlePollsAtEnd = 3

// awaitReplay waits until the node has replayed up to a position. With the option All it also finishes when
// nothing more can be replayed, because the WAL may end in a partial record. The result holds the
// replay position even after an error.
func (r *runner) awaitReplay(ctx context.Context, a decide.Action) (decide.Result, error) {
	o := decide.OptionsOf[decide.ReplayOptions](a)
	if len(o.Settings) > 0 {
		if err := r.applySettings(ctx, a.Node, o.Settings); err != nil {
			return decide.Result{}, fmt.Errorf("replay is paused because the node's settings are lower than the primary's: %w", err)
		}
	}
	return r.retryWithoutArchive(ctx, a.Node, func() (decide.Result, error) { return r.watchReplay(ctx, a) })
}

func (r *runner) watchReplay(ctx context.Context, a decide.Action) (decide.Result, error) {
	o := decide.OptionsOf[decide.ReplayOptions](a)
	var f decide.Result
	archive := r.watchRestore(a)
	err := r.withActionConn(ctx, a.Node, func(c *pgx.Conn) error {
		if o.All {
			// A promotion would also end the pause, but only after the position has been recorded.
			if err := r.resumeReplay(ctx, c, a.Node); err != nil {
				return err
			}
		}
		if o.Store != nil {
			if err := r.fetchFromStore(ctx, c, a); err != nil {
				return err
			}
			o.LSN = max(o.LSN, o.Store.End)
		}
		idle, replay, last := 0, r.newReplayWatch(a.Node), ""
		err := waitUntil(ctx, "waiting for replay up to "+o.LSN.String(), func() (bool, error) {
			at, event, err := replay.poll(ctx, c)
			if err != nil {
				return false, err
			}
			last = event
			idle++
			if !awaitsWAL(event) || at != f.Replayed {
				idle = 0
			}
			f.Replayed = at
			if at >= o.LSN || (o.All && idle >= idlePollsAtEnd) {
				return true, nil
			}
			if archive.hangs(time.Now(), at, event) {
				return false, errRestoreHangs
			}
			return false, nil
		})
		if err != nil && last == "RestoreCommand" && !errors.Is(err, errRestoreHangs) {
			// Add only the text, or retryWithoutArchive would restart the node.
			return fmt.Errorf("%w: %v", err, errRestoreHangs)
		}
		if errors.Is(err, context.DeadlineExceeded) && f.Replayed != 0 {
			return fmt.Errorf("%w: replay has stalled at %s", err, f.Replayed)
		}
		return err
	})
	return f, err
}

// applySettings restarts a standby with the settings that its replay needs. Only a restart lets replay
// continue.
func (r *runner) applySettings(ctx context.Context, id cluster.NodeID, settings map[string]string) error {
	if !r.node(id).Access.HasHostAccess() {
		return fmt.Errorf("on node %d, run %s, then restart its server", id, decide.AlterSystemStatements(settings))
	}
	err := r.restartWith(ctx, id, settings)
	if err == nil {
		r.log.Warn("restarted standby with the settings that its replay needs", "node", id, "settings", decide.AlterSystemStatements(settings))
	}
	return err
}

// restartWith restarts a server with changed settings. It ignores ctx's cancellation, so that a stopped
// server is always started again.
func (r *runner) restartWith(ctx context.Context, id cluster.NodeID, settings map[string]string) error {
	i, err := r.instances(id)
	if err != nil {
		return err
	}
	ctx, cancel := r.whileServerWorks(context.WithoutCancel(ctx), i)
	defer cancel()
	if err := i.Stop(ctx, host.Fast); err != nil {
		return err
	}
	err = errors.Join(i.Configure(settings), i.Start(ctx))
	if warning := i.TakeWarning(); warning != "" {
		r.log.Warn(warning)
	}
	return err
}

// resumeReplay ends a standby's replay pause and delay, which would block its promotion. It is used
// only if the failover needs this standby.
func (r *runner) resumeReplay(ctx context.Context, c *pgx.Conn, id cluster.NodeID) error {
	var paused, delayed bool
	err := c.QueryRow(ctx, sql.ReplayPausedOrDelayed).Scan(&paused, &delayed)
	if err != nil {
		return err
	}
	if paused {
		r.log.Warn("resuming paused replay", "node", id)
		if _, err := c.Exec(ctx, sql.ResumeReplay); err != nil {
			return err
		}
	}
	if delayed {
		r.log.Warn("setting recovery_min_apply_delay to 0", "node", id)
		return r.alterSystem(ctx, c, id, map[string]string{"recovery_min_apply_delay": "0"})
	}
	return nil
}

// replayProgress returns the replay position and the startup process's wait event, or "" for none.
func replayProgress(ctx context.Context, c *pgx.Conn) (at cluster.LSN, event string, err error) {
	var text string
	err = c.QueryRow(ctx, sql.ReplayProgress).Scan(&text, &event)
	if err != nil {
		return 0, "", err
	}
	at, err = cluster.ParseLSN(text)
	return at, event, err
}
