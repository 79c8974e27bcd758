package recovery

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// markStreaming publishes that a node is in service and streaming.
func (r *rig) markStreaming(id cluster.NodeID) {
	next := r.topology.Current().Clone()
	n := &next.Nodes[id]
	n.Status, n.PGUp, n.ReplicationState, n.Upstream = cluster.Up, true, "streaming", next.Primary
	r.topology.Publish(next)
}

// TestSourceIsAStandby checks a rebuild and then a rewind with a standby as the source. The primary is
// used only for streaming.
func TestSourceIsAStandby(t *testing.T) {
	t.Parallel()
	r := newRigOf(t, 2, func(*Config) {}, pgtest.WithSetting("wal_log_hints", "on"), pgtest.WithSetting("wal_keep_size", "256MB"))
	r.markStreaming(2)
	r.db.Exec(0, "CREATE TABLE before AS SELECT 1")
	opts := Options{Procedure: Rebuild, Source: 2, MaxRate: "40M", KeepOld: true}
	r.recoverWith(1, 0, opts, "rebuilt from node 2", "streaming database files", "B/s")
	r.wantDirs("node0", "node1", "node1.old-1", "node2")
	r.want(1, "SELECT count(*)::text FROM before", "1")

	pgtest.Requires(t, 14, "a pg_rewind that reads from a standby")
	r.db.AwaitCaughtUp(0, 1)
	r.db.Stop(2) // Node 2 must not receive the WAL that will be lost.
	r.db.Exec(1, "SELECT pg_promote()")
	r.db.Exec(0, "SET synchronous_commit = local; CREATE TABLE lost AS SELECT 1")
	r.db.Kill(0)
	if err := r.db.Instance(2).ConfigureStandby(r.db.Node(1).PrimaryConninfo(r.db.Node(2), r.db.Credentials()), ""); err != nil {
		t.Fatal(err)
	}
	r.db.Start(2)
	r.db.AwaitCaughtUp(1, 2)
	r.setPrimary(1)
	r.markStreaming(2)
	r.recoverWith(0, 1, Options{Procedure: Rewind, Source: 2}, "rewound to node 2")
	r.want(0, "SELECT (to_regclass('lost') IS NULL)::text", "true")
}

// recoverWith recovers a node with the given options and asserts that the progress messages contain
// each announced text.
func (r *rig) recoverWith(node, primary cluster.NodeID, opts Options, announced ...string) {
	r.t.Helper()
	var messages []string
	if err := r.engine.RecoverWith(r.t.Context(), node, opts, func(p Progress) { messages = append(messages, p.Message) }); err != nil {
		r.t.Fatalf("%v\n%s", err, strings.Join(messages, "\n"))
	}
	for _, part := range announced {
		if !strings.Contains(strings.Join(messages, "\n"), part) {
			r.t.Errorf("progress messages %q, want %q among them", messages, part)
		}
	}
	if got := r.lastJob().Source; opts.Source != cluster.NoNode && got != opts.Source {
		r.t.Errorf("the source is node %d, want %d", got, opts.Source)
	}
	r.wantRecovered(node, primary)
	r.db.Exec(primary, "DROP TABLE after_recovery")
}

// TestForce checks that a healthy node is recovered with FORCE.
func TestForce(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.markStreaming(1)
	began := r.queryText(1, "SELECT pg_postmaster_start_time()::text")
	r.recoverWith(1, 0, Options{Force: true, Source: cluster.NoNode}, "will follow node 0")
	if r.queryText(1, "SELECT pg_postmaster_start_time()::text") == began {
		t.Error("the server was not restarted")
	}
}

// TestKill checks that Kill cleans up like any other cancellation.
func TestKill(t *testing.T) {
	t.Parallel()
	r := newRig(t, slowCopy)
	if err := r.engine.Kill(t.Context(), 1); !errors.Is(err, ErrNotRunning) {
		t.Errorf("killing nothing: %v", err)
	}
	killed := make(chan error, 1)
	err := r.interruptRebuild(t.Context(), func() {
		go func() { killed <- r.engine.Kill(t.Context(), 1) }()
	})
	r.wantUntouched(err, ErrKilled)
	if err := <-killed; err != nil || len(r.engine.Jobs()) != 1 {
		t.Errorf("Kill: %v with the jobs %+v", err, r.engine.Jobs())
	}
}

// TestControlFileSurvivesARewind checks a recovery after pgherd was killed while pg_rewind wrote the
// control file. The directory can still be identified as this cluster's, so the rebuild removes it.
func TestControlFileSurvivesARewind(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Stop(1)
	node := r.db.Node(1)
	killed := &jobRunner{jobPlan: jobPlan{node: node, instance: r.db.Instance(1)}}
	if err := killed.beginRewind(); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(controlFile(node.DataDirectory), 0); err != nil {
		t.Fatal(err)
	}
	if _, err := r.db.Instance(1).Control(t.Context()); err == nil {
		t.Fatal("an empty control file can be read")
	}
	r.recoverWith(1, 0, DefaultOptions(Undecided), "a rewind of the data directory was interrupted")
	r.wantDirs("node0", "node1")
}

// TestCancelWhenItStreams checks that a job that is canceled once its node streams leaves the node
// running and keeps its slot.
func TestCancelWhenItStreams(t *testing.T) {
	pgtest.Variant(t) // See TestKill.
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Stop(1)
	r.dropSlots()
	ctx, cancel := context.WithCancel(t.Context())
	err := r.engine.RecoverWith(ctx, 1, DefaultOptions(Undecided), func(p Progress) {
		if p.Step == StepCatchUp {
			cancel()
		}
	})

	var failed *StepError
	if !errors.As(err, &failed) || !errors.Is(err, context.Canceled) || !strings.HasSuffix(failed.NodeState, "its server was started as a standby") {
		t.Fatalf("got %v, want a StepError that says that the server was started", err)
	}
	pgtest.Await(t, 20*time.Second, "its slot to be in use", func() bool {
		return r.queryText(0, "SELECT active::text FROM pg_replication_slots") == "true"
	})
}
