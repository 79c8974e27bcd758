package failover

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// rig is an engine in front of a real cluster.
type rig struct {
	t            *testing.T
	pg           *pgtest.TestCluster
	topology     *cluster.Topology
	engine       *Engine
	config       decide.Config
	dir          string
	events       *cluster.Events
	crashStore   *crashingStore // crashStore, if not nil, crashes the engine at a chosen record.
	noHostAccess atomic.Bool    // noHostAccess makes all access to the nodes' hosts fail.
	swappedDirs  atomic.Bool    // swappedDirs swaps the data_directory of nodes 0 and 1.
	stop         func()

	beforeStop atomic.Pointer[func()]
}

func (r *rig) instance(id cluster.NodeID) (Instance, error) {
	if r.noHostAccess.Load() {
		return nil, errors.New("no programs")
	}
	if r.swappedDirs.Load() && id < 2 {
		id = 1 - id
	}
	return hookedInstance{r.pg.Instance(id), r}, nil
}

// hookedInstance calls the rig's beforeStop function once, before the next Stop.
type hookedInstance struct {
	Instance
	rig *rig
}

func (h hookedInstance) Stop(ctx context.Context, mode host.StopMode) error {
	if f := h.rig.beforeStop.Swap(nil); f != nil {
		(*f)()
	}
	return h.Instance.Stop(ctx, mode)
}

// defaultProbeTimeout selects the default timeout of the health check, for a test in which a node hangs.
func defaultProbeTimeout(c *decide.Config) {
	c.HealthCheck.Timeout = sections.DefaultHealthCheck().Timeout
}

// newRig starts a cluster and its engine. The health check and the replay have long timeouts, so that a node on
// a busy host does not count as unresponsive.
func newRig(t *testing.T, standbys int, change ...func(*decide.Config)) *rig {
	return newRigOn(t, pgtest.Cluster(t, standbys), change...)
}

// newRigOn is newRig for a cluster that the test has created.
func newRigOn(t *testing.T, pg *pgtest.TestCluster, change ...func(*decide.Config)) *rig {
	r := &rig{t: t, pg: pg, dir: t.TempDir(), events: cluster.NewEvents(100)}
	r.config = decide.DefaultConfig(r.pg.Nodes()...)
	r.config.Monitor, r.config.RestartGrace = r.pg.Credentials(), time.Millisecond
	r.config.HealthCheck.Timeout, r.config.CatchupTimeout = time.Minute, 30*time.Second
	for _, f := range change {
		f(&r.config)
	}
	r.start()
	t.Cleanup(func() { r.stop() })
	pgtest.OnFailure(t, func() string { return "The topology: " + describeSnapshot(r.topology.Current()) })
	r.await("all nodes up", func(s *cluster.Snapshot) bool { return r.allUp(s) && s.Primary == 0 })
	return r
}

// start runs a new engine with the state that is stored in r.dir.
func (r *rig) start() {
	store, err := statedir.OpenStore(r.dir)
	if err != nil {
		r.t.Fatal(err)
	}
	var deps Store = store
	if r.crashStore != nil {
		r.crashStore.Store, deps = store, r.crashStore
	}
	r.topology = cluster.NewTopology(r.config.Nodes, time.Now())
	log := &testLog{t: r.t}
	r.engine = New(r.config, Deps{
		Topology: r.topology, Store: deps, Events: r.events,
		Log:       hclog.New(&hclog.LoggerOptions{Output: log, Level: hclog.Debug}),
		Instances: r.instance,
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = r.engine.Run(ctx) // Run returns only the context's error.
	}()
	r.stop = func() { cancel(); <-done }
	if r.crashStore != nil {
		r.crashStore.cancel = cancel
	}
}

// testLog passes log lines on to the test, and fails it when one has a connection
// string's password in it.
type testLog struct{ t *testing.T }

func (l *testLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("password=")) {
		l.t.Errorf("a password in the log: %s", line)
	}
	l.t.Log(strings.TrimSpace(string(line)))
	return len(line), nil
}

