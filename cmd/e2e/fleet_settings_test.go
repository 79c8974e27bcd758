package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestFleetFilesDiffer checks that one member's file cannot turn off wal.synchronous, that CHECK
// reports such a member and a wrong secret, and that REMOVE MEMBER drops the member's replication slot.
func TestFleetFilesDiffer(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	f := serveFleet(t, pgtest.Cluster(t, 0), "local", func(name string) string {
		return fmt.Sprintf("wal: {dir: %s, listen: '127.0.0.1:%d', slot: kept, synchronous: %v}\nfailover: {auto: %[3]v}\n", t.TempDir(), pgtest.FreePort(t), name != "c")
	}, "a", "b", "c")
	a, c := f.all["a"], f.all["c"]
	awaitCheck := func(want string) {
		t.Helper()
		f.await("CHECK to say "+want, func() bool { out, _ := a.psql("pgpool", "CHECK"); return strings.Contains(out, want) })
	}
	awaitNode := func(query string, want int) {
		t.Helper()
		f.await(query, func() bool { var got int; return a.queryNode(0, query, &got) == nil && got == want })
	}
	awaitCheck("member c|warning|wal.synchronous is false in its file and true in the fleet")
	awaitCheck("|warning|failover.auto is ")
	awaitNode("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum' AND flush_lsn IS NOT NULL", 3)

	c.signal(syscall.SIGTERM)
	c.awaitExit()
	c.write(filepath.Join(filepath.Dir(c.config), "fleet.key"), "another secret than the others\n")
	f.launch("c")
	awaitCheck("member c|failed|the member has a different secret")
	c.awaitLog("fleet.secret_file")
	c.awaitConsole("CHECK", "member a|failed|the member has a different secret") // The log line may be about b.

	f.expect("a", "REMOVE MEMBER c", "REMOVE")
	awaitNode("SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'kept_c'", 0)
}
