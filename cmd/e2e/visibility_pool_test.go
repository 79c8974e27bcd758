package e2e

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

const linearizable = "pgherd.consistency=linearizable"

// TestSeenByOtherConnection covers commits that one node shows before another, and clients with several connections.
func TestSeenByOtherConnection(t *testing.T) {
	t.Parallel()
	r := startRig(t, 2, "")
	r.awaitStreaming()
	r.mustPSQL("bench", "CREATE TABLE shown (id int PRIMARY KEY, n int DEFAULT 0)")
	r.mustPSQL("bench", "INSERT INTO shown VALUES (0)")
	r.mustPSQL("bench", createPort)
	pgtest.Step(t, "a procedure commits and runs on", func(t *testing.T) {
		r.on(t).testEarlyCommit(1, "DO $$BEGIN INSERT INTO shown VALUES (1); COMMIT; UPDATE shown SET n = 1 WHERE id = 0; END$$")
	})
	pgtest.Step(t, "a query string does", func(t *testing.T) {
		r.on(t).testEarlyCommit(2, "BEGIN; INSERT INTO shown VALUES (2); COMMIT; UPDATE shown SET n = 1 WHERE id = 0")
	})
	pgtest.Step(t, "a long UPDATE holds up nothing", func(t *testing.T) { r.on(t).testLongUpdate() })
	pgtest.Step(t, "a linearizable read sees what the primary shows", func(t *testing.T) { r.on(t).testLinearizableFloor(3) })
	r.replicateSynchronously("local")
	pgtest.Await(r, 10*time.Second, "a poll", func() bool { return r.app.Topology().LastPrimarySample().Synchronous })
	pgtest.Step(t, "and no more", func(t *testing.T) { r.on(t).testLinearizableCeiling(4) })
	pgtest.Step(t, "a synchronous standby stalls", func(t *testing.T) { r.on(t).testStalledStandby(5) })
	pgtest.Step(t, "the standby that is ahead leaves", func(t *testing.T) { r.on(t).testStandbyDown(6) })
}

// outcome is the result of a statement that has run in the background.
type outcome struct {
	rows int64
	err  error
}

func (r *rig) execInBackground(c *pgx.Conn, statement string, args ...any) <-chan outcome {
	done := make(chan outcome, 1)
	go func() {
		tag, err := c.Exec(r.Context(), statement, args...)
		done <- outcome{tag.RowsAffected(), err}
	}()
	return done
}

// countRow returns the result of fromNode1 or fromPrimary.
func (r *rig) countRow(c *pgx.Conn, query string, id int) (n int) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	r.must(c.QueryRow(ctx, query, id).Scan(&n))
	return n
}

func (r *rig) awaitReadOnNode1(c *pgx.Conn) {
	r.Helper()
	pgtest.Await(r, time.Minute, "a read on node 1", func() bool {
		return r.countRow(c, "/*pgherd: node=1*/ SELECT port() + $1", 0) == r.cluster.Node(1).Port
	})
}

// blockOnRow0 starts a statement, and returns when that waits for the lock on row 0. release lets it finish.
func (r *rig) blockOnRow0(statement string) (release func()) {
	r.Helper()
	holder, err := r.cluster.Connect(r.Context(), 0, "bench")
	r.must(err)
	r.execOn(holder, "BEGIN; SELECT FROM shown WHERE id = 0 FOR UPDATE")
	done := r.execInBackground(r.client(), statement)
	pgtest.Await(r, time.Minute, "the statement to block", func() bool { return r.queryInt(0, "SELECT count(*) FROM pg_locks WHERE NOT granted") > 0 })
	return func() {
		r.must(holder.Close(r.Context()))
		r.must((<-done).err)
	}
}

func (r *rig) testEarlyCommit(id int, statement string) {
	first, second := r.client(), r.client()
	r.awaitReadOnNode1(second)
	r.cluster.PauseReplay(1)
	defer r.cluster.ResumeReplay(1)
	defer r.blockOnRow0(statement)()
	if r.countRow(first, fromPrimary, id) != 1 || r.countRow(second, fromNode1, id) != 1 {
		r.Error("a connection misses the committed row")
	}
}

func (r *rig) testLongUpdate() {
	reader, writer := r.client(), r.client()
	defer r.blockOnRow0("UPDATE shown SET n = 2 WHERE id = 0")()
	for range 3 {
		r.awaitReadOnNode1(reader)
		r.countRow(writer, "WITH u AS ("+touch+" RETURNING 1) SELECT count(*) FROM u", 1)
	}
}

