package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// makeRole runs what `pgherd role` prints on the primary, in the monitor's database.
func (r *rig) makeRole(primary cluster.NodeID, options ...string) {
	r.Helper()
	var script strings.Builder
	if err := runProgram(r.Context(), "role", nil, &script); err != nil {
		r.Fatal(err)
	}
	dsn := r.cluster.Node(primary).Conninfo(r.cluster.Credentials()).With("dbname", "postgres").String()
	cmd := exec.Command("psql", append([]string{"-X", "-q", dsn}, options...)...)
	cmd.Stdin = strings.NewReader(script.String() + "ALTER ROLE :\"role\" PASSWORD 'secret';\n")
	out, err := cmd.CombinedOutput()
	versionWarning := pgtest.Major(r) < 15 && strings.HasPrefix(string(out), "PostgreSQL 13 and 14 cannot grant") && strings.Count(string(out), "\n") == 1
	if err != nil || (len(out) > 0 && !versionWarning) {
		r.Fatalf("the script: %v\n%s", err, out)
	}
}

// grant lets the role execute functions, in the monitor's database.
func (r *rig) grant(primary cluster.NodeID, functions string) {
	r.Helper()
	conn, err := r.cluster.Connect(r.Context(), primary, "postgres")
	if err != nil {
		r.Fatal(err)
	}
	defer conn.Close(r.Context())
	if _, err := conn.Exec(r.Context(), "GRANT EXECUTE ON FUNCTION "+functions+" TO pgherd"); err != nil {
		r.Fatal(err)
	}
}

// hideCatalogs revokes public access to the catalogs that hosting providers hide on a shared server.
func (r *rig) hideCatalogs() {
	r.Helper()
	conn, err := r.cluster.Connect(r.Context(), 0, "postgres")
	if err != nil {
		r.Fatal(err)
	}
	defer conn.Close(r.Context())
	if _, err := conn.Exec(r.Context(), "REVOKE ALL ON pg_auth_members, pg_database, pg_db_role_setting, pg_locks, pg_replication_slots,"+
		" pg_roles, pg_settings, pg_stat_activity, pg_stat_replication, pg_stat_ssl, pg_stat_wal_receiver, pg_tablespace FROM PUBLIC"); err != nil {
		r.Fatal(err)
	}
}

// startWithRole starts a rig that uses the role from pgherd role as the monitor user, and an ordinary
// role for the application.
func startWithRole(t *testing.T, standbys int, edit func(config string) string, options ...string) *rig {
	t.Helper()
	// With this shape, only missing privileges cause refusals.
	r := &rig{T: t, cluster: pgtest.Cluster(t, standbys, pgtest.WithShape(pgtest.Managed())), log: &logTail{}}
	r.hideCatalogs()
	r.makeRole(0, options...)
	r.cluster.Exec(0, "CREATE ROLE app LOGIN PASSWORD 'app'; GRANT CREATE ON SCHEMA public TO app; ALTER DATABASE bench OWNER TO app")
	path := r.writeConfig("")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	r.write(strings.Replace(path, "pgherd.yaml", "users.txt", 1), "\"bench\" \"bench\"\n\"app\" \"app\"\n")
	r.write(path, edit(strings.Replace(string(text), "user: bench, password: bench", "user: pgherd, password: secret", 1)))
	r.file = path
	for id := range standbys {
		r.cluster.AwaitCaughtUp(0, cluster.NodeID(id+1))
	}
	r.serve(path)
	r.awaitPrimary(cluster.NoNode)
	r.awaitStreaming()
	return r
}

// accessNone sets access: none for the standbys.
func accessNone(config string) string {
	head, tail, _ := strings.Cut(config, "access: local")
	return head + "access: local" + strings.ReplaceAll(tail, "access: local", "access: none")
}

func unchangedConfig(config string) string { return config }

