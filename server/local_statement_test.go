package server

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestExplainRoute checks that EXPLAIN ROUTE shows the node, reason, facts and candidates in every
// protocol mode, also inside transactions, and that it has no side effects.
func TestExplainRoute(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(2), trust)
	ctx := context.Background()
	c := r.connect()
	await(t, func() bool { // A new session must see the writes from before the start.
		return strings.Count(explainRoute(t, c, "select 1", pgx.QueryExecModeSimpleProtocol), ": may serve it") == 2
	})
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeExec,
		pgx.QueryExecModeDescribeExec, pgx.QueryExecModeCacheStatement, pgx.QueryExecModeCacheStatement} {
		wantContains(t, explainRoute(t, c, "select * from pg_class, abs(1)", mode), "Reason: balanced", "Statement: select, reads",
			"Tables: pg_class", "Functions: abs", "consistency global", "Token: ", "Node 0", ": primary", ": may serve it")
		wantContains(t, explainRoute(t, c, "/*pgherd: node=2*/ select 1", mode), "Route: node 2", "Reason: a hint", ": not wanted")
		wantContains(t, explainRoute(t, c, "begin", mode), "Statement: begin, is routed with the next statement")
		wantContains(t, explainRoute(t, c, "insert into t values (1)", mode), "Route: node 0", "Reason: writes", "Tables: t (written)",
			"): primary", "Node 1", "Node 2", ": the statement needs the primary")
		wantContains(t, explainRoute(t, c, "/*pgherd: node=3*/ select 1", mode), "Reason: balanced", "Hint: node=3, which does not exist")
	}
	if _, err := c.Exec(ctx, "begin"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Exec(ctx, "create table seen as select 1 as a"); err != nil {
		t.Fatal(err)
	}
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeCacheStatement} {
		wantContains(t, explainRoute(t, c, "select 2", mode), "Route: node 0", "Reason: in a transaction",
			"): primary", "Node 1", ": the session keeps its server on another node")
	}
	if _, err := c.Exec(ctx, "commit"); err != nil {
		t.Fatal(err)
	}
	var n int
	if err := c.QueryRow(ctx, "select count(*) from seen").Scan(&n); err != nil || n != 1 {
		t.Errorf("%d rows, %v", n, err)
	}
	for !strings.Contains(explainRoute(t, c, "select 2", pgx.QueryExecModeSimpleProtocol), " of epoch 1") {
		if err := c.QueryRow(ctx, "select 1").Scan(&n); err != nil { // A read makes the session fetch its token.
			t.Fatal(err)
		}
	}
}

// TestExplainRouteInPipelines checks that EXPLAIN ROUTE is answered in order within a pipeline, and
// that an error in it skips the rest of the batch up to Sync.
func TestExplainRouteInPipelines(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust)
	client := r.raw()
	ask := func(sql string) []byte {
		return concat(mParse("q", sql), mDescribe('S', "q"), mBind("", "q"), mDescribe('P', ""), mExecute("", 0))
	}
	for _, c := range []struct {
		send []byte
		want string
	}{
		{concat(mUnnamed("select 1"), ask("explain route select 2"), mUnnamed("select 3"), mSync()), "12DC 1tT2TD+C 12DC Z"},
		{concat(ask("explain route select 2"), mSync()), "1tT2TD+C Z"},
		{concat(mUnnamed("select 1"), ask("explain route"), mUnnamed("select 3"), mSync()), "12DC E Z"},
		{concat(ask("explain route"), mUnnamed("select 3"), mSync()), "E Z"},
		{concat(mUnnamed("select 1/0"), ask("explain route select 2"), mSync()), "1E Z"},
		{mQuery("explain route"), "EZ"},
		{concat(mQuery("begin"), mQuery("explain route"), mQuery("select 1"), mQuery("explain route select 1"), mQuery("rollback")), "CZ EZ TDCZ TD+CZ CZ"},
		{concat(mParse("", "explain route select 1"), mParse("", "select 1"), mBind("", ""), mExecute("", 0), mSync()), "112DCZ"},
		{concat(mParse("", "select 1"), mBind("p", ""), mParse("", "explain route select 1"), mBind("", ""), mExecute("", 0), mExecute("p", 0), mSync()), "1212D+CDCZ"},
	} {
		client.send(c.send)
		want := strings.ReplaceAll(c.want, " ", "")
		var got strings.Builder
		for got.Len() == 0 || strings.Count(got.String(), "Z") < strings.Count(want, "Z") {
			typ, _, err := client.frame()
			if err != nil {
				t.Fatal(err)
			}
			if text := got.String(); typ == 'D' && strings.HasSuffix(text, "D") {
				got.WriteByte('+')
			} else if typ != 'D' || !strings.HasSuffix(text, "+") {
				got.WriteByte(typ)
			}
		}
		if got.String() != want {
			t.Errorf("got %s, want %s", got.String(), want)
		}
	}
}

