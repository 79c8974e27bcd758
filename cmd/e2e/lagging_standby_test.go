package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestLaggingStandby checks that an idle primary serves the reads that would have to wait, that operators can see why,
// and that a session which asks for a standby waits.
func TestLaggingStandby(t *testing.T) {
	t.Parallel()
	r := startRig(t, 1, "", pgtest.WithSetting("recovery_min_apply_delay", "30ms"))
	r.awaitStreaming()
	c := r.client()
	r.exec(c, "CREATE TABLE counter AS SELECT 0 AS n; CREATE TABLE visits ()")
	defer r.keepRunning(2, "INSERT INTO visits DEFAULT VALUES")()
	r.awaitLoad(1, "reason LIKE '%wait for it only while the primary is busy%'")
	pgtest.Await(t, 30*time.Second, "the reason in EXPLAIN ROUTE", func() bool {
		plan := r.mustPSQL("bench", "EXPLAIN ROUTE TABLE counter")
		return strings.Contains(plan, "Reason: quicker than waiting") && strings.Contains(plan, "Load: it is")
	})
	r.exec(c, "SET pgherd.route = standby")
	want := 0
	pgtest.Await(t, 30*time.Second, "a read on the standby just after a write", func() bool {
		want++
		before := r.reads()[1]
		r.exec(c, "UPDATE counter SET n = n + 1")
		if got := r.counter(c); got != want {
			t.Fatalf("the session reads %d after it wrote %d", got, want)
		}
		return r.reads()[1] > before
	})
}