// wantReadWrite asserts that the application role can write and read its own data.
func (r *rig) wantReadWrite() {
	r.Helper()
	if out := r.psqlAs("app", "app", "CREATE TABLE IF NOT EXISTS t (n int)"); strings.Contains(out, "ERROR") || strings.Contains(out, "FATAL") {
		r.Fatal(out)
	}
	if out := r.psqlAs("app", "app", "INSERT INTO t VALUES (1) RETURNING n"); !strings.HasPrefix(out, "1") {
		r.Error(out)
	}
	if out := r.psqlAs("app", "app", "SELECT count(*) > 0 FROM t"); out != "t" {
		r.Error(out)
	}
}

func (r *rig) wantConsole(command, want string) {
	r.Helper()
	if out, _ := r.psql("pgpool", command); !strings.Contains(out, want) {
		r.Errorf("%s: got\n%s\nwant %q", command, out, want)
	}
}

// TestMonitoringRole checks that pg_monitor is enough for pooling, routing and monitoring. pgherd must
// refuse other operations before it changes anything, and name the missing GRANT.
func TestMonitoringRole(t *testing.T) {
	pgtest.Requires(t, 15, "GRANT on parameters") // TestRoleWithHostAccess covers the older versions.
	t.Parallel()
	r := startWithRole(t, 1, accessNone, "-v", "failover=off")
	r.wantReadWrite()
	pgtest.Await(t, 10*time.Second, "a read on the standby", func() bool {
		return r.psqlAs("app", "app", "/*pgherd: standby*/ SELECT pg_is_in_recovery()") == "t"
	})
	if n := r.node(1); n[3] != "up" || n[7] != "standby" {
		t.Errorf("SHOW POOL_NODES: %v", n)
	}
	const lacks = `role "pgherd" lacks pg_checkpoint; REPLICATION; EXECUTE on pg_promote(boolean, integer), pg_reload_conf()`
	r.wantConsole("PROMOTE NODE 1", "cannot promote node 1: on node 1, "+lacks)
	r.wantConsole("PROMOTE NODE 1 FORCE", "GRANT ALTER SYSTEM ON PARAMETER primary_conninfo, primary_slot_name")
	r.wantConsole("EXPLAIN PROMOTE NODE 1", lacks)
	r.wantConsole("CHECK", lacks)
	r.wantConsole("SELECT event FROM pool_events WHERE kind = 'failover'", "missing privileges prevent failover: on node 0, "+lacks)
	r.wantCheck(r.file, false, "failover, PROMOTE NODE: "+lacks, `node 0 (`, `ALTER ROLE "pgherd" REPLICATION`,
		`RECOVER NODE with a rewind: role "pgherd" lacks EXECUTE on pg_ls_dir(text, boolean, boolean)`)
	r.cluster.Kill(0)
	r.awaitConsole("SHOW POOL_NODES", "quarantine")
	r.awaitConsole("SELECT event FROM pool_events", "node 1 cannot be promoted: "+lacks)
	if epoch := r.app.Topology().Current().Epoch; epoch != 1 {
		t.Errorf("epoch %d: a failover was started", epoch)
	}
	r.cluster.Start(0)
	r.awaitStreaming()
	r.wantReadWrite()
	r.makeRole(0)
	r.awaitConsole("CHECK", "PROMOTE NODE 1|ok")
}

func (r *rig) awaitConsole(command, want string) {
	r.Helper()
	pgtest.Await(r, 15*time.Second, command+" to say "+want, func() bool {
		out, _ := r.psql("pgpool", command)
		return strings.Contains(out, want)
	})
}

// divergeOldPrimary switches over and back, fails over from node 0, and then writes to node 0 so that
// it diverges. It returns the new primary.
func (r *rig) divergeOldPrimary() (next cluster.NodeID) {
	r.Helper()
	r.mustPSQL("pgpool", "PROMOTE NODE 1")
	r.awaitStreaming()
	r.mustPSQL("pgpool", "PROMOTE NODE 0")
	r.awaitStreaming()
	r.wantReadWrite()
	r.cluster.Kill(0)
	next = r.awaitPrimary(0)
	r.awaitFailoverEnd()
	r.wantReadWrite()
	r.mustPSQL("pgpool", "PAUSE FAILOVER") // Otherwise pgherd stops the former primary at once.
	r.cluster.Start(0)
	r.cluster.Exec(0, "CREATE TABLE lost ()")
	r.mustPSQL("pgpool", "RESUME FAILOVER")
	return next
}