func (r *rig) await(what string, cond func(*cluster.Snapshot) bool) {
	r.t.Helper()
	pgtest.Await(r.t, 30*time.Second, what, func() bool { return cond(r.topology.Current()) })
}

// awaitIdle waits until no operation is in progress. A snapshot can show that all standbys stream
// before the operation that repoints them has ended.
func (r *rig) awaitIdle() {
	r.t.Helper()
	r.await("the operation to end", func(*cluster.Snapshot) (idle bool) {
		err := r.engine.inspect(r.t.Context(), func(s *decide.State) { idle = s.OperationID() == 0 })
		return err == nil && idle
	})
}

// awaitFollower waits until a repointed standby has replayed the new primary's WAL. The standby may already stream
// when the operation restarts it to raise a parameter, so the operation must end first.
func (r *rig) awaitFollower(primary, standby cluster.NodeID) {
	r.t.Helper()
	r.awaitIdle()
	r.pg.AwaitCaughtUp(primary, standby)
}

// configure changes the configuration of the running engine.
func (r *rig) configure(change func(*decide.Config)) {
	change(&r.config)
	r.engine.Configure(r.t.Context(), r.config)
}

func (r *rig) allUp(s *cluster.Snapshot) bool {
	for _, n := range s.Nodes {
		if n.Status != cluster.Up {
			return false
		}
	}
	return true
}

// write inserts a row on node and waits until the given replicas have replayed it.
func (r *rig) write(node cluster.NodeID, replicas ...cluster.NodeID) {
	r.t.Helper()
	r.pg.Exec(node, "CREATE TABLE IF NOT EXISTS t (n int)")
	r.pg.Exec(node, "INSERT INTO t VALUES (1)")
	for _, id := range replicas {
		r.pg.AwaitCaughtUp(node, id)
	}
}

// startLoad writes to a node until the connections fail. The returned function waits until they have
// failed.
func (r *rig) startLoad(node cluster.NodeID, clients int) func() {
	var group sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	for range clients {
		conn := r.pg.Conn(node)
		group.Go(func() {
			for {
				if _, err := conn.Exec(ctx, "INSERT INTO t VALUES (3)"); err != nil {
					return
				}
			}
		})
	}
	return func() {
		defer cancel()
		deadline := time.AfterFunc(30*time.Second, cancel)
		group.Wait()
		if !deadline.Stop() {
			r.t.Errorf("the backends of node %d have not ended", node)
		}
	}
}

// stopReceiver stops the WAL receiver of a standby.
func (r *rig) stopReceiver(standby cluster.NodeID) {
	r.t.Helper()
	r.pg.Exec(standby, "ALTER SYSTEM SET primary_conninfo = ''")
	r.pg.Reload(standby)
	conn := r.pg.Conn(standby)
	pgtest.Await(r.t, 10*time.Second, fmt.Sprintf("the WAL receiver of node %d to stop", standby), func() bool {
		var n int
		err := conn.QueryRow(r.t.Context(), "SELECT count(*) FROM pg_stat_wal_receiver").Scan(&n)
		return err == nil && n == 0
	})
}

// defaultDetectionTime is how long it takes to declare an unresponsive primary dead with the default
// health check.
const defaultDetectionTime = 2700 * time.Millisecond

