package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// startWithStore starts a process with a synchronous WAL store, and returns the store's directory.
func startWithStore(t *testing.T, standbys int, extra string) (*processRig, string) {
	dir := filepath.Join(t.TempDir(), "wal")
	p := newProcess(t, standbys, fmt.Sprintf("wal: {dir: %s, listen: '127.0.0.1:%d', synchronous: true}\n%s", dir, pgtest.FreePort(t), extra),
		pgtest.WithShape(pgtest.Managed()))
	p.launch()
	p.awaitWALStore(0)
	p.awaitStreaming()
	p.mustPSQL("bench", "CREATE TABLE orders (n int PRIMARY KEY)")
	return p, dir
}

// TestWALStoreIsCheckedInAdvance checks that CHECK, check --connect and the log report problems that
// would make the WAL store fail in an emergency.
func TestWALStoreIsCheckedInAdvance(t *testing.T) {
	t.Parallel()
	p, _ := startWithStore(t, 1, "")
	if out := p.mustPSQL("pgpool", "CHECK"); strings.Contains(out, "wal.") {
		t.Fatalf("CHECK of a sound configuration:\n%s", out)
	}
	p.mustPSQL("bench", "SET synchronous_commit = remote_apply; INSERT INTO orders VALUES (1)")
	p.cluster.Exec(0, "CREATE ROLE billing; ALTER ROLE billing SET synchronous_commit = remote_apply")
	p.write(filepath.Join(filepath.Dir(p.config), "hba.conf"), "host all all 127.0.0.1/32 scram-sha-256\n")
	p.change("type: scram-sha-256", "type: hba, hba_file: hba.conf")
	p.mustPSQL("pgpool", "RELOAD")
	command, _ := exec.Command(p.program, "check", "--connect", "--config", p.config).CombinedOutput()
	for _, out := range []string{p.mustPSQL("pgpool", "CHECK"), string(command)} {
		for _, want := range []string{"node 1 could not log in at wal.listen", "remote_apply for role billing"} {
			if !strings.Contains(out, want) {
				t.Errorf("%q is missing in:\n%s", want, out)
			}
		}
	}
	p.awaitLog("could not log in at wal.listen")
}

// TestWALStoreCleansUpSlots checks that a store drops its slot of an earlier name and its slot on a former
// primary, and that it only reports a slot that is not known to be its own.
func TestWALStoreCleansUpSlots(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	p := newProcess(t, 1, fmt.Sprintf("wal: {dir: %s, slot: first}\n", filepath.Join(t.TempDir(), "wal")), pgtest.WithShape(pgtest.Managed()))
	awaitSlots := func(node cluster.NodeID, want string) {
		t.Helper()
		pgtest.Await(t, time.Minute, fmt.Sprintf("the slots %q on node %d", want, node), func() bool {
			var got string
			return p.queryNode(node, `SELECT coalesce(string_agg(slot_name, ' ' ORDER BY slot_name), '') FROM pg_replication_slots
				WHERE slot_name ~ '^(first|second)'`, &got) == nil && got == want
		})
	}
	p.launch()
	awaitSlots(0, "first")
	p.signal(syscall.SIGTERM)
	p.awaitExit()
	p.cluster.Exec(0, "SELECT pg_create_physical_replication_slot('second_c', true)")
	p.cluster.Exec(1, "SELECT pg_create_physical_replication_slot('second')")
	p.change("slot: first", "slot: second")
	p.launch()
	awaitSlots(0, "second second_c")
	awaitSlots(1, "")
	p.awaitLog("no WAL store uses the replication slot second_c on node 0")
	if out := p.mustPSQL("pgpool", "CHECK"); !strings.Contains(out, "second_c") {
		t.Errorf("CHECK does not name the slot:\n%s", out)
	}
}

// TestWALStoreLosesFiles checks that the WAL store recovers from the loss of its directory, and later
// from the loss of state_dir.
func TestWALStoreLosesFiles(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	p, dir := startWithStore(t, 1, "")
	p.awaitFailoverPossible()
	p.must(os.RemoveAll(dir))
	release := p.freezeWALReceiver(1)
	p.mustPSQL("bench", "INSERT INTO orders VALUES (1)")
	p.cluster.Kill(0)
	release()
	p.awaitAnswer("SELECT node_id FROM pool_nodes WHERE role = 'primary' AND status = 'up'", "1")
	var rows int
	p.must(p.queryNode(1, "SELECT count(*) FROM orders", &rows))
	if rows != 1 {
		t.Fatal("the acknowledged row is lost")
	}
	p.mustPSQL("bench", "INSERT INTO orders VALUES (2)")
	p.signal(syscall.SIGTERM)
	p.awaitExit()
	p.must(os.RemoveAll(p.state))
	p.launch()
	p.awaitWALStore(1)
	p.mustPSQL("bench", "INSERT INTO orders VALUES (3)")
}

// TestTimeoutDuringSynchronousCommit checks that a commit is not reported as successful when
// query_timeout ends its wait for synchronous replication.
func TestTimeoutDuringSynchronousCommit(t *testing.T) {
	t.Parallel()
	p := newProcess(t, 0, "")
	p.change("size: 20", "size: 20, query_timeout: 1s")
	p.cluster.Exec(0, "CREATE TABLE orders (n int)")
	p.cluster.Exec(0, "ALTER SYSTEM SET synchronous_standby_names = absent")
	p.cluster.Reload(0)
	p.launch()
	for protocol, args := range map[string][]any{"INSERT INTO orders VALUES (1)": nil, "INSERT INTO orders VALUES ($1)": {2}} {
		var err error
		pgtest.Await(t, 20*time.Second, "a commit to wait", func() bool {
			_, err = p.mustConnect("bench").Exec(t.Context(), protocol, args...)
			return err != nil
		})
		if pgErr, ok := errors.AsType[*pgconn.PgError](err); !ok || pgErr.Code != "08007" {
			t.Errorf("%s: %v, want SQLSTATE 08007", protocol, err)
		}
	}
}
