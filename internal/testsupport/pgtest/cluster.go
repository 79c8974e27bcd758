package pgtest

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/sql"
)

// TestCluster is a running primary and its standbys.
type TestCluster struct {
	Shape Shape // Shape is the shape in which the cluster was created.

	t         testing.TB
	system    system
	base      string // base is owned by the test process and is removed when the test ends.
	dir       string // dir is owned by the PostgreSQL user and holds the data directories.
	nodes     []cluster.Node
	instances []*host.Instance
	disks     []*Disk
}

type querier interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

func (c *TestCluster) Nodes() []cluster.Node { return slices.Clone(c.nodes) }

func (c *TestCluster) Node(id cluster.NodeID) cluster.Node { return c.nodes[id] }

// Credentials returns the superuser's credentials.
func (c *TestCluster) Credentials() cluster.Credentials { return superuser }

func (c *TestCluster) Instance(id cluster.NodeID) *host.Instance { return c.instances[id] }

// Disks returns the disk of each node of a cluster that was created WithDisks.
func (c *TestCluster) Disks() []*Disk { return slices.Clone(c.disks) }

// BinDir returns the directory of the PostgreSQL programs.
func (c *TestCluster) BinDir() string { return c.system.bin }

// Dir returns the directory that holds the data directories and server logs. Files that a test puts
// there are removed with the cluster.
func (c *TestCluster) Dir() string { return c.dir }

// ConfigFile returns the path of a node's postgresql.conf, pg_hba.conf or pg_ident.conf.
func (c *TestCluster) ConfigFile(id cluster.NodeID, name string) string {
	if c.Shape.Layout == Inside {
		return filepath.Join(c.nodes[id].DataDirectory, name)
	}
	return filepath.Join(c.base, "etc", c.nodes[id].Name, name)
}

// Connect opens a connection that the caller closes.
func (c *TestCluster) Connect(ctx context.Context, id cluster.NodeID, database string) (*pgx.Conn, error) {
	conninfo := c.nodes[id].Conninfo(superuser).With("dbname", database).
		With("sslmode", "disable").With("connect_timeout", "10")
	return pgx.Connect(ctx, conninfo.String())
}

// dial connects to database bench, and fails the test if it cannot.
func (c *TestCluster) dial(id cluster.NodeID) *pgx.Conn {
	c.t.Helper()
	conn, err := c.Connect(c.t.Context(), id, superuser.Database)
	if err != nil {
		c.t.Fatalf("node %d: %v", id, err)
	}
	return conn
}

// Conn opens a connection to database bench, closed at the end of the test.
func (c *TestCluster) Conn(id cluster.NodeID) *pgx.Conn {
	c.t.Helper()
	conn := c.dial(id)
	c.t.Cleanup(func() {
		ExplainFailure(c.t)
		_ = conn.Close(context.Background()) // The node may be dead.
	})
	return conn
}

// Exec runs one statement in database bench of a node, on a new connection.
func (c *TestCluster) Exec(id cluster.NodeID, statement string, args ...any) {
	c.t.Helper()
	conn := c.dial(id)
	_, err := conn.Exec(c.t.Context(), statement, args...)
	_ = conn.Close(c.t.Context()) // The statement's result is already known.
	if err != nil {
		c.t.Fatalf("node %d: %s: %v", id, statement, err)
	}
}

// Reload reloads a node's configuration files. When it returns, they apply to new connections and to the next
// statement of every session. Seeing a new value in one session would not prove that, because the postmaster
// signals its children one by one. It answers a new connection only after the last of them.
func (c *TestCluster) Reload(id cluster.NodeID) {
	c.t.Helper()
	c.Exec(id, sql.ReloadConfig)
	var refusal *pgconn.PgError // The new pg_hba.conf may refuse the superuser.
	if conn, err := c.Connect(c.t.Context(), id, superuser.Database); err == nil {
		c.must(conn.Close(c.t.Context()))
	} else if !errors.As(err, &refusal) {
		c.t.Fatalf("node %d: %v", id, err)
	}
}

// Set changes a parameter of a node with ALTER SYSTEM, and reloads. The parameter may be a custom one.
func (c *TestCluster) Set(id cluster.NodeID, name, value string) {
	c.t.Helper()
	conn := c.dial(id)
	defer conn.Close(c.t.Context())
	if strings.Contains(name, ".") { // Before PostgreSQL 17, ALTER SYSTEM accepts only names that its session knows.
		_, err := conn.Exec(c.t.Context(), "SELECT set_config($1, $2, false)", name, value)
		c.must(err)
	}
	_, err := conn.Exec(c.t.Context(), "ALTER SYSTEM SET "+name+" = $$"+value+"$$")
	c.must(err)
	c.Reload(id)
}

// Start starts a stopped node.
func (c *TestCluster) Start(id cluster.NodeID) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	if err := c.instances[id].Start(ctx); err != nil {
		c.t.Fatal(err)
	}
}

// Stop stops a node with a fast shutdown.
func (c *TestCluster) Stop(id cluster.NodeID) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	if err := c.instances[id].Stop(ctx, host.Fast); err != nil {
		c.t.Fatal(err)
	}
}

// PauseReplay pauses WAL replay on a standby, which keeps receiving WAL but serves stale data. It
// returns when replay has actually paused.
func (c *TestCluster) PauseReplay(id cluster.NodeID) {
	c.t.Helper()
	c.Exec(id, "SELECT pg_wal_replay_pause()")
	conn := c.Conn(id)
	Await(c.t, 10*time.Second, "replay to pause", func() bool {
		var state string // pg_is_wal_replay_paused() only reports that a pause was requested.
		err := conn.QueryRow(c.t.Context(), "SELECT pg_get_wal_replay_pause_state()").Scan(&state)
		var missing *pgconn.PgError
		// PostgreSQL 13 lacks the function.
		return state == "paused" || (errors.As(err, &missing) && missing.Code == "42883")
	})
}

