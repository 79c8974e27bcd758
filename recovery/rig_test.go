package recovery

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// fakeMembership is a Membership that records its calls and publishes the resulting node status.
type fakeMembership struct {
	topology *cluster.Topology

	mu     sync.Mutex
	refuse error
	begun  int
	ended  []error
}

func (m *fakeMembership) BeginRecovery(_ context.Context, node cluster.NodeID) error {
	m.mu.Lock()
	refuse := m.refuse
	if refuse == nil {
		m.begun++
	}
	m.mu.Unlock()
	if refuse == nil {
		m.set(node, cluster.Recovering)
	}
	return refuse
}

func (m *fakeMembership) EndRecovery(_ context.Context, node cluster.NodeID, err error) error {
	m.mu.Lock()
	m.ended = append(m.ended, err)
	m.mu.Unlock()
	if err == nil {
		m.set(node, cluster.Up)
	} else {
		m.set(node, cluster.Down)
	}
	return nil
}

func (m *fakeMembership) RecordLoss(context.Context, cluster.Epoch, cluster.Loss, cluster.LossExtent) {
}

func (m *fakeMembership) ReportUnrecovered(context.Context, cluster.NodeID, string) {}

func (m *fakeMembership) set(node cluster.NodeID, s cluster.Status) {
	next := m.topology.Current().Clone()
	next.Nodes[node].Status = s
	m.topology.Publish(next)
}

// rig is an engine in front of a real cluster.
type rig struct {
	t          *testing.T
	db         *pgtest.TestCluster
	topology   *cluster.Topology
	membership *fakeMembership
	engine     *Engine
}

func newRig(t *testing.T, change func(*Config), opts ...pgtest.Option) *rig {
	t.Helper()
	return newRigOf(t, 1, change, opts...)
}

func newRigOf(t *testing.T, standbys int, change func(*Config), opts ...pgtest.Option) *rig {
	t.Helper()
	r := &rig{t: t, db: pgtest.Cluster(t, standbys, opts...)}
	r.topology = cluster.NewTopology(r.db.Nodes(), time.Now())
	r.membership = &fakeMembership{topology: r.topology}
	cfg := Config{Monitor: r.db.Credentials(), Timeout: 30 * time.Second, ProfileDir: filepath.Join(t.TempDir(), "nodes")}
	change(&cfg)
	open := func(id cluster.NodeID) (Instance, error) { return r.db.Instance(id), nil }
	r.engine = New(cfg, r.topology, open, r.membership, hclog.NewNullLogger())
	t.Cleanup(r.engine.Close)
	r.engine.tryRefreshProfile(t.Context(), r.db.Node(cluster.NodeID(standbys)))
	r.setPrimary(0)
	return r
}

// setPrimary publishes that id is the primary and that all other nodes are down.
func (r *rig) setPrimary(id cluster.NodeID) {
	next := r.topology.Current().Clone()
	next.Primary = id
	for n := range next.Nodes {
		next.Nodes[n].Status, next.Nodes[n].Role = cluster.Down, cluster.Standby
		if cluster.NodeID(n) == id {
			next.Nodes[n].Status, next.Nodes[n].Role = cluster.Up, cluster.Primary
		}
	}
	r.topology.Publish(next)
}

// queryText returns the single value of a query on a node.
func (r *rig) queryText(id cluster.NodeID, query string) string {
	r.t.Helper()
	conn, err := r.db.Connect(r.t.Context(), id, "bench")
	if err != nil {
		r.t.Fatal(err)
	}
	defer conn.Close(r.t.Context())
	var got string
	if err := conn.QueryRow(r.t.Context(), query).Scan(&got); err != nil {
		r.t.Fatalf("node %d: %s: %v", id, query, err)
	}
	return got
}

func (r *rig) want(id cluster.NodeID, query, want string) {
	r.t.Helper()
	if got := r.queryText(id, query); got != want {
		r.t.Errorf("node %d: %s is %q, want %q", id, query, got, want)
	}
}

// dropSlots drops the replication slots of node 0 once its WAL senders have released them.
func (r *rig) dropSlots() {
	r.t.Helper()
	pgtest.Await(r.t, 20*time.Second, "the slots to become inactive", func() bool {
		return r.queryText(0, "SELECT coalesce(bool_or(active), false)::text FROM pg_replication_slots") == "false"
	})
	r.db.Exec(0, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
}

// listDirs lists the directory that holds the data directories, without log files.
func (r *rig) listDirs() []string {
	r.t.Helper()
	return slices.DeleteFunc(entries(r.t, r.db.Dir()), func(name string) bool { return strings.HasSuffix(name, ".log") })
}

func (r *rig) wantDirs(want ...string) {
	r.t.Helper()
	if got := r.listDirs(); !slices.Equal(got, want) {
		r.t.Errorf("directories %v, want %v", got, want)
	}
}

// wantRecovered asserts that node follows primary and has its data.
func (r *rig) wantRecovered(node, primary cluster.NodeID) {
	r.t.Helper()
	r.want(node, "SELECT pg_is_in_recovery()::text", "true")
	r.want(node, "SHOW port", r.queryText(node, "SELECT inet_server_port()::text"))
	r.db.Exec(primary, "CREATE TABLE after_recovery AS SELECT 42 AS n")
	r.db.AwaitCaughtUp(primary, node)
	r.want(node, "SELECT n::text FROM after_recovery", "42")
	r.want(primary, "SELECT active::text FROM pg_replication_slots WHERE slot_name = '"+r.queryText(node, "SHOW primary_slot_name")+"'", "true")
	if s := r.topology.Current().Nodes[node].Status; s != cluster.Up {
		r.t.Errorf("node %d is %v, want up", node, s)
	}
}
