package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// newFollowedCluster returns a primary and an asynchronous standby with the table t, and with the role
// watcher, which has only pg_monitor. setup runs on the primary.
func newFollowedCluster(t *testing.T, setup string) *pgtest.TestCluster {
	pg := pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed()))
	pg.Exec(0, "CREATE ROLE watcher LOGIN PASSWORD 'watcher' IN ROLE pg_monitor; CREATE TABLE t (n int);"+setup)
	pg.AwaitCaughtUp(0, 1)
	pg.Set(1, "test.standby", "on") // A custom parameter shows which node has answered, and does not affect routing.
	return pg
}

// startFollower serves the given nodes with failover.by: others. Its health check outlasts a busy host.
func startFollower(t *testing.T, pg *pgtest.TestCluster, ids ...cluster.NodeID) *rig {
	return startFollowerWith(t, pg, "", ids...)
}

// startFollowerWith is like startFollower, with additional configuration.
func startFollowerWith(t *testing.T, pg *pgtest.TestCluster, extra string, ids ...cluster.NodeID) *rig {
	r, dir := &rig{T: t, cluster: pg, log: &logTail{}}, t.TempDir()
	text := extra + patientHealthCheck + `listen: ["127.0.0.1:0"]
failover: {by: others}
monitor: {user: watcher, password: watcher, database: bench}
auth: {type: scram-sha-256, users_file: users.txt, scram_iterations: 1}
console: {admin_users: [bench]}
nodes:
`
	for _, id := range ids {
		text += fmt.Sprintf("  - {host: %s, port: %d}\n", pg.Node(id).Host, pg.Node(id).Port)
	}
	r.write(filepath.Join(dir, "users.txt"), `"bench" "bench"`+"\n")
	r.write(filepath.Join(dir, "pgherd.yaml"), text)
	r.serve(filepath.Join(dir, "pgherd.yaml"))
	pgtest.Await(t, 15*time.Second, "all nodes to be up", func() bool {
		for _, n := range r.app.Topology().Current().Nodes {
			if n.Status != cluster.Up {
				return false
			}
		}
		return true
	})
	return r
}

// readOnStandby counts the rows of t, and reports whether a standby has answered.
func (r *rig) readOnStandby(c *pgx.Conn) (rows int, standby bool) {
	r.Helper()
	if err := c.QueryRow(r.Context(), "SELECT count(*), current_setting('test.standby', true) IS NOT NULL FROM t").Scan(&rows, &standby); err != nil {
		r.Fatal(err)
	}
	return rows, standby
}

func (r *rig) execOn(c *pgx.Conn, statement string) {
	r.Helper()
	if _, err := c.Exec(r.Context(), statement); err != nil {
		r.Fatalf("%s: %v", statement, err)
	}
}

func TestFollowLossyFailover(t *testing.T) {
	t.Parallel()
	pg := newFollowedCluster(t, "")
	r, replica := startFollower(t, pg, 0, 1), startFollower(t, pg, 1)
	for _, command := range []string{"PROMOTE NODE 1", "RECOVER NODE 1", "RESTART NODE 1"} {
		if out, err := r.psql("pgpool", command); err == nil || !strings.Contains(out, "another tool manages") || !strings.Contains(out, "HINT") {
			t.Errorf("%s: %s", command, out)
		}
	}
	if out := r.mustPSQL("pgpool", "CHECK"); strings.Contains(out, " NODE ") || strings.Contains(out, "privilege") {
		t.Errorf("CHECK:\n%s", out)
	}
	kept, lost := r.client(), r.client()
	r.execOn(kept, "INSERT INTO t VALUES (1)")
	pgtest.Await(t, 15*time.Second, "a read on the standby", func() bool {
		rows, standby := r.readOnStandby(kept)
		if rows != 1 {
			t.Fatalf("read %d rows after writing one", rows)
		}
		return standby
	})

	// A configuration with only the standby serves reads and refuses writes.
	reader := replica.client()
	for _, statement := range []string{"BEGIN", "SELECT * FROM t", "COMMIT", "SET work_mem = '5MB'", "SHOW work_mem"} {
		replica.execOn(reader, statement)
	}
	_, err := reader.Exec(t.Context(), "INSERT INTO t VALUES (0)")
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != "25006" || !strings.Contains(e.Hint, "only standbys") {
		t.Errorf("a write with only standbys: %v", err)
	}

	// The standby is cut off, misses a write, and is promoted.
	r.stopReceiving(1)
	locking := r.client()
	r.execOn(locking, "INSERT INTO t VALUES (2)")
	r.execOn(lost, "INSERT INTO t VALUES (2)")
	r.awaitPoll()
	pg.Stop(0)
	pg.Exec(1, "SELECT pg_promote()")
	r.awaitPrimary(0)
	r.wantLossReported(lost, "SELECT * FROM t")
	r.wantLossReported(locking, "SELECT * FROM t FOR SHARE")
	r.execOn(kept, "INSERT INTO t VALUES (3)")
	if rows, _ := r.readOnStandby(lost); rows != 2 {
		t.Errorf("read %d rows after the failover, want 2", rows)
	}
	replica.awaitPrimary(cluster.NoNode)
	replica.execOn(reader, "INSERT INTO t VALUES (4)")
}

func TestFollowWithoutPositions(t *testing.T) {
	t.Parallel()
	pg := newFollowedCluster(t, `REVOKE EXECUTE ON FUNCTION pg_current_wal_insert_lsn, pg_current_wal_lsn, pg_current_wal_flush_lsn,
		pg_last_wal_replay_lsn, pg_last_wal_receive_lsn, pg_stat_get_wal_receiver, pg_control_checkpoint FROM PUBLIC`)
	r := startFollower(t, pg, 0, 1)
	strict, eventual := r.client(), r.client()
	r.execOn(eventual, "SET pgherd.consistency = eventual")
	pgtest.Await(t, 15*time.Second, "an eventual read on the standby", func() bool {
		_, standby := r.readOnStandby(eventual)
		return standby
	})
	for want := range 3 {
		if rows, standby := r.readOnStandby(strict); standby || rows != want {
			t.Errorf("read %d rows, want %d; on the standby: %v", rows, want, standby)
		}
		r.execOn(strict, "INSERT INTO t VALUES (1)")
	}
}
