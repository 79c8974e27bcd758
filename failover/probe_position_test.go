package failover

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestReportCoversWhatIsFlushed checks that a busy primary never reports more flushed WAL than it has.
// It would then seem to lack its own high-water mark.
func TestReportCoversWhatIsFlushed(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	c := pgtest.Cluster(t, 0)
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	c.Exec(0, "CREATE TABLE busy (n int)")
	for range 4 {
		writer := c.Conn(0)
		writers.Go(func() {
			for ctx.Err() == nil {
				_, _ = writer.Exec(context.Background(), "INSERT INTO busy VALUES (1)") // The probes show whether WAL is written.
			}
		})
	}
	conn, moved, last := c.Conn(0), 0, decide.Report{}
	for moved < 1500 {
		var r decide.Report
		if err := queryBasics(ctx, conn, &r); err != nil {
			t.Fatal(err)
		}
		if r.Received < r.Durable {
			t.Fatalf("the primary has WAL up to %s, and has flushed up to %s", r.Received, r.Durable)
		}
		if r.Flushed > last.Flushed {
			moved++
		}
		last = r
	}
}

// TestProbeAfterWALSwitch checks that an idle primary reports a position that its standby can reach. A base
// backup leaves a primary in this state, and a failover must not be refused because of a page header.
func TestProbeAfterWALSwitch(t *testing.T) {
	t.Parallel()
	pg := pgtest.Cluster(t, 0)
	conn := pg.Conn(0)
	var r decide.Report
	pgtest.Await(t, 10*time.Second, "a probe right after a WAL switch", func() bool {
		pg.Exec(0, "SELECT pg_switch_wal()")
		if err := queryBasics(t.Context(), conn, &r); err != nil {
			t.Fatal(err)
		}
		return r.Flushed%(1<<20) == 0 && r.Received-r.Flushed <= 40 // Otherwise a background process has written WAL since.
	})
	if r.Received != r.Flushed || r.Replayed != r.Flushed {
		t.Errorf("the primary has flushed WAL up to %s, but reports %s and %s", r.Flushed, r.Received, r.Replayed)
	}
}
