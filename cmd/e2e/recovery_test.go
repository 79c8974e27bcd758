package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestRecoveryUnderPgbench checks that nodes recover from several kinds of damage without a failed
// transaction in 32 pgbench clients.
func TestRecoveryUnderPgbench(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := startRig(t, 2, "", pgtest.WithSetting("wal_log_hints", "on"))
	r.awaitStreaming()
	b := r.startPgbench(32)
	for _, c := range []struct {
		name    string
		breakIt func()
		recover []string // recover has the console commands to run concurrently.
		want    string
	}{
		{"emptied directory", func() { r.killAndEmpty(1) }, []string{"RECOVER NODE 1"}, "will be rebuilt"},
		{"deleted relation", func() { r.deleteRelation(1) }, []string{"RECOVER NODE 1"}, "table or index files are missing"},
		{"stopped for long", func() { r.stopAndRemoveWAL(1) }, []string{"RECOVER NODE 1"}, "the primary's WAL begins at"},
		{"promoted by hand", func() { r.promoteByHand(2) }, []string{"RECOVER NODE 2"}, "will be rewound"},
		{"two at once", func() { r.killAndEmpty(1); r.killAndEmpty(2) },
			[]string{"RECOVER NODE 1", "RECOVER NODE 2"}, "will be rebuilt"},
	} {
		began, done := time.Now(), b.writeCount()
		c.breakIt()
		r.recoverAll(c.recover, c.want)
		r.assertHealthy(b)
		now := b.writeCount()
		t.Logf("%s: %v, %d transactions that wrote", c.name, time.Since(began).Round(time.Millisecond), now-done)
		if now-done < 20 {
			t.Error("pgbench is not making progress")
		}
		if t.Failed() {
			t.Fatalf("after: %s", c.name)
		}
	}
	b.end()
}

// recoverAll runs the commands concurrently. Each must print want.
func (r *rig) recoverAll(commands []string, want string) {
	r.Helper()
	var all sync.WaitGroup
	for _, command := range commands {
		all.Go(func() {
			out, err := r.psql("pgpool", command)
			if err != nil || !strings.Contains(out, want) {
				r.Errorf("%s: %v, want %q in\n%s", command, err, want, out)
			}
		})
	}
	all.Wait()
}

// assertHealthy asserts that all nodes are attached, are streaming and have the primary's data. If b is
// not nil, it is paused for the comparison.
func (r *rig) assertHealthy(b *pgbench) {
	r.Helper()
	r.awaitStreaming()
	if b != nil {
		b.pause()
		defer b.resume()
	}
	primary := r.app.Topology().Current().Primary
	for _, n := range r.cluster.Nodes() {
		if n.ID != primary {
			r.cluster.AssertHealthy(primary, n.ID)
		}
	}
}

func (r *rig) must(err error) {
	if err != nil {
		r.Helper()
		r.Fatal(err)
	}
}

// killAndEmpty removes everything in the data directory, and leaves the directory.
func (r *rig) killAndEmpty(id cluster.NodeID) {
	r.Helper()
	r.cluster.Kill(id)
	r.awaitDown(id)
	dir := r.cluster.Node(id).DataDirectory
	entries, err := os.ReadDir(dir)
	r.must(err)
	for _, e := range entries {
		r.must(os.RemoveAll(filepath.Join(dir, e.Name())))
	}
}

// deleteRelation stops the node and removes the file of a table that is written to.
func (r *rig) deleteRelation(id cluster.NodeID) {
	r.Helper()
	var path string
	r.must(r.cluster.Conn(0).QueryRow(r.Context(), "SELECT pg_relation_filepath('pgbench_accounts')").Scan(&path))
	r.cluster.Stop(id)
	r.awaitDown(id)
	r.must(os.Remove(filepath.Join(r.cluster.Node(id).DataDirectory, path)))
}

// stopAndRemoveWAL stops a node and makes the primary remove the WAL that the node needs. It returns
// the LSN at which the node's WAL ends.
func (r *rig) stopAndRemoveWAL(id cluster.NodeID) cluster.LSN {
	r.Helper()
	r.cluster.Stop(id)
	r.awaitDown(id)
	return r.removeNeededWAL(id)
}

