package failover

import (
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

// A standby that has found no WAL sleeps for wal_retrieve_retry_interval, even if it has just been told to
// promote. A reload ends that sleep, but also applies whatever an administrator has edited. A change of primary
// reloads the standbys anyway. At any other time, pgherd wakes only a standby on which a reload changes nothing.

const (
	retryWaitEvent = "RecoveryRetrieveRetryInterval" // retryWaitEvent is the wait event of that sleep.
	wakeInterval   = 100 * time.Millisecond
)

// endRetryWait ends a standby's sleep. If the role may not reload, the standby merely takes longer.
func endRetryWait(ctx context.Context, c *pgx.Conn) error {
	if _, err := c.Exec(ctx, sql.ReloadConfig); !privilege.IsDenied(err) {
		return err
	}
	return nil
}

// wake has a standby try to connect until it streams. One that still fails when ctx ends is left to its own timer.
func (r *runner) wake(ctx context.Context, a decide.Action) error {
	if pid := decide.OptionsOf[decide.WakeOptions](a).Sender; pid != 0 {
		r.endStaleSender(ctx, a.To, pid)
	}
	err := r.withNewConn(ctx, a.Node, func(c *pgx.Conn) error {
		if err := r.endDeadReceiver(ctx, c, a.Node, r.peerNode(ctx, a.To)); err != nil {
			r.log.Warn("could not check or terminate a standby's former WAL receiver", "node", a.Node, "error", err)
		}
		for pause, streamed := wakeInterval, false; ; {
			receiver, err := queryReceiver(ctx, c)
			if err != nil || (streamed && receiver.Status == "streaming") { // An attempt that fails streams for a moment too.
				return err
			}
			streamed = receiver.Status == "streaming"
			if receiver.Status == "" {
				if err := r.wakeUnlessEdited(ctx, c, a.Node); err != nil {
					return err
				}
				pause += wakeInterval / 4
			}
			sleep.For(ctx, pause)
		}
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// endStaleSender terminates a WAL sender whose standby has gone. It would otherwise keep the standby's slot until it
// notices that.
func (r *runner) endStaleSender(ctx context.Context, primary cluster.NodeID, pid int) {
	err := r.withNewConn(ctx, primary, func(c *pgx.Conn) error {
		_, err := c.Exec(ctx, sql.TerminateSender, pid)
		return r.fallBackToHost(primary, err, func(i Instance) error { return i.EndSession(ctx, pid) })
	})
	if err != nil {
		r.log.Debug("could not terminate a standby's former WAL sender", "node", primary, "process", pid, "error", err)
	}
}

// wakeUnlessEdited ends a standby's sleep, or returns which edit keeps pgherd from doing so.
func (r *runner) wakeUnlessEdited(ctx context.Context, c *pgx.Conn, id cluster.NodeID) error {
	if _, event, err := replayProgress(ctx, c); err != nil || event != retryWaitEvent {
		return err
	}
	var edited string
	err := r.withNewConn(ctx, id, func(c *pgx.Conn) (err error) {
		edited, err = r.pendingEdit(ctx, c, id)
		return err
	})
	switch {
	case err != nil:
		return fmt.Errorf("could not check whether a reload would change the configuration: %w", err)
	case edited != "":
		return fmt.Errorf("the standby reconnects only after wal_retrieve_retry_interval, because a reload would apply an edit of %s", edited)
	}
	return endRetryWait(ctx, c)
}
