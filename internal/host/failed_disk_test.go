package host

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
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