// TestPrimaryKilled checks that a primary that refuses connections is replaced without waiting for the
// health check's timeout.
func TestPrimaryKilled(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, func(c *decide.Config) { c.HealthCheck.Timeout = time.Hour })
	r.write(0, 1, 2)
	// Node 1 falls behind, so node 2 must be chosen.
	r.stopReceiver(1)
	r.write(0, 2)

	stopLoad := r.startLoad(0, 4)
	began := time.Now()
	r.pg.Kill(0)
	stopLoad()
	killed := time.Since(began)
	r.await("a new primary", func(s *cluster.Snapshot) bool { return s.WritableNode() == 2 })
	open := time.Since(began)
	r.write(2)
	r.await("node 1 following", func(s *cluster.Snapshot) bool {
		return s.Nodes[1].ReplicationState == "streaming" && s.Nodes[1].Status == cluster.Up
	})
	followed := time.Since(began)
	r.awaitFollower(2, 1)
	t.Logf("kill took %v, writes open after %v, standby follows after %v", killed, open, followed)

	s := r.topology.Current()
	if s.Epoch != 2 || len(s.Switches) != 1 || s.Switches[0].Complete || s.Switches[0].LSN == 0 {
		t.Errorf("epoch %d, switches %+v", s.Epoch, s.Switches)
	}
	// The old primary returns as a primary and is not used.
	r.startFormerPrimary(0)
	r.await("node 0 refused", func(s *cluster.Snapshot) bool {
		return s.Nodes[0].Status == cluster.Down && strings.Contains(s.Nodes[0].Reason, "claims to be primary")
	})
	if s := r.topology.Current(); s.WritableNode() != 2 {
		t.Errorf("primary is %d", s.Primary)
	}
}

// TestFailoverInShapes runs a failover in an old cluster, and in one with PostgreSQL's default timers.
func TestFailoverInShapes(t *testing.T) {
	pgtest.Variant(t) // See TestPrimaryKilled.
	t.Parallel()
	for _, shape := range []pgtest.Shape{pgtest.Old(), pgtest.DefaultTimers()} {
		t.Run(shape.Name, func(t *testing.T) {
			t.Parallel()
			r := newRigOn(t, pgtest.Cluster(t, 2, pgtest.WithShape(shape)))
			r.write(0, 1, 2)
			r.pg.Kill(0)
			r.await("a new primary", func(s *cluster.Snapshot) bool { return s.WritableNode() > 0 })
			primary := r.topology.Current().Primary
			standby := 3 - primary
			r.await("the other standby following", func(s *cluster.Snapshot) bool {
				n := s.At(standby)
				return n.ReplicationState == "streaming" && n.Status == cluster.Up && s.At(primary).Timeline == shape.Timeline(1)
			})
			r.write(primary, standby)
			if s := r.topology.Current(); s.Epoch != 2 || len(s.Switches) != 1 || s.Switches[0].LSN == 0 {
				t.Errorf("epoch %d, switches %+v", s.Epoch, s.Switches)
			}
		})
	}
}

// TestPrimaryStopped checks that a primary that is shut down cleanly outside pgherd is replaced, and
// that the failover is recorded as complete.
func TestPrimaryStopped(t *testing.T) {
	t.Parallel()
	// A failover that begins during a slow shutdown would cut the standbys off from the last WAL.
	r := newRig(t, 2, func(c *decide.Config) { c.RestartGrace = time.Hour })
	r.write(0, 1, 2)
	began := time.Now()
	r.pg.Stop(0)
	r.configure(func(c *decide.Config) { c.RestartGrace = time.Millisecond })
	var primary, other cluster.NodeID
	r.await("a new primary", func(s *cluster.Snapshot) bool {
		primary = s.WritableNode()
		return primary == 1 || primary == 2
	})
	t.Logf("writes open after %v", time.Since(began))
	other = 3 - primary
	r.write(primary)
	r.await("the other to follow", func(s *cluster.Snapshot) bool { return s.Nodes[other].ReplicationState == "streaming" })
	r.awaitFollower(primary, other)
	if s := r.topology.Current(); len(s.Switches) != 1 || !s.Switches[0].Complete {
		t.Errorf("switches %+v, want a complete one", s.Switches)
	}
}

