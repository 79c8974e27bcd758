package server

import (
	"testing"

	"github.com/jackc/pgx/v5"
)

// TestConsoleQueries checks that the console answers the commands that Pgpool-II accepts in any
// session. Results and errors arrive in pipeline order, in both protocols.
func TestConsoleQueries(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust)
	c := r.raw()
	ask := func(sql string) []byte {
		return concat(mParse("q", sql), mDescribe('S', "q"), mBind("", "q"), mDescribe('P', ""), mExecute("", 0))
	}
	for _, x := range []struct {
		send []byte
		want string
	}{
		{mQuery("show pool_nodes"), "T D:bench C:SELECT_1 Z:I"},
		{mQuery("show pool_nothing"), "E:42601 Z:I"},
		{mQuery("pgpool show broken"), "E:58000 Z:I"},
		{concat(mUnnamed("select 1"), ask("show pool_nodes"), mUnnamed("select 3"), mSync()), "1 2 D:1 C:SELECT_1 1 t T 2 T D:bench C:SELECT_1 1 2 D:3 C:SELECT_1 Z:I"},
		{concat(mUnnamed("select 1"), ask("show pool_nothing"), mUnnamed("select 3"), mSync()), "1 2 D:1 C:SELECT_1 E:42601 Z:I"},
		{concat(ask("show pool_broken"), mUnnamed("select 3"), mSync()), "1 t T 2 T E:58000 Z:I"},
		{concat(mUnnamed("select 1"), ask("show pool_broken"), mUnnamed("select 3"), mSync()), "1 2 D:1 C:SELECT_1 1 t T 2 T E:58000 Z:I"},
	} {
		c.send(x.send)
		if got := c.until('Z'); got != x.want {
			t.Errorf("got  %s\nwant %s", got, x.want)
		}
	}
	c.do("begin; create temp table x (a int)", "C:BEGIN C:CREATE_TABLE Z:T")
	c.do("show pool_nodes", "T D:bench C:SELECT_1 Z:T")
	c.do("commit", "C:COMMIT Z:I")
}

// TestConsoleQueriesWithPgx checks that console commands work in pgx's query execution modes.
func TestConsoleQueriesWithPgx(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust)
	c := r.connect()
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeExec,
		pgx.QueryExecModeDescribeExec, pgx.QueryExecModeCacheStatement, pgx.QueryExecModeCacheStatement} {
		var got string
		if err := c.QueryRow(t.Context(), "show pool_nodes", mode).Scan(&got); err != nil || got != "bench" {
			t.Errorf("mode %v: %q, %v", mode, got, err)
		}
	}
}

// TestPanicInAwaitEndsOneSession checks that the transaction of that session is rolled back, and that others continue.
func TestPanicInAwaitEndsOneSession(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust)
	failing, other := r.connect(), r.connect()
	if _, err := failing.Exec(t.Context(), "BEGIN; SELECT pg_advisory_xact_lock(7)"); err != nil {
		t.Fatal(err)
	}
	if _, err := failing.Exec(t.Context(), "pgpool show panic"); err == nil || !failing.IsClosed() {
		t.Errorf("the session has survived its panic: %v", err)
	}
	if _, err := other.Exec(t.Context(), "SELECT pg_advisory_xact_lock(7)"); err != nil {
		t.Error(err)
	}
}