// removeNeededWAL makes the primary remove the WAL that a stopped node needs.
func (r *rig) removeNeededWAL(id cluster.NodeID) cluster.LSN {
	r.Helper()
	wal, err := r.cluster.Instance(id).WALEnd(r.Context())
	r.must(err)
	primary := r.app.Topology().Current().Primary
	r.cluster.Exec(primary, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT active")
	r.cluster.RemoveWAL(primary, wal.End)
	return wal.End
}

// promoteByHand makes the node a second primary, with a row of its own.
func (r *rig) promoteByHand(id cluster.NodeID) {
	r.Helper()
	// A session that waits for the promotion could block replay and be canceled.
	r.cluster.Exec(id, "SELECT pg_promote(false)")
	pgtest.Await(r, 60*time.Second, fmt.Sprintf("node %d to be promoted", id), func() bool {
		var recovering bool
		err := r.queryNode(id, "SELECT pg_is_in_recovery()", &recovering)
		return err == nil && !recovering
	})
	r.cluster.Exec(id, "CREATE TABLE by_hand AS SELECT g FROM generate_series(1, 1000) g")
	r.awaitDown(id) // pgherd takes the second primary out of service.
}

func (r *rig) awaitDown(id cluster.NodeID) {
	r.Helper()
	pgtest.Await(r, 20*time.Second, fmt.Sprintf("node %d to be out of service", id), func() bool {
		return r.app.Topology().Current().Nodes[id].Status == cluster.Down
	})
}

// pgbench is a pgbench process that reads and writes through pgherd until end is called.
type pgbench struct {
	*rig
	cmd *exec.Cmd
	out bytes.Buffer
}

func (r *rig) startPgbench(clients int) *pgbench {
	r.Helper()
	r.createPgbenchTables()
	// The rate limit leaves CPU for the recoveries on a small host. Mode "prepared" would hang, because
	// a pgbench thread waits for one client while its other clients hold all server connections to the
	// primary.
	return r.runPgbench("-c", fmt.Sprint(clients), "-j", "2", "-R", "150", "-M", "extended", "-b", "tpcb-like@1", "-b", "select-only@3")
}

func (r *rig) createPgbenchTables() {
	r.Helper()
	if out, err := exec.Command("pgbench", "-i", "-q", "-s", "2", r.dsn("bench", "")).CombinedOutput(); err != nil {
		r.Fatalf("%v\n%s", err, out)
	}
}

// runPgbench starts pgbench with the given options, on tables that exist.
func (r *rig) runPgbench(options ...string) *pgbench {
	r.Helper()
	b := &pgbench{rig: r}
	b.cmd = exec.Command("pgbench", append(options, "-n", "-T", "600", r.dsn("bench", ""))...)
	b.cmd.Stdout, b.cmd.Stderr = &b.out, &b.out
	r.must(b.cmd.Start())
	r.Cleanup(func() {
		if b.cmd.ProcessState == nil {
			_ = b.cmd.Process.Kill()
			_ = b.cmd.Wait()
		}
		if r.Failed() {
			r.Log(b.out.String())
		}
	})
	return b
}

func (b *pgbench) signal(s os.Signal) { b.Helper(); b.must(b.cmd.Process.Signal(s)) }

// pause freezes pgbench and waits for its running statements to finish. Open transactions stay open.
func (b *pgbench) pause() {
	b.Helper()
	b.signal(syscall.SIGSTOP)
	conn := b.cluster.Conn(b.app.Topology().Current().Primary)
	pgtest.Await(b, 10*time.Second, "the statements under way to end", func() bool {
		var n int
		err := conn.QueryRow(b.Context(),
			`SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND backend_type = 'client backend'
			AND wait_event_type IS DISTINCT FROM 'Lock' AND pid <> pg_backend_pid()`).Scan(&n)
		return err == nil && n == 0
	})
}

func (b *pgbench) resume() { b.Helper(); b.signal(syscall.SIGCONT) }

// writeCount returns the number of committed write transactions.
func (b *pgbench) writeCount() (n int) {
	b.Helper()
	b.must(b.cluster.Conn(0).QueryRow(b.Context(), "SELECT count(*) FROM pgbench_history").Scan(&n))
	return n
}

// pgbenchPassed reports whether pgbench's output shows a run without a failure. Before version 15, pgbench counts no
// failed transactions, because every failure aborts its client.
func pgbenchPassed(t testing.TB, out string) bool {
	summary := "number of failed transactions: 0 ("
	if pgtest.Major(t) < 15 {
		summary = "number of transactions actually processed"
	}
	return strings.Contains(out, summary) && !strings.Contains(out, "abort")
}

// end makes pgbench finish its run now, asserts that no transaction failed, and returns the number of transactions.
func (b *pgbench) end() (transactions int) {
	b.Helper()
	b.signal(syscall.SIGALRM)
	err := b.cmd.Wait()
	out := b.out.String()
	if err != nil || !pgbenchPassed(b, out) {
		b.Errorf("pgbench: %v\n%s", err, out)
	}
	for line := range strings.Lines(out) {
		if _, err := fmt.Sscanf(line, "number of transactions actually processed: %d", &transactions); err == nil {
			b.Log(strings.TrimSpace(line))
		}
	}
	return transactions
}
