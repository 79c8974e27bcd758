package server

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestRecoveryConflicts checks that reads are retried where possible after a recovery conflict or the
// termination of a standby's backend, and that the client gets the error otherwise.
func TestRecoveryConflicts(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), func(s *rigConfig) {
		s.Auth, s.pools.Size = config.AuthTrust, 3
		s.Routing.CatchupWait = 20 * time.Second // Every read has to start on the standby.
	}, withCluster(pgtest.WithSetting("max_standby_streaming_delay", "0")))
	r.cluster.Exec(0, "create table seen (a int)")
	r.cluster.Exec(0, "insert into seen values (1)")
	r.cluster.Exec(0, "create view place as select pg_is_in_recovery() as standby")
	r.awaitCaughtUp()
	pgtest.Step(t, "statement", func(t *testing.T) { testConflictOfStatement(t, r) })
	pgtest.Step(t, "pipeline", func(t *testing.T) { testConflictInPipeline(t, r) })
	pgtest.Step(t, "rows", func(t *testing.T) { testConflictAfterRows(t, r) })
	pgtest.Step(t, "block", func(t *testing.T) { testConflictInBlock(t, r) })
	pgtest.Step(t, "terminated", func(t *testing.T) { testReadTerminated(t, r) })
}

// slowOnStandby reads the table seen, and sleeps for a minute if it runs on a standby.
const slowOnStandby = "select count(*) as n from seen where case when (select standby from place) then pg_sleep(60) is not null else true end"

// causeConflict causes a recovery conflict for every standby session that has locked the table seen.
func (r *rig) causeConflict() {
	r.cluster.Exec(0, "do $$ begin lock table seen; end $$")
	r.awaitCaughtUp()
}

// testConflictOfStatement checks that a read that blocks WAL replay is retried transparently on the
// primary, and that the next read goes to the standby again.
func testConflictOfStatement(t *testing.T, r *rig) {
	const named = "select a as name from seen where case when (select standby from place) then pg_sleep(60) is not null else true end"
	for _, send := range [][]byte{mQuery(slowOnStandby), concat(mUnnamed(slowOnStandby), mSync()), concat(mParse("s", named), mBind("", "s"), mExecute("", 0), mSync())} {
		c := r.raw()
		before := r.server.Selects(1)
		c.send(send)
		r.awaitOnStandby(t, "%from seen%")
		r.causeConflict()
		if got := strings.TrimPrefix(c.replies(1), "T "); got != "D:1 C:SELECT_1 Z:I" && got != "1 2 D:1 C:SELECT_1 Z:I" {
			t.Errorf("got %s", got)
		}
		if n := r.server.Selects(1) - before; n != 1 {
			t.Errorf("the standby was asked %d times, want 1", n)
		}
		c.do("select standby from place", "T D:t C:SELECT_1 Z:I")
	}
	for _, sql := range []string{slowOnStandby, named} {
		if r.server.parser.Parse([]byte(sql)).StandbyRefused() {
			t.Errorf("%s is marked as refused by standbys", sql)
		}
	}
}

func testConflictInPipeline(t *testing.T, r *rig) {
	c := r.raw()
	c.send(mQuery("select 'first'"), mQuery(slowOnStandby), concat(mUnnamed("select 'last'"), mSync()))
	c.want(1, "T D:first C:SELECT_1 Z:I")
	r.awaitOnStandby(t, "%from seen%")
	r.causeConflict()
	c.want(2, "T D:1 C:SELECT_1 Z:I 1 2 D:last C:SELECT_1 Z:I")
}

// testConflictAfterRows checks that the client gets the error if a conflict occurs after rows were
// sent, and that the session continues.
func testConflictAfterRows(t *testing.T, r *rig) {
	c := r.raw()
	c.send(mQuery("select repeat('x', 1000) from generate_series(1, 3000) i where case when i = 2900 then (select count(*) from seen) is not null and pg_sleep(60) is not null else true end"), mQuery("select 'behind'"))
	r.awaitOnStandby(t, "select repeat%")
	if typ, _, err := c.frame(); typ != 'T' {
		t.Fatalf("got %q, %v", typ, err)
	}
	r.causeConflict()
	if got := c.replies(1); !strings.HasSuffix(got, "E:40001 Z:I") {
		t.Errorf("the answer ends with %s", got[max(0, len(got)-60):])
	}
	c.want(1, "T D:behind C:SELECT_1 Z:I")
	await(t, func() bool { return r.leased() == 0 }) // pgherd releases the server connection after the reply.
}

