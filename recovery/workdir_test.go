package recovery

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/host"
)

func localHost(t *testing.T) host.Host {
	t.Helper()
	m, err := host.LocalUser("postgres")
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func entries(t *testing.T, dir string) (names []string) {
	t.Helper()
	list, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list {
		names = append(names, e.Name())
	}
	return names
}

func TestRemoveUnfinishedCopiesOnlyIfMarked(t *testing.T) {
	t.Parallel()
	m, dir := localHost(t), filepath.Join(t.TempDir(), "n1")
	crashed := newWorkdir(m, dir, time.Unix(1000, 0))
	if err := crashed.createMarker(); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(crashed.path, "base", "1"), "half a copy")
	write(t, dir+".new-mine/file", "not created by pgherd")
	write(t, dir+".old-1/file", "former")
	write(t, dir+"/file", "data")
	write(t, filepath.Join(filepath.Dir(dir), "n10.new-x.pgherd"), "of another node")
	removed, err := removeUnfinishedCopies(m, dir)
	if err != nil || !slices.Equal(removed, []string{crashed.path}) {
		t.Errorf("removed %v, %v; want only %s", removed, err, crashed.path)
	}
	want := []string{"n1", "n1.new-mine", "n1.old-1", "n10.new-x.pgherd"}
	if got := entries(t, filepath.Dir(dir)); !slices.Equal(got, want) {
		t.Errorf("left %v, want %v", got, want)
	}
}

func TestRemoveUnfinishedCopiesWithoutParent(t *testing.T) {
	t.Parallel()
	if removed, err := removeUnfinishedCopies(localHost(t), filepath.Join(t.TempDir(), "missing", "n1")); err != nil || removed != nil {
		t.Errorf("got %v, %v, want nothing to do", removed, err)
	}
}

