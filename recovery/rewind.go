package recovery

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/pgherd/pgherd/internal/host"
)

// rewindOrFallBack rewinds the node. If that fails and a rebuild is allowed, it switches the job to
// Rebuild, which does not need the old directory.
func (r *jobRunner) rewindOrFallBack(ctx context.Context) *StepError {
	err := r.runStage(ctx, stage{StepRewind, r.rewind})
	if err == nil {
		return nil
	}
	cleanupCtx, cancel := cleanupContext(ctx)
	defer cancel()
	if _, err := r.undoRewind(cleanupCtx); err != nil {
		r.warn("could not restore the control file or the configuration after the rewind: " + err.Error())
	}
	if errors.Is(err, host.ErrCannotRewind) && r.endRewind() == nil {
		r.phase, r.rewound = phaseStopped, false
	}
	if ctx.Err() != nil || !r.mayRebuild() {
		return r.fail(StepRewind, err)
	}
	r.switchTo(Rebuild, err)
	return nil
}

// rewind discards the WAL that only the node has. It forces a checkpoint first, because until then the
// source's control file may still show the old timeline, and pg_rewind would find nothing to do.
func (r *jobRunner) rewind(ctx context.Context) error {
	if err := r.checkpoint(ctx); err != nil {
		return err
	}
	if !r.facts.Target.canRestoreAfterRewind(r.facts.PrimaryServer) { // The checkpoint may have removed the WAL that the node needs afterwards.
		if err := r.checkWALRemoved(ctx, 0, nil); err != nil {
			return err
		}
	}
	h, dir := r.instance.Host(), r.node.DataDirectory
	if err := r.instance.FinishCrashRecovery(ctx); err != nil { // This may take long, and can be interrupted without harm.
		return err
	}
	r.saveServerLogs(ctx, false)
	if err := r.beginRewind(); err != nil {
		return err
	}
	r.phase, r.rewound = phaseRewinding, true
	if err := r.createNewTablespaceDirs(ctx); err != nil {
		return err
	}
	restore, err := r.enableArchiveForRewind(ctx)
	if err != nil {
		return err
	}
	err = r.instance.Rewind(ctx, host.Rewind{Source: r.source, Credentials: r.engine.cfg.Monitor, Restore: restore, Progress: r.job.reportProgress})
	if err != nil {
		return err
	}
	// If the server is started from now on, it must not come up as a second primary.
	if err := h.WriteFile(filepath.Join(dir, "standby.signal"), nil, host.ServerFileMode); err != nil {
		return err
	}
	if err := r.profile.Files.write(h, dir); err != nil {
		return err
	}
	if err := r.endRewind(); err != nil { // After an interruption from here on, the node only has to follow.
		return err
	}
	r.phase = phaseRewound
	r.reportOrphans()
	return r.dropOwnSlots()
}

// dropOwnSlots removes the slots that the node had as a primary. No client will read from them, so they
// would retain WAL forever or point to WAL that no longer exists.
func (r *jobRunner) dropOwnSlots() error {
	h, dir := r.instance.Host(), filepath.Join(r.node.DataDirectory, "pg_replslot")
	entries, err := h.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := h.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return nil
}