// testConflictInBlock checks that a movable block moves after a conflict, even if the standby
// terminates its connection, and that any other block fails.
func testConflictInBlock(t *testing.T, r *rig) {
	c := r.raw()
	c.do("begin", begun)
	c.send(mQuery(slowOnStandby))
	r.awaitOnStandby(t, "%from seen%")
	r.causeConflict()
	c.want(1, "T D:1 C:SELECT_1 Z:T")
	c.do("commit", committed)

	c.do("begin", begun)
	c.do("select a from seen", "T D:1 C:SELECT_1 Z:T")
	r.causeConflict() // The conflict terminates the idle connection.
	c.do("select a from seen", "T D:1 C:SELECT_1 Z:T")
	c.do("commit", committed)

	c.do("begin isolation level repeatable read, read only", begun)
	c.send(mQuery(slowOnStandby))
	r.awaitOnStandby(t, "%from seen%")
	r.causeConflict()
	c.want(1, "T D:1 C:SELECT_1 Z:T") // A block can still move during its first statement.
	c.do("commit", committed)

	c.do("begin isolation level repeatable read, read only", begun)
	c.do("select a from seen", "T D:1 C:SELECT_1 Z:T")
	r.causeConflict()
	c.do("select a from seen", "E:40001 Z:E")
	c.do("rollback", rolledBack)

	c.do("begin isolation level repeatable read, read only", begun)
	c.do("select 1", "T D:1 C:SELECT_1 Z:T")
	c.send(mQuery(slowOnStandby))
	r.awaitOnStandby(t, "%from seen%")
	r.causeConflict()
	if e := c.readError(); e.Code != "40001" || !strings.Contains(e.Hint, "pgherd.route") {
		t.Errorf("got %s, hint %q", e.Code, e.Hint)
	}
	c.want(1, "Z:E")
	c.do("rollback", rolledBack)
}

// testReadTerminated checks that a read stays ended when an administrator terminates its backend (57P01), and
// is retried after the crash of another backend (57P02). After a crash, the standby refuses connections
// for a while (57P03).
func testReadTerminated(t *testing.T, r *rig) {
	// The view nap sleeps only if a file exists, so that the first attempt waits and the retry does not.
	file := filepath.Join(r.cluster.Dir(), "nap")
	r.cluster.Exec(0, "create view nap as select pg_sleep(case when (pg_stat_file('"+file+"', true)).size is null then 0 else 60 end)::text")
	r.awaitCaughtUp()
	c := r.raw()
	startNap := func(like string, send ...[]byte) {
		if err := os.WriteFile(file, nil, 0o644); err != nil {
			t.Fatal(err)
		}
		c.send(send...)
		r.awaitOnStandby(t, like)
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
	}
	const pids = "select pid from pg_stat_activity where usename = 'bench' and backend_type = 'client backend' and query like $1 and wait_event = 'PgSleep' and pid <> pg_backend_pid()"
	startNap("%terminated%", mQuery("select *, 'terminated' from nap"))
	query[bool](t, r.cluster.Conn(1), "select pg_terminate_backend(("+pids+"))", "%terminated%")
	c.want(1, "T E:57P01 Z:I")

	startNap("%terminated%", mQuery("select 'first'"), mQuery("select *, 'terminated' from nap"), concat(mUnnamed("select 'last'"), mSync()))
	c.want(1, "T D:first C:SELECT_1 Z:I")
	query[bool](t, r.cluster.Conn(1), "select pg_terminate_backend(("+pids+"))", "%terminated%")
	c.want(2, "T E:57P01 Z:I 1 2 D:last C:SELECT_1 Z:I")

	c.send(mQuery("select repeat('x', 1000) from generate_series(1, 100) i where i < 90 or pg_sleep(60) is null -- terminated"), mQuery("select 'behind'"))
	r.awaitOnStandby(t, "%terminated%")
	if typ, _, err := c.frame(); typ != 'T' { // Once the client has part of the reply, a retry is impossible.
		t.Fatalf("got %q, %v", typ, err)
	}
	query[bool](t, r.cluster.Conn(1), "select pg_terminate_backend(("+pids+"))", "%terminated%")
	if got := c.replies(2); !strings.HasSuffix(got, "E:57P01 Z:I T D:behind C:SELECT_1 Z:I") {
		t.Errorf("the answer ends with %s", got[max(0, len(got)-60):])
	}

	startNap("%crashed%", mQuery("select *, 'crashed' from nap"))
	r.crash(t, 1)
	c.want(1, "T D:,crashed C:SELECT_1 Z:I")
}

// crash kills a backend of a node, which makes PostgreSQL terminate all other backends and restart.
func (r *rig) crash(t *testing.T, id cluster.NodeID) {
	c, err := r.cluster.Connect(t.Context(), id, "postgres")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(t.Context())
	if err := syscall.Kill(int(c.PgConn().PID()), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
}
