package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestRecoveryFromWALStore checks that a node recovers from the WAL store when the primary has removed
// the WAL that it needs, even after a switchover, and then streams from the primary again.
func TestRecoveryFromWALStore(t *testing.T) {
	t.Parallel()
	r := startWALStoreRig(t, 2, "")
	r.cluster.Exec(0, "CREATE TABLE t AS SELECT g FROM generate_series(1, 100000) g")
	r.stopAndRemoveWAL(1)
	r.recoverAll([]string{"RECOVER NODE 1"}, "the WAL store has the WAL from")
	r.assertHealthy(nil)

	r.cluster.Stop(2) // Node 2 stays down until a new primary has removed the WAL that it needs.
	r.awaitDown(2)
	r.mustPSQL("pgpool", "PROMOTE NODE 1")
	r.awaitWALStore(1)
	r.removeNeededWAL(2)
	r.recoverAll([]string{"RECOVER NODE 2"}, "the WAL store has the WAL from")
	r.assertHealthy(nil)
}

// TestRecoveryFromMemberWALStore checks that a fleet leader without a WAL store recovers a node from
// another member's store.
func TestRecoveryFromMemberWALStore(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	c := pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed()))
	f := serveFleet(t, c, "local", func(name string) string {
		if name != witnessName { // Only the witness, which is never the leader, has a WAL store.
			return "wal: {synchronous: true}\n"
		}
		return fmt.Sprintf("wal: {dir: %s, listen: '127.0.0.1:%d', synchronous: true}\n", filepath.Join(c.Dir(), "kept"), pgtest.FreePort(t))
	}, "a", "b", witnessName)
	f.awaitHealthy()
	c.Exec(0, "CREATE TABLE t AS SELECT g FROM generate_series(1, 100000) g")
	c.Stop(1)
	end, err := c.Instance(1).WALEnd(t.Context())
	f.all["a"].must(err)
	f.await("the node to be down", func() bool { return f.query("SELECT status FROM pool_nodes WHERE node_id = 1") == "down" })
	c.Exec(0, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'pgherd_1'")
	c.RemoveWAL(0, end.End)
	f.expect("a", "RECOVER NODE 1", "the WAL store has the WAL from")
	f.awaitHealthy()
}
