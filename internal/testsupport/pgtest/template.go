package pgtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
)

// superuser is the superuser of every cluster.
var superuser = cluster.Credentials{User: "bench", Password: "bench", Database: "bench"}

// quickSecret is the superuser's SCRAM secret with one iteration instead of 4096. Under the race
// detector, the iterations would dominate the time of a login.
const quickSecret = "SCRAM-SHA-256$1:cGdoZXJkJ3MgdGVzdHMhIQ==$PkelfTJuDmjzouVRJ/MltqqGw5wTvtNKDlxpFnf3Kdg=:Nw04AzyovcDzq+3rZc6y+XJ2f3oZzqXwoqIgIEGqXic="

// system describes the PostgreSQL installation and the template data directory.
type system struct {
	localHost host.Host
	bin       string
	template  *fileTree
	major     int
	old       bool // old selects the template of an old cluster.
}

// installed returns the installation, or ends the test. Only a host without any PostgreSQL may skip it.
func installed(t testing.TB) system {
	t.Helper()
	s, err := prepare()
	if errors.Is(err, host.ErrNotInstalled) {
		Unavailable(t, "PostgreSQL is missing; install the package postgresql")
	}
	if err != nil {
		t.Fatalf("could not prepare PostgreSQL for the tests: %v", err)
	}
	return s
}

// prepare finds PostgreSQL and the template, once per test process.
var prepare = sync.OnceValues(func() (system, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	bin := os.Getenv("PGHERD_TEST_BIN") // PGHERD_TEST_BIN is the directory of the PostgreSQL programs to test with.
	if bin == "" {
		var err error
		if bin, err = findNewest(ctx); err != nil {
			return system{}, err
		}
	}
	m, err := host.LocalUser("postgres")
	if err != nil {
		return system{}, err
	}
	// Debian's psql and pgbench in /usr/bin are wrapper scripts that search for the real programs on
	// every call.
	if err := os.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH")); err != nil {
		return system{}, err
	}
	s := system{localHost: m, bin: bin}
	path, err := s.findTemplate(ctx)
	if err == nil {
		s.template, err = readTree(path)
	}
	return s, err
})

// findNewest is host.FindNewest, also on a host that lacks the user postgres.
func findNewest(ctx context.Context) (string, error) {
	h, err := host.LocalUser("postgres")
	if err != nil {
		if h, err = host.LocalUser("nobody"); err != nil {
			return "", err
		}
	}
	return host.FindNewest(ctx, h)
}

// findTemplate returns the template directory, and creates it unless another test process already has.
// The name contains the user ID, the PostgreSQL version and a revision number. Increase that number
// whenever initialize changes.
func (s *system) findTemplate(ctx context.Context) (string, error) {
	version, err := s.localHost.Run(ctx, host.Command{Path: filepath.Join(s.bin, "postgres"), Args: []string{"--version"}})
	if err != nil {
		return "", err
	}
	number := strings.Fields(string(version))[2]
	if _, err := fmt.Sscanf(number, "%d", &s.major); err != nil {
		return "", fmt.Errorf("could not parse PostgreSQL version %q: %w", number, err)
	}
	path := filepath.Join(scratchDir(), fmt.Sprintf("pgherd-template-%d-%s-6", os.Getuid(), number))
	if s.old {
		path += "-old"
	}
	if exists, err := s.localHost.Exists(path); err != nil || exists {
		return path, err
	}
	fresh := fmt.Sprintf("%s.%d", path, os.Getpid())
	if err := s.initialize(ctx, fresh); err != nil {
		return "", errors.Join(err, s.localHost.RemoveAll(fresh))
	}
	return path, s.publish(fresh, path)
}

// publish renames a new template to its final path. If two processes have each created one, the first
// rename wins.
func (s *system) publish(fresh, path string) error {
	err := s.localHost.Rename(fresh, path)
	if err == nil {
		return nil
	}
	if exists, _ := s.localHost.Exists(path); exists {
		return s.localHost.RemoveAll(fresh)
	}
	return err
}

// initialize runs initdb and creates database bench. It uses single-user mode, which is faster than
// starting a server.
func (s *system) initialize(ctx context.Context, dir string) error {
	i := host.Open(s.localHost, cluster.Node{DataDirectory: dir}, s.bin)
	err := i.InitDB(ctx, host.InitDB{
		Superuser: superuser.User,
		Password:  superuser.Password,
		Options: map[string]string{
			"port":                        "1", // Every copy gets its own port.
			"fsync":                       "off",
			"jit":                         "off", // Loading LLVM takes longer than most tests.
			"hot_standby_feedback":        "on",
			"wal_init_zero":               "off", // Filling a segment with zeros costs more than most tests write to it.
			"shared_buffers":              "16MB",
			"dynamic_shared_memory_type":  "mmap", // This leaves nothing in /dev/shm after kill -9.
			"wal_retrieve_retry_interval": "100ms",
			"log_line_prefix":             "%m [%p] %q%u@%d ",
		},
	})
	if err == nil && s.old {
		err = s.age(ctx, dir)
	}
	if err != nil {
		return err
	}
	return s.runSingleUser(ctx, dir, "postgres", "CREATE DATABASE "+superuser.Database+"\n"+
		"ALTER ROLE "+superuser.User+" PASSWORD '"+quickSecret+"'\n"+
		"SELECT pg_switch_wal()\n") // The only WAL segment that remains is nearly empty, and so quick to copy.
}

// runSingleUser runs one statement for each line of script.
func (s *system) runSingleUser(ctx context.Context, dir, database, script string) error {
	_, err := s.localHost.Run(ctx, host.Command{
		Path:  filepath.Join(s.bin, "postgres"),
		Args:  []string{"--single", "-D", dir, "--exit_on_error=on", "--wal_keep_size=0", "--wal_recycle=off", database},
		Stdin: strings.NewReader(script),
	})
	return err
}
