package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// refusedSchema defines operators whose functions need the primary for different reasons. The SQL of a
// query does not reveal that.
const refusedSchema = `
create table log (a int);
create table lines (a int);
create function writes(int, int) returns int language sql as 'insert into log values ($1) returning $2';
create function asks(int, int) returns int language sql as 'select case when pg_current_wal_lsn() is null then 0 else $2 end';
create function counts(int, int) returns int language sql as 'select case when pg_current_xact_id() is null then 0 else $2 end';
create sequence numbers;
create sequence others;
create function numbers(int, int) returns int language sql as 'select case when nextval(''numbers'') is null then 0 else $2 end';
create function stores(int, int) returns int language plpgsql stable as 'begin perform writes($1, $2); return $2; end';
create function locks(int, int) returns int language plpgsql as 'begin lock table lines in exclusive mode; return $2; end';
create function last(int, int) returns int language sql as 'select currval(''others'')::int';
create operator <!> (leftarg = int, rightarg = int, function = writes);
create operator <~> (leftarg = int, rightarg = int, function = asks);
create operator <#> (leftarg = int, rightarg = int, function = counts);
create operator <@> (leftarg = int, rightarg = int, function = numbers);
create operator <%> (leftarg = int, rightarg = int, function = stores);
create operator <^> (leftarg = int, rightarg = int, function = locks);
create operator <&> (leftarg = int, rightarg = int, function = last);
create unlogged table u (a int);
insert into u values (7);
`

// refusalRig returns a rig whose standby refuses the operators of refusedSchema.
func refusalRig(t *testing.T, options ...rigOption) *rig {
	r := newRig(t, withStandbys(1), waitForStandby, trust, withAll(options))
	mustExec(t, r.cluster.Conn(0), refusedSchema)
	r.awaitCaughtUp()
	return r
}

// TestRefusedOnStandby checks that a statement that a standby refuses runs exactly once on the primary,
// for every reason and protocol mode, and that it is not sent to the standby again.
func TestRefusedOnStandby(t *testing.T) {
	t.Parallel()
	r := refusalRig(t, withPoolSize(2))
	pgtest.Step(t, "reasons", func(t *testing.T) { testReasonsForRefusal(t, r) })
	pgtest.Step(t, "batch", func(t *testing.T) { testRefusedInBatch(t, r) })
	pgtest.Step(t, "pipeline", func(t *testing.T) { testRefusedInPipeline(t, r) })
	pgtest.Step(t, "block", func(t *testing.T) { testRefusedInBlock(t, r) })
	pgtest.Step(t, "not cached", func(t *testing.T) { testRefusedUncached(t, r) })
	pgtest.Step(t, "pool", func(t *testing.T) { testPoolAfterRefusals(t, r) })
}

// TestRefusedBetweenDescribes checks that a batch is retried if both it and the next batch have waited for the standby to
// describe a statement.
func TestRefusedBetweenDescribes(t *testing.T) {
	t.Parallel()
	r := refusalRig(t, withPoolSize(2))
	c := r.raw()
	c.do("begin; insert into log values (0)", "C:BEGIN C:INSERT_0_1 Z:T") // The statements are prepared on the primary.
	c.send(concat(mParse("a", "select 1 <~> 2"), mDescribe('S', "a"), mParse("b", "select 3"), mDescribe('S', "b"), mSync()))
	c.want(1, "1 t T 1 t T Z:T")
	c.do("commit", "C:COMMIT Z:I")
	pgtest.Await(t, time.Minute, "a read on the standby", func() bool {
		c.do("select 0", "T D:0 C:SELECT_1 Z:I")
		return r.server.Selects(1) > 0
	})
	c.send(concat(mUnnamed("select 1"), mBind("", "a"), mExecute("", 0), mSync(), mBind("", "b"), mExecute("", 0), mSync()))
	c.want(2, "1 2 D:1 C:SELECT_1 2 D:2 C:SELECT_1 Z:I 2 D:3 C:SELECT_1 Z:I")
}

