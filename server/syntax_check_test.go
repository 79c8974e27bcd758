package server

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/server/internal/pipeline"
)

// TestNothingRunsBeforeSyntaxError sends queries that pgherd cannot parse, where a hidden statement would have to follow
// their leading statements. All replies must be those of a direct connection, whether the server accepts the query or not.
func TestNothingRunsBeforeSyntaxError(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create table kept (i int)", withStandbys(1), withPoolSize(1))
	pair, other := newClientPair(r, "bench", nil), r.raw()
	other.do("prepare mine as select 'other'", "C:PREPARE Z:I")
	replies := func(c *rawClient, requests ...[]byte) (all string) {
		for _, request := range requests {
			c.send(request)
			all += c.until('Z') + " | "
		}
		return all
	}
	replies(pair.direct, mQuery("prepare mine as select 'mine'"))
	replies(pair.pooled, mQuery("prepare mine as select 'mine'"))

	// The parser knows PostgreSQL 16. Of these, 13 accepts the first, and 17 and later the second.
	const onlyOlder, onlyNewer = "select 3 !", "select timestamp '2000-01-01' at local is null"
	padding := "/*" + strings.Repeat("x", 1200_000) + "*/"
	failed := [][]byte{mQuery("begin; insert into kept values (1); savepoint s"), mQuery("selec")}
	fresh := [][]byte{mQuery("begin isolation level repeatable read"), mQuery("set local work_mem = '2MB'")}
	const early = "set local work_mem = '3MB'; set transaction not deferrable; "
	for _, x := range []struct {
		before        [][]byte
		leading, tail string
	}{
		{failed, "rollback to s; commit; ", ""},
		{failed, "rollback to s; ", ""},
		{failed, "rollback; ", ""},
		{failed, "set work_mem = '3MB'; ", ""},
		{fresh, early, ""},
		{fresh, "savepoint s; release s; ", ""},
		{fresh, "commit and chain; ", ""},
		{failed, "rollback to s; commit; ", padding},
	} {
		for _, last := range []string{"selec 1", "select 'open", "select 1", onlyOlder, onlyNewer} {
			query := x.leading + "execute mine; " + last + x.tail
			var got [2]string
			for i, c := range []*rawClient{pair.direct, pair.pooled} {
				other.do("execute mine", "T D:other C:SELECT_1 Z:I")
				got[i] = replies(c, x.before...) + replies(c, mQuery(query), mQuery("show work_mem"), mQuery("rollback"),
					mQuery("delete from kept"))
			}
			if got[0] != got[1] {
				t.Errorf("%.100s:\n got %s\nwant %s", query, got[1], got[0])
			}
		}
	}

	replies(pair.pooled, failed...)
	pair.pooled.do("rollback to s; commit; select 1"+strings.Repeat(padding, 15), "E:54000 Z:E")
	pair.pooled.do("rollback", "C:ROLLBACK Z:I")
	pair.pooled.do("table kept", "T C:SELECT_0 Z:I")

	// ROLLBACK has no such limit, and neither has a transaction that has not written.
	replies(pair.pooled, failed...)
	pair.pooled.do("rollback; select 1"+strings.Repeat(padding, 15), "C:ROLLBACK T D:1 C:SELECT_1 Z:I")
	replies(pair.pooled, fresh...)
	pair.pooled.do("commit; select 1"+strings.Repeat(padding, 15), "C:COMMIT T D:1 C:SELECT_1 Z:I")

	// The parser accepts a subquery without an alias, and a server before 16 does not.
	const newer = "rollback to s; commit; execute mine; select from (select 1)"
	inOpenBatch := concat(mUnnamed("commit"), mUnnamed("begin"), mUnnamed("insert into kept values (1)"),
		mUnnamed("savepoint s"), mQuery(newer))
	for name, script := range map[string][][]byte{
		"failed":        append(failed, mQuery(newer)),
		"open batch":    append(fresh, inOpenBatch),
		"after a block": {concat(mUnnamed("begin"), mUnnamed("commit"), mQuery("set work_mem = '3MB'; selec"))},
		"write after a block": {concat(mUnnamed("begin"), mUnnamed("commit"), mUnnamed("insert into kept values (1)"),
			mQuery("set work_mem = '3MB'; execute mine; select 1/0"))},
		"valid after a block": {concat(mUnnamed("begin"), mUnnamed("insert into kept values (1)"), mUnnamed("commit"),
			mQuery("begin; commit; execute mine"))},
	} {
		script = append(script, mQuery("rollback"), mQuery("delete from kept"))
		want := replies(pair.direct, script...)
		other.do("execute mine", "T D:other C:SELECT_1 Z:I")
		if got := replies(pair.pooled, script...); got != want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, want)
		}
	}
}

// TestSplitQueryIsSkippedWhole sends a Query that must be split after an error in the same batch.
func TestSplitQueryIsSkippedWhole(t *testing.T) {
	t.Parallel()
	c := singleNodeRig(t).raw()
	c.do("prepare mine as select 1", "C:PREPARE Z:I")
	for _, last := range []string{"execute mine", "selec"} {
		c.send(mUnnamed("begin"), mUnnamed("set nope = 1"), mQuery("set local a.b = 1; "+last), mSync())
		c.want(1, "1 2 C:BEGIN 1 2 E:42704 Z:E")
		c.do("rollback", "C:ROLLBACK Z:I")
	}
}

