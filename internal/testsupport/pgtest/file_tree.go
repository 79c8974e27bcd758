package pgtest

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// fileTree is a file, or a directory with all that it contains, in memory.
type fileTree struct {
	stat    unix.Stat_t
	data    []byte               // data lacks the file's trailing zeros, which are most of a WAL segment.
	entries map[string]*fileTree // entries is nil for a file.
}

func readTree(path string) (*fileTree, error) {
	f := &fileTree{}
	if err := unix.Lstat(path, &f.stat); err != nil {
		return nil, &fs.PathError{Op: "lstat", Path: path, Err: err}
	}
	if f.stat.Mode&unix.S_IFMT != unix.S_IFDIR {
		data, err := os.ReadFile(path)
		f.data = bytes.Clone(bytes.TrimRight(data, "\x00"))
		return f, err
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	f.entries = map[string]*fileTree{}
	for _, e := range entries {
		if f.entries[e.Name()], err = readTree(filepath.Join(path, e.Name())); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// restore makes path a copy of f. It keeps the files that are unchanged since an earlier call.
func (f *fileTree) restore(path string) error {
	if !f.isUnchanged(unix.AT_FDCWD, path) {
		if err := f.replace(path); err != nil {
			return err
		}
	}
	if f.entries == nil {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(0)
	for _, name := range names {
		if f.entries[name] == nil {
			err = errors.Join(err, os.RemoveAll(filepath.Join(path, name)))
		}
	}
	for name, entry := range f.entries {
		if entry.entries != nil || !entry.isUnchanged(int(dir.Fd()), name) {
			err = errors.Join(err, entry.restore(filepath.Join(path, name)))
		}
	}
	return err
}

// isUnchanged compares f with an entry of the open directory dir. It ignores the contents of a directory.
func (f *fileTree) isUnchanged(dir int, name string) bool {
	var have unix.Stat_t
	err := unix.Fstatat(dir, name, &have, unix.AT_SYMLINK_NOFOLLOW)
	if err != nil || have.Mode != f.stat.Mode || have.Uid != f.stat.Uid || have.Gid != f.stat.Gid {
		return false
	}
	return f.entries != nil || (have.Size == f.stat.Size && have.Mtim == f.stat.Mtim && have.Nlink == 1)
}

// replace writes the file, or an empty directory, over whatever is at path.
func (f *fileTree) replace(path string) error {
	err := os.RemoveAll(path)
	mode := fs.FileMode(f.stat.Mode).Perm()
	switch {
	case err != nil:
		return err
	case f.entries != nil:
		err = os.Mkdir(path, mode)
	default:
		err = errors.Join(os.WriteFile(path, f.data, mode), os.Truncate(path, f.stat.Size))
	}
	return errors.Join(err,
		os.Chown(path, int(f.stat.Uid), int(f.stat.Gid)),
		os.Chtimes(path, time.Time{}, time.Unix(f.stat.Mtim.Unix())))
}
