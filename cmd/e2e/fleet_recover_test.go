package e2e

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/host"
)

// TestFleetRecoverRefuses checks that fleet recover refuses a member that has no fleet state or is
// still running.
func TestFleetRecoverRefuses(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "pgherd.yaml")
	for name, text := range map[string]string{"pgherd.yaml": "fleet: {name: a, secret_file: key, members: {a: '127.0.0.1:1', b: '127.0.0.1:2', c: '127.0.0.1:3'}}\nstate_dir: state\n",
		"key": "what these three share\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	recover := func(want string) {
		t.Helper()
		err := runProgram(t.Context(), "fleet", []string{"recover", "--config", file, "--yes"}, io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	recover("a is not a member of a fleet")
	lock, err := statedir.LockDir(filepath.Join(dir, "state"))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	recover("stop this member's pgherd first")
}

// TestFleetRecoverAsRoot checks that fleet recover, when run as root, creates only files that belong to
// the owner of state_dir.
func TestFleetRecoverAsRoot(t *testing.T) {
	t.Parallel()
	dir := openDir(t)
	m, err := host.LocalUser("postgres")
	if err != nil {
		t.Fatal(err)
	}
	file, state := filepath.Join(dir, "pgherd.yaml"), filepath.Join(dir, "state")
	text := "fleet: {name: a, secret_file: key, members: {a: '127.0.0.1:1', b: '127.0.0.1:2'}}\nstate_dir: state\n"
	if err := errors.Join(os.WriteFile(file, []byte(text), 0o600), m.WriteFile(filepath.Join(dir, "key"), []byte("what these two share\n"), 0o600), m.MkdirAll(state, 0o700)); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), program(t), "fleet", "recover", "--config", file, "--yes").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "a is not a member of a fleet") {
		t.Errorf("unexpected output: %s", out)
	}
	owner := func(path string) uint32 {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		return info.Sys().(*syscall.Stat_t).Uid
	}
	for _, name := range []string{"pgherd.lock", "fleet", "fleet/raft.db", "fleet/snapshots"} {
		if got, want := owner(filepath.Join(state, name)), owner(state); got != want {
			t.Errorf("%s belongs to user %d, want %d", name, got, want)
		}
	}
}