// TestCancelBetweenParts lets a cancel request miss the first part of a Query, as it does on an idle backend.
func TestCancelBetweenParts(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create table kept (i int)")
	c, holder := r.raw(), r.raw()
	c.do("prepare mine as select 1", "C:PREPARE Z:I")
	holder.do("begin; lock kept", "C:BEGIN C:LOCK_TABLE Z:T")
	c.do("begin", "C:BEGIN Z:T")
	c.do("show work_mem", "T D:4MB C:SHOW Z:T")
	c.send(mQuery("lock kept; execute mine"))
	r.awaitExchange(func(ex *exchange) bool {
		if ex.pipeline.Split() != pipeline.SplitInQuery {
			return false
		}
		ex.noteCancelOfNext()
		return true
	})
	holder.do("commit", "C:COMMIT Z:I")
	c.want(1, "C:LOCK_TABLE E:57014 Z:E")
	c.do("rollback", "C:ROLLBACK Z:I")

	// The next such Query is not affected.
	c.do("begin", "C:BEGIN Z:T")
	c.do("show work_mem", "T D:4MB C:SHOW Z:T")
	c.do("lock kept; execute mine", "C:LOCK_TABLE T D:1 C:SELECT_1 Z:T")
}

// TestSyntaxErrorKeepsItsPosition checks that the position does not count what pgherd has put before the query.
func TestSyntaxErrorKeepsItsPosition(t *testing.T) {
	t.Parallel()
	conn := singleNodeRig(t).connect()
	for _, sql := range []string{"prepare p as select 1", "begin", "set local work_mem = '2MB'"} {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	const leading = "set local work_mem = '3MB'; "
	_, err := conn.Exec(t.Context(), leading+"selec 1")
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != "42601" || int(e.Position) != len(leading)+1 {
		t.Errorf("got %#v, want 42601 at position %d", err, len(leading)+1)
	}
}

// TestCancelSparesNextQuery cancels a read on a standby while the first part of the next Query has been sent behind it.
func TestCancelSparesNextQuery(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create table kept (i int)", withStandbys(1))
	c := r.raw("options", "-c pgherd.route=standby")
	c.do("begin isolation level repeatable read, read only", "C:BEGIN Z:T")
	c.do("select from kept", "T C:SELECT_0 Z:T")
	c.send(mQuery("select pg_sleep(600)"), mQuery("rollback; insert into kept values (1)"))
	r.awaitOnStandby(t, "%pg_sleep(600)%")
	r.awaitExchange(func(ex *exchange) bool {
		if ex.pipeline.Split() != pipeline.SplitInQuery {
			return false
		}
		ex.session.cancel(func() {})
		return true
	})
	c.want(2, "T E:57014 Z:E C:ROLLBACK C:INSERT_0_1 Z:I")
}

// TestSyntaxCheckOfRejectedQuery checks that it keeps its strings unless they may contain a password.
func TestSyntaxCheckOfRejectedQuery(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create table kept (word text)")
	c := r.raw()
	c.do("prepare mine as select 1", "C:PREPARE Z:I")
	for _, text := range []string{"password=sesame", `postgres://app:sesame",@db`, "harmless"} {
		c.do("begin; insert into kept values (null); savepoint s", "C:BEGIN C:INSERT_0_1 C:SAVEPOINT Z:T")
		c.do("selec", "E:42601 Z:E")
		c.do("rollback to s; commit; execute mine; selec '"+text+"'", "E:42601 Z:E")
		c.do("rollback", "C:ROLLBACK Z:I")
	}
	log, err := os.ReadFile(r.cluster.Node(0).DataDirectory + ".log")
	if err != nil || !strings.Contains(string(log), "harmless") || strings.Contains(string(log), "sesame") {
		t.Errorf("want only the harmless string in the log, got %v:\n%s", err, log)
	}
}

// TestSyntaxCheckOfValidQuery checks that such a check puts no password into the server's log, and counts as no error.
func TestSyntaxCheckOfValidQuery(t *testing.T) {
	t.Parallel()
	r := schemaRig(t, "create table kept (word text)")
	c := r.raw("client_encoding", "SQL_ASCII")
	c.do("prepare mine as select 1", "C:PREPARE Z:I")
	c.do("begin; insert into kept values (null); savepoint s", "C:BEGIN C:INSERT_0_1 C:SAVEPOINT Z:T")
	c.do("selec", "E:42601 Z:E")
	c.do("rollback to s; commit; execute mine; update kept set word = 'open' || $$sesame$$ returning * -- é",
		"C:ROLLBACK C:COMMIT T D:1 C:SELECT_1 T D:opensesame C:UPDATE_1 Z:I")

	log, err := os.ReadFile(r.cluster.Node(0).DataDirectory + ".log")
	if err != nil || !strings.Contains(string(log), "word = '    ' || $$      $$") || strings.Contains(string(log), "sesame") {
		t.Errorf("want the query without its strings in the log, got %v:\n%s", err, log)
	}
	stats, err := r.server.NodeStats(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if stats[0].Errors != 1 {
		t.Errorf("node 0 has %d errors, want only that of the client", stats[0].Errors)
	}
}
