package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestAuthFileErrors checks that an error in a file that the configuration names gives the key, the
// path and the problem.
func TestAuthFileErrors(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	empty, alice := file("empty", "# nobody\n"), file("users", `"alice" "secret"`)
	if err := os.Symlink(alice, filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ auth, want string }{
		{"{users_file: link}", ""},
		{"{users_file: empty}", "auth.users_file: " + empty + ":1: the file contains no users"},
		{"{users_file: empty, query_user: u}", ""},
		{"{users_file: ..}", "auth.users_file: could not read the users file: read " + filepath.Dir(dir) + ": is a directory"},
		{"{users_file: none}", "auth.users_file: could not read the users file: open " + filepath.Join(dir, "none") + ": no such file or directory"},
		{"{type: hba, hba_file: empty}", "auth.hba_file: " + empty + ":1: the file has no entries"},
		{"{type: hba, hba_file: .}", "auth.hba_file: could not read the HBA file: read " + dir + ": is a directory"},
		{"{type: trust, ident_file: users}", "auth.ident_file: " + alice + ":1: expected MAP SYSTEM-NAME USER"},
	} {
		path := file("pgherd.yaml", "nodes: [{host: h}]\nmonitor: {user: u}\nauth: "+c.auth+"\n")
		err := runProgram(t.Context(), "check", []string{"--config", path}, new(strings.Builder))
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.HasPrefix(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", c.auth, err, c.want)
		}
	}
}
