package host

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

func TestStartOptions(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]struct{ dir, rest, config string }{
		"":                                      {},
		"/usr/lib/postgresql/15/bin/postgres\n": {},
		`/bin/postgres "-D" "/data"` + "\n":     {dir: "/data"},
		`/my programs/postgres "-D/data" "-p" "5433"`:                 {dir: "/data", rest: "-p|5433"},
		`/bin/postgres "-D" "/data" "-D" "/etc/pg" "-c" "work_mem=7"`: {dir: "/etc/pg", rest: "-c|work_mem=7"},
		`/bin/postgres "-D" "/data" "-c" "config_file=/etc/the main's.conf" "-c" "search_path="$user", public"`: {
			dir: "/data", rest: `-c|config_file=/etc/the main's.conf|-c|search_path="$user", public`, config: "/etc/the main's.conf"},
		`/bin/postgres "--config-file=/etc/a.conf" "-cconfig_file=/etc/b.conf"`: {
			rest: "--config-file=/etc/a.conf|-cconfig_file=/etc/b.conf", config: "/etc/b.conf"},
	} {
		dir, rest := cutDirectory(parseOptions(line))
		if got := configFile(rest); dir != want.dir || strings.Join(rest, "|") != want.rest || got != want.config {
			t.Errorf("%s\nis read as -D %q, %q with configuration in %q", line, dir, rest, got)
		}
	}
	if got := configFile([]string{"-D", "/etc/pg", "-i"}); got != "/etc/pg/postgresql.conf" {
		t.Errorf("-D /etc/pg has its configuration in %q", got)
	}
}

// FuzzStartOptions checks that the arguments in postmaster.opts are read back unchanged. The server
// escapes nothing, so arguments that contain a double quote are ambiguous and are skipped.
func FuzzStartOptions(f *testing.F) {
	f.Add("-c", "config_file=/etc/it's here/postgresql.conf")
	f.Add("-D", "")
	f.Fuzz(func(t *testing.T, a, b string) {
		if strings.Contains(a+b, `"`) || strings.HasSuffix(b, "\n") {
			return
		}
		if got := parseOptions(`/bin/postgres "` + a + `" "` + b + "\"\n"); !slices.Equal(got, []string{a, b}) {
			t.Errorf("%q and %q are read as %q", a, b, got)
		}
	})
}

func TestWithoutSettings(t *testing.T) {
	t.Parallel()
	options := strings.Split("-i|-c|work_mem=7MB|--max-connections=100|-N|50|-N60|-c|Max_Connections=70|-cmax_connections=80|--wal_level=replica|-p|5433|-p5434|-c", "|")
	got := strings.Join(withoutSettings(options, []string{"max_connections", "port"}), "|")
	if got != "-i|-c|work_mem=7MB|--wal_level=replica|-c" {
		t.Error(got)
	}
}

// relocatedHost is a host that uses dir in place of /etc/postgresql.
type relocatedHost struct {
	Host
	dir string
}

func (m relocatedHost) mapPath(path string) string {
	return strings.Replace(path, debianConfigRoot, m.dir, 1)
}
func (m relocatedHost) ReadFile(path string) ([]byte, error) { return m.Host.ReadFile(m.mapPath(path)) }
func (m relocatedHost) ReadDir(path string) ([]fs.DirEntry, error) {
	return m.Host.ReadDir(m.mapPath(path))
}

// TestDebianConfigFile checks that a server that has never been started uses the configuration that
// Debian's pg_createcluster created for it, and not that of another cluster.
func TestDebianConfigFile(t *testing.T) {
	t.Parallel()
	own, err := currentUserHost()
	if err != nil {
		t.Fatal(err)
	}
	m := relocatedHost{own, t.TempDir()}
	for name, text := range map[string]string{
		"15/main": "data_directory = '/srv/never-started'\t\t# use data in another directory\n",
		"15/two":  "#data_directory = '/srv/two'\nport = 5433\n data_directory '/srv/my data/'\n",
	} {
		path := filepath.Join(m.dir, name, "postgresql.conf")
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for data, want := range map[string]string{
		"/srv/never-started": "/etc/postgresql/15/main/postgresql.conf",
		"/srv/my data":       "/etc/postgresql/15/two/postgresql.conf",
		"/srv/two":           "",
	} {
		if got := Open(m, cluster.Node{DataDirectory: data}, "").ConfigFile(); got != want {
			t.Errorf("%s: the configuration is in %q, want %q", data, got, want)
		}
	}
}
