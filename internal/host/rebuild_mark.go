package host

import (
	"context"
	"errors"
	"path/filepath"
)

// rebuildMark is the name of a file in a data directory that a rebuild has begun to replace. The reason for
// the rebuild may be damage that pgherd cannot see, so pgherd does not start such a directory by itself. The file
// moves with the directory, and its prefix keeps it out of base backups.
const rebuildMark = "pgsql_tmp.pgherd-rebuild"

// MarkForRebuild records that a data directory is to be replaced.
func MarkForRebuild(h Host, dir string) error {
	const text = "pgherd has begun to replace this data directory, and starts it again only on a command.\n"
	return h.WriteFile(filepath.Join(dir, rebuildMark), []byte(text), ServerFileMode)
}

// UnmarkForRebuild undoes MarkForRebuild.
func UnmarkForRebuild(h Host, dir string) error { return h.RemoveAll(filepath.Join(dir, rebuildMark)) }

// MarkedForRebuild reports whether a data directory is to be replaced. That ends when an administrator starts its
// server, which rewrites postmaster.opts.
func MarkedForRebuild(ctx context.Context, h Host, dir string) (bool, error) {
	const script = `[ -e "$1" ] && [ ! "$2" -nt "$1" ]`
	_, err := h.Run(ctx, Command{Path: "sh", Args: []string{"-c", script, "pgherd", filepath.Join(dir, rebuildMark), filepath.Join(dir, "postmaster.opts")}})
	if exit, ok := errors.AsType[*ExitError](err); ok && exit.Code == 1 {
		return false, nil
	}
	return err == nil, err
}
