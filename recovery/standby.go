package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

// standbyStatus is the replication status that the started node reports.
type standbyStatus struct {
	inRecovery     bool
	receiverStatus string // receiverStatus is pg_stat_wal_receiver.status.
	received       cluster.LSN
	replayed       cluster.LSN
	delayed        bool // delayed is set while replay waits for recovery_min_apply_delay.
}

// queryStandbyStatus runs sql.StandbyProgress.
func queryStandbyStatus(ctx context.Context, conn *pgx.Conn) (s standbyStatus, err error) {
	var received, replayed int64
	err = conn.QueryRow(ctx,
		sql.StandbyProgress).
		Scan(&s.inRecovery, &s.receiverStatus, &received, &replayed, &s.delayed)
	s.received, s.replayed = cluster.LSN(received), cluster.LSN(replayed)
	return s, err
}

// awaitStreaming waits until the node receives WAL from the primary.
func (r *jobRunner) awaitStreaming(ctx context.Context) error {
	if r.needsWALStore() {
		if err := r.repointToPrimary(ctx); err != nil {
			return fmt.Errorf("node %d has removed WAL that is needed, and fetching it from the WAL store failed: %w", r.primary.ID, err)
		}
	}
	var first, at cluster.LSN
	err := r.withConnRetryingAuth(ctx, func(conn *pgx.Conn) error {
		return r.pollReplay(ctx, func() (bool, cluster.LSN, error) {
			s, err := queryStandbyStatus(ctx, conn)
			if err == nil && !s.inRecovery {
				err = errors.New("the node started as a primary")
			}
			first, at = cmp.Or(first, s.replayed), s.replayed
			if goal := r.primaryPosition(); first < at && at < goal { // The node streams only after the WAL that it has.
				r.reportReplay(goal, first, at)
			}
			return s.receiverStatus == "streaming" || s.delayed, at, err
		})
	})
	if err != nil {
		err = r.checkWALRemoved(ctx, at, err)
		return fmt.Errorf("the node is not streaming from node %d: %w", r.primary.ID, err)
	}
	return nil
}

// withConnRetryingAuth is withConn for a node that has just started. It retries after authentication
// errors, because the node may not yet have replayed the creation of the monitor user or a change of
// its password.
func (r *jobRunner) withConnRetryingAuth(ctx context.Context, use func(*pgx.Conn) error) (err error) {
	_ = pollUntilStalled(ctx, r.engine.cfg.Timeout, func() (bool, cluster.LSN, error) {
		err = r.engine.withConn(ctx, r.node, use)
		var pgErr *pgconn.PgError
		// Class 28 is invalid_authorization_specification.
		return !errors.As(err, &pgErr) || !strings.HasPrefix(pgErr.Code, "28"), 0, nil
	})
	return err
}

// catchUp waits until the node has replayed what the primary had when the node
// began to stream.
func (r *jobRunner) catchUp(ctx context.Context) error {
	goal, err := r.engine.flushLSN(ctx, r.primary)
	if err != nil {
		return err
	}
	var first, at cluster.LSN
	err = r.engine.withConn(ctx, r.node, func(conn *pgx.Conn) error {
		return r.pollReplay(ctx, func() (bool, cluster.LSN, error) {
			s, err := queryStandbyStatus(ctx, conn)
			at = s.replayed
			if first == 0 {
				first = at
			}
			r.reportReplay(goal, first, at)
			if s.delayed && (s.received >= goal || s.receiverStatus == "") {
				r.reportApplyDelay(s)
				return true, at, err
			}
			if s.delayed {
				return false, s.received, err
			}
			return s.replayed >= goal, s.replayed, err
		})
	})
	if err != nil {
		return r.checkWALRemoved(ctx, at, err)
	}
	r.resetRestoreCommand(ctx)
	return nil
}

// reportApplyDelay explains why a delayed standby counts as recovered before it has caught up.
func (r *jobRunner) reportApplyDelay(s standbyStatus) {
	if s.receiverStatus != "" {
		r.job.reportMessage("the node has received all WAL; its replay waits for recovery_min_apply_delay")
		return
	}
	r.warn("replay waits for recovery_min_apply_delay, and PostgreSQL starts to stream only after it has replayed the WAL that the node has")
}

// replayProgress returns how many bytes have been replayed since first, and how many lie between first
// and goal. Replay continues past goal, so done is capped at total.
func replayProgress(goal, first, at cluster.LSN) (done, total int64) {
	return int64(min(at, goal).Sub(first)), int64(goal.Sub(first))
}

// pollUntilStalled polls until check returns true. It fails if the LSN that check returns does not
// change for timeout.
func pollUntilStalled(ctx context.Context, timeout time.Duration, check func() (bool, cluster.LSN, error)) error {
	p := stallDetector{timeout: timeout, changedAt: time.Now()}
	return poll(ctx, func() (bool, error) {
		done, at, err := check()
		if done || err != nil {
			return done, err
		}
		return false, p.observe(at, time.Now())
	})
}

var errReplayStalled = errors.New("replay has not advanced")

// stallDetector detects that replay has stopped advancing.
type stallDetector struct {
	timeout   time.Duration
	lsn       cluster.LSN
	changedAt time.Time // changedAt is the time at which lsn last changed.
}

func (d *stallDetector) observe(at cluster.LSN, now time.Time) error {
	if at != d.lsn {
		d.lsn, d.changedAt = at, now
		return nil
	}
	if now.Sub(d.changedAt) < d.timeout {
		return nil
	}
	return fmt.Errorf("%w beyond %s for %s: check the node's server log", errReplayStalled, at, d.timeout)
}
