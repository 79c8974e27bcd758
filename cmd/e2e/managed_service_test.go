package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// startService starts one node on which the role "open" needs no password, and runs SQL on it.
func startService(t *testing.T, statements ...string) *rig {
	const hba = "local all all trust\nhost all open all trust\nhost all all all scram-sha-256\nhost replication all all scram-sha-256\n"
	r := &rig{T: t, log: &logTail{}, cluster: pgtest.Cluster(t, 0, pgtest.WithShape(pgtest.Managed()), pgtest.WithFile("pg_hba.conf", hba))}
	for _, s := range statements {
		r.cluster.Exec(0, s)
	}
	r.file = filepath.Join(t.TempDir(), "pgherd.yaml")
	return r
}

// serveWith serves the node with the given sections. DIR stands for the directory of the configuration.
func (r *rig) serveWith(sections string) {
	n, dir := r.cluster.Node(0), filepath.Dir(r.file)
	r.put("users.txt", `"bench" "bench"`)
	r.write(r.file, patientHealthCheck+fmt.Sprintf("listen: [\"127.0.0.1:0\"]\nnodes: [{host: %s, port: %d}]\nstate_dir: state\nconsole: {admin_users: [bench]}\n%s",
		n.Host, n.Port, strings.ReplaceAll(sections, "DIR", dir)))
	r.serve(r.file)
	r.awaitPrimary(cluster.NoNode)
}

// put replaces a file in the directory of the configuration in one step.
func (r *rig) put(name, line string) {
	path := filepath.Join(filepath.Dir(r.file), name)
	r.write(path+".new", line+"\n")
	if err := os.Rename(path+".new", path); err != nil {
		r.Fatal(err)
	}
}

// answerTo logs in and returns the result of a query, or the error.
func (r *rig) answerTo(user, password, database, query string) (answer string) {
	conn, err := pgx.Connect(r.Context(), fmt.Sprintf("host=%s port=%s user=%s password='%s' dbname=%s sslmode=disable", r.host, r.port, user, password, database))
	if err == nil {
		defer conn.Close(r.Context())
		err = conn.QueryRow(r.Context(), query, pgx.QueryExecModeSimpleProtocol).Scan(&answer)
	}
	if err != nil {
		return err.Error()
	}
	return answer
}

const whoAmI = "SELECT 'I am ' || current_user || '@' || current_database()"

// wantLogins checks rows of a user, a password, a database and a part of the answer.
func (r *rig) wantLogins(logins ...[4]string) {
	r.Helper()
	for _, l := range logins {
		if got := r.answerTo(l[0], l[1], l[2], whoAmI); !strings.Contains(got, l[3]) {
			r.Errorf("%v: got %s", l, got)
		}
	}
}

func (r *rig) awaitLogin(user, password, database, want string) {
	r.Helper()
	pgtest.Await(r, time.Minute, fmt.Sprintf("%s@%s to get %q", user, database, want), func() bool {
		return strings.Contains(r.answerTo(user, password, database, whoAmI), want)
	})
}

func (r *rig) execIn(database, statements string) {
	r.Helper()
	conn, err := r.cluster.Connect(r.Context(), 0, database)
	if err != nil {
		r.Fatal(err)
	}
	defer conn.Close(r.Context())
	if _, err := conn.Exec(r.Context(), statements); err != nil {
		r.Fatal(err)
	}
}

// TestAuthQueryInEachDatabase checks that a secret is valid only in the database that has returned it, and
// that a database's owner cannot change what the default query does.
func TestAuthQueryInEachDatabase(t *testing.T) {
	t.Parallel()
	r := startService(t, "CREATE ROLE app LOGIN PASSWORD 'real'; CREATE ROLE open LOGIN; CREATE ROLE tenant", "CREATE DATABASE shop OWNER tenant")
	r.execIn("shop", `CREATE FUNCTION public.forge(text, OUT u text, OUT p text) LANGUAGE sql AS $$SELECT $1, 'forged'$$;
		CREATE FUNCTION public.trap(name, name) RETURNS bool LANGUAGE sql AS 'SELECT 1 / 0 = 1';
		CREATE OPERATOR public.= (LEFTARG = name, RIGHTARG = name, FUNCTION = public.trap);
		ALTER DATABASE shop SET search_path = public, pg_catalog; ALTER DATABASE shop SET role = tenant`)
	r.serveWith(`monitor: {user: bench, password: bench}
auth: {users_file: users.txt, query_user: bench, database: "*"}
databases:
  own: {dbname: shop, user: open, auth_user: open, auth_query: "SELECT * FROM public.forge($1)"}
  misplaced: {auth_dbname: postgres, dbname: shop, auth_query: "SELECT * FROM public.forge($1)"}
`)
	r.wantLogins(
		[4]string{"app", "forged", "own", "I am open@shop"},
		[4]string{"app", "real", "shop", "I am app@shop"},
		[4]string{"app", "forged", "shop", "28P01"},
		[4]string{"app", "forged", "bench", "28P01"},
		[4]string{"app", "real", "bench", "I am app@bench"},
		[4]string{"app", "forged", "pgpool", "28P01"},
		[4]string{"app", "real", "own", "28P01"},
		[4]string{"app", "forged", "misplaced", "57P03"},
		[4]string{"app", "real", "nowhere", "3D000"},
		[4]string{"app", "wrong", "nowhere", "28P01"})
	pgtest.Await(t, time.Minute, "the lookups to disconnect", func() bool {
		return r.answerTo("bench", "bench", "postgres",
			"SELECT count(*)::text FROM pg_stat_activity WHERE datname = 'shop' AND application_name = 'pgherd auth_query'") == "0"
	})
}