func testReasonsForRefusal(t *testing.T, r *rig) {
	wrote := query[int](t, r.cluster.Conn(0), "select count(*) from log")
	for i, operator := range []string{"<!>", "<%>", "<~>", "<#>", "<@>", "<^>"} {
		for j, mode := range []string{"simple_protocol", "exec", "cache_statement", "cache_describe"} {
			c := r.connect("default_query_exec_mode=" + mode)
			sql := fmt.Sprintf("select 1 %s 2 as n%d%d", operator, i, j) // Each query has its own shape.
			before := r.server.Selects(1)
			for range 3 {
				if got := query[int](t, c, sql); got != 2 {
					t.Errorf("%s: %s: got %d", mode, sql, got)
				}
			}
			if operator == "<!>" || operator == "<%>" {
				wrote += 3
			}
			// The standby may be asked once to prepare and once to execute.
			if asked := r.server.Selects(1) - before; asked < 1 || asked > 2 {
				t.Errorf("%s: %s: the standby was asked %d times", mode, sql, asked)
			}
		}
	}
	if n := query[int](t, r.cluster.Conn(0), "select count(*) from log"); n != wrote {
		t.Errorf("%d rows were written, want %d", n, wrote)
	}
	c := r.raw() // If the primary fails too, the client gets the error and the statement is not marked as refused.
	c.do("select 1 <&> 2", "T E:55000 Z:I")
	if f := r.server.parser.Parse([]byte("select 1 <&> 2")); f.StandbyRefused() {
		t.Error("currval is marked as refused by standbys")
	}
}

// testRefusedInBatch checks that a refusal anywhere in a batch retries the whole batch, and is
// remembered only for the statement that caused it.
func testRefusedInBatch(t *testing.T, r *rig) {
	wrote := query[int](t, r.cluster.Conn(0), "select count(*) from log")
	c := r.raw()
	c.send(concat(mParse("", "select 10"), mSync(), mBind("", ""), mExecute("", 0), mSync(), mUnnamed("select 11"), mSync(), mUnnamed("select 2 <!> 3 as heir"), mSync()),
		concat(mBind("", ""), mExecute("", 0), mSync(), mQuery("select 12")))
	c.want(6, "1 Z:I 2 D:10 C:SELECT_1 Z:I 1 2 D:11 C:SELECT_1 Z:I 1 2 D:3 C:SELECT_1 Z:I 2 D:3 C:SELECT_1 Z:I T D:12 C:SELECT_1 Z:I")
	c.send(concat(mParse("", "select 13 <!> 14 as heir"), mSync()))
	c.want(1, "1 Z:I")
	c.send(concat(mBind("", ""), mExecute("", 0), mSync(), mUnnamed("select 15"), mSync()))
	c.want(2, "2 D:14 C:SELECT_1 Z:I 1 2 D:15 C:SELECT_1 Z:I")
	wrote += 3
	c.send(concat(mUnnamed("select 1"), mUnnamed("select 2 <!> 3 as batch"), mUnnamed("select 4"), mSync()))
	c.want(1, "1 2 D:1 C:SELECT_1 1 2 D:3 C:SELECT_1 1 2 D:4 C:SELECT_1 Z:I")
	c.send(concat(mParse("s", "select a from u where a > 0"), mSync()))
	c.want(1, "1 Z:I")
	c.send(concat(mParse("p", "select 5"), mBind("", "p"), mExecute("", 0), mBind("", "s"), mExecute("", 0), mSync()))
	c.want(1, "1 2 D:5 C:SELECT_1 2 D:7 C:SELECT_1 Z:I")
	for sql, refused := range map[string]bool{"select 4": false, "select 2 <!> 3 as batch": true, "select a from u where a > 0": true} {
		if got := r.server.parser.Parse([]byte(sql)).StandbyRefused(); got != refused {
			t.Errorf("%s is marked as refused by standbys: %v", sql, got)
		}
	}
	if n := query[int](t, r.cluster.Conn(0), "select count(*) from log"); n != wrote+1 {
		t.Errorf("%d rows were written, want 1", n-wrote)
	}
}

