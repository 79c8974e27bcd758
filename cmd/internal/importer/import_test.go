package importer

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/cmd/internal/importer/migration"
)

// TestRunValidates checks that an import writes only what pgherd accepts, that an error names the line of
// the source file, and that warnings come first.
func TestRunValidates(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		line, err, dryRun string // dryRun is the start of a dry run's output, or "" if that fails too.
	}{
		{"pool_mode = sesion", "pgbouncer.ini:5: pool.mode: ", ""},
		{"auth_file = missing.txt", "missing.txt: no such file", "# WARNING: pgherd could not start"},
		{"listen_port = $PGHERD_UNSET_PORT", "not set: PGHERD_UNSET_PORT", "# WARNING: pgherd could not start"},
		{"disable_pqexec = 1", "", "# WARNING: pgherd will not behave as PgBouncer did"},
	} {
		from, to := t.TempDir(), filepath.Join(t.TempDir(), "new")
		files := map[string]string{"pgbouncer.ini": "[databases]\na = host=127.0.0.1\n[pgbouncer]\nauth_user = a\n" + c.line, "haproxy.cfg": "global"}
		if err := writeNewFiles(from, files, ""); err != nil {
			t.Fatal(err)
		}
		file, o := filepath.Join(from, "pgbouncer.ini"), Options{Dir: to, Offline: true, HAProxy: filepath.Join(from, "haproxy.cfg")}
		var out strings.Builder
		err := Run(t.Context(), file, o, &out)
		written, _ := os.ReadDir(to)
		if c.err == "" && (err != nil || len(written) == 0 || !strings.HasPrefix(out.String(), "WARNING")) ||
			c.err != "" && (err == nil || len(written) > 0 || !strings.Contains(err.Error(), c.err)) {
			t.Errorf("%s: %v; wrote %v and printed\n%s", c.line, err, written, &out)
		}
		out.Reset()
		o.DryRun = true
		if err := Run(t.Context(), file, o, &out); (err != nil) != (c.dryRun == "") || !strings.HasPrefix(out.String(), c.dryRun) {
			t.Errorf("%s: dry run: %v\n%s", c.line, err, &out)
		}
	}
}

// TestWayWithoutSuperuser checks that the next steps include a way that needs no superuser, and mention
// the lookup of passwords only if the new role would have to do it.
func TestWayWithoutSuperuser(t *testing.T) {
	t.Parallel()
	for line, looksUp := range map[string]bool{"": false, "auth_user = hashed": true} {
		from := t.TempDir()
		files := map[string]string{"pgbouncer.ini": "[databases]\na = host=127.0.0.1\n[pgbouncer]\nauth_file = users\n" + line, "haproxy.cfg": "global",
			"users": `"hashed" "md5` + strings.Repeat("0", 32) + `"`}
		if err := writeNewFiles(from, files, ""); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		err := Run(t.Context(), filepath.Join(from, "pgbouncer.ini"), Options{Dir: t.TempDir(), Offline: true, HAProxy: filepath.Join(from, "haproxy.cfg")}, &out)
		if err != nil || !strings.Contains(out.String(), "set monitor.user to a role") || strings.Contains(out.String(), "passthrough") != looksUp {
			t.Errorf("%q: %v\n%s", line, err, &out)
		}
	}
}

const patroniAnswer = `{"members": [{"name": "a", "role": "leader", "host": "10.0.0.1", "port": 5432},
	{"name": "b", "host": "fd00::2", "port": 5433, "tags": {"noloadbalance": true}, "lag": "unknown"}], "scope": "shop"}`

func TestPatroniMembers(t *testing.T) {
	t.Parallel()
	patroni := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/cluster" {
			http.Redirect(w, r, "/cluster", http.StatusFound)
			return
		}
		fmt.Fprint(w, patroniAnswer)
	}))
	defer patroni.Close()
	members, err := network{t.Context()}.PatroniMembers(patroni.URL)
	if want := []migration.Member{{Address: "10.0.0.1:5432"}, {Address: "[fd00::2]:5433", NoLoadBalance: true}}; err != nil || !slices.Equal(members, want) {
		t.Errorf("got %v, %v; want %v", members, err, want)
	}
	if _, err := (network{t.Context()}).PatroniMembers(patroni.URL + "/elsewhere"); err == nil {
		t.Error("a redirect was followed")
	}
}

func FuzzParseMembers(f *testing.F) {
	f.Add(patroniAnswer)
	f.Fuzz(func(t *testing.T, answer string) {
		if members, err := parseMembers(strings.NewReader(answer)); err == nil && len(members) == 0 {
			t.Error("an answer without members was accepted")
		}
	})
}

// TestWriteNewFiles checks that an import overwrites only the packaged configuration, and writes
// nothing if another file is in the way.
func TestWriteNewFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, step := range []struct {
		files   map[string]string
		refused bool
	}{
		{map[string]string{"a": "packaged"}, false},
		{map[string]string{"a": "imported"}, false},
		{map[string]string{"a": "imported"}, false},
		{map[string]string{"a": "other", "b": "new"}, true},
	} {
		if err := writeNewFiles(dir, step.files, "packaged"); (err != nil) != step.refused {
			t.Errorf("%v: %v", step.files, err)
		}
	}
	entries, _ := os.ReadDir(dir)
	if text, err := os.ReadFile(filepath.Join(dir, "a")); err != nil || string(text) != "imported" || len(entries) != 1 {
		t.Errorf("the directory has %v, and a contains %q: %v", entries, text, err)
	}
}
