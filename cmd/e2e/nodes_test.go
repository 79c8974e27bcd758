package e2e

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// nodeListRig is a rig whose configuration file initially lists only the cluster's first node.
type nodeListRig struct {
	*rig
	fullConfig string // fullConfig is the text of the file with all nodes.
	nodes      []string
}

func startNodeListRig(t *testing.T, standbys int, opts ...pgtest.Option) *nodeListRig {
	t.Helper()
	g := &nodeListRig{rig: &rig{T: t, cluster: pgtest.Cluster(t, standbys, opts...), log: &logTail{}}}
	g.file = g.writeConfig("")
	text, err := os.ReadFile(g.file)
	if err != nil {
		t.Fatal(err)
	}
	g.fullConfig = string(text)
	for line := range strings.Lines(g.fullConfig) {
		if strings.HasPrefix(line, "  - {host: ") {
			g.nodes = append(g.nodes, line)
		}
	}
	g.writeNodes(1)
	g.serve(g.file)
	g.awaitPrimary(cluster.NoNode)
	return g
}

// writeNodes writes the file with the given number of nodes.
func (g *nodeListRig) writeNodes(nodes int) {
	g.Helper()
	g.write(g.file, strings.ReplaceAll(g.fullConfig, strings.Join(g.nodes, ""), strings.Join(g.nodes[:nodes], "")))
}

// reload runs RELOAD and asserts that the output contains all of want. It retries a refused RELOAD,
// because a node may be slow to answer on a busy host.
func (g *nodeListRig) reload(want ...string) {
	g.Helper()
	var out string
	pgtest.Await(g, 20*time.Second, "a reload", func() bool {
		var err error
		out, err = g.psql("pgpool", "RELOAD")
		return err == nil
	})
	for _, part := range want {
		if !strings.Contains(out, part) {
			g.Errorf("RELOAD says\n%s\nwithout %q", out, part)
		}
	}
}

func (g *nodeListRig) awaitUp(id cluster.NodeID) {
	g.Helper()
	pgtest.Await(g, 20*time.Second, fmt.Sprintf("node %d to be up", id), func() bool { return g.node(id)[3] == "up" })
}

// TestAddNodes adds a streaming standby and a node with an empty data directory while clients stay
// connected. It checks that both serve reads and that the last one can be promoted.
func TestAddNodes(t *testing.T) {
	t.Parallel()
	g := startNodeListRig(t, 2)
	client, writer := g.client(), g.client()
	tx, err := writer.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	// This runs on the primary without writing WAL.
	if _, err := tx.Exec(t.Context(), "SELECT pg_advisory_xact_lock(1)"); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Exec(t.Context(), "SET pgherd.route = 'node=1'"); err == nil {
		t.Error("pgherd.route accepted a node that is not configured")
	}

	g.writeNodes(2)
	g.reload(fmt.Sprintf("nodes.1: added, %s", g.cluster.Node(1).Address()))
	g.awaitUp(1)
	g.awaitReadOn(client, 1)

	g.cluster.Stop(2)
	if err := os.RemoveAll(g.cluster.Node(2).DataDirectory); err != nil {
		t.Fatal(err)
	}
	g.writeNodes(3)
	g.reload("nodes.2: added")
	if got := g.node(2)[3]; got != "down" {
		t.Errorf("the empty node is %s", got)
	}
	if got := g.mustPSQL("pgpool", "SELECT count(*) FROM pool_settings WHERE pending_restart"); got != "0\n" {
		t.Errorf("%s keys wait for a restart", got)
	}
	g.mustPSQL("pgpool", "RECOVER NODE 2")
	g.awaitUp(2)
	g.awaitReadOn(client, 2)
	_, err = tx.Exec(t.Context(), "CREATE TABLE t (a int)")
	if err := errors.Join(err, tx.Commit(t.Context())); err != nil {
		t.Errorf("the transaction that was open all the time: %v", err)
	}

	g.awaitStreaming()
	g.mustPSQL("pgpool", "PROMOTE NODE 2")
	if _, err := writer.Exec(t.Context(), "INSERT INTO t VALUES (2)"); err != nil {
		t.Error(err)
	}
	g.awaitStreaming()
	g.cluster.AssertHealthy(2, 0)
	g.cluster.AssertHealthy(2, 1)
}

// TestAddedNodeIsBehind checks that a write made while there was only one node stays visible after a
// lagging standby is added: to the writer, to new sessions, and to sessions with global consistency.
func TestAddedNodeIsBehind(t *testing.T) {
	t.Parallel()
	g := startNodeListRig(t, 1)
	writer, other := g.client(), g.client()
	if _, err := other.Exec(t.Context(), "SET pgherd.consistency = 'global'"); err != nil {
		t.Fatal(err)
	}
	g.setReplayDelays("1h") // A standby with paused replay would soon stop serving reads.
	if _, err := writer.Exec(t.Context(), "CREATE TABLE behind (a int)"); err != nil {
		t.Fatal(err)
	}
	g.writeNodes(2)
	g.reload("nodes.1: added")
	g.awaitUp(1)
	pgtest.Await(g, 10*time.Second, "an eventual read on node 1", func() bool {
		eventual := g.client()
		defer eventual.Close(t.Context())
		_, err := eventual.Exec(t.Context(), "SET pgherd.consistency = 'eventual'")
		return err == nil && g.readsOn(eventual, 1)
	})
	for _, client := range []*pgx.Conn{writer, other, g.client()} {
		var rows int
		if err := client.QueryRow(t.Context(), "SELECT count(*) FROM behind").Scan(&rows); err != nil {
			t.Error(err)
		}
	}
	g.setReplayDelays("0")
	g.awaitReadOn(writer, 1)
}

