package failover

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestProgressSamples checks that a checkpoint and replay count as progress, and that an idle server makes none.
func TestProgressSamples(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	run, ctx := r.engine.runner, t.Context()
	work, replayed := run.diskWork(ctx, 0), run.replayed(ctx, 1)
	if work == "" || replayed == "" {
		t.Fatalf("samples %q and %q", work, replayed)
	}
	r.pg.Exec(0, "CREATE TABLE bulk (n int); INSERT INTO bulk SELECT generate_series(1, 100000)")
	r.pg.Exec(0, "CHECKPOINT")
	if run.diskWork(ctx, 0) == work {
		t.Errorf("the checkpoint has not changed the sample %q", work)
	}
	pgtest.Await(t, time.Minute, "replay to show", func() bool { return run.replayed(ctx, 1) != replayed })
	pgtest.Await(t, time.Minute, "an idle server's sample to stay", func() bool {
		before := work
		work = run.diskWork(ctx, 0)
		return work == before
	})
	if got := run.startupWork(ctx, 1); got != "" {
		t.Errorf("a running standby counts as starting: %q", got)
	}
	r.pg.Exec(1, "ALTER SYSTEM SET hot_standby = off") // The server then replays without accepting connections.
	r.pg.Stop(1)
	starting, stop := context.WithCancel(ctx)
	var group sync.WaitGroup
	defer group.Wait()
	defer stop()
	group.Go(func() { _ = r.pg.Instance(1).Start(starting) })
	pgtest.Await(t, time.Minute, "a start to show", func() bool { return run.startupWork(ctx, 1) != "" })
}
