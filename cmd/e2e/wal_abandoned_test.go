package e2e

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/recovery/walstore"
)

// streamOnlyTo freezes all WAL senders of a node except the one for member.
func (k *walFleet) streamOnlyTo(member string, from cluster.NodeID) {
	k.Helper()
	var others []int
	k.all[member].must(k.all[member].queryNode(from, "SELECT array_agg(pid) FROM pg_stat_replication WHERE application_name <> '"+
		walstore.MemberName("pgherd_wal", member)+"'", &others))
	for _, pid := range others {
		k.all[member].must(syscall.Kill(pid, syscall.SIGSTOP))
	}
}

// TestWALStoreRejoinsWithAbandonedWAL covers a member that had the only copy of a primary's last WAL
// and was down during the failover. It checks that the member follows the new primary when it returns,
// although the old primary is running again, that the old primary acknowledges no write, and that CHECK
// reports the old primary.
func TestWALStoreRejoinsWithAbandonedWAL(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	k := startWALFleet(t, 1, "a", "b", "c")
	k.awaitHealthy()
	k.awaitWALStores()
	k.cluster.Exec(0, "CREATE TABLE acked (n int)")
	away := k.follower()
	others := k.without(away)
	k.startInserts(others[0])()
	k.streamOnlyTo(away, 0)
	k.cluster.Exec(0, "SET synchronous_commit = off; CREATE TABLE abandoned AS SELECT repeat('x', 100) FROM generate_series(1, 200000)")
	end := k.cluster.Position(0)
	k.await("the member to receive WAL that only it has", func() bool {
		var has bool
		err := k.all[away].queryNode(0, fmt.Sprintf("SELECT '%s'::pg_lsn - flush_lsn <= 8192 FROM pg_stat_replication WHERE application_name = '%s'",
			end, walstore.MemberName("pgherd_wal", away)), &has)
		return err == nil && has
	})
	k.kill(away)
	k.cluster.Kill(0)
	pgtest.Await(k, 60*time.Second, "another primary", func() bool { return k.primary() == 1 })
	k.verifyRows(0, 1)

	k.expect(others[0], "PAUSE FAILOVER", "PAUSE") // Otherwise pgherd stops the former primary at once.
	k.cluster.Start(0)
	old, err := k.cluster.Connect(t.Context(), 0, "bench")
	k.all[away].must(err)
	answered := make(chan error, 1)
	go func() {
		_, err := old.Exec(context.Background(), "INSERT INTO acked VALUES (-1)")
		answered <- err
	}()
	k.await("a direct write to wait for the WAL stores", func() bool {
		var waits bool
		return k.all[away].queryNode(0, "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')", &waits) == nil && waits
	})
	k.launch(away)
	k.awaitWALStores()
	k.await("CHECK to report the second primary", func() bool {
		out, _ := k.members[away].psql("pgpool", "CHECK")
		return strings.Contains(out, "node 0|failed|down: claims to be primary, but node 1 is the primary; run RECOVER NODE 0")
	})
	k.expect(others[0], "RESUME FAILOVER", "RESUME")
	k.recover(0, others[0])
	if err := <-answered; err == nil {
		t.Error("the old primary has acknowledged a write")
	}
	k.round(1, others[1], away) // This round needs the WAL of the member that returned.
}
