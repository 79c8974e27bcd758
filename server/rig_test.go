package server

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/auth"
	"github.com/pgherd/pgherd/internal/auth/users"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/server/cache"
	"github.com/pgherd/pgherd/server/internal/loops"
	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// rig is a Server in front of a real cluster. It has no failover engine. Instead, the test publishes
// the topology, and a goroutine polls the nodes' WAL positions.
type rig struct {
	*testing.T
	cluster  *pgtest.TestCluster
	topology *cluster.Topology
	pools    *pool.Pools
	server   *Server
	addr     string
	socket   string // socket is the path of the Unix-domain socket, for port 9999.
	log      *logBuffer

	roundTrip atomic.Int64 // roundTrip is the RoundTrip of the samples.
	detour    atomic.Int64 // detour is added to it for each node after the first.
	polling   sync.Mutex   // polling is held during each round of polls.
}

// fakeConsole is a console that returns fixed answers.
type fakeConsole struct{}

func (fakeConsole) Serve(context.Context, ConsoleClient) error { return nil }

func (fakeConsole) CheckUserName(string) *wire.Error { return nil }

// Describe fails for SQL that contains "nothing", which TestConsoleQueries relies on.
func (fakeConsole) Describe(user, sql string) ([]byte, error) {
	if strings.Contains(sql, "nothing") {
		return nil, wire.Errorf("42601", "there is no such view")
	}
	return wire.AppendFrame(nil, wire.RowDescription, textColumn("QUERY PLAN")), nil
}

func (fakeConsole) Answer(_ context.Context, user, sql string) ([]byte, error) {
	if strings.Contains(sql, "panic") {
		panic(pgtest.ExpectedPanic)
	}
	if strings.Contains(sql, "broken") {
		return nil, errors.New("it is broken")
	}
	return wire.AppendCommandComplete(appendTextRow(nil, user), "SELECT 1"), nil
}

// suspectRecorder records the nodes that the pools report as suspect.
type suspectRecorder struct{ nodes chan cluster.NodeID }

func (suspectRecorder) Started(cluster.NodeID) cluster.ServerStart { return 0 }

func (s suspectRecorder) Suspect(node cluster.NodeID, _ error) {
	select {
	case s.nodes <- node:
	default:
	}
}

// newRig starts a cluster and a server in front of it. newRigConfig has the defaults.
func newRig(t *testing.T, options ...rigOption) *rig {
	t.Helper()
	c := newRigConfig(options)
	return startRig(t, pgtest.Cluster(t, c.standbys, c.clusterOptions...), c)
}

// newRigOn returns a rig in front of an existing cluster.
func newRigOn(t *testing.T, testCluster *pgtest.TestCluster, options ...rigOption) *rig {
	t.Helper()
	return startRig(t, testCluster, newRigConfig(options))
}