// awaitReadOn waits until an existing session can read on a node.
func (g *nodeListRig) awaitReadOn(client *pgx.Conn, id cluster.NodeID) {
	g.Helper()
	pgtest.Await(g, 10*time.Second, fmt.Sprintf("a read at node %d", id), func() bool { return g.readsOn(client, id) })
}

// readsOn reports whether a read that is routed to a node runs there.
func (g *nodeListRig) readsOn(client *pgx.Conn, id cluster.NodeID) bool {
	g.Helper()
	if _, err := client.Exec(g.Context(), fmt.Sprintf("SET pgherd.route = 'node=%d'", id)); err != nil {
		g.Fatal(err)
	}
	var port int
	err := client.QueryRow(g.Context(), "SELECT current_setting('port')::int").Scan(&port)
	return err == nil && port == g.cluster.Node(id).Port
}

// TestRemoveNode checks that RELOAD removes a node, that a transaction on that node can finish, and
// that the other nodes keep their numbers. A reload that would remove the primary must change nothing.
func TestRemoveNode(t *testing.T) {
	t.Parallel()
	g := startNodeListRig(t, 2)
	g.writeNodes(3)
	g.reload("nodes.1: added", "nodes.2: added")
	g.awaitUp(1)
	g.awaitUp(2)
	reader := g.open("bench", "pgherd.consistency=session") // A removed node cannot prove that it has the writes of others.
	g.awaitReadOn(reader, 1)
	tx, err := reader.BeginTx(t.Context(), pgx.TxOptions{AccessMode: pgx.ReadOnly})
	if err != nil {
		t.Fatal(err)
	}
	port := func() (port int, err error) {
		return port, tx.QueryRow(t.Context(), "SELECT current_setting('port')::int").Scan(&port)
	}
	if got, err := port(); err != nil || got != g.cluster.Node(1).Port {
		t.Fatalf("the transaction is at port %d: %v", got, err)
	}

	g.write(g.file, strings.ReplaceAll(g.fullConfig, g.nodes[1], ""))
	g.reload(fmt.Sprintf("nodes.1: removed, %s", g.cluster.Node(1).Address()))
	if got := g.mustPSQL("pgpool", "SELECT node_id, status FROM pool_nodes"); got != "0|up\n2|up\n" {
		t.Errorf("the nodes are\n%s", got)
	}
	if got, err := port(); err != nil || got != g.cluster.Node(1).Port {
		t.Errorf("the transaction continues on port %d: %v", got, err)
	}
	if err := tx.Commit(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := reader.Exec(t.Context(), "SET pgherd.route = 'node=1'"); err == nil {
		t.Error("pgherd.route accepted a removed node")
	}
	g.awaitReadOn(reader, 2)
	watch := g.cluster.Conn(1)
	pgtest.Await(t, 10*time.Second, "the last connection to the node to be closed", func() bool {
		var others int
		err := watch.QueryRow(t.Context(), `SELECT count(*) FROM pg_stat_activity
			WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()`).Scan(&others)
		return err == nil && others == 0
	})

	if out, err := g.psql("pgpool", "DETACH NODE 1"); err == nil || !strings.Contains(out, "nodes are 0 and 2") {
		t.Errorf("DETACH of a removed node: %s", out)
	}
	g.write(g.file, strings.ReplaceAll(strings.ReplaceAll(g.fullConfig, g.nodes[0]+g.nodes[1], ""), "size: 20", "size: 21"))
	if out, err := g.psql("pgpool", "RELOAD"); err == nil || !strings.Contains(out, "cannot remove node 0: it is the primary") || !strings.Contains(out, "PROMOTE another node first") {
		t.Errorf("RELOAD without the primary: %s", out)
	}
	if got := g.mustPSQL("pgpool", "SELECT setting FROM pool_settings WHERE name = 'pool.size'"); got != "20\n" {
		t.Errorf("pool.size is %s", got)
	}

	g.mustPSQL("pgpool", "PROMOTE NODE 2")
	g.awaitStreaming()
	g.reload("nodes.0: removed", "pool.size: 20 -> 21")
	if got := g.mustPSQL("pgpool", "SELECT node_id, role FROM pool_nodes"); got != "2|primary\n" {
		t.Errorf("the nodes are\n%s", got)
	}
}

// TestNodeChangesThatNeedRestart checks that RELOAD reports changes to the node list that need a
// restart, and that reverting the file clears them.
func TestNodeChangesThatNeedRestart(t *testing.T) {
	t.Parallel()
	g := startNodeListRig(t, 0)
	g.write(g.file, strings.Replace(g.fullConfig, "access: local", "access: local, flag: DISALLOW_TO_FAILOVER", 1))
	g.reload("nodes.0.flag: ALLOW_TO_FAILOVER -> DISALLOW_TO_FAILOVER", "these changes need a restart: nodes", "none of the changes to the list was applied")
	g.writeNodes(1)
	g.reload()
	if got := g.mustPSQL("pgpool", "SELECT count(*) FROM pool_settings WHERE pending_restart"); got != "0\n" {
		t.Errorf("%s keys wait for a restart", got)
	}
}
