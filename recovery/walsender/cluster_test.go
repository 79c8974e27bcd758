package walsender_test

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/listener"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/recovery/walreceiver"
	"github.com/pgherd/pgherd/recovery/walsender"
)

// walStore receives a cluster's WAL and serves it.
type walStore struct {
	t       *testing.T
	cluster *pgtest.TestCluster
	dir     string
	primary atomic.Int64 // primary is the node to receive from.
	port    int
	sender  *walsender.Sender

	stopReceiver func() // stopReceiver stops receiving WAL.
	stop         func() // stop stops the receiver, and then the sender once its clients have all WAL.
}

func startWALStore(t *testing.T, c *pgtest.TestCluster, dir string, port int, cfg walsender.Config) *walStore {
	t.Helper()
	k := &walStore{t: t, cluster: c, dir: dir}
	d, err := walreceiver.OpenDirectory(dir)
	if err == nil {
		err = d.Scan()
	}
	if err != nil {
		t.Fatal(err)
	}
	log := hclog.New(&hclog.LoggerOptions{Output: t.Output()})
	own := config.NewSecret("secret")
	access := walsender.Access{Auth: auth.New(auth.Policy{Auth: config.AuthScramSHA256}, users.New(nil, 1), log), LoginTimeout: config.Defaults().Pool.ClientLoginTimeout,
		Monitor: "monitor", MonitorPassword: func() config.Secret { return own }}
	k.sender, err = walsender.New(cfg, d, access, log)
	if err != nil {
		t.Fatal(err)
	}
	socket, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		t.Fatal(err)
	}
	l := listener.New(socket, listener.Limit(), log)
	k.port = l.Addr().(*net.TCPAddr).Port
	ctx, cancel := context.WithCancel(context.Background())
	received, served := make(chan error, 1), make(chan error, 1)
	archiver := walreceiver.NewArchiver(walreceiver.Config{FlushMode: walreceiver.FlushEverything, StatusInterval: 200 * time.Millisecond}, d, walreceiver.Network{}, k.find, rand.Float64, log)
	go func() { received <- archiver.Run(ctx) }()
	go func() { k.sender.Serve(l); close(served) }()
	k.stopReceiver = once(func() {
		cancel()
		if err := <-received; err != nil {
			t.Error(err)
		}
	})
	k.stop = once(func() {
		k.stopReceiver()
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		k.sender.Stop(ctx)
		if ctx.Err() != nil {
			t.Errorf("the sender does not end: %+v", k.sender.Report())
		}
		if err := errors.Join(l.Close(), <-served, d.Close()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(k.stop)
	return k
}

func once(f func()) func() {
	done := false
	return func() {
		if !done {
			done = true
			f()
		}
	}
}

func (k *walStore) find(context.Context) (walreceiver.Upstream, error) {
	n := k.cluster.Node(cluster.NodeID(k.primary.Load()))
	info := n.Conninfo(k.cluster.Credentials()).With("sslmode", "disable").With("application_name", "wal_store")
	return walreceiver.Upstream{Name: n.Name, Conninfo: info.String()}, nil
}

func (k *walStore) conninfo(name string) string {
	return "host=127.0.0.1 port=" + strconv.Itoa(k.port) + " user=monitor password=secret sslmode=disable application_name=" + name
}

// repoint makes a standby stream from the WAL store.
func (k *walStore) repoint(id cluster.NodeID) {
	k.t.Helper()
	k.cluster.Stop(id)
	if err := k.cluster.Instance(id).ConfigureStandby(k.conninfo("fed"+strconv.Itoa(int(id))), ""); err != nil {
		k.t.Fatal(err)
	}
	k.cluster.Start(id)
}

// awaitFirstWAL waits until the store has WAL. It begins with the primary's current segment.
func (k *walStore) awaitFirstWAL() {
	k.t.Helper()
	pgtest.Await(k.t, 10*time.Second, "the first WAL", func() bool { return k.exec("IDENTIFY_SYSTEM") == nil })
}

func (k *walStore) awaitCaughtUp(primary, standby cluster.NodeID) {
	k.t.Helper()
	end := k.cluster.Position(primary)
	pgtest.Await(k.t, 20*time.Second, "node "+strconv.Itoa(int(standby))+" to catch up", func() bool { return k.cluster.Position(standby) >= end })
}

// fill writes several segments of WAL.
func fill(c *pgtest.TestCluster, node cluster.NodeID, table string) {
	c.Exec(node, "CREATE TABLE "+table+" AS SELECT g, md5(g::text) AS m FROM generate_series(1, 150000) g")
	c.Exec(node, "UPDATE "+table+" SET m = md5(m) WHERE g % 3 = 0")
}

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

func sum(table string) string {
	return "SELECT md5(string_agg(t::text, ',' ORDER BY g)) FROM " + table + " t"
}

// pgReceivewal runs PostgreSQL's pg_receivewal against the WAL store, up to end.
func (k *walStore) pgReceivewal(dir, slot string, end cluster.LSN) {
	k.t.Helper()
	program := filepath.Join(k.cluster.BinDir(), "pg_receivewal")
	args := []string{"-D", dir, "-d", k.conninfo("pg_receivewal"), "-S", slot}
	for _, more := range [][]string{{"--create-slot"}, {"--endpos", end.String(), "--no-loop", "--synchronous"}} {
		if out, err := exec.CommandContext(k.t.Context(), program, append(args, more...)...).CombinedOutput(); err != nil {
			k.t.Fatalf("pg_receivewal %v: %v: %s", more, err, out)
		}
	}
}

// assertSameFiles asserts that the store has identical copies of the complete segments and history
// files in other, and that there are enough of them.
func (k *walStore) assertSameFiles(other string, least int) {
	k.t.Helper()
	same := 0
	entries, err := os.ReadDir(other)
	if err != nil {
		k.t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".partial") {
			continue
		}
		ours, err1 := os.ReadFile(filepath.Join(k.dir, e.Name()))
		theirs, err2 := os.ReadFile(filepath.Join(other, e.Name()))
		if errors.Join(err1, err2) != nil || !bytes.Equal(ours, theirs) {
			k.t.Errorf("%s differs: %v %v", e.Name(), err1, err2)
		}
		same++
	}
	if same < least {
		k.t.Errorf("only %d files in %s", same, other)
	}
}

// TestStandbysFollowTheWALStore checks that standbys and pg_receivewal stream from the WAL store as
// from PostgreSQL: across the timeline switch of a failover, and up to the last primary's shutdown
// checkpoint.
func TestStandbysFollowTheWALStore(t *testing.T) {
	t.Parallel()
	// Autovacuum could write WAL that reaches node 2 but not node 1 before the failover.
	c := pgtest.Cluster(t, 2, pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("autovacuum", "off"))
	k := startWALStore(t, c, filepath.Join(c.Dir(), "wal"), 0, walsender.Config{})
	k.awaitFirstWAL()
	fill(c, 0, "early")
	k.repoint(2)
	k.awaitCaughtUp(0, 2)
	c.AwaitCaughtUp(0, 1)
	c.Kill(0)
	c.Exec(1, "SELECT pg_promote()")
	k.primary.Store(1)
	fill(c, 1, "late")
	k.awaitCaughtUp(1, 2)
	for _, table := range []string{"early", "late"} {
		if want, got := queryText(t, c, 1, sum(table)), queryText(t, c, 2, sum(table)); got != want {
			t.Errorf("%s: %s, want %s", table, got, want)
		}
	}
	dir := t.TempDir()
	end := c.Position(1)
	c.Exec(1, "CREATE TABLE beyond ()") // pg_receivewal stops only after it has passed the end position.
	k.pgReceivewal(dir, "receivewal", end)
	k.assertSameFiles(dir, 1)

	pgtest.Await(t, 10*time.Second, "the standby to be streaming", func() bool {
		all := k.sender.Report()
		return len(all) == 1 && all[0].State == "streaming" && all[0].Flushed == all[0].Sent && all[0].ApplicationName == "fed2"
	})
	c.Stop(1)
	k.stop()
	shutdown, err := c.Instance(1).ShutdownLSN(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got, err := cluster.ParseLSN(queryText(t, c, 2, "SELECT pg_last_wal_receive_lsn()::text"))
	if err != nil || got != shutdown {
		t.Errorf("the standby has WAL up to %s, the last primary's shutdown is at %s", got, shutdown)
	}
}

// TestSlotsRetainWAL checks that a slot retains WAL for a disconnected standby up to a limit, and that
// older WAL is removed. The stored WAL is served up to its last complete record, even after a restart
// without a primary.
func TestSlotsRetainWAL(t *testing.T) {
	t.Parallel()
	// With autovacuum, the stored WAL could end within a record when the primary is killed.
	c := pgtest.Cluster(t, 0, pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("autovacuum", "off"))
	dir := filepath.Join(c.Dir(), "wal")
	const mb = 1 << 20
	k := startWALStore(t, c, dir, 0, walsender.Config{Keep: 16 * mb, KeepForSlots: 32 * mb})
	k.awaitFirstWAL()
	for _, asked := range [][2]string{
		{`CREATE_REPLICATION_SLOT "away" PHYSICAL (RESERVE_WAL)`, ""},
		{`CREATE_REPLICATION_SLOT away PHYSICAL`, "42710"},
		{`CREATE_REPLICATION_SLOT "a b" PHYSICAL`, "42602"},
		{`CREATE_REPLICATION_SLOT decoded LOGICAL pgoutput`, "0A000"},
		{"START_REPLICATION SLOT missing PHYSICAL 0/2000000", "42704"},
		{`TIMELINE_HISTORY 7`, "58P01"},
		{`SHOW work_mem`, "42704"},
		{`BASE_BACKUP`, "0A000"},
		{`SELECT 1`, "0A000"},
		{`START_REPLICATION PHYSICAL`, "42601"},
	} {
		command, want := asked[0], asked[1]
		if got := k.exec(command); want == "" && got != nil || want != "" && (got == nil || !strings.Contains(got.Error(), want)) {
			t.Errorf("%s: %v, want %q", command, got, want)
		}
	}
	segments := func() int {
		files, err := filepath.Glob(filepath.Join(dir, "0000*"))
		if err != nil {
			t.Fatal(err)
		}
		return len(files)
	}
	write := func(n int) {
		for range n {
			c.Exec(0, "SELECT pg_logical_emit_message(true, 'fill', '')")
			c.Exec(0, "SELECT pg_switch_wal()")
		}
		c.Exec(0, "SELECT pg_logical_emit_message(true, 'next', '')")
	}
	write(3)
	pgtest.Await(t, 10*time.Second, "the segments that the slot holds", func() bool { return segments() == 4 })
	if _, from, err := k.conn().EnsureSlot(t.Context(), "away"); err != nil || from != 0x2000000 {
		t.Errorf("the slot retains WAL from %s, %v", from, err)
	}
	write(2)
	conn := k.conn()
	pgtest.Await(t, 10*time.Second, "the slot to lose its WAL", func() bool {
		_, from, err := conn.EnsureSlot(t.Context(), "away")
		return err == nil && from == 0
	})
	pgtest.Await(t, 10*time.Second, "WAL to be removed", func() bool { return segments() <= 4 })
	if err := k.exec("START_REPLICATION SLOT away PHYSICAL 0/2000000"); err == nil || !strings.Contains(err.Error(), "55000") {
		t.Errorf("a slot whose WAL was removed: %v", err)
	}
	c.Exec(0, "CREATE TABLE last ()")
	end := c.Position(0)
	pgtest.Await(t, 10*time.Second, "the end", func() bool { return k.position() >= end })
	c.Kill(0)
	k.stopReceiver()
	end = k.position() // The background writer may have added a record.
	k.stop()
	again := startWALStore(t, c, dir, k.port, walsender.Config{})
	if got := again.position(); got != end {
		t.Errorf("after a restart there is WAL up to %s, want %s", got, end)
	}
	if err := again.exec("DROP_REPLICATION_SLOT away"); err != nil {
		t.Error(err)
	}
}

// exec runs a replication command on a new connection.
func (k *walStore) exec(command string) error {
	conn, err := pgconn.Connect(k.t.Context(), k.conninfo("test")+" replication=true")
	if err != nil {
		return err
	}
	defer conn.Close(k.t.Context())
	_, err = conn.Exec(k.t.Context(), command).ReadAll()
	return err
}

// conn opens a connection with pgherd's own replication client.
func (k *walStore) conn() *walreceiver.Conn {
	k.t.Helper()
	conn := walreceiver.NewConn(walreceiver.Network{})
	if err := conn.Open(k.t.Context(), k.conninfo("test")); err != nil {
		k.t.Fatal(err)
	}
	k.t.Cleanup(func() { _ = conn.Disconnect() })
	return conn
}

func (k *walStore) position() cluster.LSN {
	k.t.Helper()
	conn := k.conn()
	defer func() { _ = conn.Disconnect() }() // The sender limits the number of its clients.
	id, err := conn.Identify(k.t.Context())
	if err != nil {
		k.t.Fatal(err)
	}
	return id.Position
}

func TestLogins(t *testing.T) {
	t.Parallel()
	c := pgtest.Cluster(t, 0, pgtest.WithShape(pgtest.Managed()))
	k := startWALStore(t, c, filepath.Join(c.Dir(), "wal"), 0, walsender.Config{})
	k.awaitFirstWAL()
	good := k.conninfo("test")
	for info, want := range map[string]string{
		good: "0A000", // This is not a replication connection.
		strings.Replace(good, "secret", "guessed", 1) + " replication=true":    "28P01",
		strings.Replace(good, "=monitor", "=unknown", 1) + " replication=true": "28P01",
		good + " replication=database":                                         "",
	} {
		conn, err := pgconn.Connect(t.Context(), info)
		if err == nil {
			conn.Close(t.Context())
		}
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", info, err, want)
		}
	}
}
