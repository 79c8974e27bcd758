package sql_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestInstall checks that CREATE EXTENSION finds the files that make install installs under a DESTDIR.
func TestInstall(t *testing.T) {
	t.Parallel()
	out, err := exec.Command("make", "-n", "-C", "..", "install", "DESTDIR=/d").CombinedOutput()
	if err != nil || !strings.Contains(string(out), `DESTDIR="/d" scripts/install-extension.sh`) {
		t.Fatalf("make install does not install the extension: %v\n%s", err, out)
	}
	c := pgtest.Cluster(t, 0)
	dest := filepath.Join(c.Dir(), "dest")
	postgres := serverUnder(t, c, dest)
	install := exec.Command("../scripts/install-extension.sh")
	install.Env = append(os.Environ(), "DESTDIR="+dest, "PATH="+c.BinDir()+":"+os.Getenv("PATH"))
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	c.Stop(0)
	postgres.Args = append(postgres.Args, "-D", c.Node(0).DataDirectory, "bench")
	postgres.Stdin = strings.NewReader("CREATE EXTENSION pgherd_recovery\n")
	var log strings.Builder
	postgres.Stderr = func(line string) { log.WriteString(line + "\n") }
	if _, err := c.Instance(0).Host().Run(t.Context(), postgres); err != nil {
		t.Fatal(err)
	}
	// Some builds, such as conda's, have a fixed share directory. The file must then be in the same place under dest.
	if m := missingControlFile.FindStringSubmatch(log.String()); m != nil && !strings.HasPrefix(m[1], dest) {
		if _, err := os.Stat(dest + m[1]); err != nil {
			t.Fatal(err)
		}
		pgtest.Unavailable(t, "this build of PostgreSQL cannot be moved under DESTDIR")
	}
	c.Start(0)
	var members int
	err = c.Conn(0).QueryRow(t.Context(), `SELECT count(*) FROM pg_extension e JOIN pg_depend d ON d.refobjid = e.oid
		WHERE e.extname = 'pgherd_recovery' AND d.deptype = 'e' AND d.classid = 'pg_proc'::regclass`).Scan(&members)
	if err != nil || members < 8 {
		t.Errorf("the extension has %d functions, %v\n%s", members, err, &log)
	}
}

var missingControlFile = regexp.MustCompile(`(?i)could not open extension control file "([^"]+)"`)

// serverUnder returns a single-user server that looks for extensions under dest. PostgreSQL 18 has a
// parameter for that. Older versions look relative to the program, which is therefore copied under dest,
// with links to everything else that it needs.
func serverUnder(t *testing.T, c *pgtest.TestCluster, dest string) host.Command {
	t.Helper()
	var share string
	var hasParameter bool
	err := c.Conn(0).QueryRow(t.Context(), `SELECT setting, current_setting('extension_control_path', true) IS NOT NULL
		FROM pg_config WHERE name = 'SHAREDIR'`).Scan(&share, &hasParameter)
	if err != nil {
		t.Fatal(err)
	}
	if hasParameter {
		return host.Command{Path: c.BinDir() + "/postgres", Args: []string{"--single", "-c", "extension_control_path=" + dest + share}}
	}
	linkEntries(t, c.BinDir(), dest, "postgres")
	linkEntries(t, filepath.Dir(c.BinDir()), dest, "bin", "share") // Except on Debian, share is next to bin.
	linkEntries(t, share, dest, "extension")
	linkEntries(t, filepath.Join(share, "extension"), dest, "pgherd_recovery.control", "pgherd_recovery--1.0.sql")
	if out, err := exec.Command("cp", filepath.Join(c.BinDir(), "postgres"), dest+c.BinDir()).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return host.Command{Path: dest + c.BinDir() + "/postgres", Args: []string{"--single"}}
}

// linkEntries creates a symbolic link under dest for each entry of dir that is not listed in except.
func linkEntries(t *testing.T, dir, dest string, except ...string) {
	t.Helper()
	if err := os.MkdirAll(dest+dir, 0o755); err != nil {
		t.Fatal(err)
	}
	all, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range all {
		if slices.Contains(except, e.Name()) {
			continue
		}
		if err := os.Symlink(filepath.Join(dir, e.Name()), filepath.Join(dest+dir, e.Name())); err != nil {
			t.Fatal(err)
		}
	}
}