func TestClassifyDir(t *testing.T) {
	t.Parallel()
	m, dir := localHost(t), t.TempDir()
	write(t, filepath.Join(dir, "cluster", "PG_VERSION"), "15\n")
	write(t, filepath.Join(dir, "half", "base", "1"), "")
	write(t, filepath.Join(dir, "home", "letter.txt"), "")
	if err := os.Mkdir(filepath.Join(dir, "empty"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("cluster", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]DirState{
		"cluster": dirUnread, "half": dirUnread, "home": DirOther, "empty": DirMissing, "none": DirMissing, "link": DirLink,
	} {
		if got, err := classifyDir(m, filepath.Join(dir, name)); err != nil || got != want {
			t.Errorf("%s: got %v, %v, want %v", name, got, err, want)
		}
	}
	if got, err := host.MajorVersion(m, filepath.Join(dir, "cluster")); err != nil || got != 15 {
		t.Errorf("major version %d, %v, want 15", got, err)
	}
}

func TestReadConfigFiles(t *testing.T) {
	t.Parallel()
	m, dir, target := localHost(t), t.TempDir(), t.TempDir()
	write(t, filepath.Join(dir, "pg_hba.conf"), "local all all trust")
	if p := (profile{Files: readConfigFiles(m, dir, nil)}); p.hasConfig() {
		t.Errorf("a server could be started with %s alone", p.Files)
	}
	write(t, filepath.Join(dir, "postgresql.conf"), "port = 5433\n")
	write(t, filepath.Join(dir, "conf.d", "memory.conf"), "work_mem = '7MB'\n")
	write(t, filepath.Join(dir, "recovery.conf"), "")
	write(t, filepath.Join(dir, "PG_VERSION"), "15\n")
	write(t, filepath.Join(dir, "standby.signal"), "")
	write(t, filepath.Join(dir, "server.key"), "the node's own\n")
	write(t, filepath.Join(dir, "pgpool_remote_start"), "#!/bin/sh\n")
	write(t, filepath.Join(dir, "extra.conf"), "include_dir = 'more'\n")
	write(t, filepath.Join(dir, "more", "a.conf"), "")
	write(t, filepath.Join(dir, "log", "a.log"), "")
	write(t, filepath.Join(dir, "postgresql.auto.conf"), "ssl_key_file = 'tls/server.key'\nhba_file="+dir+"/etc/access\ninclude 'etc/first.conf'\n"+
		"primary_conninfo = 'host=a sslcert=''"+dir+"/client/own.crt'''\nssl_ca_file = '../ca.crt'\n")
	write(t, filepath.Join(dir, "etc", "first.conf"), "include_if_exists second.conf # beside it\n")
	for _, name := range []string{"etc/second.conf", "etc/access", "etc/notes.txt", "tls/server.key", "tls/other.key", "client/own.crt", "../ca.crt"} {
		write(t, filepath.Join(dir, name), "")
	}
	if err := readConfigFiles(m, dir, nil).write(m, target); err != nil {
		t.Fatal(err)
	}
	want := []string{"client", "conf.d", "etc", "extra.conf", "more", "pg_hba.conf", "postgresql.auto.conf", "postgresql.conf", "server.key", "tls"}
	if got := entries(t, target); !slices.Equal(got, want) {
		t.Errorf("wrote %v, want %v", got, want)
	}
	if got := append(entries(t, target+"/etc"), entries(t, target+"/tls")...); !slices.Equal(got, []string{"access", "first.conf", "second.conf", "server.key"}) {
		t.Errorf("wrote %v", got)
	}
	checkMemoryConf(t, target)
}

// TestHostKeysArePreserved checks the certificates and keys that PostgreSQL 19 selects by the server's name.
func TestHostKeysArePreserved(t *testing.T) {
	t.Parallel()
	h, dir := localHost(t), t.TempDir()
	want := map[string]string{
		"postgresql.conf": "hosts_file = '" + dir + "/etc/names'\n",
		"etc/names":       "a.example tls/a.crt \"tls/a key\"\n# b.example tls/old.crt tls/old.key\ninclude_dir \"more\"\n",
		"etc/more/c.conf": "* " + dir + "/tls/c.crt /etc/ssl/c.key\n",
		"tls/a.crt":       "", "tls/a key": "", "tls/c.crt": "",
	}
	for name, text := range want {
		write(t, filepath.Join(dir, name), text)
	}
	write(t, filepath.Join(dir, "tls/old.crt"), "")
	if got := slices.Sorted(maps.Keys(readConfigFiles(h, dir, nil))); !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
		t.Errorf("preserved %q", got)
	}
}

func checkMemoryConf(t *testing.T, target string) {
	t.Helper()
	if text, err := os.ReadFile(filepath.Join(target, "conf.d", "memory.conf")); err != nil || string(text) != "work_mem = '7MB'\n" {
		t.Errorf("conf.d/memory.conf: %q, %v", text, err)
	}
}

func TestConfigOutsideDataDir(t *testing.T) {
	t.Parallel()
	m, dir, target := localHost(t), t.TempDir(), t.TempDir()
	write(t, filepath.Join(dir, "postmaster.opts"), `/usr/bin/postgres "-D" "/d" "-c" "config_file=/etc/n1.conf"`)
	write(t, filepath.Join(target, "postgresql.conf"), "port = 5432 # the primary's\n")
	if err := readConfigFiles(m, dir, nil).write(m, target); err != nil {
		t.Fatal(err)
	}
	if got, want := entries(t, target), []string{"postmaster.opts"}; !slices.Equal(got, want) {
		t.Errorf("left %v, want %v", got, want)
	}
	write(t, filepath.Join(target, "postgresql.conf"), "port = 5432\n")
	if err := (configFiles{}).write(m, target); err != nil {
		t.Fatal(err)
	}
	if got := entries(t, target); !slices.Contains(got, "postgresql.conf") {
		t.Errorf("left %v: a node without settings lost the primary's", got)
	}
}

// TestUndoInterruptedSwaps checks that only the directory that the interrupted swap moved aside is
// restored.
func TestUndoInterruptedSwaps(t *testing.T) {
	t.Parallel()
	m := localHost(t)
	for name, c := range map[string]struct {
		before []string // before lists the old directories at the start of the swap, or is nil if it had not begun.
		want   string
	}{
		"a copy":                        {nil, ""},
		"a swap":                        {[]string{"n1.old-2"}, "n1.old-1"},
		"a swap that set nothing aside": {[]string{"n1.old-1", "n1.old-2"}, ""},
	} {
		parent := t.TempDir()
		dir := filepath.Join(parent, "n1")
		write(t, dir+".old-1/file", "")
		write(t, dir+".old-2/file", "")
		write(t, dir+".old-mine/file", "")
		w := newWorkdir(m, dir, time.Unix(1000, 0))
		err := w.createMarker()
		for i := range c.before {
			c.before[i] = filepath.Join(parent, c.before[i])
		}
		if c.before != nil {
			err = errors.Join(err, w.beginSwap(c.before))
		}
		if err != nil {
			t.Fatal(err)
		}
		write(t, w.path+"/file", "")
		got, err := undoInterruptedSwaps(t.Context(), m, dir)
		if err != nil || strings.TrimPrefix(got, parent+"/") != c.want {
			t.Errorf("%s: restored %q, %v; want %q", name, got, err, c.want)
		}
	}
}
