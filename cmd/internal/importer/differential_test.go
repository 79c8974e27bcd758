//go:build differential

package importer

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

var iniDir = flag.String("dir", "testdata/differential", "directory with the pgbouncer.ini files to compare")

// refused is the outcome of a login that leads to no server.
const refused = "refused"

// TestSameAsPgBouncer runs PgBouncer with each file in a directory, and pgherd with the import of that
// file. Both must admit the same users to the same databases on the same servers. The hosts and paths in
// the files are replaced with local ones first.
func TestSameAsPgBouncer(t *testing.T) {
	files, _ := filepath.Glob(filepath.Join(*iniDir, "*.ini"))
	if len(files) == 0 {
		t.Fatalf("%s has no *.ini files", *iniDir)
	}
	pgherd := filepath.Join(t.TempDir(), "pgherd")
	run(t, "", "go", "build", "-o", pgherd, "../../pgherd")
	t.Log(strings.SplitN(run(t, "", "pgbouncer", "--version"), "\n", 2)[0])
	servers := &servers{t: t, authority: pgtest.NewAuthority(t), roleScript: run(t, "", pgherd, "role")}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			s := newSetup(t, servers, file)
			want := s.observe("pgbouncer", s.ini)
			t.Log(run(t, "", pgherd, "import", "--dir", s.dir, "--haproxy", s.write("haproxy.cfg", ""), s.ini))
			servers.setMonitorPassword(strings.TrimSpace(s.read("monitor.password")))
			got := s.observe(pgherd, "serve", "--config", s.write("pgherd.yaml", s.read("pgherd.yaml")+"state_dir: state\n"))
			admitted := 0
			for _, login := range slices.Sorted(maps.Keys(want)) {
				if got[login].result != want[login].result {
					t.Errorf("%s: PgBouncer: %v; pgherd: %v", login, want[login], got[login])
				}
				if want[login].result != refused {
					admitted++
				}
			}
			t.Logf("compared %d logins, of which PgBouncer admitted %d", len(want), admitted)
		})
	}
}

// run runs a program with the given input and returns its output.
func run(t *testing.T, input string, command ...string) string {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin = strings.NewReader(input)
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command[0], err, output)
	}
	return string(output)
}

// outcome is what a client sees. Only the result is compared.
type outcome struct {
	result string
	err    error
}

func (o outcome) String() string { return fmt.Sprintf("%s (error: %v)", o.result, o.err) }

// observe starts a pooler, tries every login, and stops the pooler.
func (s *setup) observe(command ...string) map[string]outcome {
	logFile, err := os.Create(filepath.Join(s.dir, "log"))
	if err != nil {
		s.Fatal(err)
	}
	defer logFile.Close()
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = logFile, logFile
	if err := cmd.Start(); err != nil {
		s.Fatal(err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	defer func() {
		_ = cmd.Process.Signal(syscall.SIGINT) // It may have exited already.
		<-exited
	}()
	pgtest.Await(s, time.Minute, "the socket of "+command[0], func() bool {
		if len(exited) > 0 {
			s.Fatalf("%s has exited:\n%s", command[0], s.read("log"))
		}
		_, err := os.Stat(fmt.Sprintf("%s/.s.PGSQL.%d", s.dir, s.port))
		return err == nil
	})
	all := map[string]outcome{}
	for _, host := range []string{"127.0.0.1", s.dir} {
		for _, database := range s.databases {
			for _, user := range s.users {
				all[fmt.Sprintf("%s to %s at %s", user, database, host)] = s.try(host, database, user, passwordOf(user))
			}
		}
		all["a wrong password at "+host] = s.try(host, s.databases[0], listedUser, "wrong")
		for _, user := range s.admins {
			all[user+" to the console at "+host] = s.try(host, "pgbouncer", user, passwordOf(user))
		}
	}
	return all
}

// try logs in, and reports where the session leads and whether it can write.
func (s *setup) try(host, database, user, password string) outcome {
	ctx, cancel := context.WithTimeout(s.Context(), 30*time.Second)
	defer cancel()
	conn, err := pgconn.Connect(ctx, fmt.Sprintf("host=%s port=%d dbname='%s' user='%s' password='%s'", host, s.port, database, user, password))
	if err != nil {
		return outcome{refused, err}
	}
	defer conn.Close(ctx)
	if database == "pgbouncer" {
		if _, err := conn.Exec(ctx, "SHOW POOLS").ReadAll(); err != nil { // pgherd checks each command, and PgBouncer the login.
			return outcome{refused, err}
		}
		return outcome{"may read the console", nil}
	}
	rows, err := conn.Exec(ctx, "SELECT format('%s in %s on port %s', current_user, current_database(), inet_server_port())").ReadAll()
	if err != nil {
		return outcome{refused, err}
	}
	_, err = conn.Exec(ctx, "SELECT txid_current()").ReadAll()
	return outcome{fmt.Sprintf("%s, writable: %t", rows[0].Rows[0][0], err == nil), err}
}
