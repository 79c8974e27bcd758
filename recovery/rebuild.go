package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/pgherd/pgherd/internal/host"
)

// takeBaseBackup makes the copy and verifies it.
func (r *jobRunner) takeBaseBackup(ctx context.Context) error {
	r.markForRebuild()
	r.saveServerLogs(ctx, r.facts.Target.InPlace)
	if err := r.setUpNewNode(ctx); err != nil {
		return err
	}
	dirs := r.facts.Target.TablespaceDirs
	r.work.tablespaces = planDirSwaps(dirs, r.work.path)
	if err := r.work.createMarker(); err != nil {
		return err
	}
	r.undo = append(r.undo, func(context.Context) error { return r.work.remove() })
	if r.facts.ByCommand {
		return r.copyByCommand(ctx)
	}
	return r.withBackupMonitor(ctx, func(ctx context.Context) error {
		return r.instance.BaseBackup(ctx, host.BaseBackup{
			Source: r.source, Credentials: r.engine.cfg.Monitor, ApplicationName: r.backupAppName(),
			Target: r.work.path, Tablespaces: tablespaceMappings(dirs, r.work.tablespaces), WALDirectory: walDirectory(r.work.tablespaces), NoSlot: r.copiesPrimary(), MaxRate: cmp.Or(r.facts.Options.MaxRate, r.engine.cfg.MaxRate),
			Progress: r.job.reportProgress,
		})
	})
}

// swapDirectories is the point of no return. It writes standby.signal into the new directory first, so
// that the node cannot come up as a second primary if it is started after pgherd crashes.
func (r *jobRunner) swapDirectories(ctx context.Context) (err error) {
	h := r.instance.Host()
	if err := r.profile.Files.write(h, r.work.path); err != nil {
		return err
	}
	if err := h.WriteFile(filepath.Join(r.work.path, "standby.signal"), nil, host.ServerFileMode); err != nil {
		return err
	}
	if err := relinkNew(ctx, h, r.work.path, r.node.DataDirectory, r.work.tablespaces); err != nil {
		return err
	}
	oldDirs, err := host.PathsWithSuffix(h, r.node.DataDirectory, oldSuffix)
	if err != nil {
		return err
	}
	if err := r.work.beginSwap(oldDirs); err != nil {
		return err
	}
	if r.oldDir, err = r.instance.Swap(r.work.path, r.exchangeTablespaces); err != nil {
		return r.undoTablespaceSwaps(err)
	}
	r.phase, r.undo = phaseSwapped, nil
	if r.keepsOldDirectory() && !r.rewound {
		r.recordLoss(ctx, r.oldDir)
	}
	if r.facts.Options.automatic() { // A later attempt would not know that the directory is of no use.
		r.undo = append(r.undo, r.removeOldDirectory)
	}
	if err := relinkOld(ctx, h, r.oldDir, r.work.tablespaces); err != nil {
		return err
	}
	return r.work.removeMarker()
}

// exchangeTablespaces renames all tablespaces or none. If the renames cannot be undone after a failure,
// the marker stays, because the next recovery needs it.
func (r *jobRunner) exchangeTablespaces() error {
	h := r.instance.Host()
	for _, sw := range r.work.tablespaces {
		if err := sw.apply(h); err != nil {
			return r.undoTablespaceSwaps(err)
		}
	}
	return nil
}

func (r *jobRunner) undoTablespaceSwaps(cause error) error {
	err := undoDirSwaps(r.instance.Host(), r.work.tablespaces)
	if err != nil {
		r.undo = nil
	}
	return errors.Join(cause, err)
}

// removeOldDirectory removes the former data directory, unless it must be kept or could not be
// identified as this cluster's. The recovery has already succeeded, so errors are only warnings.
func (r *jobRunner) removeOldDirectory(ctx context.Context) error {
	keep := r.keepsOldDirectory()
	r.removeOldTablespaces(ctx, keep || r.facts.Target.Directory != DirReadable)
	switch {
	case r.oldDir == "":
	case r.facts.Target.Directory == DirMissing && removeIfEmpty(ctx, r.instance.Host(), r.oldDir):
		r.oldDir = ""
	case keep:
		r.job.reportMessage("the former data directory is kept as " + r.oldDir)
	case r.facts.Target.Directory != DirReadable:
		r.warn("the former data directory could not be identified and is kept as " + r.oldDir)
	default:
		if err := r.instance.Host().RemoveAll(r.oldDir); err != nil {
			r.warn(fmt.Sprintf("could not remove the former data directory %s: %v", r.oldDir, err))
		} else {
			r.oldDir = ""
		}
		r.reportOrphans()
	}
	if leftovers := r.facts.Target.Leftovers; len(leftovers) > 0 {
		r.job.reportMessage("directories from earlier recoveries still exist: " + strings.Join(leftovers, ", "))
	}
	return nil
}

// removeIfEmpty removes a directory if it is still empty, and reports whether it did.
func removeIfEmpty(ctx context.Context, h host.Host, path string) bool {
	_, err := h.Run(ctx, host.Command{Path: "rmdir", Args: []string{"--", path}})
	return err == nil
}