// testRefusedInPipeline checks that a refusal in a partly answered pipeline retries only the unanswered
// part.
func testRefusedInPipeline(t *testing.T, r *rig) {
	c := r.raw()
	wrote := query[int](t, r.cluster.Conn(0), "select count(*) from log")
	slow := "select 0 from generate_series(1, 3) where pg_sleep(0.02) is not null"
	c.send(concat(mQuery("select 1"), mQuery(slow), mQuery("select 1 <!> 2 as pipeline"), mQuery("select 3"), mQuery("select 4 <!> 5 as pipeline5"), mQuery("select 6")))
	c.want(6, "T D:1 C:SELECT_1 Z:I T D:0 D:0 D:0 C:SELECT_3 Z:I T D:2 C:SELECT_1 Z:I T D:3 C:SELECT_1 Z:I T D:5 C:SELECT_1 Z:I T D:6 C:SELECT_1 Z:I")
	c = r.raw()
	c.send(mQuery("select 1"), mQuery("explain route select 1"), mQuery("select 1 <!> 2 as behind"), mQuery("explain route select 1"))
	if got := c.replies(4); strings.Count(got, "C:EXPLAIN Z:I") != 2 || !strings.Contains(got, " Z:I T D:2 C:SELECT_1 Z:I ") {
		t.Errorf("got %s", got)
	}
	wrote++
	var send []byte
	var want []string
	for i := range 300 {
		switch {
		case i%30 == 29:
			send = append(send, concat(mUnnamed(fmt.Sprintf("select %d <!> 2 as p%d", i, i)), mSync())...)
			want = append(want, "1 2 D:2 C:SELECT_1 Z:I")
		case i%3 == 0:
			send = append(send, mQuery(fmt.Sprintf("select repeat('%d', 100)", i%10))...)
			want = append(want, "T D:"+strings.Repeat(fmt.Sprint(i%10), 100)+" C:SELECT_1 Z:I")
		default:
			send = append(send, concat(mParse("", "select $1::text"), mBind("", "", fmt.Sprint(i)), mExecute("", 0), mSync())...)
			want = append(want, fmt.Sprintf("1 2 D:%d C:SELECT_1 Z:I", i))
		}
	}
	c.send(send)
	c.want(300, strings.Join(want, " "))
	if n := query[int](t, r.cluster.Conn(0), "select count(*) from log"); n != wrote+12 {
		t.Errorf("%d rows were written, want 12", n-wrote)
	}
}

// testRefusedInBlock checks that a transaction continues on the primary after a refusal, if it can
// still move.
func testRefusedInBlock(t *testing.T, r *rig) {
	c := r.raw()
	c.do("begin", begun)
	c.do("select 1", "T D:1 C:SELECT_1 Z:T")
	c.send(mQuery("select 1 <!> 2 as block"), mQuery("commit"))
	c.want(2, "T D:2 C:SELECT_1 Z:T "+committed)
	c.do("begin isolation level repeatable read, read only", begun)
	c.do("select 1 <~> 2 as block1", "T D:2 C:SELECT_1 Z:T")
	c.do("commit", committed)
	c.do("begin isolation level repeatable read, read only", begun)
	c.do("select 1", "T D:1 C:SELECT_1 Z:T")
	c.send(mQuery("select 1 <~> 2 as block2"))
	e := c.readError()
	if e.Code != "55000" || !strings.Contains(e.Hint, "pgherd.route") {
		t.Errorf("got %s, hint %q", e.Code, e.Hint)
	}
	c.want(1, "Z:E")
	c.do("commit", rolledBack)
	c.do("set pgherd.route = 'primary'", "C:SET Z:I")
	c.do("begin isolation level repeatable read, read only", begun)
	c.do("select 1", "T D:1 C:SELECT_1 Z:T")
	c.do("select 1 <~> 2 as block2", "T D:2 C:SELECT_1 Z:T")
	c.do("commit", committed)
}

// testRefusedUncached checks that a refused query is retried even if it is too long to be cached.
func testRefusedUncached(t *testing.T, r *rig) {
	sql := "select e'\\x31'::int <!> 2 as \"" + strings.Repeat("x", 60) + "\" /*" + strings.Repeat("long ", 20000) + "*/"
	c := r.raw()
	for range 3 {
		c.do(sql, "T D:2 C:SELECT_1 Z:I")
	}
}

// testPoolAfterRefusals checks that refusals leak no server connection.
func testPoolAfterRefusals(t *testing.T, r *rig) {
	c := r.raw()
	for i := range 50 {
		c.do(fmt.Sprintf("select 1 <!> 2 as n%d", i), "T D:2 C:SELECT_1 Z:I")
	}
	// Connections are released after the client gets its reply.
	pgtest.Await(t, 20*time.Second, "server connections to return to their pools", func() bool {
		return !slices.ContainsFunc(r.pools.Reports(), func(p report.Pool) bool {
			return p.Active > 0 || p.Waiting > 0 || p.Dialing+p.Held > 0
		})
	})
}

