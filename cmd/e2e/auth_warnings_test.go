package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestConfigWarnings checks that pgherd check warns about settings that are valid but probably
// unintended, and about nothing else.
func TestConfigWarnings(t *testing.T) {
	t.Parallel()
	const md5 = `"alice" "md5633bc3c3d823be2a52d3dff94031e2c2"` + "\n" + `"bob" "secret"`
	for _, c := range []struct{ auth, more, file, want string }{
		{"{type: scram-sha-256, users_file: f}", "", `"alice" "secret"`, ""},
		{"{type: trust}", "", "", ""},
		{"{type: trust, query_user: pgherd}", "", "", "warning: auth.type: trust asks for no password, so any client that can connect can log in as any user of the nodes"},
		{"{type: trust, users_file: f}", "", md5, "can log in as any user in auth.users_file"},
		{"{type: trust}", "console: {admin_users: [ops]}", "", "can log in as ops, who may run admin commands (console.admin_users); use md5 instead, which asks for a password"},
		{"{type: hba, hba_file: f, query_user: pgherd}", "", "# all\nhost all all 0.0.0.0/0 trust", "f:2: trust asks for no password"},
		{"{type: hba, hba_file: f, query_user: pgherd}", "", "host all all 0.0.0.0/0 md5", ""},
		{"{type: scram-sha-256, users_file: f}", "", md5, "auth.type: scram-sha-256 cannot be verified against an md5 hash, and "},
		{"{type: md5, users_file: f}", "", md5, ""},
		{"{type: trust}", "pool: {server_connect_timeout: 10000s}", "",
			"pgherd.yaml:4: pool.server_connect_timeout: 10000s is 2h46m40s; if you meant milliseconds, write 10000ms"},
		{"{type: trust}", "health_check: {timeout: 20000s}", "", "write 20000ms"},
		{"{type: trust}", "pool: {query_timeout: 30000s, server_lifetime: 36000s}", "", "pool.query_timeout: 30000s is 8h20m0s"},
		{"{type: trust}", "pool: {mode: session, size: 30}", "", "pool.size: in session mode, each client holds a server connection: of 100 clients with the same user and database, 30 are served and the others wait; " +
			"set pool.mode: transaction, or set pool.size: 100 and raise max_connections on the nodes to match"},
		{"{type: trust}", "pool: {max_clients: 20, mode: session}", "", ""},
		{"{type: trust}", "databases: {old: {pool_mode: session, size: 50}}", "", "databases.old.size: in session mode, each client holds a server connection: of 100 clients with the same user and database, 50"},
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "pgherd.yaml")
		text := "nodes: [{host: h}]\nmonitor: {user: u}\nauth: " + c.auth + "\n" + c.more + "\n"
		for name, text := range map[string]string{path: text, filepath.Join(dir, "f"): c.file} {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var out strings.Builder
		err := runProgram(t.Context(), "check", []string{"--config", path}, &out)
		lines := strings.Split(out.String(), "\n")
		warned := len(lines) == 3 && strings.HasPrefix(lines[0], "warning: ") && strings.Contains(lines[0], c.want)
		if err != nil || warned != (c.want != "") || c.want == "" && len(lines) != 2 {
			t.Errorf("%s, %s: got %v, %s, want %q", c.auth, c.more, err, out.String(), c.want)
		}
	}
}