// TestExplainRouteUnparsed checks that EXPLAIN ROUTE shows the route of SQL that pgherd cannot parse,
// which a newer PostgreSQL may accept.
func TestExplainRouteUnparsed(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), trust)
	c := r.connect()
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeExec} {
		wantContains(t, explainRoute(t, c, "/* ä */ selec 1", mode), "Route: node 0", "Reason: not understood, so it may write",
			"Statement: unknown, needs the primary", `Parser: syntax error at or near "selec", character 9`)
		_, err := c.Exec(context.Background(), "explain route", mode)
		var e *pgconn.PgError
		if !errors.As(err, &e) || e.Code != "42601" || e.Position != 14 {
			t.Errorf("without a statement: %v, want 42601 at 14", err)
		}
	}
}

// TestExplainRouteWithoutPrimary checks that EXPLAIN ROUTE works while there is no primary, when it is
// needed most.
func TestExplainRouteWithoutPrimary(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), trust)
	c := r.connect()
	for r.topology.Position(1).Load().Epoch == 0 {
		runtime.Gosched()
	}
	r.publish(cluster.NoNode)
	wantContains(t, explainRoute(t, c, "delete from x", pgx.QueryExecModeSimpleProtocol), "Route: none", "Reason: no primary at the moment")
}

// TestSignals checks that a client can cancel and terminate another session of the same user by the
// process ID from its login, in every protocol mode, and that other users cannot.
func TestSignals(t *testing.T) {
	t.Parallel()
	r := newRig(t, withStandbys(1), trust)
	ctx, c := context.Background(), r.connect()
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeExec,
		pgx.QueryExecModeDescribeExec, pgx.QueryExecModeCacheStatement, pgx.QueryExecModeCacheStatement} {
		ask := func(function string, pid uint32) (sent bool) {
			t.Helper()
			if err := c.QueryRow(ctx, "select "+function+"($1)", mode, int32(pid)).Scan(&sent); err != nil {
				t.Fatalf("%s in mode %v: %v", function, mode, err)
			}
			return sent
		}
		busy := r.connect()
		ended := make(chan error)
		go func() {
			_, err := busy.Exec(ctx, "select pg_sleep(60)")
			ended <- err
		}()
		r.awaitOnStandby(t, "%pg_sleep(60)%")
		if pid := busy.PgConn().PID(); !ask("pg_cancel_backend", pid) || code(<-ended) != "57014" {
			t.Errorf("mode %v: not cancelled", mode)
		} else if !ask("pg_terminate_backend", pid) {
			t.Errorf("mode %v: not terminated", mode)
		}
		if _, err := busy.Exec(ctx, "select 1"); err == nil {
			t.Errorf("mode %v: the terminated session still works", mode)
		}
		if ask("pg_cancel_backend", busy.PgConn().PID()) {
			t.Errorf("mode %v: a terminated session was canceled", mode)
		}
	}
	mustExec(t, c, "create role stranger login password 'stranger'")
	stranger := r.rawIn("bench", "stranger")
	stranger.send(mQuery(fmt.Sprintf("select pg_terminate_backend(%d)", c.PgConn().PID())))
	stranger.until('Z')
	mustExec(t, c, "select 1")
	mustExec(t, c, "select pg_terminate_backend(pid) from pg_stat_activity where false")
}
