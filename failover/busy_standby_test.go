package failover

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

func withoutAccess(c *decide.Config) {
	for i := range c.Nodes {
		c.Nodes[i].Access = cluster.AccessNone
	}
}

// awaitTrue waits until a query returns true on a node.
func (r *rig) awaitTrue(id cluster.NodeID, query string, args ...any) {
	r.t.Helper()
	conn := r.pg.Conn(id)
	pgtest.Await(r.t, 15*time.Second, query+" on "+id.Label(), func() (yes bool) {
		return conn.QueryRow(r.t.Context(), query, args...).Scan(&yes) == nil && yes
	})
}

// startReport opens a transaction that keeps its snapshot and its locks.
func (r *rig) startReport(id cluster.NodeID, query string) *pgx.Conn {
	conn := r.pg.Conn(id)
	if _, err := conn.Exec(r.t.Context(), "BEGIN ISOLATION LEVEL REPEATABLE READ; "+query); err != nil {
		r.t.Fatal(err)
	}
	return conn
}

// startDump opens a transaction that keeps its snapshot, in a database that the tests do not change.
func (r *rig) startDump(id cluster.NodeID) *pgx.Conn {
	config := r.pg.Conn(id).Config()
	config.Database = "template1"
	conn, err := pgx.ConnectConfig(r.t.Context(), config)
	if err == nil {
		r.t.Cleanup(func() { node.Close(conn) })
		_, err = conn.Exec(r.t.Context(), "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT")
	}
	if err != nil {
		r.t.Fatal(err)
	}
	return conn
}

// writeOnlyTo inserts a row that one of two standbys receives.
func (r *rig) writeOnlyTo(id cluster.NodeID) {
	r.stopReceiver(3 - id)
	r.write(0)
	r.awaitTrue(id, "SELECT pg_last_wal_receive_lsn() >= $1::text::pg_lsn", r.pg.Position(0).String())
}

// TestBlockedStandbyKeepsItsCommits silences the primary while a report blocks the standby with the most WAL. A
// later report and an earlier dump of another database block nothing, and must survive.
func TestBlockedStandbyKeepsItsCommits(t *testing.T) {
	t.Parallel()
	for _, conflict := range []string{"VACUUM (TRUNCATE false) staging", "TRUNCATE staging"}[:pgtest.Rounds(1, 2)] {
		pg := pgtest.Cluster(t, 2, pgtest.WithShape(pgtest.Managed()),
			pgtest.WithSetting("max_standby_streaming_delay", "-1"), pgtest.WithSetting("hot_standby_feedback", "off"))
		r := newRigOn(t, pg, withoutAccess, defaultProbeTimeout)
		r.write(0, 1, 2)
		dump := r.startDump(1)
		pg.Exec(0, "CREATE TABLE staging AS SELECT 1 AS n")
		r.write(0, 1, 2)
		r.startReport(1, "TABLE staging")
		pg.Exec(0, "DELETE FROM staging")
		r.write(0, 1, 2)
		harmless := r.startReport(1, "TABLE t")
		pg.Exec(0, conflict)
		r.writeOnlyTo(1)
		r.awaitTrue(1, "SELECT wait_event IN ('relation', 'RecoveryConflictSnapshot') FROM pg_stat_activity WHERE backend_type = 'startup'")
		pg.Freeze(0)
		r.await("a failover", func(s *cluster.Snapshot) bool { return s.WritableNode() > 0 })
		r.awaitTrue(2, "SELECT count(*) = 4 FROM t")
		if err := errors.Join(harmless.Ping(t.Context()), dump.Ping(t.Context())); err != nil {
			t.Errorf("%s: a harmless session has ended: %v", conflict, err)
		}
	}
}

// TestCommitOfDelayedStandbyIsKept checks that the other standby fetches it, and that the delay stays. The primary is
// silent, so the delayed standby keeps its WAL receiver.
func TestCommitOfDelayedStandbyIsKept(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, pgtest.Cluster(t, 2, pgtest.WithShape(pgtest.DefaultTimers())), defaultProbeTimeout)
	r.write(0, 1, 2)
	r.setApplyDelay(1)
	r.writeOnlyTo(1)
	r.pg.Freeze(0)
	r.await("the promotion of node 2", func(s *cluster.Snapshot) bool { return s.WritableNode() == 2 })
	r.awaitTrue(2, "SELECT count(*) = 2 FROM t")
	r.awaitIdle()
	r.awaitTrue(1, "SELECT count(*) = 1 FROM t")
	if n := r.topology.Current().Nodes[1]; n.Status != cluster.Up {
		t.Errorf("the delayed standby is %s: %s", n.Status, n.Reason)
	}
	r.write(2)
	r.pg.Set(1, "recovery_min_apply_delay", "0")
	r.awaitTrue(1, "SELECT count(*) = 3 FROM t")
}

// TestRefusedFetchDoesNotStopFailover uses a standby that accepts no replication connection.
func TestRefusedFetchDoesNotStopFailover(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRigOn(t, pgtest.Cluster(t, 2, pgtest.WithShape(pgtest.Managed())), func(c *decide.Config) { c.Priorities = []int{1, 0, 1} })
	if err := os.WriteFile(r.pg.ConfigFile(1, "pg_hba.conf"), []byte("host all all all trust\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r.pg.Reload(1)
	r.writeOnlyTo(1)
	r.pg.Kill(0)
	r.await("the promotion of node 2", func(s *cluster.Snapshot) bool { return s.WritableNode() == 2 })
	r.awaitTrue(2, "SELECT current_setting('primary_slot_name') = 'pgherd_2'")
	if !r.hasEvent("could not fetch WAL from node 1") || r.hasEvent("given up") {
		t.Errorf("events: %v", r.events.List())
	}
}

// TestDistantStandby checks that a standby whose login takes longer than a health check is put in service and promoted.
func TestDistantStandby(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	pg := pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed()))
	link := pg.Link(1)
	link.SetRoundTrip(400 * time.Millisecond)
	r := newRigOn(t, pg, defaultProbeTimeout, func(c *decide.Config) { c.Nodes[1] = link.Node })
	pg.Kill(0)
	r.await("the promotion", func(s *cluster.Snapshot) bool { return s.WritableNode() == 1 })
	if r.hasEvent("timed out") || r.hasEvent("given up") {
		t.Errorf("events: %v", r.events.List())
	}
}

// TestOnlyStandbyMayPause suspends the only standby for longer than freezeTimeout, but within health_check.timeout.
func TestOnlyStandbyMayPause(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed())), func(c *decide.Config) { c.HealthCheck.Timeout = 20 * time.Second })
	r.write(0, 1)
	r.pg.Freeze(1)
	r.pg.Kill(0)
	r.await("the start of the failover", func(s *cluster.Snapshot) bool { return s.Primary == cluster.NoNode })
	time.Sleep(freezeTimeout + time.Second)
	r.pg.Thaw(1)
	r.await("the promotion", func(s *cluster.Snapshot) bool { return s.WritableNode() == 1 })
	if r.hasEvent("timed out") || r.hasEvent("given up") {
		t.Errorf("events: %v", r.events.List())
	}
}
