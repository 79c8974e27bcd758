package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/pgherd/pgherd/internal/host"
)

// pg_rewind overwrites the control file in place. If it is interrupted while doing so, the file is
// unreadable, and pgherd can no longer tell which cluster the directory belongs to. A copy of the
// control file is therefore kept next to the rewind marker.
//
// pg_rewind also replaces the node's configuration and keys with those of the source. They too are kept
// there until they have been put back. Otherwise the rebuild after an interrupted rewind would give the
// node the source's port, name and replication slot.

func controlFile(dataDirectory string) string {
	return filepath.Join(dataDirectory, "global", "pg_control")
}

func controlFileCopy(dataDirectory string) string { return rewindMarker(dataDirectory) + ".pg_control" }

func configFilesCopy(dataDirectory string) string { return rewindMarker(dataDirectory) + ".config" }

// beginRewind saves copies of the control file and the configuration, and then writes the rewind marker.
func (r *jobRunner) beginRewind() error {
	h, dir := r.instance.Host(), r.node.DataDirectory
	control, err := h.ReadFile(controlFile(dir))
	if err != nil {
		return err
	}
	if err := h.WriteFile(controlFileCopy(dir), control, 0o600); err != nil {
		return err
	}
	config, err := json.Marshal(r.profile.Files)
	if err != nil {
		return err
	}
	if err := h.WriteFile(configFilesCopy(dir), config, 0o600); err != nil {
		return err
	}
	text := "A rewind in progress, made by pgherd: the directory has to be rebuilt if none is running.\n"
	return h.WriteFile(rewindMarker(dir), []byte(text), 0o600)
}

// endRewind removes the rewind marker and the copies. Call it only when a server can start
// on the directory.
func (r *jobRunner) endRewind() error {
	h, dir := r.instance.Host(), r.node.DataDirectory
	return errors.Join(h.RemoveAll(rewindMarker(dir)), h.RemoveAll(controlFileCopy(dir)), h.RemoveAll(configFilesCopy(dir)))
}

// undoRewind puts back what an unfinished rewind has overwritten and a rebuild needs, and reports whether
// there was anything.
func (r *jobRunner) undoRewind(ctx context.Context) (restored bool, err error) {
	control, err1 := r.restoreControlFile(ctx)
	config, err2 := r.restoreConfigFiles()
	return control || config, errors.Join(err1, err2)
}

// restoreConfigFiles restores the saved configuration, if there is one, and removes that copy.
func (r *jobRunner) restoreConfigFiles() (restored bool, err error) {
	h, dir := r.instance.Host(), r.node.DataDirectory
	text, err := h.ReadFile(configFilesCopy(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	var files configFiles
	if err := json.Unmarshal(text, &files); err != nil {
		return false, fmt.Errorf("%s is damaged: check the node's configuration, and then remove that file: %w", configFilesCopy(dir), err)
	}
	running, err := r.instance.Running() // A server runs only if an administrator has replaced the directory since.
	if err == nil && !running {
		err = files.write(h, dir)
	}
	if err != nil {
		return false, err
	}
	return !running, h.RemoveAll(configFilesCopy(dir))
}

// restoreControlFile restores the saved control file if a rewind has left an unreadable one.
func (r *jobRunner) restoreControlFile(ctx context.Context) (restored bool, err error) {
	h, dir := r.instance.Host(), r.node.DataDirectory
	exists, err := h.Exists(controlFileCopy(dir))
	if err != nil || !exists {
		return false, err
	}
	if _, err := r.instance.Control(ctx); err == nil || ctx.Err() != nil {
		return false, ctx.Err()
	}
	control, err := h.ReadFile(controlFileCopy(dir))
	if err != nil {
		return false, err
	}
	return true, h.WriteFile(controlFile(dir), control, host.ServerFileMode)
}
