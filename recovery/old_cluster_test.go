package recovery

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestLostFileInOldCluster removes the file of a table whose catalog row was frozen more than 2^31 transactions ago,
// and that of a table whose row looks new. Their database looks new too.
func TestLostFileInOldCluster(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {}, pgtest.WithShape(pgtest.Old()))
	r.db.Exec(0, "CREATE TABLE granted WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 1000) AS n")
	r.db.Exec(0, "CHECKPOINT")
	r.db.AwaitCaughtUp(0, 1)
	r.db.Exec(1, "CHECKPOINT")
	r.db.Stop(1)
	r.want(0, "SELECT (age(xmin) < 0)::text FROM pg_class WHERE relname = 'sql_features'", "true")
	for _, change := range []string{"CREATE TABLE made_since AS SELECT 1", "CREATE DATABASE made_since STRATEGY file_copy",
		"GRANT SELECT ON granted TO PUBLIC", "ALTER DATABASE bench CONNECTION LIMIT 90", "CHECKPOINT"} {
		if r.queryText(0, "SHOW server_version_num") < "15" {
			change = strings.TrimSuffix(change, " STRATEGY file_copy")
		}
		r.db.Exec(0, change)
	}
	r.wantExplanation(1, Undecided, Follow, "")
	for i, table := range []string{"information_schema.sql_features", "granted"} {
		if err := os.Remove(filepath.Join(r.db.Node(1).DataDirectory, r.queryText(0, "SELECT pg_relation_filepath('"+table+"')"))); err != nil {
			t.Fatal(err)
		}
		r.wantExplanation(1, Follow, Undecided, []string{"1", "2"}[i]+" table or index files are missing")
	}
}

// TestDiagnoseAfterSecondRestore checks that only a node which has crossed an overruled switch point is reused.
func TestDiagnoseAfterSecondRestore(t *testing.T) {
	t.Parallel()
	parse := func(text string) []cluster.Ancestor {
		ancestors, err := cluster.ParseHistory(text)
		if err != nil {
			t.Fatal(err)
		}
		return ancestors
	}
	const restored = "1 0/500\n2 0/300\n"
	source := &ServerFacts{Timeline: 4, Position: 0x900, History: parse(restored + "3 0/700")}
	for what, c := range map[string]struct {
		wal  WALState
		want Procedure
	}{
		"before both points":   {WALState{Timeline: 1, End: 0x200}, Rebuild},
		"between them":         {WALState{Timeline: 1, End: 0x400}, Rebuild},
		"on the first restore": {WALState{Timeline: 2, End: 0x600, History: parse("1 0/500")}, Rebuild},
		"after the restores":   {WALState{Timeline: 3, End: 0x600, History: parse(restored)}, Follow},
		"diverged since":       {WALState{Timeline: 3, End: 0x800, History: parse(restored)}, Rewind},
	} {
		c.wal.WasStandby, c.wal.CleanShutdown, c.wal.HintsLogged, c.wal.SegmentSize = true, true, true, 0x100
		if got, reason := Diagnose(source, &Target{Directory: DirReadable, WAL: &c.wal}); got != c.want {
			t.Errorf("%s: got %s (%s), want %s", what, got, reason, c.want)
		}
	}
}

// TestInterruptedRebuildIsNotUndone checks that only a command brings back a directory that an operator wanted to replace.
func TestInterruptedRebuildIsNotUndone(t *testing.T) {
	pgtest.Variant(t) // See TestKill.
	t.Parallel()
	r := newRig(t, func(*Config) {})
	automatic := func(limit Procedure) error {
		r.setPrimary(0)
		opts := DefaultOptions(Undecided)
		opts.Limit = limit
		return r.engine.RecoverWith(t.Context(), 1, opts, nil)
	}
	cancelRebuild := func() {
		r.setPrimary(0)
		ctx, cancel := contextUntil(t, StepBackup)
		if err := r.engine.RecoverWith(ctx, 1, DefaultOptions(Rebuild), cancel); !isCancelled(err) {
			t.Fatalf("the rebuild ended with %v", err)
		}
		if err := automatic(Rewind); err == nil || !strings.Contains(err.Error(), "a rebuild of the node has not finished") {
			t.Fatalf("the automatic recovery ended with %v", err)
		}
	}
	cancelRebuild()
	r.db.Start(1)
	if marked, err := host.MarkedForRebuild(t.Context(), r.db.Instance(1).Host(), r.db.Node(1).DataDirectory); marked || err != nil {
		t.Errorf("the mark counts after a start by hand: %v", err)
	}
	cancelRebuild()
	r.wantRecovery(1, 0, Follow)

	r.setPrimary(0)
	r.crashInTheSwap(1)
	if err := automatic(Rebuild); err != nil || r.lastJob().Procedure != Rebuild {
		t.Fatalf("after a crash in the swap: %s, %v", r.lastJob().Procedure, err)
	}
	r.db.Stop(1)
	if err := automatic(Follow); err != nil {
		t.Errorf("after the rebuild: %v", err)
	}
}

// contextUntil returns a context, and a progress function that ends it when a job reaches step.
func contextUntil(t *testing.T, step Step) (context.Context, func(Progress)) {
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	return ctx, func(p Progress) {
		if p.Step == step {
			cancel()
		}
	}
}
