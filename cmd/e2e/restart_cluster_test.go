package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestRestartClusterUnderLoad raises and lowers max_connections under pgbench with prepared statements, and
// requires that no client gets an error.
func TestRestartClusterUnderLoad(t *testing.T) {
	t.Parallel()
	r := startRig(t, 2, "failover: {synchronous: 1}\n", pgtest.WithShape(pgtest.Managed()))
	r.awaitStreaming()
	if out, err := exec.Command("pgbench", "-i", "-q", r.dsn("bench", "")).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var output strings.Builder
	load := exec.CommandContext(t.Context(), "pgbench", "-n", "-c", "2", "-j", "2", "-T", "600", "-R", "40", "-M", "prepared",
		"-b", "tpcb-like", "-b", "select-only", r.dsn("bench", ""))
	load.Stdout, load.Stderr = &output, &output
	r.must(load.Start())
	defer func() {
		r.must(load.Process.Signal(syscall.SIGKILL))
		_ = load.Wait() // It was killed.
		if text := output.String(); strings.Contains(text, "error") || strings.Contains(text, "aborted") {
			t.Errorf("pgbench:\n%s", text)
		}
	}()
	pgtest.Await(t, time.Minute, "a write", func() bool { return r.queryInt(0, "SELECT count(*) FROM pgbench_history") > 0 })

	for _, c := range []struct {
		value          int64
		command, first string
	}{
		{333, "RESTART CLUSTER", "restarting node 1 (1 of 3)"},
		{222, "RESTART CLUSTER", "restarting node 0 (1 of 3)"},
		{244, "RESTART CLUSTER SWITCHOVER", "switchover from node 0 to node 1"},
	} {
		r.wantConsole(fmt.Sprint("ALTER SYSTEM SET max_connections = ", c.value), "max_connections takes effect after a restart of nodes 0, 1, 2")
		r.wantConsole("CHECK", "parameters await a restart of nodes 0, 1, 2: max_connections")
		r.wantConsole("EXPLAIN "+c.command, "node 2 and restart it, to apply max_connections")
		if out := r.mustPSQL("pgpool", c.command); !strings.Contains(out, c.first) {
			t.Errorf("the output lacks %q:\n%s", c.first, out)
		}
		r.wantMaxConnections(c.value)
	}
	r.wantConsole("RESTART CLUSTER", "no node needs a restart")
	writes := r.queryInt(1, "SELECT count(*) FROM pgbench_history")
	pgtest.Await(t, time.Minute, "another write to reach a standby", func() bool { return r.queryInt(2, "SELECT count(*) FROM pgbench_history") > writes })
}

func (r *rig) wantMaxConnections(want int64) {
	r.Helper()
	for _, n := range r.cluster.Nodes() {
		if got := r.queryInt(n.ID, "SELECT current_setting('max_connections')::int8"); got != want {
			r.Errorf("node %d has max_connections = %d, want %d", n.ID, got, want)
		}
	}
}

// TestRestartClusterKilled kills pgherd at each step of RESTART CLUSTER. Repeating the command must complete the
// change, with the same primary and every row.
func TestRestartClusterKilled(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	p := newProcess(t, 1, "")
	p.launch()
	p.awaitStreaming()
	p.mustPSQL("bench", "CREATE TABLE kept (step text)")
	steps := []string{"restart of node 1: stopping", "restarting node 0", "holding writes", "restart of node 0: stopping"}
	for i, step := range steps {
		p.mustPSQL("bench", "INSERT INTO kept VALUES ('"+step+"')")
		p.mustPSQL("pgpool", fmt.Sprint("ALTER SYSTEM SET max_connections = ", 301+i))
		p.killAtNotice("RESTART CLUSTER", step)
		p.launch()
		pgtest.Await(t, 2*time.Minute, "the rest of the restart after "+step, func() bool {
			_, err := p.psql("pgpool", "RESTART CLUSTER")
			return err == nil
		})
		p.wantMaxConnections(int64(301 + i))
	}
	p.awaitStreaming()
	if n := p.queryInt(0, "SELECT count(*) FROM kept WHERE NOT pg_is_in_recovery()"); n != int64(len(steps)) {
		t.Errorf("node 0 has %d rows as the primary", n)
	}
}

// killAtNotice runs a console command, and kills pgherd when a notice contains text.
func (p *processRig) killAtNotice(command, text string) {
	p.Helper()
	config, err := pgx.ParseConfig(p.dsn("pgpool", ""))
	p.must(err)
	var once sync.Once
	killed := false
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if strings.Contains(n.Message, text) {
			once.Do(func() { p.kill(); killed = true })
		}
	}
	conn, err := pgx.ConnectConfig(p.Context(), config)
	p.must(err)
	defer conn.Close(context.Background())
	if _, err := conn.Exec(p.Context(), command); !killed {
		p.Fatalf("%s ended without the notice %q: %v", command, text, err)
	}
}

// TestAlterSystemPrivileges checks that ALTER SYSTEM has the privileges of the administrator's role and not those
// of pgherd, and that a value that cannot work stops RESTART CLUSTER at the first standby.
func TestAlterSystemPrivileges(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 1), log: &logTail{}}
	r.cluster.Exec(0, "CREATE ROLE operator LOGIN PASSWORD 'operator'")
	r.cluster.AwaitCaughtUp(0, 1)
	path := r.writeConfig("")
	r.write(filepath.Join(filepath.Dir(path), "users.txt"), `"bench" "bench"`+"\n"+`"operator" "operator"`+"\n")
	text, err := os.ReadFile(path)
	r.must(err)
	r.write(path, strings.Replace(string(text), "admin_users: [bench]", "admin_users: [bench, operator]", 1))
	r.serve(path)
	r.awaitStreaming()

	_, err = r.open("pgpool", "user=operator password=operator").Exec(t.Context(), "ALTER SYSTEM SET archive_command = 'true'")
	r.wantSQLState(err, "42501")

	r.mustPSQL("pgpool", "ALTER SYSTEM SET max_connections = 30")
	r.wantConsole("RESTART CLUSTER SWITCHOVER", "so the primary must restart before any standby")
	r.mustPSQL("pgpool", "ALTER SYSTEM RESET max_connections")

	r.mustPSQL("pgpool", "ALTER SYSTEM SET wal_level = minimal") // A server with WAL senders does not start with it.
	started := r.app.Topology().Current().Nodes[0].Started
	r.wantConsole("RESTART CLUSTER", "the restart of the cluster stopped at node 1")
	if now := r.app.Topology().Current(); now.WritableNode() != 0 || now.Nodes[0].Started != started {
		t.Errorf("the primary was affected: %+v", now.Nodes[0])
	}
}
