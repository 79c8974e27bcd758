package failover

import (
	"os"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestRestartIsTakenBack checks that a primary that cannot start with a new value returns with the old one, and that
// an invalid pg_hba.conf is refused beforehand.
func TestRestartIsTakenBack(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.await("all nodes up", r.allUp)
	epoch := r.engine.topology.Current().Epoch
	r.pg.Exec(0, "ALTER SYSTEM SET unix_socket_directories = '/no/such/directory'")
	err := r.engine.Restart(t.Context(), 0, func(string) {})
	if err == nil || !strings.Contains(err.Error(), "runs with its previous unix_socket_directories again: FATAL") {
		t.Fatalf("got %v", err)
	}
	r.await("all nodes up", r.allUp)
	if now := r.engine.topology.Current(); now.Epoch != epoch || now.Primary != 0 {
		t.Errorf("node %d is the primary in epoch %d", now.Primary, now.Epoch)
	}
	r.wantRefusalOfInvalidHBA(0)
}

// TestRestartAfterStartByHand checks that RESTART NODE does not take a server for stopped because it was at the last
// health check. The command would skip its checks, and stop a server that cannot start again.
func TestRestartAfterStartByHand(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 1)
	r.pg.Stop(1)
	r.await("node 1 down", func(s *cluster.Snapshot) bool { return s.Nodes[1].Status == cluster.Down })
	r.pg.Start(1)
	r.wantRefusalOfInvalidHBA(1)
}

// TestStreamIsKnownAfterCommands checks that the snapshot, from which CHECK reports, shows the stream of a standby
// when its restart or its recovery returns.
func TestStreamIsKnownAfterCommands(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 1)
	wantStream := func(command string, err error) {
		if state := r.topology.Current().Nodes[1].ReplicationState; err != nil || state != "streaming" {
			t.Fatalf("after %s, the replication state is %q: %v", command, state, err)
		}
	}
	wantStream("the restart", r.engine.Restart(t.Context(), 1, nil))
	if err := r.engine.BeginRecovery(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	r.pg.Stop(1)
	r.await("the stream to end", func(s *cluster.Snapshot) bool { return s.Nodes[1].ReplicationState == "" })
	r.pg.Start(1)
	r.write(0, 1)
	wantStream("the recovery", r.engine.EndRecovery(t.Context(), 1, nil))
}

// TestRestartWithUnusedHBALine checks that a line that cannot match, but is valid, does not prevent a restart.
func TestRestartWithUnusedHBALine(t *testing.T) {
	t.Parallel()
	r := newRig(t, 0)
	if err := r.restartWithHBALine(0, "hostssl all all 10.0.0.0/8 md5"); err != nil {
		t.Error(err)
	}
}

// wantRefusalOfInvalidHBA damages the pg_hba.conf of a running node, and expects that its restart is refused.
func (r *rig) wantRefusalOfInvalidHBA(id cluster.NodeID) {
	r.t.Helper()
	if err := r.restartWithHBALine(id, "host all"); err == nil || !strings.Contains(err.Error(), "pg_hba.conf is invalid") {
		r.t.Errorf("got %v", err)
	}
}

func (r *rig) restartWithHBALine(id cluster.NodeID, line string) error {
	r.t.Helper()
	path := r.pg.ConfigFile(id, "pg_hba.conf")
	text, err := os.ReadFile(path)
	if err != nil || os.WriteFile(path, append(text, line+"\n"...), 0o600) != nil {
		r.t.Fatalf("could not edit %s: %v", path, err)
	}
	return r.engine.Restart(r.t.Context(), id, nil)
}

func TestAutomaticValueIsNotPending(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]bool{"override": false, "default": false, report.SourceFile: true} {
		row := parameterRow{Name: "transaction_buffers", Value: "256kB", Source: source, Type: "integer", Unit: "8kB", Default: "0", NeedsRestart: true}
		if got := mergeParameters([]parameterRow{row}, []fileRow{{"transaction_buffers", "0", true}}, true); got[0].PendingRestart != want {
			t.Errorf("from %s: %+v", source, got[0])
		}
	}
}

func TestRebuildWarnings(t *testing.T) {
	t.Parallel()
	nodes := []report.NodeSettings{{}, {Node: 1, Parameters: []report.Parameter{{Name: "old_snapshot_threshold", Source: "default"},
		{Name: "restore_command", Value: "cp"}, {Name: "vacuum_defer_cleanup_age", Source: report.SourceFile}}}}
	for timeline, want := range map[cluster.Timeline]int{1: 1, 2: 2} {
		got := rebuildWarnings(&cluster.Snapshot{Nodes: []cluster.NodeState{{Timeline: timeline}}}, nodes)
		if len(got) != want || !strings.Contains(got[0], "node 1 sets vacuum_defer_cleanup_age") {
			t.Errorf("on timeline %d: %q", timeline, got)
		}
	}
}
