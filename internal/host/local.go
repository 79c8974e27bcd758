package host

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/host/durable"
)

// localHost is the host that pgherd runs on. It accesses files with pgherd's own privileges and then
// transfers them to the owner. Commands run as the owner.
type localHost struct {
	owner      owner
	runAsOwner bool          // runAsOwner is set if pgherd is root and must drop its privileges for commands.
	killAfter  time.Duration // killAfter is the delay between SIGTERM and SIGKILL.
}

// Local returns the host that pgherd runs on. If pgherd runs as root, the Host acts as the owner of
// dataDirectory, or of its nearest existing parent if it is missing. Otherwise the Host acts as
// pgherd's own user.
func Local(dataDirectory string) (Host, error) {
	if os.Getuid() != 0 {
		return currentUserHost()
	}
	o, err := ownerOf(dataDirectory)
	if err != nil {
		return nil, err
	}
	if o.uid == 0 {
		return nil, fmt.Errorf("data_directory %s belongs to root, and PostgreSQL refuses to run as root: create the "+
			"directory and chown it to the user that PostgreSQL should run as", dataDirectory)
	}
	return &localHost{owner: o, runAsOwner: true, killAfter: killAfter}, nil
}

// LocalUser returns the host that pgherd runs on. If pgherd runs as root, the Host acts as the named
// user. Otherwise it acts as pgherd's own user.
func LocalUser(name string) (Host, error) {
	if os.Getuid() != 0 {
		return currentUserHost()
	}
	u, err := user.Lookup(name)
	if err != nil {
		return nil, fmt.Errorf("PostgreSQL refuses to run as root: %w", err)
	}
	if u.Uid == "0" {
		return nil, errors.New("PostgreSQL refuses to run as root: specify another user")
	}
	o, err := newOwner(u)
	return &localHost{owner: o, runAsOwner: true, killAfter: killAfter}, err
}

func currentUserHost() (Host, error) {
	o, err := lookupOwner(uint32(os.Getuid()))
	return &localHost{owner: o, killAfter: killAfter}, err
}

func (l *localHost) ReadFile(path string) ([]byte, error) { return os.ReadFile(path) }

func (l *localHost) RemoveAll(path string) error {
	if exists, err := l.Exists(path); err != nil || !exists {
		return err
	}
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(filepath.Clean(path)))
}

func (l *localHost) RealPath(path string) (string, error) {
	resolved, err := filepath.EvalSymlinks(path)
	if IsDiskFailure(err) {
		return followReadableLinks(path, maxLinks), nil
	}
	return resolved, err
}

func (l *localHost) ReadDir(path string) ([]fs.DirEntry, error) { return os.ReadDir(path) }

func (l *localHost) Tail(path string, n int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // The file is only read.
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	n = min(n, info.Size())
	data := make([]byte, n)
	read, err := f.ReadAt(data, info.Size()-n)
	if errors.Is(err, io.EOF) {
		err = nil // The file was truncated after Stat.
	}
	return data[:read], err
}

func (l *localHost) Exists(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (l *localHost) Rename(old, new string) error {
	if err := os.Rename(old, new); err != nil {
		return err
	}
	return errors.Join(syncDir(filepath.Dir(old)), syncDir(filepath.Dir(new)))
}

func (l *localHost) WriteFile(path string, data []byte, mode fs.FileMode) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	if err := l.setModeAndOwner(f, mode); err != nil {
		return errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	if err := durable.Replace(path, f, data); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// setModeAndOwner operates on the open file, because its name could be replaced by a symbolic link in
// the meantime.
func (l *localHost) setModeAndOwner(f *os.File, mode fs.FileMode) error {
	if err := f.Chmod(mode); err != nil || !l.runAsOwner {
		return err
	}
	return f.Chown(int(l.owner.uid), int(l.owner.gid))
}

func (l *localHost) MkdirAll(path string, mode fs.FileMode) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return nil
	}
	if parent := filepath.Dir(path); parent != path {
		if err := l.MkdirAll(parent, mode); err != nil {
			return err
		}
	}
	if err := os.Mkdir(path, mode); err != nil {
		return err
	}
	d, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	return errors.Join(l.setModeAndOwner(d, mode), d.Close())
}

func (l *localHost) FreeSpace(path string) (uint64, error) {
	var s unix.Statfs_t
	err := unix.Statfs(path, &s)
	for errors.Is(err, fs.ErrNotExist) && path != filepath.Dir(path) {
		path = filepath.Dir(path)
		err = unix.Statfs(path, &s)
	}
	if err != nil {
		return 0, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	return s.Bavail * uint64(s.Bsize), nil
}

func (l *localHost) DirSize(path string) (uint64, error) {
	var total uint64
	err := filepath.WalkDir(path, func(name string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) && name != path {
			return nil // A running server removes files.
		}
		if err != nil {
			return err
		}
		n, err := l.entrySize(name, d)
		total += n
		return err
	})
	return total, err
}

// entrySize returns the size of a directory entry. It follows symbolic links, which PostgreSQL uses for
// tablespaces and pg_wal.
func (l *localHost) entrySize(name string, d fs.DirEntry) (uint64, error) {
	if d.Type()&fs.ModeSymlink != 0 {
		target, err := filepath.EvalSymlinks(name)
		if err != nil {
			return 0, nil // A dangling link takes no space.
		}
		return l.DirSize(target)
	}
	info, err := d.Info()
	if err != nil || !info.Mode().IsRegular() {
		return 0, nil
	}
	return uint64(info.Size()), nil
}

// syncDir syncs a directory, unless its file system cannot do that.
func syncDir(dir string) error {
	if err := durable.SyncDir(dir); !errors.Is(err, syscall.EINVAL) {
		return err
	}
	return nil
}
