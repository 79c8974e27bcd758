package host

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

func TestFollowReadableLinks(t *testing.T) {
	t.Parallel()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	for name, target := range map[string]string{"absolute": dir + "/relative", "relative": "disk/15", "loop": "loop"} {
		err = errors.Join(err, os.Symlink(target, filepath.Join(dir, name)))
	}
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{"/absolute/main": "/disk/15/main", "/relative": "/disk/15", "/loop": "/loop"} {
		if got := followReadableLinks(dir+path, maxLinks); got != dir+want {
			t.Errorf("%s leads to %s", path, got)
		}
	}
}

// TestSocketCannotBeCreated uses a name that is too long, which fails at the same point as a full disk.
func TestSocketCannotBeCreated(t *testing.T) {
	t.Parallel()
	if canShareAt(filepath.Join(t.TempDir(), strings.Repeat("x", 100))) {
		t.Error("ssh is told to create the socket")
	}
}

// TestFailedSystemDisk checks that a host counts as unreachable only if its disk keeps it from starting a shell.
func TestFailedSystemDisk(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	for output, unreachable := range map[string]bool{
		"/bin/bash: Input/output error":                 true,
		"This account is currently not available.":      false,
		remoteStart + "\ncat: file: Input/output error": false,
	} {
		r, err := NewRemote(SSH{Host: "127.0.0.1", ConnectTimeout: time.Minute})
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, "ssh"), []byte("#!/bin/sh\necho '"+output+"' >&2; exit 1"), 0o700)
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.ReadFile("/file"); err == nil || errors.Is(err, cluster.ErrHostUnreachable) != unreachable {
			t.Errorf("%q: %v", output, err)
		}
	}
}

// hostWithServers finds the given processes in every directory.
type hostWithServers struct {
	Host
	pids []int
}

func (h hostWithServers) ServerProcesses(string) ([]int, error) { return h.pids, nil }

// TestBlankPidFile checks that the remains of a power failure are removed, but not the file of a starting server.
func TestBlankPidFile(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text string
		pids []int
	}{{"", nil}, {"\x00\x00", nil}, {"", []int{7}}} {
		i := Open(hostWithServers{new(localHost), c.pids}, cluster.Node{DataDirectory: t.TempDir()}, "")
		if err := errors.Join(os.WriteFile(i.file("postmaster.pid"), []byte(c.text), 0o600), i.removeStalePidFile()); err != nil {
			t.Fatal(err)
		}
		if kept, _ := i.host.Exists(i.file("postmaster.pid")); kept != (c.pids != nil) {
			t.Errorf("%q with processes %v: kept is %v", c.text, c.pids, kept)
		}
	}
}

// hostWithFiles has only the given files.
type hostWithFiles struct {
	Host
	files fstest.MapFS
}

func (h hostWithFiles) ReadFile(path string) ([]byte, error)       { return h.files.ReadFile(path[1:]) }
func (h hostWithFiles) ReadDir(path string) ([]fs.DirEntry, error) { return h.files.ReadDir(path[1:]) }

// TestBlankStartOptions checks that Debian's configuration is found if a power failure has emptied postmaster.opts.
func TestBlankStartOptions(t *testing.T) {
	t.Parallel()
	const config = debianConfigRoot + "/15/main/postgresql.conf"
	for options, want := range map[string]string{"": config, "\x00\x00": config, "/bin/postgres\n": ""} {
		h := hostWithFiles{files: fstest.MapFS{
			config[1:]:             {Data: []byte("data_directory = '/data'")},
			"data/postmaster.opts": {Data: []byte(options)},
		}}
		if got := Open(h, cluster.Node{DataDirectory: "/data"}, "").ConfigFile(); got != want {
			t.Errorf("%q: the configuration file is %q", options, got)
		}
	}
}