func TestSwitchoverAndBack(t *testing.T) {
	pgtest.Long(t)
	pgtest.Race(t)
	t.Parallel()
	r := newRig(t, 2)
	r.write(0, 1, 2)
	for i, to := range []cluster.NodeID{1, 0} {
		began := time.Now()
		var progress []string
		err := r.engine.Promote(t.Context(), to, decide.Switchover, func(text string) { progress = append(progress, text) })
		if err != nil {
			t.Fatalf("to node %d: %v", to, err)
		}
		t.Logf("switchover to node %d took %v:\n%s", to, time.Since(began), strings.Join(progress, "\n"))
		if len(progress) == 0 {
			t.Error("no progress was reported")
		}
		s := r.topology.Current()
		if s.WritableNode() != to || !r.allUp(s) || s.Epoch != cluster.Epoch(i+2) || !s.Switches[i].Complete {
			t.Errorf("after the switchover: %s", describeSnapshot(s))
		}
		if c, err := r.engine.Changes(t.Context()); err != nil || len(c) != i+1 || c[i].Kind != string(decide.OpSwitchover) || c[i].To != to || c[i].From != 1-to || c[i].Since.Before(began) {
			t.Errorf("the history of the changes: %+v, %v", c, err)
		}
		r.write(to, otherNodes(to)...)
		r.await("all streaming", func(s *cluster.Snapshot) bool {
			for _, id := range otherNodes(to) {
				if s.Nodes[id].ReplicationState != "streaming" {
					return false
				}
			}
			return true
		})
		r.checkSlots(to)
	}
	var n int
	if err := r.pg.Conn(2).QueryRow(t.Context(), "SELECT count(*) FROM t").Scan(&n); err != nil || n != 3 {
		t.Errorf("%d rows, want 3: %v", n, err)
	}
}

func otherNodes(id cluster.NodeID) []cluster.NodeID {
	var list []cluster.NodeID
	for i := range cluster.NodeID(3) {
		if i != id {
			list = append(list, i)
		}
	}
	return list
}

// checkSlots checks that the primary has an active slot for each standby, and that the standbys have no
// slots.
func (r *rig) checkSlots(primary cluster.NodeID) {
	r.t.Helper()
	for _, n := range r.pg.Nodes() {
		want := 0
		if n.ID == primary {
			want = len(r.pg.Nodes()) - 1
		}
		conn := r.pg.Conn(n.ID)
		pgtest.Await(r.t, 30*time.Second, "the slot for absent standbys to be dropped", func() (dropped bool) {
			const query = "SELECT count(*) = 0 FROM pg_replication_slots WHERE slot_name = $1"
			err := conn.QueryRow(r.t.Context(), query, cluster.RetentionSlot).Scan(&dropped)
			return err == nil && dropped
		})
		var active, all int
		err := conn.QueryRow(r.t.Context(),
			"SELECT count(*) FILTER (WHERE active), count(*) FROM pg_replication_slots").Scan(&active, &all)
		if err != nil || active != want || all != want {
			r.t.Errorf("node %d has %d slots, %d active, want %d: %v", n.ID, all, active, want, err)
		}
	}
}

// TestSwitchoverRolledBack checks that a switchover is rolled back if the candidate cannot replay all
// WAL.
func TestSwitchoverRolledBack(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.write(0, 1)
	if err := r.engine.Promote(t.Context(), 0, decide.Switchover, nil); err == nil {
		t.Error("the primary was promoted")
	}
	// Replay must block only after the preflight checks, so a reader holds a lock that conflicts with
	// the last WAL that the primary writes.
	reader := r.pg.Conn(1)
	tx, err := reader.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tx.Exec(t.Context(), "SELECT * FROM t"); err != nil {
		t.Fatal(err)
	}
	alter := func() {
		r.pg.Exec(0, "ALTER TABLE t ADD COLUMN m int")
		// The timeout is shortened only now, because it also limits the catch-up before the shutdown.
		r.configure(func(c *decide.Config) { c.CatchupTimeout = 300 * time.Millisecond })
	}
	r.beforeStop.Store(&alter)
	err = r.engine.Promote(t.Context(), 1, decide.Switchover, nil)
	if err == nil || !strings.Contains(err.Error(), "replay up to") {
		t.Fatalf("promoted although it did not catch up: %v", err)
	}
	r.await("node 0 to take writes again", func(s *cluster.Snapshot) bool { return s.WritableNode() == 0 && s.Epoch == 1 })
	if err := tx.Rollback(t.Context()); err != nil {
		t.Log(err)
	}
	r.write(0, 1)
}

