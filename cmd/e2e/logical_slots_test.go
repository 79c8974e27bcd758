package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestStandbySlots checks that synchronized_standby_slots follows the standbys through maintenance and a switchover,
// and that the verdict reports a wait.
func TestStandbySlots(t *testing.T) {
	pgtest.Requires(t, 17, "synchronized_standby_slots")
	t.Parallel()
	r := startRig(t, 2, "", pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("wal_level", "logical"))
	r.awaitStreaming()
	r.cluster.Exec(0, "SELECT pg_create_logical_replication_slot('changes', 'pgoutput', failover => true)")
	for id := range cluster.NodeID(3) {
		r.cluster.Exec(id, "ALTER SYSTEM SET synchronized_standby_slots = pgherd_1, pgherd_2")
		r.cluster.Exec(id, "SELECT pg_reload_conf()")
	}
	awaitList := func(want string) {
		t.Helper()
		pgtest.Await(t, 10*time.Second, "the list "+want, func() bool {
			return strings.TrimSpace(r.mustPSQL("bench", "SHOW synchronized_standby_slots")) == want
		})
	}
	const waits = "SELECT count(*) FROM pool_health WHERE finding LIKE 'logical replication waits%'"
	r.mustPSQL("pgpool", "DETACH NODE 2")
	awaitList("pgherd_1")
	r.awaitAnswer(waits, "0")
	r.cluster.Crash(1)
	r.awaitAnswer(waits, "1")
	awaitList("pgherd_1")
	r.mustPSQL("pgpool", "ATTACH NODE 2")
	awaitList("pgherd_2")
	r.awaitAnswer(waits, "0")
	r.mustPSQL("pgpool", "PROMOTE NODE 2")
	awaitList("pgherd_0")
}
