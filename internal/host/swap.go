package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
)

// Swap replaces the data directory of a stopped node with newDir, whose path must begin with
// SwapPrefix. The former directory is kept as oldDir, which is that prefix plus .old-<n>, or "" if
// there was no directory. If between is not nil, it is called while neither directory is in place, so
// that the server cannot be started. After an error both directories are back where they were, but Swap
// does not undo the work of between.
func (i *Instance) Swap(newDir string, between func() error) (oldDir string, err error) {
	dataDir := ResolveDataDir(context.Background(), i.host, i.node.DataDirectory)
	newDir = filepath.Clean(newDir)
	inPlace := filepath.Dir(newDir) == dataDir
	if !inPlace && filepath.Dir(newDir) != filepath.Dir(dataDir) {
		return "", i.wrapError("cannot swap the data directory", fmt.Errorf("%s is not next to %s, so a rename cannot move it there", newDir, dataDir))
	}
	if running, err := i.Running(); err != nil {
		return "", err
	} else if running {
		return "", i.wrapError("cannot swap the data directory", errors.New("the server is running: stop it first"))
	}
	if oldDir, err = i.setAside(dataDir, newDir, inPlace); err != nil {
		return "", i.wrapError("could not move the old data directory aside", err)
	}
	if between != nil {
		err = between()
	}
	if err == nil && i.startBlocked {
		err = i.makeUnstartable(context.Background(), newDir)
	}
	if err == nil {
		err = Move(i.host, newDir, dataDir)
	}
	if err == nil {
		return oldDir, nil
	}
	if exists, _ := Occupied(i.host, dataDir, newDir); oldDir != "" && !exists {
		err = errors.Join(err, Move(i.host, oldDir, dataDir))
	}
	return "", i.wrapError("could not swap the data directory", err)
}

// setAside moves the data directory to the first unused .old-<n> name.
func (i *Instance) setAside(dataDir, newDir string, inPlace bool) (string, error) {
	if exists, err := Occupied(i.host, dataDir, newDir); err != nil || !exists {
		return "", err
	}
	for n := 1; ; n++ {
		name := fmt.Sprintf("%s.old-%d", SwapPrefix(dataDir, inPlace), n)
		taken, err := i.host.Exists(name)
		if err != nil {
			return "", err
		}
		if !taken {
			return name, Move(i.host, dataDir, name)
		}
	}
}

// ResolveDataDir returns the target of dataDirectory if it is a symbolic link, as
// /var/lib/postgresql/15/main often is, and otherwise dataDirectory itself. The target may be missing.
// A swap renames the new directory to the target, so the link is preserved.
func ResolveDataDir(ctx context.Context, h Host, dataDirectory string) string {
	out, err := h.Run(ctx, Command{Path: "sh", Args: []string{"-c", `[ -L "$1" ] && exec readlink -m -- "$1"`, "pgherd", dataDirectory}})
	if path := strings.TrimSuffix(string(out), "\n"); err == nil && filepath.IsAbs(path) {
		return path
	}
	return dataDirectory
}

// OldDirectories lists the former data directories that Swap has set aside and that still exist.
func (i *Instance) OldDirectories() ([]string, error) {
	return PathsWithSuffix(i.host, ResolveDataDir(context.Background(), i.host, i.node.DataDirectory), ".old-")
}

// PathsWithSuffix lists the paths next to or inside dataDirectory whose names begin with its SwapPrefix
// followed by suffix.
func PathsWithSuffix(h Host, dataDirectory, suffix string) (paths []string, err error) {
	for _, inPlace := range []bool{false, true} {
		prefix := SwapPrefix(dataDirectory, inPlace) + suffix
		entries, err := h.ReadDir(filepath.Dir(prefix))
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			return nil, err
		}
		for _, e := range entries {
			if path := filepath.Join(filepath.Dir(prefix), e.Name()); strings.HasPrefix(path, prefix) {
				paths = append(paths, path)
			}
		}
	}
	return paths, nil
}