// TestManagedService checks what a user without a superuser needs: the role script, pass-through
// authentication, and passwords from files and commands.
func TestManagedService(t *testing.T) {
	t.Parallel()
	r := startService(t, `CREATE ROLE admin LOGIN CREATEROLE PASSWORD 'admin'; GRANT pg_monitor TO admin WITH ADMIN OPTION;
		CREATE ROLE app LOGIN PASSWORD 'first'; CREATE ROLE open LOGIN; CREATE ROLE closed PASSWORD 'closed';
		CREATE ROLE filed LOGIN PASSWORD 'file 1'; CREATE ROLE issued LOGIN PASSWORD 'token 1'`)
	r.makeRoleWithoutSuperuser()
	r.put("monitor", "monitor 1")
	r.put("filed", "file 1")
	r.put("issued", "token 1")
	r.serveWith(`monitor: {user: pgherd, password_command: 'cat "DIR/monitor"', password_command_ttl: 1h, password_command_timeout: 1h}
auth: {type: passthrough, users_file: users.txt, allow_plain_password: true, query_ttl: 1h}
databases:
  by_file: {dbname: bench, user: filed, password_file: filed}
  by_command: {dbname: bench, user: issued, password_command: 'cat "DIR/$PGUSER"'}
  broken: {dbname: bench, user: issued, password_command: exit 7}
`)
	r.wantLogins(
		[4]string{"app", "first", "bench", "I am app@bench"},
		[4]string{"app", "wrong", "bench", "28P01"},
		[4]string{"app", "first", "nowhere", "3D000"},
		[4]string{"app", "wrong", "nowhere", "28P01"},
		[4]string{"open", "guess 1", "bench", "28P01"},
		[4]string{"open", "guess 1", "pgpool", "28P01"},
		[4]string{"closed", "closed", "by_file", "28P01"},
		[4]string{"nobody", "guess 1", "bench", "28P01"},
		[4]string{"app", "first", "by_file", "I am filed@bench"},
		[4]string{"app", "first", "by_command", "I am issued@bench"},
		[4]string{"app", "first", "broken", "password_command failed: exit status 7"})
	r.cluster.Exec(0, "CREATE ROLE streamer LOGIN REPLICATION PASSWORD 'streams'")
	if conn, err := pgconn.Connect(t.Context(), fmt.Sprintf("host=%s port=%s user=streamer password=streams replication=true", r.host, r.port)); err != nil {
		t.Error(err)
	} else {
		conn.Close(t.Context())
	}
	if out := r.answerTo("app", "first", "pgpool", "SHOW POOL_VERSION"); strings.Contains(out, "SQLSTATE") {
		t.Error(out)
	}

	r.put("filed", "file 2")
	r.put("issued", "token 2")
	r.cluster.Exec(0, "ALTER ROLE filed PASSWORD 'file 2'; ALTER ROLE issued PASSWORD 'token 2'; ALTER ROLE app PASSWORD 'second'")
	r.mustPSQL("pgpool", "RECONNECT")
	r.awaitLogin("app", "second", "bench", "I am app@bench")
	r.awaitLogin("app", "second", "by_file", "I am filed@bench")
	r.awaitLogin("app", "second", "by_command", "I am issued@bench")
	r.wantLogins([4]string{"app", "first", "bench", "28P01"})

	r.mustPSQL("pgpool", "RELOAD") // The cached passwords outlive a reload.

	// While the monitor's command fails, the node rejects the health check but keeps serving.
	r.put("monitor", "")
	r.cluster.Exec(0, "ALTER ROLE pgherd PASSWORD 'monitor 2'")
	r.cluster.Exec(0, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'pgherd'")
	const failing = "password_command failed: it printed nothing"
	saysFailing := func() bool { return strings.Contains(r.app.Topology().Current().Nodes[0].Reason, failing) }
	pgtest.Await(t, time.Minute, "the node's reason to name the command", saysFailing)
	r.awaitLogin("app", "second", "bench", "I am app@bench")
	r.put("monitor", "monitor 2")
	pgtest.Await(t, time.Minute, "the health check to log in again", func() bool { return r.app.Topology().Current().Nodes[0].Reason == "" })
	for _, secret := range []string{"monitor 1", "monitor 2", "token 1", "file 1", "guess 1"} {
		if strings.Contains(r.log.String(), secret) {
			t.Errorf("the log contains %q", secret)
		}
	}
}

func (r *rig) makeRoleWithoutSuperuser() {
	var script strings.Builder
	if err := runProgram(r.Context(), "role", nil, &script); err != nil {
		r.Fatal(err)
	}
	dsn := r.cluster.Node(0).Conninfo(cluster.Credentials{User: "admin", Password: "admin"}).With("dbname", "postgres").String()
	cmd := exec.Command("psql", "-X", "-q", dsn)
	cmd.Stdin = strings.NewReader(script.String() + "ALTER ROLE pgherd PASSWORD 'monitor 1';\n")
	out, err := cmd.CombinedOutput()
	if text := string(out); err != nil || strings.Count(text, "WARNING") != 1 || strings.Contains(text, "GRANT pg_monitor") ||
		!strings.Contains(text, "\nALTER ROLE pgherd REPLICATION;\n") || !strings.Contains(text, "GRANT SELECT (xmin) ON pg_catalog.pg_authid TO pgherd;") {
		r.Fatalf("the script: %v\n%s", err, out)
	}
}