func (r *rig) testLinearizableFloor(id int) {
	reader := r.open("bench", linearizable)
	r.awaitReadOnNode1(reader)
	r.cluster.PauseReplay(1)
	defer r.cluster.ResumeReplay(1)
	r.queryInt(0, "INSERT INTO shown VALUES ($1) RETURNING id", id)
	if r.countRow(reader, fromNode1, id) != 1 {
		r.Error("the read misses a row that the primary shows")
	}
}

// stallCommit inserts a row that only node 1 shows, until release is called.
func (r *rig) stallCommit(id int) (release func()) {
	r.cluster.PauseReplay(2)
	inserted := make(chan error, 1)
	go func() { inserted <- r.insertEverywhere(id) }()
	pgtest.Await(r, time.Minute, "node 1 to show the row", func() bool { return r.queryInt(1, fromNode1, id) == 1 })
	return func() {
		r.cluster.ResumeReplay(2)
		r.must(<-inserted)
	}
}

func (r *rig) testLinearizableCeiling(id int) {
	r.mustPSQL("pgpool", "SET routing.catchup_wait = '10s'") // The first read must reach the standby.
	defer r.mustPSQL("pgpool", "RESET routing.catchup_wait")
	reader := r.open("bench", linearizable)
	r.awaitReadOnNode1(reader)
	release := r.stallCommit(id)
	for range 3 {
		if r.countRow(reader, fromNode1, id) != 0 {
			r.Error("the read has a row that the primary does not show")
		}
	}
	release()
	r.awaitReadOnNode1(reader)
}

// execAfterSnapshot is execInBackground in a transaction whose snapshot comes from a statement without tables.
func (r *rig) execAfterSnapshot(statement string, args ...any) <-chan outcome {
	c, done := r.client(), make(chan outcome, 1)
	r.execOn(c, "BEGIN ISOLATION LEVEL REPEATABLE READ")
	go func() {
		first := <-r.execInBackground(c, "SELECT set_config('app.tenant', '1', true)")
		second := <-r.execInBackground(c, statement, args...)
		done <- outcome{second.rows, errors.Join(first.err, second.err)}
	}()
	return done
}

// testStandbyDown checks that reads go on while nothing can prove or disprove what the lost standby has shown.
func (r *rig) testStandbyDown(id int) {
	r.replicateSynchronously("local")
	pgtest.Await(r, 10*time.Second, "a poll", func() bool { return r.app.Topology().LastPrimarySample().Synchronous })
	defer r.stallCommit(id)()
	r.awaitReadOnNode1(r.client())
	r.mustPSQL("pgpool", "DETACH NODE 1")
	r.countRow(r.client(), fromPrimary, 0)
}

func (r *rig) testStalledStandby(id int) {
	reader, idle, inBlock, impatient := r.client(), r.client(), r.client(), r.client()
	r.execOn(inBlock, "BEGIN; LOCK shown IN ROW EXCLUSIVE MODE")
	r.execOn(impatient, "BEGIN; LOCK shown IN ROW EXCLUSIVE MODE")
	defer r.stallCommit(id)()
	pgtest.Await(r, time.Minute, "the reader to find the row", func() bool { return r.countRow(reader, fromNode1, id) == 1 })
	const lock = "SELECT FROM shown WHERE id = $1 FOR KEY SHARE"
	waiting := []<-chan outcome{r.execInBackground(idle, lock, id), r.execInBackground(inBlock, lock, id)}
	waiting = append(waiting, r.execAfterSnapshot(lock, id))
	canceled := r.execInBackground(impatient, lock, id)
	pgtest.Await(r, 20*time.Second, "four sessions to wait", func() bool {
		out, _ := r.poll("SELECT sum(cl_waiting) FROM pools")
		return out == "4\n"
	})
	r.must(impatient.PgConn().CancelRequest(r.Context()))
	if e, ok := errors.AsType[*pgconn.PgError]((<-canceled).err); !ok || e.Code != sqlstate.QueryCanceled {
		r.Errorf("the canceled statement has got %v", e)
	}
	r.awaitReadOnNode1(r.client())
	for _, cure := range []string{"SELECT pid, wait_event FROM pg_stat_activity", "ALTER SYSTEM SET synchronous_standby_names = ''", "SELECT pg_reload_conf()"} {
		r.execOn(reader, cure)
	}
	for _, done := range waiting {
		if got := <-done; got.rows != 1 || got.err != nil {
			r.Errorf("another connection has found %d rows, with error %v", got.rows, got.err)
		}
	}
}
