package failover

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/cluster/statedir"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestSynchronousIsManaged checks failover.synchronous. Commits wait for a standby whenever one exists,
// also after a failover. Without a standby the primary continues alone, and a standby that lacks its
// commits is not promoted. When the setting is turned off, pgherd removes the values that it wrote and
// leaves the administrator's.
func TestSynchronousIsManaged(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, func(c *decide.Config) { c.Synchronous = 1 })
	acknowledged := func(by cluster.NodeID, want int) {
		t.Helper()
		conn := r.pg.Conn(by)
		pgtest.Await(t, 8*time.Second, "standbys that acknowledge commits", func() bool {
			var n int
			err := conn.QueryRow(t.Context(), "SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')").Scan(&n)
			return err == nil && n == want
		})
	}
	acknowledged(0, 2)
	r.write(0, 1, 2)
	pgtest.Await(t, 8*time.Second, "both standbys to be recorded as synchronous", func() bool {
		store, err := statedir.OpenStore(r.dir)
		return err == nil && slices.Equal(store.Load().Synchronous.Members, []cluster.NodeID{1, 2})
	})

	r.pg.Kill(0)
	r.await("a new primary", func(s *cluster.Snapshot) bool { return s.WritableNode() > 0 })
	p := r.awaitPrimary()
	r.write(p)
	acknowledged(p, 1)

	r.pg.Kill(3 - p)
	r.await("its standby down", func(s *cluster.Snapshot) bool { return s.Nodes[3-p].Status == cluster.Down })
	r.write(p) // The commit must not block.
	rows := r.countRows(p)
	r.pg.Kill(p)
	r.await("no primary", func(s *cluster.Snapshot) bool { return s.WritableNode() == cluster.NoNode })
	r.pg.Start(3 - p)
	r.await("the standby back", func(s *cluster.Snapshot) bool { return s.Nodes[3-p].PGUp })
	if s := r.topology.Current(); s.WritableNode() != cluster.NoNode {
		t.Errorf("node %d was promoted although it lacks a commit", s.WritableNode())
	}
	r.pg.Start(p)
	r.await("the primary back", func(s *cluster.Snapshot) bool { return s.WritableNode() == p && r.streaming(s, 3-p) })
	if got := r.countRows(p); got != rows {
		t.Errorf("%d rows of %d", got, rows)
	}

	r.pg.Exec(3-p, "ALTER SYSTEM SET synchronous_standby_names = 'mine'")
	r.pg.Reload(3 - p)
	r.awaitReportedSyncNames(3-p, "mine") // The engine decides by the node's last report.
	r.configure(func(c *decide.Config) { c.Synchronous = 0 })
	for id, want := range map[cluster.NodeID]string{p: "", 3 - p: "mine"} {
		conn := r.pg.Conn(id)
		pgtest.Await(t, 8*time.Second, "the administrator's own names", func() bool {
			var set string
			err := conn.QueryRow(t.Context(), `SELECT coalesce(max(setting), '') FROM pg_file_settings
				WHERE name = 'synchronous_standby_names' AND sourcefile LIKE '%auto.conf'`).Scan(&set)
			return err == nil && set == want
		})
	}
}

// TestNewSyncNamesReleaseCommits lists a standby that already has a waiting commit, and has no reason to reply again.
func TestNewSyncNamesReleaseCommits(t *testing.T) {
	t.Parallel()
	pg := pgtest.Cluster(t, 1, pgtest.WithShape(pgtest.Managed()), pgtest.WithSetting("wal_receiver_status_interval", "1h"),
		pgtest.WithSetting("wal_sender_timeout", "0"), pgtest.WithSetting("wal_receiver_timeout", "0"))
	r := newRigOn(t, pg)
	r.awaitPrimary()
	set := func(names string) {
		t.Helper()
		if _, err := r.engine.runner.run(t.Context(), decide.Action{Kind: decide.SetSyncNames, Options: decide.SyncNamesOptions{Names: names}}); err != nil {
			t.Fatal(err)
		}
	}
	watcher := pg.Conn(0)
	holds := func(query string) func() bool {
		return func() (ok bool) { return watcher.QueryRow(t.Context(), query).Scan(&ok) == nil && ok }
	}
	set("absent")
	r.awaitReportedSyncNames(0, "absent")
	writer, committed := pg.Conn(0), make(chan error, 1)
	go func() {
		_, err := writer.Exec(t.Context(), "CREATE TABLE waits ()")
		committed <- err
	}()
	pgtest.Await(t, time.Minute, "a waiting commit that the standby has replayed", holds(`SELECT replay_lsn = pg_current_wal_flush_lsn()
		FROM pg_stat_replication WHERE EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')`))
	before := pg.Position(0)
	set("*")
	if pg.Position(0) == before { // The server writes WAL of its own every 15 s, which would release the commit too.
		t.Error("no WAL was written that makes the standby reply")
	}
	if err := <-committed; err != nil {
		t.Error(err)
	}
}

// TestStrictPromotionNeedsItsSetting checks that a standby is not promoted in strict mode while its commits
// cannot be made to wait.
func TestStrictPromotionNeedsItsSetting(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *decide.Config) { c.Synchronous, c.SynchronousStrict = 1, true })
	pgtest.Await(t, 20*time.Second, "the standby to be recorded as synchronous", func() bool {
		store, err := statedir.OpenStore(r.dir)
		return err == nil && slices.Equal(store.Load().Synchronous.Members, []cluster.NodeID{1})
	})
	obstacle := filepath.Join(r.pg.Node(1).DataDirectory, "postgresql.auto.conf.tmp") // ALTER SYSTEM writes this file.
	if err := os.Mkdir(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := r.engine.Promote(t.Context(), 1, decide.Switchover, func(string) {}); err == nil || !strings.Contains(err.Error(), "could not set synchronous_standby_names") {
		t.Fatalf("the switchover ended with %v", err)
	}
	if got := r.topology.Current().WritableNode(); got != cluster.NoNode {
		t.Errorf("node %d accepts writes", got)
	}
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	r.await("the promotion", func(s *cluster.Snapshot) bool { return s.WritableNode() == 1 })
}

// awaitReportedSyncNames waits until every further report of a node has the given synchronous_standby_names.
func (r *rig) awaitReportedSyncNames(id cluster.NodeID, want string) {
	r.t.Helper()
	conn := r.pg.Conn(id)
	pgtest.Await(r.t, 8*time.Second, "the reload", func() bool {
		var names string
		return conn.QueryRow(r.t.Context(), "SHOW synchronous_standby_names").Scan(&names) == nil && names == want
	})
	before := r.engine.Health(id).Success
	r.await("a health check that began after the reload", func(*cluster.Snapshot) bool {
		r.engine.monitor(id).wakeup.signal(false)
		return r.engine.Health(id).Success >= before+2
	})
}
