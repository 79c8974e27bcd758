package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// warnings returns the warnings of EXPLAIN for a command, and asserts that each of the parts is in them.
func (r *rig) warnings(command string, parts ...string) (found []string) {
	r.Helper()
	for line := range strings.Lines(r.mustPSQL("pgpool", "EXPLAIN "+command)) {
		if columns := strings.Split(line, "|"); columns[0] == "warning" {
			found = append(found, columns[2])
		}
	}
	for _, part := range parts {
		if !strings.Contains(strings.Join(found, "\n"), part) {
			r.Errorf("EXPLAIN %s: no warning has %q: %q", command, part, found)
		}
	}
	return found
}

// runWithWarnings asserts that a command gives the same warnings as its plan.
func (r *rig) runWithWarnings(command string, parts ...string) (out string) {
	r.Helper()
	planned := r.warnings(command, parts...)
	out = r.mustPSQL("pgpool", command)
	for _, warning := range planned {
		if start, _, _ := strings.Cut(warning, " ("); !strings.Contains(out, "warning: "+start) { // A copy advances meanwhile.
			r.Errorf("%s did not warn that %s:\n%s", command, warning, out)
		}
	}
	return out
}

// TestPlansNameHarm checks the warnings about commits, sessions and jobs, and that harmless commands have none.
func TestPlansNameHarm(t *testing.T) {
	t.Parallel()
	r := startRig(t, 2, "failover: {synchronous: 1, synchronous_strict: true}\n")
	r.awaitConsole("SELECT count(*) FROM pool_nodes WHERE replication_sync_state = 'quorum'", "2")
	for _, command := range []string{"PROMOTE NODE 2", "DETACH NODE 1", "RESTART NODE 1", "RECOVER NODE 1 REBUILD FORCE", "ATTACH NODE 1", "RESTART CLUSTER ALL"} {
		if found := r.warnings(command); len(found) > 0 {
			t.Errorf("%s is harmless, but has the warnings %q", command, found)
		}
	}

	id := r.startJob(slowRebuild)
	r.awaitConsole("SELECT finding FROM pool_health", "out of service until it has caught up with the primary (rebuild, step base_backup)")
	r.awaitConsole("SELECT replication_sync_state FROM pool_nodes WHERE node_id = 2", "quorum")
	r.warnings("RECOVER NODE 2 REBUILD FORCE", "commits wait while node 2 is being recovered", "no standby can take over")
	r.warnings("RESTART NODE 0", "writes wait", "the running recovery of node 1")

	pinned := r.client()
	r.exec(pinned, "CREATE TEMP TABLE kept ()")
	r.runWithWarnings("PROMOTE NODE 2", "pinned to node 0", "recovery of node 1 (rebuild, step base_backup", "job "+id+" of bench")
	r.expectConsoleError("WAIT JOB "+id, "the primary changed")
	if _, err := pinned.Exec(t.Context(), "SELECT FROM kept"); err == nil {
		t.Error("the pinned session has survived, although the plan said otherwise")
	}
	r.awaitConsole("SELECT replication_sync_state FROM pool_nodes WHERE node_id = 0", "quorum")
	r.runWithWarnings("DETACH NODE 0", "commits still depend on node 0")
}

// TestGracefulDetachOutlastsSwitchover checks that the command keeps waiting for a report that runs through a follower.
func TestGracefulDetachOutlastsSwitchover(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	f := serveFleet(t, pgtest.Cluster(t, 2, pgtest.WithSetting("hot_standby_feedback", "on")), "local", func(string) string { return "" }, "a", "b", "c")
	f.awaitHealthy()
	leader, follower := f.members[f.leader()], f.members[f.follower()]
	reader := follower.client()
	follower.exec(reader, "SET pgherd.consistency = 'eventual'")
	follower.exec(reader, "SET pgherd.route = 'node=1'")
	follower.exec(reader, "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY")
	follower.exec(reader, "SELECT 1")
	leader.warnings("DETACH NODE 1", "sessions on node 1 are aborted")
	if found := leader.warnings("DETACH NODE 1 GRACEFULLY"); len(found) > 0 {
		t.Errorf("a graceful detach has the warnings %q", found)
	}
	id := leader.startJob("DETACH NODE 1 GRACEFULLY WITH (background)")
	leader.warnings("PROMOTE NODE 1", "DETACH NODE 1, job "+id)
	leader.mustPSQL("pgpool", "PROMOTE NODE 2")
	leader.expect("pgpool", "SELECT state FROM pool_jobs WHERE id = "+id, "running\n")
	follower.exec(reader, "SELECT 1")
	follower.exec(reader, "COMMIT")
	leader.mustPSQL("pgpool", "WAIT JOB "+id)
	pgtest.Await(t, 20*time.Second, "node 1 to be detached", func() bool { return follower.node(1)[3] == "down" })
}