// TestFailoverRole checks that switchover, failover and recovery work with the role from pgherd role,
// which is not a superuser.
func TestFailoverRole(t *testing.T) {
	t.Parallel()
	r := startWithRole(t, 2, unchangedConfig)
	r.wantReadWrite()
	r.wantCheck(r.file, true, ", standby, at ")
	r.wantConsole("CHECK", "PROMOTE NODE 1|ok")
	next := r.divergeOldPrimary()
	if out := r.mustPSQL("pgpool", "RECOVER NODE 0 REWIND"); !strings.Contains(out, "node 0 is attached") {
		t.Error(out)
	}
	r.awaitStreaming()
	if out := r.mustPSQL("pgpool", "RECOVER NODE 0 REBUILD FORCE"); !strings.Contains(out, "node 0 is attached") {
		t.Error(out)
	}
	r.awaitStreaming()
	r.wantReadWrite()
	r.cluster.AssertHealthy(next, 0)
	if log := r.log.String(); strings.Contains(log, "permission denied") || strings.Contains(log, "missing privileges prevent") {
		t.Error(log)
	}
	for id := range r.cluster.Nodes() {
		tail := r.cluster.Instance(cluster.NodeID(id)).LogTail(1000)
		if pgtest.Major(t) < 15 { // This privilege cannot be granted. After the refusal, pgherd uses its access to the host.
			tail = strings.ReplaceAll(tail, `permission denied to set parameter "log_statement"`, "")
		}
		if strings.Contains(tail, "permission denied") {
			t.Errorf("the log of node %d:\n%s", id, tail)
		}
	}
}

// TestFailoverRoleDemotes checks that a primary that cannot be stopped is demoted and its sessions are
// terminated. Superuser sessions, which the role cannot terminate, must be reported before anything is
// changed.
func TestFailoverRoleDemotes(t *testing.T) {
	pgtest.Long(t)
	pgtest.Requires(t, 15, "GRANT on parameters")
	t.Parallel()
	r := startWithRole(t, 1, func(config string) string { return strings.ReplaceAll(config, "access: local", "access: none") })
	r.wantReadWrite()
	r.cluster.Conn(0)
	r.wantConsole("PROMOTE NODE 1", "cannot terminate sessions of superusers bench: monitor.user is not a superuser")
	r.wantReadWrite()
	r.cluster.Exec(0, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'bench' AND backend_type = 'client backend' AND pid <> pg_backend_pid()")
	r.awaitConsole("PROMOTE NODE 1", "node 1 is the primary")
	r.wantReadWrite()
}

// TestRoleWithHostAccess checks that pgherd uses its access to the hosts for operations that the role
// may not perform. PostgreSQL 13 and 14 need this, because they cannot grant those privileges.
func TestRoleWithHostAccess(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startWithRole(t, 1, unchangedConfig, "-v", "failover=off")
	r.wantConsole("PROMOTE NODE 1", `cannot promote node 1: on node 1, role "pgherd" lacks REPLICATION`)
	r.wantConsole("EXPLAIN RECOVER NODE 1 FORCE", `on node 0, role "pgherd" lacks REPLICATION`)
	r.cluster.Exec(0, "ALTER ROLE pgherd REPLICATION")
	r.awaitConsole("CHECK", "PROMOTE NODE 1|ok")
	next := r.divergeOldPrimary()
	r.wantConsole("RECOVER NODE 0", `role "pgherd" lacks EXECUTE on pg_ls_dir(text, boolean, boolean), `)
	r.grant(next, "pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean)")
	if out := r.mustPSQL("pgpool", "RECOVER NODE 0"); !strings.Contains(out, "node 0 will be rewound to node") {
		t.Error(out)
	}
	r.awaitStreaming()
	r.wantReadWrite()
	r.cluster.AssertHealthy(next, 0)
}
