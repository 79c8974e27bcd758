package walreceiver_test

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/recovery/walreceiver"
)

// archive runs an Archiver against a test cluster.
type archive struct {
	t       *testing.T
	cluster *pgtest.TestCluster
	dir     string
	primary atomic.Int64 // primary is the node to receive from.
	stop    func()       // stop ends Run and asserts that it succeeded.

	directory *walreceiver.Directory
}

func startArchive(t *testing.T, c *pgtest.TestCluster, dir string, cfg walreceiver.Config) *archive {
	t.Helper()
	a := &archive{t: t, cluster: c, dir: dir}
	d, err := walreceiver.OpenDirectory(dir)
	if err != nil {
		t.Fatal(err)
	}
	a.directory = d
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	log := hclog.New(&hclog.LoggerOptions{Output: t.Output()})
	go func() {
		r := walreceiver.NewArchiver(cfg, d, walreceiver.Network{}, a.find, rand.Float64, log)
		done <- errors.Join(r.Run(ctx), d.Close())
	}()
	stopped := false
	a.stop = func() {
		if stopped {
			return
		}
		stopped = true
		if cfg.End == 0 {
			cancel()
		}
		select {
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(20 * time.Second):
			t.Error("the archiver does not end")
		}
		cancel()
	}
	t.Cleanup(a.stop)
	return a
}

func (a *archive) find(context.Context) (walreceiver.Upstream, error) {
	n := a.cluster.Node(cluster.NodeID(a.primary.Load()))
	info := n.Conninfo(a.cluster.Credentials()).With("sslmode", "disable").With("application_name", "witness")
	return walreceiver.Upstream{Name: n.Name, Conninfo: info.String()}, nil
}

// fill writes three WAL segments and the beginning of a fourth.
func fill(c *pgtest.TestCluster, node cluster.NodeID, table string) {
	for range 3 {
		c.Exec(node, "CREATE TABLE "+table+" AS SELECT g, md5(g::text) FROM generate_series(1, 20000) g")
		c.Exec(node, "SELECT pg_switch_wal()")
		table += "_"
	}
	c.Exec(node, "CREATE TABLE "+table+" AS SELECT 42 AS n")
}

func TestSegmentsAreThoseOfPgReceivewal(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 15, "a pg_receivewal that starts at its slot's LSN")
	c := pgtest.Cluster(t, 0)
	for _, slot := range []string{"ours", "theirs"} {
		c.Exec(0, "SELECT pg_create_physical_replication_slot($1, true)", slot)
	}
	fill(c, 0, "t")
	end := c.Position(0)
	c.Exec(0, "CREATE TABLE beyond ()") // pg_receivewal stops only after it has passed the end position.
	ours, theirs := t.TempDir(), t.TempDir()
	a := startArchive(t, c, ours, walreceiver.Config{Slot: "ours", End: end})
	pgReceivewal(t, c, theirs, end)
	a.stop()
	names := list(t, theirs)
	if len(names) < 4 {
		t.Fatalf("pg_receivewal wrote %q", names)
	}
	if got := list(t, ours); strings.Join(got, " ") != strings.Join(names, " ") {
		t.Fatalf("files %q, want %q", got, names)
	}
	for _, name := range names {
		b1, b2 := read(t, ours, name), read(t, theirs, name)
		if strings.HasSuffix(name, ".partial") { // Each stops at the first message past the end position.
			if len(b1) != len(b2) {
				t.Errorf("%s has %d bytes, want %d", name, len(b1), len(b2))
			}
			used := int(uint64(end) % uint64(len(b1)))
			b1, b2 = b1[:used], b2[:used]
		}
		if !bytes.Equal(b1, b2) {
			t.Errorf("%s differs", name)
		}
	}
	info, err := os.Stat(filepath.Join(ours, names[0]))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
}

func pgReceivewal(t *testing.T, c *pgtest.TestCluster, dir string, end cluster.LSN) {
	t.Helper()
	n := c.Node(0)
	info := n.Conninfo(c.Credentials()).String()
	cmd := exec.CommandContext(t.Context(), filepath.Join(c.BinDir(), "pg_receivewal"),
		"-D", dir, "-S", "theirs", "-d", info, "--endpos", end.String(), "--no-loop")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("pg_receivewal: %v: %s", err, out)
	}
}

