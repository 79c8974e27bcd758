package recovery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/host"
)

// cleanUpInterrupted cleans up after a recovery during which pgherd itself was killed. It restores a
// data directory that a swap had moved aside, removes unfinished copies, and restores the files
// that a rewind has overwritten. If it restored anything, it plans the job again.
func (r *jobRunner) cleanUpInterrupted(ctx context.Context) error {
	h, dir := r.instance.Host(), r.node.DataDirectory
	restoredFrom, err := undoInterruptedSwaps(ctx, h, dir)
	if err != nil {
		return err
	}
	if r.procedure == Rebuild && (r.facts.Options.Procedure == Rebuild || r.resumesRebuild(restoredFrom)) {
		r.markForRebuild()
	}
	removed, err := removeUnfinishedCopies(h, dir)
	if err != nil {
		return err
	}
	if len(removed) > 0 {
		r.job.reportMessage("removed leftovers of an unfinished recovery: " + strings.Join(removed, ", "))
	}
	if restoredFrom != "" {
		r.job.reportMessage("restored " + restoredFrom + ", which an unfinished recovery had moved aside")
	}
	restored, err := r.undoRewind(ctx)
	if err != nil || (restoredFrom == "" && !restored) {
		return err
	}
	return r.replan(ctx)
}

// resumesRebuild reports whether an automatic recovery has met an unfinished rebuild. One of an earlier release has
// left no mark in the old directory.
func (r *jobRunner) resumesRebuild(restoredFrom string) bool {
	return r.facts.Options.automatic() && (restoredFrom != "" || r.facts.Target.RebuildBegun)
}

// markForRebuild keeps automatic recoveries from reusing the data directory if this job does not finish. A
// directory that is too damaged for the mark must still be replaced.
func (r *jobRunner) markForRebuild() {
	h, dir := r.instance.Host(), r.node.DataDirectory
	state, err := classifyDir(h, dir)
	if state == dirUnread {
		err = host.MarkForRebuild(h, dir)
	}
	if err != nil {
		r.warn("could not mark the old data directory, so an automatic recovery may reuse it if this rebuild fails: " + err.Error())
	}
}

// rebuildBegun reports whether a data directory has the mark of a rebuild, or an unfinished copy next to it.
func rebuildBegun(ctx context.Context, h host.Host, dataDirectory string) (bool, error) {
	copies, err := unfinishedCopies(h, dataDirectory)
	if err != nil {
		return false, err
	}
	for _, path := range copies {
		if exists, err := h.Exists(path); err != nil || exists { // After the swap, only the copy's marker is left.
			return exists, err
		}
	}
	return host.MarkedForRebuild(ctx, h, dataDirectory)
}

// undoInterruptedSwaps undoes every swap whose new copy has not replaced the data directory yet.
// Directories that earlier recoveries kept are left alone. The data directory is restored last. The
// result is the path that it was restored from, or "" if it was already in place. If a swap had already
// put the new data directory in place, only the old directory's tablespace links are updated.
func undoInterruptedSwaps(ctx context.Context, h host.Host, dataDirectory string) (restoredFrom string, err error) {
	repaired, err := host.RepairMove(h, dataDirectory)
	if err != nil {
		return "", err
	}
	if repaired {
		restoredFrom = dataDirectory
	}
	copies, err1 := unfinishedCopies(h, dataDirectory)
	oldDirs, err2 := host.PathsWithSuffix(h, dataDirectory, oldSuffix)
	oldDirs = slices.DeleteFunc(oldDirs, func(path string) bool { return oldDirNumber(path) < 1 })
	if err := errors.Join(err1, err2); err != nil {
		return "", err
	}
	for _, path := range copies {
		name, err := undoInterruptedSwap(ctx, workdir{host: h, path: path}, dataDirectory, oldDirs)
		if err != nil {
			return "", err
		}
		restoredFrom = cmp.Or(restoredFrom, name)
	}
	return restoredFrom, nil
}

func undoInterruptedSwap(ctx context.Context, w workdir, dataDirectory string, oldDirs []string) (string, error) {
	j, err := w.readJournal()
	if err != nil || !j.SwapStarted {
		return "", err
	}
	copyExists, err1 := w.host.Exists(w.path)
	exists, err2 := host.Occupied(w.host, dataDirectory, w.path)
	if err := errors.Join(err1, err2); err != nil {
		return "", err
	}
	name := j.findSwappedOut(oldDirs)
	if !copyExists {
		return "", relinkOld(ctx, w.host, name, j.Tablespaces)
	}
	if err := undoDirSwaps(w.host, j.Tablespaces); err != nil || exists {
		return "", err
	}
	if name == "" {
		return "", nil
	}
	return name, host.Move(w.host, name, dataDirectory)
}

// oldDirNumber returns n for a path that ends in .old-<n>, or 0 for a name that Swap does not produce.
func oldDirNumber(path string) int {
	n, err := strconv.Atoi(path[strings.LastIndex(path, oldSuffix)+len(oldSuffix):])
	if err != nil {
		return 0
	}
	return n
}

// unfinishedCopies lists the copies that have a marker. removeUnfinishedCopies removes them.
func unfinishedCopies(h host.Host, dataDirectory string) (paths []string, err error) {
	names, err := host.PathsWithSuffix(h, dataDirectory, newSuffix)
	for _, name := range names {
		if path, marked := strings.CutSuffix(name, markerSuffix); marked {
			paths = append(paths, path)
		}
	}
	return paths, err
}

// unfinishedBytes returns the disk space that removeUnfinishedCopies will free.
func unfinishedBytes(h host.Host, dataDirectory string) (sum uint64, err error) {
	paths, err := unfinishedCopies(h, dataDirectory)
	for _, path := range paths {
		w := workdir{host: h, path: path}
		exists, err := h.Exists(path)
		if err != nil || !exists {
			continue // The copy does not exist, or was just removed.
		}
		bytes, err := w.sizeWithoutTablespaces()
		if err != nil {
			return 0, err
		}
		sum += bytes
	}
	return sum, err
}

// sizeWithoutTablespaces returns the size of an unfinished copy without its tablespaces, which may be
// on other file systems.
func (w workdir) sizeWithoutTablespaces() (uint64, error) {
	sum, err1 := w.host.DirSize(w.path)
	j, err2 := w.readJournal()
	err := errors.Join(err1, err2)
	for _, sw := range j.Tablespaces {
		// An error means that the tablespace has not been copied yet.
		if bytes, sizeErr := w.host.DirSize(sw.New); sizeErr == nil {
			sum -= min(sum, bytes)
		}
	}
	return sum, err
}
