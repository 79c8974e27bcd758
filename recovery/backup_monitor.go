package recovery

import (
	"context"
	"errors"

	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"
)

// backupAppName returns the application_name of the node's base backup. It differs from the node's own
// name, because synchronous commits may wait for that one.
func (r *jobRunner) backupAppName() string { return r.node.BackupAppName() }

// monitorBackup reports each phase of a base backup until ctx ends. pg_basebackup itself prints nothing
// while the server runs its checkpoint or sends the remaining WAL. If the source is the primary,
// monitorBackup also advances the node's slot past the WAL that the backup has received.
func (r *jobRunner) monitorBackup(ctx context.Context) {
	_ = r.engine.withConn(ctx, r.source, func(conn *pgx.Conn) error { // The backup itself reports any problem.
		reported, advanceSlot := "", r.copiesPrimary()
		return poll(ctx, func() (bool, error) {
			var phase string
			err := conn.QueryRow(ctx, sql.BackupPhase, r.backupAppName()).Scan(&phase)
			if errors.Is(err, pgx.ErrNoRows) {
				phase, err = phaseAfterCopy(reported), nil
			}
			if err == nil && phase != reported {
				reported = phase
				r.job.reportMessage(phase)
			}
			if err != nil || !advanceSlot {
				return false, err
			}
			if _, err := conn.Exec(ctx, sql.AdvanceSlot, r.profile.slotName(r.node), r.backupAppName()); err != nil && ctx.Err() == nil {
				r.warn("could not advance the replication slot, so the primary retains all WAL until the node streams: " + err.Error())
				advanceSlot = false
			}
			return false, nil
		})
	})
}

// withBackupMonitor runs a base backup together with monitorBackup and returns when both have ended.
func (r *jobRunner) withBackupMonitor(ctx context.Context, backup func(context.Context) error) error {
	monitorCtx, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.monitorBackup(monitorCtx)
	}()
	err := backup(ctx)
	stop()
	<-done
	return err
}

// phaseAfterCopy returns the phase to report when the server shows no base backup. If one was seen
// before, the files are complete and are being verified against the manifest.
func phaseAfterCopy(last string) string {
	if last == "" {
		return "" // The backup has not started yet.
	}
	return "verifying the base backup against its manifest"
}
