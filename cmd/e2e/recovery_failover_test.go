package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestRewindAfterAFailover checks that a primary that crashed with unreplicated rows is rewound to the
// new primary, that EXPLAIN reports the divergence, and that the rows are gone afterward.
func TestRewindAfterAFailover(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startRig(t, 2, "", pgtest.WithSetting("wal_log_hints", "on"), pgtest.WithSetting("wal_keep_size", "256MB"))
	r.awaitStreaming()
	r.mustPSQL("bench", "CREATE TABLE kept AS SELECT 1 AS n")
	r.awaitCaughtUp()
	// With synchronous_standby_names = '*', pgherd must have identified the standbys' WAL senders before they end.
	pgtest.Await(t, time.Minute, "a failover to be possible", func() bool {
		out, _ := r.psql("pgpool", "CHECK")
		return strings.Contains(out, "PROMOTE NODE 1|ok") && !strings.Contains(out, "a failover would not succeed now")
	})
	r.cutOff(1)
	r.cutOff(2)
	r.cluster.Exec(0, "SET synchronous_commit = local; CREATE TABLE unsent AS SELECT 1 AS n; UPDATE kept SET n = 2")
	r.cluster.Kill(0)
	primary := r.awaitPrimary(0)
	r.awaitDown(0)
	r.awaitFailoverEnd()

	if out := r.mustPSQL("pgpool", "EXPLAIN RECOVER NODE 0"); !strings.Contains(out, "rewind: the node's WAL continues to ") {
		t.Errorf("EXPLAIN says\n%s", out)
	}
	r.recoverAll([]string{"RECOVER NODE 0"}, "will be rewound to node")
	r.assertHealthy(nil)
	var there bool
	var n int
	err := r.cluster.Conn(0).QueryRow(t.Context(), "SELECT to_regclass('unsent') IS NOT NULL, n FROM kept").Scan(&there, &n)
	if err != nil || there || n != 1 {
		t.Errorf("data that only the old primary had: %v, %d, %v", there, n, err)
	}
	if primary == 0 {
		t.Error("the crashed node is primary again")
	}
}

// awaitFailoverEnd waits until a failover that has promoted a node has also repointed the other
// standbys. Until then, pgherd refuses RECOVER NODE.
func (r *rig) awaitFailoverEnd() {
	r.Helper()
	r.awaitAnswer("SELECT count(*) FROM pool_failover WHERE state = 'running'", "0")
}

// cutOff stops the WAL receiver of a standby, which keeps serving reads.
func (r *rig) cutOff(id cluster.NodeID) {
	r.Helper()
	r.cluster.Exec(id, "ALTER SYSTEM SET primary_conninfo = ''")
	r.cluster.Reload(id)
	conn := r.cluster.Conn(id)
	pgtest.Await(r, 20*time.Second, "the WAL receiver to stop", func() bool {
		var gone bool
		err := conn.QueryRow(r.Context(), "SELECT NOT EXISTS (SELECT FROM pg_stat_wal_receiver)").Scan(&gone)
		return err == nil && gone
	})
}
