package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestStatesOfStandbys checks which reads a paused, delayed or disconnected standby serves.
func TestStatesOfStandbys(t *testing.T) {
	t.Parallel()
	r := startRig(t, 2, "")
	r.awaitStreaming()
	r.mustPSQL("bench", "CREATE TABLE counter (n int)")
	r.mustPSQL("bench", "INSERT INTO counter VALUES (0)")
	r.awaitCaughtUp()
	pgtest.Step(t, "paused", func(t *testing.T) { r.on(t).testPaused() })
	pgtest.Step(t, "delayed", func(t *testing.T) { r.on(t).testDelayed() })
	pgtest.Step(t, "cut off", func(t *testing.T) { r.on(t).testCutOff() })
}

func (r *rig) awaitCaughtUp() {
	for _, n := range r.cluster.Nodes()[1:] {
		r.cluster.AwaitCaughtUp(0, n.ID)
	}
}

func (r *rig) exec(c *pgx.Conn, sql string) {
	r.Helper()
	if _, err := c.Exec(r.Context(), sql); err != nil {
		r.Fatalf("%s: %v", sql, err)
	}
}

// counter returns the counter's value as c sees it.
func (r *rig) counter(c *pgx.Conn) (n int) {
	r.Helper()
	if err := c.QueryRow(r.Context(), "SELECT n FROM counter").Scan(&n); err != nil {
		r.Fatal(err)
	}
	return n
}

// explainRead returns the output of EXPLAIN ROUTE for a read of the counter.
func (r *rig) explainRead(c *pgx.Conn) string {
	r.Helper()
	rows, err := c.Query(r.Context(), "EXPLAIN ROUTE SELECT n FROM counter")
	if err != nil {
		r.Fatal(err)
	}
	lines, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		r.Fatal(err)
	}
	return strings.Join(lines, "\n")
}

// countStandbyReads calls f and returns the number of reads that went to standbys meanwhile.
func (r *rig) countStandbyReads(f func()) uint64 {
	before := r.reads()
	f()
	after := r.reads()
	return after[1] + after[2] - before[1] - before[2]
}

// writesAndReads makes c write a number and read it back, 20 times. The standbys replay nothing
// meanwhile, so a read that waited for them would fail.
func (r *rig) writesAndReads(c *pgx.Conn) {
	r.Helper()
	for range 20 {
		r.exec(c, "UPDATE counter SET n = n + 1")
		now := r.counter(c)
		if direct := r.primaryCounter(); now != direct {
			r.Errorf("the client reads %d after its own write, which made it %d", now, direct)
		}
	}
}

// primaryCounter reads the counter directly on the primary.
func (r *rig) primaryCounter() (n int) {
	r.Helper()
	c, err := r.cluster.Connect(r.Context(), 0, "bench")
	if err != nil {
		r.Fatal(err)
	}
	defer c.Close(r.Context())
	return r.counter(c)
}

// testPaused checks that standbys with paused replay serve only sessions that need no newer data.
func (r *rig) testPaused() {
	writer, reader := r.client(), r.open("bench", "pgherd.consistency=session")
	var old int
	pgtest.Await(r.T, 30*time.Second, "a read on a standby", func() bool {
		return r.countStandbyReads(func() { old = r.counter(reader) }) == 1
	})
	began := time.Now()
	for _, id := range []cluster.NodeID{1, 2} {
		r.cluster.PauseReplay(id)
		defer r.cluster.ResumeReplay(id)
	}
	var now int
	served := r.countStandbyReads(func() {
		r.exec(writer, "UPDATE counter SET n = n + 1")
		now = r.counter(reader)
	}) == 1
	// A paused standby serves reads for one more second. On a busy host that may be over.
	if served && now != old || !served && time.Since(began) < time.Second {
		r.Errorf("a session that has seen nothing newer read %d after %d; on a standby: %t", now, old, served)
	}
	if n := r.countStandbyReads(func() { r.writesAndReads(writer) }); n > 0 {
		r.Errorf("%d reads after a write went to paused standbys", n)
	}
}

// testDelayed checks that delayed standbys serve sessions with eventual consistency, up to
// delay_threshold_by_time.
func (r *rig) testDelayed() {
	r.awaitCaughtUp() // The delay would also apply to the commits that were made during the pause.
	r.setReplayDelays("1h", "1h")
	defer r.setReplayDelays("0", "0")
	writer, reader := r.client(), r.client()
	old := r.primaryCounter()
	if n := r.countStandbyReads(func() { r.writesAndReads(writer) }); n > 0 {
		r.Errorf("%d reads after a write went to standbys with a one-hour delay", n)
	}
	r.exec(writer, "SET pgherd.consistency = 'eventual'")
	if n := r.countStandbyReads(func() {
		if now := r.counter(writer); now != old {
			r.Errorf("a delayed standby shows %d instead of %d", now, old)
		}
	}); n != 1 {
		r.Error("an eventual read did not go to a standby")
	}
	r.set("routing.delay_threshold_by_time", time.Second)
	defer r.set("routing.delay_threshold_by_time", time.Duration(0))
	r.exec(reader, "SET pgherd.consistency = 'eventual'")
	pgtest.Await(r, 20*time.Second, "the standbys to be over the threshold", func() bool {
		return strings.Count(r.explainRead(reader), "over the delay threshold") >= 2
	})
	if n := r.countStandbyReads(func() {
		if now, direct := r.counter(reader), r.primaryCounter(); now != direct {
			r.Errorf("a read over the threshold shows %d instead of %d", now, direct)
		}
	}); n > 0 {
		r.Error("a standby over the threshold was read")
	}
}

// testCutOff checks that a standby with broken replication serves no reads once the primary has
// advanced, not even for a new session.
func (r *rig) testCutOff() {
	var conninfo string
	watch := r.cluster.Conn(1)
	if err := watch.QueryRow(r.Context(), "SELECT current_setting('primary_conninfo')").Scan(&conninfo); err != nil {
		r.Fatal(err)
	}
	repoint := func(to string) {
		r.cluster.Exec(1, "ALTER SYSTEM SET primary_conninfo = '"+strings.ReplaceAll(to, "'", "''")+"'")
		r.cluster.Reload(1)
	}
	old := r.primaryCounter()
	repoint("host=127.0.0.1 port=1")
	pgtest.Await(r, 20*time.Second, "the WAL receiver to stop", func() bool {
		var gone bool
		err := watch.QueryRow(r.Context(), "SELECT NOT EXISTS (SELECT FROM pg_stat_wal_receiver)").Scan(&gone)
		return err == nil && gone
	})
	r.cluster.Exec(0, "UPDATE counter SET n = n + 1")
	r.cluster.AwaitCaughtUp(0, 2)
	pgtest.Await(r, 20*time.Second, "node 1 to be cut off", func() bool {
		return strings.Contains(r.explainRead(r.client()), "): cut off from the primary")
	})
	before := r.reads()[1]
	for range 10 {
		if now := r.counter(r.client()); now != old+1 {
			r.Errorf("a new session reads %d instead of %d", now, old+1)
		}
	}
	if n := r.reads()[1] - before; n > 0 {
		r.Errorf("%d reads went to a standby that no longer receives WAL", n)
	}
	repoint(conninfo)
	r.awaitStreaming()
	r.cluster.AwaitCaughtUp(0, 1)
	pgtest.Await(r, 20*time.Second, "node 1 to be read again", func() bool {
		r.counter(r.client())
		return r.reads()[1] > before
	})
}
