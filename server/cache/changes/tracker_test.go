package changes

import (
	"context"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/sql"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Run(m)) }

const waitLimit = 20 * time.Second

// rig is a cluster whose primary is node 0, with the tables a and b.
type rig struct {
	*pgtest.TestCluster
	t        *testing.T
	topology *cluster.Topology
	database uint32
}

func newRig(t *testing.T, standbys int) *rig {
	c := pgtest.Cluster(t, standbys, pgtest.WithShape(pgtest.Shape{}), pgtest.WithSetting("max_prepared_transactions", "4"),
		pgtest.WithSetting("autovacuum", "off"), pgtest.WithSetting("synchronous_commit", "local"))
	r := &rig{TestCluster: c, t: t, topology: cluster.NewTopology(c.Nodes(), time.Now())}
	publish(r.topology, func(s *cluster.Snapshot) { s.Primary, s.Epoch = 0, 1 })
	c.Exec(0, "CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int)")
	r.database = value[uint32](r, "SELECT oid FROM pg_database WHERE datname = current_database()")
	return r
}

func value[T any](r *rig, query string, args ...any) (v T) {
	r.t.Helper()
	conn := r.Conn(0)
	defer conn.Close(r.t.Context())
	if err := conn.QueryRow(r.t.Context(), query, args...).Scan(&v); err != nil {
		r.t.Fatalf("%s: %v", query, err)
	}
	return v
}

func (r *rig) exec(conn *pgx.Conn, statement string) {
	r.t.Helper()
	if _, err := conn.Exec(r.t.Context(), statement); err != nil {
		r.t.Fatalf("%s: %v", statement, err)
	}
}

// track runs a Tracker until stop is called or the test ends. By default, a slow host ends no View.
func (r *rig) track(c Config) (tracker *Tracker, stop func()) {
	c.Topology = r.topology
	if c.Credentials == nil {
		c.Credentials = r.Credentials
	}
	if c.Timeout == 0 {
		c.Timeout = time.Hour
	}
	tracker = New(c)
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() { tracker.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	r.t.Cleanup(stop)
	return tracker, stop
}

// nextView waits for a View other than old.
func (r *rig) nextView(tracker *Tracker, old *View) (v *View) {
	r.t.Helper()
	pgtest.Await(r.t, waitLimit, "a new View", func() bool { v = tracker.View(); return v != nil && v != old })
	if old != nil && old.Alive() {
		r.t.Error("the old View is still alive")
	}
	return v
}

// catchUp waits until v has decoded the primary's current token, and returns that token.
func (r *rig) catchUp(v *View) cluster.LSN {
	r.t.Helper()
	token := r.Position(v.snapshot.Primary)
	var reached atomic.Bool
	if v.Notify(token, func() { reached.Store(true) }) {
		pgtest.Await(r.t, waitLimit, "the token to be decoded", func() bool { v.Decoded(); return reached.Load() })
	}
	if v.Decoded() < token {
		r.t.Fatalf("woken at %s instead of %s; alive is %v", v.Decoded(), token, v.Alive())
	}
	return token
}

func (r *rig) awaitVisible(v *View, lsn cluster.LSN) {
	r.t.Helper()
	pgtest.Await(r.t, waitLimit, "Visible to reach "+lsn.String(), func() bool { v.Want(); return v.Visible() >= lsn })
}

// awaitProbes returns when a probe that began after the call has finished.
func (r *rig) awaitProbes(v *View) {
	r.t.Helper()
	since := clock()
	pgtest.Await(r.t, waitLimit, "a probe", func() bool { v.Want(); return time.Duration(v.upToDateAt.Load()) > since })
}

func (r *rig) files(table string) []File {
	return []File{value[File](r, "SELECT pg_relation_filenode($1::text::regclass)", table)}
}

func TestChanges(t *testing.T) {
	t.Parallel()
	r := newRig(t, 0)
	r.Exec(0, `CREATE TABLE child (id int REFERENCES a ON DELETE CASCADE);
CREATE TABLE parts (id int) PARTITION BY LIST (id);
CREATE TABLE part1 PARTITION OF parts FOR VALUES IN (1);
CREATE TABLE part2 PARTITION OF parts FOR VALUES IN (2);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO b VALUES (1); RETURN NEW; END';
CREATE TRIGGER note AFTER INSERT ON part2 FOR EACH ROW EXECUTE FUNCTION note()`)
	tables, files := []string{"a", "b", "child", "part1", "part2"}, map[string][]File{}
	for _, table := range tables {
		files[table] = r.files(table)
	}
	early, conn := r.Conn(0), r.Conn(0)
	r.exec(conn, "BEGIN; INSERT INTO a VALUES (7); PREPARE TRANSACTION 'early'")
	r.exec(early, "BEGIN; INSERT INTO a VALUES (8)")
	r.Exec(0, "SELECT pg_switch_wal()") // The stream does not show these writes.
	r.Exec(0, sql.FlushWAL)
	tracker, _ := r.track(Config{})
	v := r.nextView(tracker, nil)

	check := func(conn *pgx.Conn, statement, want string) {
		t.Helper()
		before := r.catchUp(v)
		r.exec(conn, statement)
		after := r.catchUp(v)
		r.awaitVisible(v, after) // Transactions that stay open do not hold it back.
		var changed []string
		for _, table := range tables {
			if last := v.LastChange(r.database, files[table]); last > after {
				t.Errorf("%s: %s changed at %s, after the token %s", statement, table, last, after)
			} else if last > before {
				changed = append(changed, table)
			}
		}
		got, all := strings.Join(changed, " "), len(changed) == len(tables)
		if all && v.LastCatalogChange(r.database+1) > before {
			got = "everything"
		} else if all && v.LastCatalogChange(r.database) > before {
			got = "catalog"
		}
		if got != want {
			t.Errorf("%s: changed %q, want %q", statement, got, want)
		}
	}
	for _, c := range [][2]string{
		{"INSERT INTO a VALUES (1); INSERT INTO child VALUES (1)", "a child"},
		{"DELETE FROM a", "a child"},
		{"INSERT INTO parts VALUES (1)", "part1"},
		{"INSERT INTO parts VALUES (2)", "b part2"},
		{"BEGIN; SAVEPOINT x; INSERT INTO a VALUES (2); SAVEPOINT y; INSERT INTO b VALUES (2); ROLLBACK TO y", ""}, // This WAL is not flushed.
		{"COMMIT", "a"},
		{"BEGIN; INSERT INTO b VALUES (3); PREPARE TRANSACTION 'p'", ""},
		{"COMMIT PREPARED 'p'", "b"},
		{"COMMIT PREPARED 'early'", "everything"},
		{"ANALYZE a", ""},
		{"SELECT pg_switch_wal()", ""},
		{"GRANT SELECT ON a TO pg_monitor", "catalog"},
		{"TRUNCATE b", "catalog"},
		{"CREATE ROLE r", "everything"},
	} {
		check(conn, c[0], c[1])
	}
	check(early, "COMMIT", "everything")
	if problem := tracker.Problem(); problem != "" {
		t.Error(problem)
	}
}

// TestStalledSynchronousStandby holds commits between their record and their visibility. The quorum
// accepts any standby, so they would complete if a stream reported a flush position.
func TestStalledSynchronousStandby(t *testing.T) {
	t.Parallel()
	r := newRig(t, 0)
	r.Exec(0, "ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'")
	r.Stop(0)
	r.Start(0)
	tracker, _ := r.track(Config{})
	v, a := r.nextView(tracker, nil), r.files("a")
	const stalled = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"

	for _, c := range [][2]string{
		{"BEGIN; INSERT INTO a VALUES (1)", "COMMIT"},
		{"BEGIN; INSERT INTO a VALUES (2); PREPARE TRANSACTION 'p'", "COMMIT PREPARED 'p'"},
		{"BEGIN; GRANT SELECT ON a TO pg_monitor", "COMMIT"},
	} {
		conn := r.Conn(0)
		r.exec(conn, c[0])
		r.exec(conn, "SET synchronous_commit = on")
		before := r.catchUp(v)
		done := make(chan error, 1)
		go func() { _, err := conn.Exec(t.Context(), c[1]); done <- err }()
		pgtest.Await(t, waitLimit, "the commit to stall", func() bool { return value[bool](r, "SELECT count(*) = 1 "+stalled) })
		r.Exec(0, "INSERT INTO b VALUES (1); SELECT pg_switch_wal()") // A later commit overtakes it.
		token := r.catchUp(v)
		r.awaitProbes(v)
		if changed := v.LastChange(r.database, a); changed <= before || v.Visible() >= changed {
			t.Errorf("%s: the table changed at %s, after %s, and visible is %s", c, changed, before, v.Visible())
		}

		lateTracker, stop := r.track(Config{}) // This stream starts after the commit record.
		late := r.nextView(lateTracker, nil)
		r.awaitProbes(late)
		if late.Visible() >= late.LastChange(r.database, a) {
			t.Errorf("%s: a new View has visible at %s", c, late.Visible())
		}

		pgtest.Await(t, waitLimit, "a status update", func() bool {
			return value[bool](r, "SELECT count(*) > 0 FROM pg_stat_replication WHERE write_lsn >= $1::text::pg_lsn", token.String())
		})
		if !value[bool](r, "SELECT bool_and(sync_state = 'async' AND flush_lsn IS NULL AND replay_lsn IS NULL) FROM pg_stat_replication") ||
			value[int](r, "SELECT count(*) FROM ("+sql.Replication+") r WHERE application_name = $1", applicationName) != 0 ||
			value[int](r, "SELECT count(pg_cancel_backend(pid)) "+stalled) != 1 {
			t.Fatalf("%s: the stream counts as a standby", c)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		r.awaitVisible(v, token)
		r.awaitVisible(late, token)
		stop()
	}
}

func TestInterruptions(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.Exec(0, "CREATE ROLE watcher LOGIN PASSWORD 'secret'")
	watcher := cluster.Credentials{User: "watcher", Password: "secret", Database: r.Credentials().Database}
	tracker, stop := r.track(Config{Credentials: func() cluster.Credentials { return watcher }})
	pgtest.Await(t, waitLimit, "advice", func() bool { return strings.Contains(tracker.Problem(), "REPLICATION attribute") })
	if tracker.View() != nil || strings.Contains(tracker.Problem(), "secret") {
		t.Errorf("without the privilege: %s", tracker.Problem())
	}
	r.Exec(0, "ALTER ROLE watcher REPLICATION")
	v, b := r.nextView(tracker, nil), r.files("b")

	for _, interrupt := range []func(){
		func() { r.Reload(0) },
		func() {
			r.Exec(0, "SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = $1", applicationName)
		},
		func() { r.Stop(0); r.Start(0) },
		func() {
			r.AwaitCaughtUp(0, 1)
			r.Freeze(0) // The old primary does not even close its connections.
			r.Exec(1, "SELECT pg_promote(true, 600)")
			publish(r.topology, func(s *cluster.Snapshot) { s.Primary, s.Epoch = 1, 2 })
		},
	} {
		var released atomic.Bool
		v.Notify(cluster.MaxLSN, func() { released.Store(true) })
		decoded := v.Decoded()
		interrupt()
		v = r.nextView(tracker, v)
		if !released.Load() || v.LastChange(r.database, b) < decoded && v.Epoch() == 1 {
			t.Errorf("released is %v; the new View starts at %s, the old one had %s", released.Load(), v.LastChange(r.database, b), decoded)
		}
		before := r.catchUp(v)
		r.Exec(v.snapshot.Primary, "INSERT INTO b VALUES (1)")
		r.awaitVisible(v, r.catchUp(v))
		if v.LastChange(r.database, b) <= before {
			t.Error("the new View has missed a write")
		}
	}
	r.Crash(0)
	stop()
	if v.Alive() || v.Epoch() != 2 || tracker.Problem() == "" {
		t.Errorf("after the end: alive is %v in epoch %d, and the problem is %q", v.Alive(), v.Epoch(), tracker.Problem())
	}

	impatient, _ := r.track(Config{Timeout: 2 * time.Second})
	v = r.nextView(impatient, nil)
	r.Freeze(1)
	defer r.Thaw(1)
	pgtest.Await(t, waitLimit, "the silent View to end", func() bool { return !v.Alive() })
}
