package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sql"
)

// sqlConfig writes the rig's configuration with access: sql for every node, and returns its path.
func (r *rig) sqlConfig() string {
	r.Helper()
	path := r.writeConfig("recovery: {recovery_database: bench, recovery_1st_stage_command: recovery_1st_stage, timeout: 20s}\n")
	text, err := os.ReadFile(path)
	if err != nil {
		r.Fatal(err)
	}
	r.write(path, strings.ReplaceAll(string(text), "access: local", "access: sql"))
	return path
}

// wantCheck runs check --connect. It asserts that the command succeeds or fails according to ok, and
// that it prints all of lines.
func (r *rig) wantCheck(path string, ok bool, lines ...string) {
	r.Helper()
	var out strings.Builder
	err := runProgram(r.Context(), "check", []string{"--config", path, "--connect"}, &out)
	if (err == nil) != ok {
		r.Errorf("check --connect: %v", err)
	}
	for _, line := range lines {
		if !strings.Contains(out.String(), line) {
			r.Errorf("no %q in\n%s", line, &out)
		}
	}
}

// TestAccessSQL checks recovery and switchover when pgherd can manage the nodes only through SQL
// functions and scripts on the servers.
func TestAccessSQL(t *testing.T) {
	t.Parallel()
	// The scripts support only this layout.
	r := &rig{T: t, cluster: pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed())), log: &logTail{}}
	path := r.sqlConfig()
	r.serve(path)
	r.awaitPrimary(cluster.NoNode)
	r.awaitStreaming()
	r.wantCheck(path, false, "access sql: function pgpool_pgctl does not exist or is not owned by a superuser: run CREATE EXTENSION pgherd_recovery",
		"access sql: script pgpool_remote_start is missing from data directory "+r.cluster.Node(1).DataDirectory)
	if out, err := r.psql("pgpool", "PROMOTE NODE 1"); err == nil || !strings.Contains(out, "function pgpool_pgctl does not exist") || !strings.Contains(out, "Node 0 is still the primary") {
		t.Errorf("PROMOTE without the functions: %v\n%s", err, out)
	}
	r.cluster.Exec(0, sql.RecoveryFunctions)
	r.writeScripts()
	r.mustPSQL("bench", "CREATE TABLE kept AS SELECT generate_series(1, 1000) AS n")
	r.loseStandby()
	r.recoverWithScripts()
	r.wantCheck(path, true, "access sql: pgpool_pgctl runs "+r.cluster.BinDir()+"/pg_ctl; scripts: pgpool_remote_start, recovery_1st_stage")

	for _, to := range []cluster.NodeID{1, 0} {
		steps := r.mustPSQL("pgpool", "EXPLAIN PROMOTE NODE "+fmt.Sprint(to))
		if !strings.Contains(steps, "by calling pgpool_pgctl on it") || !strings.Contains(steps, "using the script pgpool_remote_start on node "+fmt.Sprint(to)) {
			t.Error(steps)
		}
		r.mustPSQL("pgpool", "PROMOTE NODE "+fmt.Sprint(to))
		r.awaitStreaming()
		r.mustPSQL("bench", "INSERT INTO kept VALUES (1001)")
		r.cluster.AssertHealthy(to, 1-to)
	}
	r.wantWrongDirectory(path)
}

// recoverWithScripts asserts that only scripts can recover node 1, and then recovers it.
func (r *rig) recoverWithScripts() {
	r.Helper()
	for _, command := range []string{"RECOVER NODE 1 FOLLOW", "RECOVER NODE 1 REBUILD"} {
		if out, err := r.psql("pgpool", command); err == nil || !strings.Contains(out, "HINT:  use recovery scripts") {
			r.Errorf("%s: %v\n%s", command, err, out)
		}
	}
	if plan := r.mustPSQL("pgpool", "EXPLAIN RECOVER NODE 1"); !strings.Contains(plan, "the scripts on the primary recover the node, because node 1 has access sql") {
		r.Error(plan)
	}
	r.mustPSQL("pgpool", "RECOVER NODE 1")
	r.awaitStreaming()
}

// wantWrongDirectory asserts that check --connect reports a wrong data_directory, whose contents the
// scripts would overwrite.
func (r *rig) wantWrongDirectory(path string) {
	r.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		r.Fatal(err)
	}
	dir, other := r.cluster.Node(0).DataDirectory, filepath.Join(r.cluster.Dir(), "other")
	r.write(path, strings.Replace(string(text), dir, other, 1))
	r.wantCheck(path, false, "uses the data directory "+dir+", but data_directory is "+other+"; correct data_directory")
}