func startRig(t *testing.T, testCluster *pgtest.TestCluster, sc rigConfig) *rig {
	t.Helper()
	r, pc := &rig{T: t, cluster: testCluster}, sc.pools
	pc.Nodes, pc.Loops = r.cluster.Nodes(), sc.loops
	if sc.changeNodes != nil {
		sc.changeNodes(pc.Nodes)
	}
	if verify, err := strconv.ParseFloat(os.Getenv("PGHERD_TEST_CACHE"), 64); err == nil {
		sc.ResultCache = cache.Config{Size: 64 << 20, Verify: verify, ByTable: true, AdmitAll: true, Monitor: r.cluster.Credentials}
		t.Cleanup(r.wantNoCacheDifference)
	}
	if pc.Limits == nil {
		pc.Limits = func(pool.Key) pool.Limits { return pool.Limits{Size: pc.Size, Adaptive: true} }
	}
	log := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Error, Output: testWriter{t}})
	r.log = &logBuffer{}
	t.Cleanup(r.checkLog)
	log.RegisterSink(hclog.NewSinkAdapter(&hclog.LoggerOptions{Level: hclog.Info, Output: r.log}))
	group, err := reactor.NewGroup(sc.loops, reactor.Auto, Panicked(log))
	if err != nil {
		t.Fatal(err)
	}
	group.OnFailure = func(err error) { t.Errorf("a loop has failed: %v", err) }
	directory := users.New(map[string]config.Secret{"bench": config.NewSecret("bench"), "plain": config.NewSecret("bench"), "hasty": config.NewSecret("bench")}, 1)
	r.topology = cluster.NewTopology(r.cluster.Nodes(), time.Now())
	r.pools = pool.New(pc, directory, suspectRecorder{make(chan cluster.NodeID, 100)}, log)
	r.server = New(sc.Config, group, Deps{Auth: auth.New(sc.Policy, directory, log), Topology: r.topology, Pools: r.pools, Console: fakeConsole{}, Log: log})
	r.server.SetPromises(sc.promises)
	for _, address := range []string{"127.0.0.1:0", "[::1]:0", socketDir(t) + ":9999"} {
		if err := r.server.Listen(address); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.server.ListenProxied("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	r.addr, r.socket = r.server.Addresses()[0], r.server.Addresses()[2]
	r.publish(0)
	r.serve(len(testCluster.Nodes()) > 1 || sc.ResultCache.Size > 0)
	r.awaitPositions()
	return r
}

func (r *rig) wantNoCacheDifference() {
	if r.server == nil {
		return
	}
	got, _ := r.server.CacheReport()
	r.Logf("cache: %d hits, %d verified, %d misses", got.Hits, got.Verified, got.Misses)
	if got.Differences > 0 {
		r.Errorf("%d cached answers differed from those of the nodes", got.Differences)
	}
}

// awaitPositions waits for the first poll of each standby. Until then, the primary serves all queries.
func (r *rig) awaitPositions() {
	r.Helper()
	pgtest.Await(r, 20*time.Second, "the positions of the standbys", func() bool {
		epoch := r.topology.Current().Epoch
		return !slices.ContainsFunc(r.cluster.Nodes()[1:], func(n cluster.Node) bool {
			return r.topology.Position(n.ID).Load().Epoch != epoch
		})
	})
}

// serve runs the server until the test ends. If poll is set, it returns when the poller has
// connected, so that the test can stop a node or end at once.
func (r *rig) serve(poll bool) {
	done := make(chan error, 1)
	go func() { done <- r.server.Run() }()
	ctx, stop := context.WithCancel(context.Background())
	var poller sync.WaitGroup
	r.Cleanup(func() {
		limit, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		r.server.Shutdown(limit)
		if err := <-done; err != nil {
			r.Error(err)
		}
		r.pools.Close()
		stop()
		poller.Wait()
	})
	pgtest.OnFailure(r, r.describeSessions)
	if poll {
		conns := r.connectPoller()
		poller.Go(func() { r.poll(ctx, conns) })
	}
}

// publish starts a new epoch in which the given node is the primary. With NoNode there is no primary.
func (r *rig) publish(primary cluster.NodeID) {
	r.changeTopology(func(s *cluster.Snapshot) {
		s.Epoch++
		s.Primary = primary
		for i := range s.Nodes {
			s.Nodes[i].Status, s.Nodes[i].Role = cluster.Up, cluster.Standby
			if s.Nodes[i].ID == primary {
				s.Nodes[i].Role = cluster.Primary
			}
		}
	})
}

// changeTopology publishes a changed copy of the current topology.
func (r *rig) changeTopology(change func(*cluster.Snapshot)) {
	s := r.topology.Current().Clone()
	change(s)
	r.topology.Publish(s)
}

// syncLoops returns once every event loop can see the test's earlier writes. Production code makes
// these changes before the loops start, so they have no synchronization of their own.
func (r *rig) syncLoops() {
	r.Helper()
	for _, w := range r.server.workers {
		if err := loops.Call(r.Context(), w.loop, func() {}); err != nil {
			r.Fatal(err)
		}
	}
}

// pollInterval is short enough for a read that waits for its own write, and long enough not to overload
// the CPU under the race detector.
const pollInterval = 5 * time.Millisecond

// pollQuery is sql.Position without its comment, which would match the patterns that tests look for in
// pg_stat_activity. It also returns the WAL receiver.
var pollQuery = strings.TrimSpace(sql.Position[strings.Index(sql.Position, "SELECT"):]) + ", coalesce((pg_stat_get_wal_receiver()).pid, 0)"

// connectPoller opens a connection to each node, which poll closes.
func (r *rig) connectPoller() (conns []*pgx.Conn) {
	for _, n := range r.cluster.Nodes() {
		c, err := r.cluster.Connect(r.Context(), n.ID, "postgres")
		if err != nil {
			r.Fatal(err)
		}
		conns = append(conns, c)
	}
	return conns
}

// poll records the nodes' WAL positions, as the failover engine's monitors do.
func (r *rig) poll(ctx context.Context, conns []*pgx.Conn) {
	sizes := make([]cluster.WALSizes, len(conns))
	for i, c := range conns {
		defer c.Close(context.Background())
		_ = c.QueryRow(ctx, sql.WALSizes).Scan(&sizes[i].Block, &sizes[i].Segment) // The test may have stopped the node.
	}
	for ctx.Err() == nil {
		r.polling.Lock()
		for i, c := range conns {
			began, epoch := time.Now(), r.topology.Current().Epoch
			var text string
			var receiver int
			if c.QueryRow(ctx, pollQuery).Scan(&text, &receiver) != nil {
				continue
			}
			lsn, err := cluster.ParseLSN(text)
			if err != nil {
				r.Error(err)
			}
			detour := int64(min(i, 1)) * r.detour.Load()
			r.topology.RecordSample(cluster.NodeID(i), cluster.Sample{Began: began, Epoch: epoch, LSN: lsn, RoundTrip: time.Duration(r.roundTrip.Load() + detour), Distant: detour > 0,
				Receiver: receiver, WAL: sizes[i]})
			// Replication is asynchronous here.
			r.topology.SetVisibility(cluster.NodeID(i), cluster.Visibility{Epoch: epoch, Until: began})
		}
		r.polling.Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(pollInterval):
		}
	}
}