func TestStandbyComesBack(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.pg.Kill(1)
	r.await("node 1 down", func(s *cluster.Snapshot) bool { return s.Nodes[1].Status == cluster.Down })
	r.await("its position forgotten", func(*cluster.Snapshot) bool { return r.topology.Position(1).Forgotten() })
	r.pg.Start(1)
	r.await("node 1 up", func(s *cluster.Snapshot) bool { return s.Nodes[1].Status == cluster.Up })
	if err := r.engine.Detach(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	r.stop()
	r.start()
	r.await("detached after a restart", func(s *cluster.Snapshot) bool {
		return s.Primary == 0 && s.Nodes[1].Status == cluster.Down && s.Nodes[1].PGUp
	})
	r.pg.Stop(1)
	r.pg.Start(1) // Attach is called at once and must wait for the standby to stream.
	if err := r.engine.Attach(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if s := r.topology.Current(); s.Nodes[1].Status != cluster.Up {
		t.Errorf("after attach: %s", describeSnapshot(s))
	}
	r.stop()
	if err := r.engine.Attach(t.Context(), 1); err != ErrStopped {
		t.Errorf("after the engine has stopped: %v", err)
	}
}

// TestPositionsOfRealNodes checks that WAL positions are polled promptly on demand, and rarely when
// there is no demand.
func TestPositionsOfRealNodes(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.write(0)
	var slowest time.Duration
	for range 20 {
		r.pg.Exec(0, "INSERT INTO t VALUES (2)")
		needed := time.Now()
		r.topology.RequestPoll(needed)
		pgtest.Await(t, 5*time.Second, "a newer sample", func() bool { return !r.topology.Position(0).Load().Began.Before(needed) })
		token := r.topology.Position(0).Load().LSN
		pgtest.Await(t, 5*time.Second, "the standby to reach it", func() bool { return r.topology.Position(1).Load().LSN >= token })
		slowest = max(slowest, time.Since(needed))
	}
	t.Logf("slowest token reached the standby after %v", slowest)
	r.await("the standby to have caught up", func(*cluster.Snapshot) bool {
		p := r.topology.Position(1).Load()
		return p.Lag == 0 && p.Epoch == 1
	})
	if polls := r.pollsPerSecond(); polls > 3 {
		t.Errorf("%d polls in an idle second", polls)
	}
}

func (r *rig) pollsPerSecond() int {
	seen := map[string]bool{}
	end := time.Now().Add(time.Second)
	pgtest.Await(r.t, 3*time.Second, "a second to pass", func() bool {
		seen[fmt.Sprint(r.topology.Position(0).Load().Began)] = true
		return time.Now().After(end)
	})
	return len(seen)
}

// startFormerPrimary pauses failover and starts the node. Without the pause, the engine would stop the node
// as soon as it accepts connections, possibly before pg_ctl has seen it start.
func (r *rig) startFormerPrimary(id cluster.NodeID) {
	r.t.Helper()
	if err := r.engine.PauseFailover(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
	r.pg.Start(id)
}

// describeSnapshot formats s as the scenario files do.
func describeSnapshot(s *cluster.Snapshot) string {
	return strings.TrimPrefix(decide.Action{Kind: decide.Publish, Snapshot: s}.String(), "publish ")
}

// awaitPrimary returns the primary. On a busy host, a slow health check can hide it for a moment.
func (r *rig) awaitPrimary() (id cluster.NodeID) {
	r.t.Helper()
	r.await("a primary", func(s *cluster.Snapshot) bool { id = s.Primary; return id != cluster.NoNode })
	return id
}