// ResumeReplay undoes PauseReplay.
func (c *TestCluster) ResumeReplay(id cluster.NodeID) {
	c.t.Helper()
	c.Exec(id, "SELECT pg_wal_replay_resume()")
}

// Position returns a node's WAL position, as sql.Position reports it.
func (c *TestCluster) Position(id cluster.NodeID) cluster.LSN {
	c.t.Helper()
	conn := c.dial(id)
	defer conn.Close(c.t.Context())
	return c.position(id, conn)
}

func (c *TestCluster) position(id cluster.NodeID, conn *pgx.Conn) cluster.LSN {
	c.t.Helper()
	var text string
	if err := conn.QueryRow(c.t.Context(), sql.Position).Scan(&text); err != nil {
		c.t.Fatalf("node %d: %v", id, err)
	}
	lsn, err := cluster.ParseLSN(text)
	if err != nil {
		c.t.Fatalf("node %d: %v", id, err)
	}
	return lsn
}

// Lag returns the number of bytes by which a standby's replay is behind the primary's insert position.
func (c *TestCluster) Lag(primary, standby cluster.NodeID) uint64 {
	c.t.Helper()
	return c.Position(primary).Sub(c.Position(standby))
}

// AwaitCaughtUp waits until standby has replayed all WAL that primary had at the time of the call.
func (c *TestCluster) AwaitCaughtUp(primary, standby cluster.NodeID) {
	c.t.Helper()
	c.awaitCaughtUp(primary, c, standby)
}

func (c *TestCluster) awaitCaughtUp(primary cluster.NodeID, standbyCluster *TestCluster, standby cluster.NodeID) {
	c.t.Helper()
	goal, conn := c.Position(primary), standbyCluster.dial(standby)
	defer conn.Close(c.t.Context())
	Await(c.t, 20*time.Second, "the standby to catch up", func() bool { return standbyCluster.position(standby, conn) >= goal })
}

// segmentStateQuery asks whether the WAL segment that contains $1 exists on any timeline, and whether
// any WAL sender has not yet reached $2.
const segmentStateQuery = `
SELECT EXISTS (SELECT FROM pg_ls_waldir() WHERE substr(name, 9) = substr(pg_walfile_name($1::text::pg_lsn), 9)),
       EXISTS (SELECT FROM pg_stat_replication WHERE sent_lsn < $2::text::pg_lsn)`

// RemoveWAL waits until the primary has removed the WAL segment that contains the LSN at. The caller
// must first drop any replication slot that retains the segment. wal_keep_size is 0 during the call,
// because that much WAL would otherwise have to be written first. Streaming standbys receive all WAL
// before it is removed.
func (c *TestCluster) RemoveWAL(primary cluster.NodeID, at cluster.LSN) {
	c.t.Helper()
	c.alterSystem(primary, "SET wal_keep_size = 0")
	defer c.alterSystem(primary, "RESET wal_keep_size")
	c.Exec(primary, "SELECT pg_switch_wal()")
	conn, written := c.Conn(primary), ""
	// This is the start of the next segment.
	c.must(conn.QueryRow(c.t.Context(), "SELECT pg_current_wal_lsn()::text").Scan(&written))
	Await(c.t, 20*time.Second, "the WAL segment to be removed", func() bool {
		var exists, behind bool
		err := conn.QueryRow(c.t.Context(), segmentStateQuery, at.String(), written).Scan(&exists, &behind)
		if err == nil && exists && !behind {
			c.Exec(primary, "CHECKPOINT")
		}
		return err == nil && !exists
	})
}

func (c *TestCluster) alterSystem(id cluster.NodeID, change string) {
	c.t.Helper()
	c.Exec(id, "ALTER SYSTEM "+change)
	c.Reload(id)
}

// Cascade repoints a running standby to another standby, as an administrator would, and waits until it
// streams from there.
func (c *TestCluster) Cascade(standby, from cluster.NodeID) {
	c.t.Helper()
	c.Exec(standby, "ALTER SYSTEM SET primary_slot_name = ''")
	c.Exec(standby, "ALTER SYSTEM SET primary_conninfo = $$"+c.Shape.conninfo(c.nodes[from], c.nodes[standby])+"$$")
	c.Reload(standby)
	c.awaitStreamingFrom(from, standby)
}

// Copy creates a standby outside the cluster, as node 0 of a separate TestCluster. The base backup is
// taken from node from without WAL (pg_basebackup -X none), so the standby must stream all WAL from the
// server that conninfo names. The standby runs until remove is called or the test ends.
func (c *TestCluster) Copy(from cluster.NodeID, conninfo string) (copied *TestCluster, remove func()) {
	c.t.Helper()
	copied = &TestCluster{t: c.t, system: c.system, Shape: Managed()}
	copied.allocateNodes(1, &options{})
	remove = sync.OnceFunc(copied.tearDown)
	c.t.Cleanup(remove)
	n, i := copied.nodes[0], copied.instances[0]
	_, err := c.system.localHost.Run(c.t.Context(), host.Command{
		Path: filepath.Join(c.system.bin, "pg_basebackup"),
		Args: []string{"-d", c.nodes[from].Conninfo(superuser).String(), "-D", n.DataDirectory, "-X", "none", "-c", "fast"},
	})
	c.must(err)
	c.must(i.Configure(map[string]string{"port": strconv.Itoa(n.Port), "wal_receiver_create_temp_slot": "on"}))
	c.must(i.ConfigureStandby(conninfo, ""))
	copied.Start(0)
	return copied, remove
}