// dsn returns a connection string for the server, with the options appended.
func (r *rig) dsn(options ...string) string {
	host, port, _ := net.SplitHostPort(r.addr)
	return "host=" + host + " port=" + port + " user=bench password=bench dbname=bench sslmode=disable " + strings.Join(options, " ")
}

// connect opens a client connection that is closed when the test ends.
func (r *rig) connect(options ...string) *pgx.Conn {
	r.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	c, err := pgx.Connect(ctx, r.dsn(options...))
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() {
		pgtest.ExplainFailure(r)
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_ = c.Close(ctx)
	})
	return c
}

type testWriter struct{ t *testing.T }

func (w testWriter) Write(b []byte) (int, error) {
	w.t.Log(strings.TrimSpace(string(b)))
	return len(b), nil
}

// logBuffer collects log output.
type logBuffer struct {
	mu   sync.Mutex // guards text
	text strings.Builder
}

func (t *logBuffer) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(b)
}

func (t *logBuffer) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}

// mustExec runs sql, and ends the test if that fails.
func mustExec(t *testing.T, c *pgx.Conn, sql string, args ...any) {
	t.Helper()
	if _, err := c.Exec(context.Background(), sql, args...); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

// query returns the single value that sql yields, and ends the test if there is none.
func query[T any](t *testing.T, c *pgx.Conn, sql string, args ...any) T {
	t.Helper()
	var v T
	if err := c.QueryRow(context.Background(), sql, args...).Scan(&v); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return v
}

// code returns the SQLSTATE of an error, or "" if it has none.
func code(err error) string {
	var e *pgconn.PgError
	if errors.As(err, &e) {
		return e.Code
	}
	return ""
}

// execOrError runs sql and marks the test as failed on an error. Unlike mustExec, it may be called from
// any goroutine.
func execOrError(t *testing.T, c *pgx.Conn, sql string) {
	if _, err := c.Exec(context.Background(), sql); err != nil {
		t.Errorf("%s: %v", sql, err)
	}
}

// await waits until cond holds, and ends the test after testTimeout. The message quotes the source text of the call.
func await(t *testing.T, cond func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); !cond(); {
		if time.Now().After(deadline) {
			defer pgtest.ExplainFailure(t)
			t.Fatalf("after %v still waiting at: %s", testTimeout, callerSource())
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func wantContains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in\n%s", part, text)
		}
	}
}

// socketDir returns a directory for sockets that every user can access. Its path is short, because
// socket paths have a length limit.
func socketDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "pgherd-socket-")
	if err == nil {
		err = os.Chmod(dir, 0o777)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func idOf(sql string) string { return sqlparse.New(1).Parse([]byte(sql)).ID() }