// TestLibraryMissingOnStandby checks that a function runs on the primary if the standby's host lacks
// its library.
func TestLibraryMissingOnStandby(t *testing.T) {
	t.Parallel()
	pgtest.Requires(t, 14, "in_hot_standby")
	r := catalogRig(t)
	r.cluster.Exec(1, "alter system set dynamic_library_path = '/nowhere'")
	r.cluster.Reload(1)
	c := r.connect()
	r.execAll(c, "create function here()"+standbyProbeBody,
		"create function sound(text) returns text language c immutable strict as 'fuzzystrmatch', 'soundex'")
	r.wantNode(c, true, "select here()")
	before := r.server.Selects(1)
	for range 3 {
		if got := query[string](t, c, "select sound(n) from (select 'herd' as n) a"); got != "H630" {
			t.Errorf("got %s", got)
		}
	}
	if r.server.Selects(1) == before {
		t.Error("the standby was not asked")
	}
}

// TestDatabaseNewToStandby checks that a database can be used before the standby has replayed its
// creation.
func TestDatabaseNewToStandby(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1))
	r.awaitCaughtUp()
	r.cluster.Exec(1, "select pg_wal_replay_pause()")
	r.cluster.Exec(0, "create database fresh")
	c := r.connect("dbname=fresh")
	for range 2 {
		var one int
		if err := c.QueryRow(t.Context(), "select 1").Scan(&one); err != nil || one != 1 {
			t.Errorf("%d, %v", one, err)
		}
	}
	r.cluster.Exec(1, "select pg_wal_replay_resume()")
}

// TestUnreachableStandby checks that the primary serves a read whose standby cannot be reached, although the
// health checks still report that standby as up and fresh.
func TestUnreachableStandby(t *testing.T) {
	t.Parallel()
	r := newPositionRig(t)
	r.withoutPolls(func(func()) {
		r.pools.Retire(1)
		r.cluster.Stop(1)
		r.writer.do(readCounter, r.answer(false)+" Z:I")
	})
	pgtest.Await(t, testTimeout, "the failed attempt in the log", func() bool {
		return strings.Contains(r.log.String(), "could not connect to node")
	})
}

// TestTableNewToStandby checks that a table that another client has just created is found before the
// standby has replayed its creation, and that the standby is used again afterwards.
func TestTableNewToStandby(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	pgtest.Requires(t, 14, "in_hot_standby")
	r := catalogRig(t)
	r.execAll(r.connect(), "create function here()"+standbyProbeBody)
	c := r.connect()
	r.wantNode(c, true, "select here()")
	r.cluster.Exec(1, "select pg_wal_replay_pause()")
	r.cluster.Exec(0, "create table fresh as select 7 as n")
	for _, mode := range []string{"simple_protocol", "exec", "cache_statement"} {
		c := r.connect("default_query_exec_mode=" + mode)
		if got := query[int](t, c, "select n from fresh"); got != 7 {
			t.Errorf("%s: got %d", mode, got)
		}
		var n int
		if err := c.QueryRow(t.Context(), "select n from nowhere").Scan(&n); code(err) != "42P01" {
			t.Errorf("%s: %v", mode, err)
		}
	}
	r.cluster.Exec(1, "select pg_wal_replay_resume()")
	r.wantNode(c, true, "select here() from fresh")
}

// TestDatabaseInUse checks that idle pooled connections do not prevent dropping or renaming a database.
// While clients are connected to it, the error has a hint about those connections.
func TestDatabaseInUse(t *testing.T) {
	t.Parallel()
	r := singleNodeRig(t, withLoops(2), withPoolSize(2))
	r.cluster.Exec(0, "create database idle")
	used := func() *pgx.Conn {
		c := r.connect("dbname=idle")
		if _, err := c.Exec(t.Context(), "create table if not exists t (a int)"); err != nil {
			t.Fatal(err)
		}
		return c
	}
	client := r.connect()
	used().Close(t.Context())
	await(t, func() bool { return r.server.clientCounts.InDatabase("idle") == 0 })
	if _, err := client.Exec(t.Context(), "alter database idle rename to other"); err != nil {
		t.Error(err)
	}
	if _, err := client.Exec(t.Context(), "alter database other rename to idle"); err != nil {
		t.Error(err)
	}
	c := used()
	_, err := client.Exec(t.Context(), "drop database idle")
	var refused *pgconn.PgError
	if !errors.As(err, &refused) || refused.Code != "55006" || !strings.Contains(refused.Hint, "RECONNECT") || refused.Detail == "" {
		t.Errorf("%+v", refused)
	}
	c.Close(t.Context())
	await(t, func() bool { return r.server.clientCounts.InDatabase("idle") == 0 })
	if _, err := client.Exec(t.Context(), "drop database idle"); err != nil {
		t.Error(err)
	}
}
