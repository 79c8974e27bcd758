package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// startWALStoreRig starts a rig with a synchronous WAL store.
func startWALStoreRig(t *testing.T, standbys int, extra string) *rig {
	t.Helper()
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(pgtest.FreePort(t)))
	r := &rig{T: t, cluster: pgtest.Cluster(t, standbys, pgtest.WithShape(pgtest.Managed())), log: &logTail{}}
	r.serve(r.writeConfig(fmt.Sprintf("wal: {dir: %s, listen: %q, synchronous: true}\n%s", filepath.Join(r.cluster.Dir(), "kept"), address, extra)))
	r.awaitStreaming()
	r.awaitWALStore(0)
	return r
}

// awaitWALStore waits until the WAL store is the only synchronous standby of a node.
func (r *rig) awaitWALStore(id cluster.NodeID) {
	r.Helper()
	conn := r.cluster.Conn(id)
	pgtest.Await(r, 20*time.Second, "commits to wait for the WAL store", func() bool {
		var names string
		err := conn.QueryRow(r.Context(), `SELECT string_agg(application_name, ',') FROM pg_stat_replication
			WHERE sync_state IN ('sync', 'quorum') AND state = 'streaming'`).Scan(&names)
		return err == nil && names == "pgherd_wal"
	})
}

// queryNode runs a query directly on a node, on a temporary connection.
func (r *rig) queryNode(id cluster.NodeID, query string, results ...any) error {
	conn, err := r.cluster.Connect(r.Context(), id, "bench")
	if err != nil {
		return err
	}
	defer conn.Close(r.Context())
	return conn.QueryRow(r.Context(), query).Scan(results...)
}

// freezeWALReceiver freezes a standby's WAL receiver, and returns a function that resumes it.
func (r *rig) freezeWALReceiver(id cluster.NodeID) (release func()) {
	r.Helper()
	var pid int
	pgtest.Await(r, 20*time.Second, fmt.Sprintf("node %d to stream", id), func() bool {
		return r.queryNode(id, "SELECT pid FROM pg_stat_wal_receiver", &pid) == nil
	})
	r.must(syscall.Kill(pid, syscall.SIGSTOP))
	return func() { _ = syscall.Kill(pid, syscall.SIGCONT) }
}

// TestWALStoreHasAllCommits checks, in two consecutive failovers, that no acknowledged write is lost
// when the primary and its disk fail while the standbys lack the WAL.
func TestWALStoreHasAllCommits(t *testing.T) {
	t.Parallel()
	r := startWALStoreRig(t, 3, "failover: {maximum_lag: 0}\n")
	r.mustPSQL("bench", "CREATE TABLE acked (n int PRIMARY KEY)")
	acked := 0
	for round := range pgtest.Rounds(1, 2) {
		r.awaitFailoverPossible()
		primary := r.app.Topology().Current().Primary
		var release []func()
		for _, n := range r.app.Topology().Current().ConfiguredNodes() {
			if n.Role == cluster.Standby && n.Status == cluster.Up {
				release = append(release, r.freezeWALReceiver(n.ID))
			}
		}
		r.mustPSQL("bench", fmt.Sprintf("CREATE TABLE t%d AS SELECT g, repeat(md5(g::text), 10) FROM generate_series(1, 100000) g", round))
		client := r.client()
		for range 50 {
			_, err := client.Exec(t.Context(), "INSERT INTO acked VALUES ($1)", acked)
			r.must(err)
			acked++
		}
		_ = client.Close(context.Background())
		r.cluster.Kill(primary)
		r.must(os.RemoveAll(r.cluster.Node(primary).DataDirectory))
		for _, f := range release {
			f()
		}
		next := r.awaitPrimary(primary)
		var rows, bulk int // Query the new primary, because a standby may still be behind.
		query := fmt.Sprintf("SELECT (SELECT count(*) FROM acked), (SELECT count(*) FROM t%d)", round)
		r.must(r.cluster.Conn(next).QueryRow(t.Context(), query).Scan(&rows, &bulk))
		if rows != acked || bulk != 100000 {
			t.Errorf("round %d: found %d of %d acknowledged rows, and %d of 100000 bulk rows", round, rows, acked, bulk)
		}
		r.awaitFailoverEnd()
		r.awaitWALStore(next)
	}
}
