package server

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/server/catalog"
)

// TestStatementPinsSession checks that a session stays pinned for as long as a statement exists only on
// its server connection, while other reasons for a pin come and go.
func TestStatementPinsSession(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	mustExec(t, r.connect(), "create function run(t text) returns void language plpgsql as $$ begin execute t; end $$")
	for name, c := range map[string]struct{ prepare, row string }{
		"large":            {string(concat(mParse("s", largeQuery()), mSync())), "D:2097152"},
		"by a function":    {string(mQuery("select run('prepare s as select 7')")), "D:7"},
		"by a dynamic one": {string(mQuery("do $$ begin execute 'prepare s as select 7'; end $$")), "D:7"},
	} {
		pgtest.Step(t, name, func(t *testing.T) {
			owner, others := r.raw(), []*rawClient{r.raw(), r.raw()}
			owner.t = t
			owner.send([]byte(c.prepare))
			owner.until('Z')
			for _, sql := range []string{"select 1", "listen news", "unlisten news", "create temp table mine (a int)", "drop table mine", "listen news", "unlisten *"} {
				owner.send(mQuery(sql))
				owner.until('Z')
				if got := r.pins(); got == "" {
					t.Errorf("not pinned after %s", sql)
				}
				others[0].do("begin", "C:BEGIN Z:T")
				others[0].do("select 1", "T D:1 C:SELECT_1 Z:T")
				others[1].send(mQuery("select 'waits'"))
				owner.send(concat(mRun("s"), mSync()))
				owner.want(1, "2 "+c.row+" C:SELECT_1 Z:I")
				others[0].do("commit", "C:COMMIT Z:I")
				others[1].want(1, "T D:waits C:SELECT_1 Z:I")
			}
			owner.do("deallocate s", "C:DEALLOCATE Z:I")
			if got := r.pins(); got != "" {
				t.Errorf("still pinned for %s", got)
			}
		})
	}
}

// TestBackendStatePinsSession checks that backend state that no reset can undo stays with its session
// and ends with it.
func TestBackendStatePinsSession(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	r.reconfigure(func(c *rigConfig) {
		c.Catalogs = catalog.Query{Credentials: r.cluster.Credentials(), Topology: r.topology}
	})
	mustExec(t, r.cluster.Conn(0), `select pg_replication_origin_create('there');
create function starts() returns void language plpgsql security definer as $$ begin perform pg_replication_origin_session_setup('there'); end $$;
create function started() returns bool language sql security definer as 'select pg_replication_origin_session_is_setup()'`)
	await(t, func() bool { return !r.catalog().Pending() }) // Only the catalog shows what starts does.
	other, direct := r.raw(), r.cluster.Conn(0)
	for range 2 {
		c := r.raw()
		c.do("select 1 from starts()", "T D:1 C:SELECT_1 Z:I")
		c.do("discard all", "C:DISCARD_ALL Z:I")
		c.do("set work_mem = '5MB'", "C:SET Z:I")
		other.do("select started()", "T D:f C:SELECT_1 Z:I")
		c.do("select started()", "T D:t C:SELECT_1 Z:I")
		if got := r.pins(); got == "" {
			t.Error("not pinned")
		}
		_ = c.conn.Close()
		pgtest.Await(t, 20*time.Second, "the pin to end", func() bool { return r.pins() == "" })
		other.do("select started()", "T D:f C:SELECT_1 Z:I")
		pgtest.Await(t, 20*time.Second, "the backend to exit and release the origin", func() bool {
			_, err := direct.Exec(t.Context(), "select pg_replication_origin_session_setup('there'); select pg_replication_origin_session_reset()")
			return err == nil
		})
	}
}

// TestStatementOfFunctionInFailedTransaction checks that a statement that a function prepared is still
// known in a failed transaction. PostgreSQL rejects it there because the transaction is aborted, and
// runs it afterwards.
func TestStatementOfFunctionInFailedTransaction(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	w, other := newClientPair(r, "bench", nil), r.raw()
	w.step(t, "prepare", mQuery("do $$ begin execute 'prepare p as select 7'; end $$"))
	other.do("begin", "C:BEGIN Z:T")
	other.do("select 1", "T D:1 C:SELECT_1 Z:T") // This takes the most recently used server connection, if it is free.
	execute := concat(mRun("p"), mSync())
	compareSteps(t, "", w, [][]byte{
		mQuery("begin"), mQuery("select 1/0"), execute, mQuery("rollback"), execute,
		mQuery("begin"), mQuery("savepoint a"), mQuery("select 1/0"), execute, mQuery("rollback to a"), execute, mQuery("commit"),
	})
}

// TestConnectionLostDuringInternalRequest checks that a client in a transaction is told about the loss
// of its server connection first, even if the connection was running pgherd's own request. Here that
// request describes a prepared statement.
func TestConnectionLostDuringInternalRequest(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withPoolSize(2))
	c, other := r.raw(), r.raw()
	c.do("create table locked (a int)", "C:CREATE_TABLE Z:I")
	run := concat(mBind("", "s"), mExecute("", 0), mSync())
	c.send(concat(mParse("s", "select * from locked"), run))
	c.want(1, "1 2 C:SELECT_0 Z:I")
	other.do("begin", "C:BEGIN Z:T")
	// This takes the server connection that has the statement.
	other.do("insert into t values ('x')", "C:INSERT_0_1 Z:T")
	c.do("begin", "C:BEGIN Z:T")
	c.do("insert into t values ('y')", "C:INSERT_0_1 Z:T")
	locker := r.cluster.Conn(0)
	mustExec(t, locker, "begin; lock table locked")
	c.send(run)
	direct, err := r.cluster.Connect(t.Context(), 0, "postgres")
	if err != nil {
		t.Fatal(err)
	}
	defer direct.Close(t.Context())
	pgtest.Await(t, 10*time.Second, "the server to wait for the lock", func() bool {
		var ended bool
		err := direct.QueryRow(t.Context(), "select coalesce(bool_or(pg_terminate_backend(pid)), false) from pg_locks where not granted").Scan(&ended)
		return err == nil && ended
	})
	c.want(1, "E:57P01 Z:E")
	c.do("select 1", "E:25P02 Z:E")
	c.do("rollback", "C:ROLLBACK Z:I")
	mustExec(t, locker, "rollback")
	c.send(run)
	c.want(1, "2 C:SELECT_0 Z:I")
}
