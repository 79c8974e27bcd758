package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestImport checks that users can log in with an imported configuration: through the users file for
// PgBouncer, and through the nodes' passwords for Pgpool-II. The import must overwrite the packaged
// configuration and no other file.
func TestImport(t *testing.T) {
	t.Parallel()
	nodes := pgtest.Cluster(t, 1)
	(&rig{T: t, cluster: nodes}).makeRole(0, "-v", "passwords=on") // The role's password is "secret".
	nodes.Exec(0, "CREATE ROLE app LOGIN PASSWORD 's3cret'")
	nodes.AwaitCaughtUp(0, 1)
	for name, text := range map[string]string{
		"pgbouncer.ini": "[databases]\nbench = host=%[1]s port=%[2]d\nreports = host=%[3]s port=%[4]d dbname=bench\n" +
			"[pgbouncer]\nlisten_port = 0\nauth_type = scram-sha-256\nauth_file = userlist.txt\n",
		"pgpool.conf": "port = 0\nbackend_hostname0 = '%[1]s'\nbackend_port0 = %[2]d\nbackend_hostname1 = '%[3]s'\nbackend_port1 = %[4]d\n" +
			"sr_check_user = 'pgherd'\nsr_check_password = 'secret'\nallow_clear_text_frontend_auth = on\n",
	} {
		t.Run(name, func(t *testing.T) {
			r := &rig{T: t, cluster: nodes, log: &logTail{}}
			from, to := t.TempDir(), t.TempDir()
			a, b := nodes.Nodes()[0], nodes.Nodes()[1]
			r.write(filepath.Join(from, name), fmt.Sprintf(text, a.Host, a.Port, b.Host, b.Port))
			r.write(filepath.Join(from, "userlist.txt"), `"app" "s3cret"`+"\n")
			configFile := filepath.Join(to, "pgherd.yaml")
			r.write(configFile, string(mustRead(t, "../pgherd/packaged.yaml")))
			if name == "pgbouncer.ini" { // This import generates a password for the monitor user.
				r.write(filepath.Join(to, "monitor.password"), "mine")
				if err := runProgram(t.Context(), "import", []string{"--dir", to, filepath.Join(from, name)}, r.log); err == nil || !strings.Contains(err.Error(), "already exists") {
					t.Errorf("import did not refuse to overwrite a file: %v", err)
				}
				if err := os.Remove(filepath.Join(to, "monitor.password")); err != nil {
					t.Fatal(err)
				}
			}
			if err := runProgram(t.Context(), "import", []string{"--dir", to, filepath.Join(from, name)}, r.log); err != nil {
				t.Fatal(err)
			}
			if output := r.log.String(); !strings.Contains(output, "the primary\n") || !strings.Contains(output, "a standby\n") {
				t.Errorf("the output does not say which node is the primary:\n%s", output)
			} else if server := fmt.Sprintf("psql -h %s -p %d ", a.Host, a.Port); !strings.Contains(output, server) {
				t.Errorf("the output lacks %s", server)
			}
			r.write(filepath.Join(to, "monitor.password"), "secret\n")
			config, err := os.ReadFile(configFile)
			if err != nil {
				t.Fatal(err)
			}
			r.write(configFile, string(config)+"state_dir: state\n")
			r.serve(configFile)
			r.awaitPrimary(cluster.NoNode)
			if got := r.psqlAs("app", "s3cret", "SELECT current_user"); got != "app" {
				t.Errorf("app: %s", got)
			}
			if got := r.psqlAs("app", "wrong", "SELECT current_user"); !strings.Contains(got, "password authentication failed") {
				t.Errorf("app with a wrong password: %s", got)
			}
			if name == "pgbouncer.ini" {
				r.checkImportedDatabases()
			}
		})
	}
}

// checkImportedDatabases checks that the primary and its standby have become one cluster, that the
// database on the standby has stayed read-only, and that other databases have stayed closed.
func (r *rig) checkImportedDatabases() {
	if n := len(r.app.Topology().Current().Nodes); n != 2 {
		r.Errorf("the default cluster has %d nodes, want 2", n)
	}
	try := func(database, query string) error {
		conn, err := pgconn.Connect(r.Context(), fmt.Sprintf("host=%s port=%s dbname=%s user=app password=s3cret", r.host, r.port, database))
		if err != nil {
			return err
		}
		defer conn.Close(r.Context())
		_, err = conn.Exec(r.Context(), query).ReadAll()
		return err
	}
	pgtest.Await(r, time.Minute, "a read on the standby", func() bool { return try("reports", "SELECT 1") == nil })
	if pgErr, ok := errors.AsType[*pgconn.PgError](try("reports", "CREATE TEMP TABLE t ()")); !ok || pgErr.Code != "25006" {
		r.Errorf("a write in the database on the standby: %v", pgErr)
	}
	if pgErr, ok := errors.AsType[*pgconn.PgError](try("postgres", "SELECT 1")); !ok || pgErr.Code != "3D000" {
		r.Errorf("a login to a database that is not listed: %v", pgErr)
	}
}
