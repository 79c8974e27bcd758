package authfiles

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/config"
)

// TestEmptiedUsersFileKeepsUsers checks that a users file that an editor has just truncated does not
// remove the current users, even if auth.query_user is set.
func TestEmptiedUsersFileKeepsUsers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("pgherd.yaml", "nodes: [{host: h}]\nmonitor: {user: u}\nauth: {users_file: users.txt, query_user: u}\n")
	write("users.txt", "")
	current := users.New(nil, 1)
	check := func(text, want string) {
		t.Helper()
		write("users.txt", text)
		cfg, err := config.Load(filepath.Join(dir, "pgherd.yaml"))
		if err != nil {
			t.Fatal(err)
		}
		next, err := Reload(cfg, current)
		if err != nil && want == "" || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Fatalf("%q: got %v, want %q", text, err, want)
		}
		if err == nil {
			next.ReplaceUsers(current)
		}
	}
	check("", "") // There are no users to lose yet.
	check(`"alice" "secret"`, "")
	check("", "users.txt:1: the file contains no users; keeping the current users")
	check("# being written\n", "users.txt:1: the file contains no users; keeping the current users")
	check(`"alice" "other"`, "")
	write("pgherd.yaml", "nodes: [{host: h}]\nmonitor: {user: u}\nauth: {query_user: u}\n")
	check("", "")
	if n := current.ListedCount(); n != 0 {
		t.Errorf("%d users are left without a users file", n)
	}
}