func list(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func read(t *testing.T, dir, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// queryText returns the single value of a query on a node.
func queryText(t *testing.T, c *pgtest.TestCluster, node cluster.NodeID, query string) string {
	t.Helper()
	conn, err := c.Connect(t.Context(), node, "bench")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	var got string
	if err := conn.QueryRow(t.Context(), query).Scan(&got); err != nil {
		t.Fatalf("node %d: %s: %v", node, query, err)
	}
	return got
}

// TestSynchronousThroughAFailover checks that an Archiver that is the only synchronous standby has
// every acknowledged commit. It follows a failover, and a standby can restore all data from its
// directory alone.
func TestSynchronousThroughAFailover(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 2)
	dir := filepath.Join(c.Dir(), "archive")
	a := startArchive(t, c, dir, walreceiver.Config{Slot: "witness", FlushMode: walreceiver.FlushEverything})
	synchronous := func(node cluster.NodeID) {
		c.Exec(node, "ALTER SYSTEM SET synchronous_standby_names = 'witness'")
		c.Reload(node)
		pgtest.Await(t, 20*time.Second, "the archive to be a synchronous standby", func() bool {
			return queryText(t, c, node, "SELECT count(*)::text FROM pg_stat_replication WHERE application_name = 'witness' AND sync_state = 'sync' AND state = 'streaming'") == "1"
		})
	}
	synchronous(0)
	c.Exec(0, "CREATE TABLE before AS SELECT 42 AS n")
	c.AwaitCaughtUp(0, 2)
	c.Stop(2) // Node 2 must not receive WAL that node 1 lacks.
	c.AwaitCaughtUp(0, 1)
	c.Kill(0)
	c.Exec(1, "SELECT pg_promote()")
	a.primary.Store(1)
	synchronous(1)
	fill(c, 1, "after")
	goal := c.Position(1) // WAL that the server writes later by itself need not be in the archive.
	pgtest.Await(t, 20*time.Second, "the archive to flush up to the goal", func() bool {
		return queryText(t, c, 1, "SELECT (flush_lsn >= '"+goal.String()+"')::text FROM pg_stat_replication WHERE application_name = 'witness'") == "true"
	})
	a.stop()
	history := read(t, dir, c.Shape.Timeline(1).HistoryFile())
	if there := read(t, filepath.Join(c.Node(1).DataDirectory, "pg_wal"), c.Shape.Timeline(1).HistoryFile()); !bytes.Equal(history, there) {
		t.Errorf("history %q, the server has %q", history, there)
	}
	restoreFrom(t, c, dir, goal)
	if got := queryText(t, c, 2, "SELECT before.n::text || (SELECT count(*) FROM after) FROM before, after___"); got != "4220000" {
		t.Errorf("the standby has %s", got)
	}
}

// restoreFrom starts node 2 without a primary and waits until it has replayed the archive up to goal,
// which includes the partial last segment.
func restoreFrom(t *testing.T, c *pgtest.TestCluster, dir string, goal cluster.LSN) {
	t.Helper()
	out, err := exec.Command("chmod", "-R", "a+rX", dir).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	restore := "cp " + dir + "/%f %p 2>/dev/null || cp " + dir + "/%f.partial %p"
	err = c.Instance(2).Configure(map[string]string{"primary_conninfo": "", "primary_slot_name": "", "restore_command": restore})
	if err != nil {
		t.Fatal(err)
	}
	c.Start(2)
	pgtest.Await(t, 20*time.Second, "the standby to restore the archive", func() bool { return c.Position(2) >= goal })
}

// TestLeavesAnOldPrimaryThatStillRuns checks that the Archiver switches to the new primary although the
// old one still streams, and does not continue from WAL that only the old primary has.
func TestLeavesAnOldPrimaryThatStillRuns(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 1)
	dir := t.TempDir()
	a := startArchive(t, c, dir, walreceiver.Config{StatusInterval: 100 * time.Millisecond})
	fill(c, 0, "t")
	c.AwaitCaughtUp(0, 1)
	c.Exec(1, "SELECT pg_promote()")
	fill(c, 0, "lost") // These are complete segments beyond the switch point.
	lost := queryText(t, c, 0, "SELECT pg_walfile_name(pg_current_wal_lsn())")
	there := func(name string) func() bool {
		return func() bool { _, err := os.Stat(filepath.Join(dir, name)); return err == nil }
	}
	pgtest.Await(t, 10*time.Second, "the old primary's WAL", there(lost+".partial"))
	a.primary.Store(1)
	c.Exec(1, "CREATE TABLE kept AS SELECT 1")
	segment := queryText(t, c, 1, "SELECT pg_walfile_name(pg_switch_wal())")
	pgtest.Await(t, 10*time.Second, "the new primary's segment", there(segment))
	a.stop()
	if want := read(t, filepath.Join(c.Node(1).DataDirectory, "pg_wal"), segment); !bytes.Equal(read(t, dir, segment), want) {
		t.Errorf("%s differs from the server's", segment)
	}
}
