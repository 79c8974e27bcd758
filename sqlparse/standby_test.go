package sqlparse

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// factsSchema creates the objects that the reads in facts.txt refer to.
var factsSchema = []string{
	"create table t (a int, b int, c int, d timestamptz, e timestamptz, id int, born date, died date)",
	"create table u (a int, b int, name text)", "create table v (c int)",
	"create schema s", "create table s.t (a int, \"Odd Name\" text)", "create table nextval_log (nextval int)",
	"create table pgbench_accounts (aid int, abalance int)",
	"insert into t (a, id, born) values (1, 1, now())",
	"create function f(int) returns int language sql as 'select $1'",
}

// TestStandbyRunsReads checks that a real standby accepts every query that facts.txt classifies as a
// read, and that few of them fail for other reasons.
func TestStandbyRunsReads(t *testing.T) {
	cluster := pgtest.Cluster(t, 1)
	for _, sql := range factsSchema {
		cluster.Exec(0, sql)
	}
	cluster.AwaitCaughtUp(0, 1)
	t.Run("lists of functions", func(t *testing.T) { checkFunctionLists(t, cluster.Conn(0)) })
	ran, failed := 0, 0
	for _, s := range samples(t) {
		if !New(16).Parse([]byte(s.sql)).ReadOnly() {
			continue
		}
		ran++
		if err := runAndReset(t, cluster.Conn(1), s.sql); err != nil {
			failed++
			t.Logf("facts.txt:%d: %s: %v", s.line, s.sql, err)
			if code := err.Code; code == "25006" || code == "0A000" || code == "55000" {
				t.Errorf("facts.txt:%d: %s: a standby refuses it: %v", s.line, s.sql, err)
			}
		}
	}
	if ran < 60 || failed > ran/4 {
		t.Errorf("%d of %d reads failed", failed, ran)
	}
}

// checkFunctionLists checks that each of the server's functions is in the list that functions.sql selects for it.
func checkFunctionLists(t *testing.T, c *pgx.Conn) {
	script, err := os.ReadFile("functions.sql")
	if err != nil {
		t.Fatal(err)
	}
	for others, isListed := range map[string]func(string) bool{"false": OnlyReads, "true": RunsOnPrimary} {
		rows, _ := c.Query(t.Context(), strings.ReplaceAll(string(script), ":{?others}", others))
		names, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err != nil || len(names) == 0 {
			t.Fatalf("found %d functions: %v", len(names), err)
		}
		if missing := slices.DeleteFunc(names, isListed); len(missing) > 0 {
			t.Errorf("with others = %s, the list lacks %v; see functions.sql", others, missing)
		}
	}
}

// runAndReset runs sql, resets the session, and returns the query's error.
func runAndReset(t *testing.T, c *pgx.Conn, sql string) *pgconn.PgError {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := c.PgConn().Exec(ctx, sql).ReadAll()
	for _, undo := range []string{"rollback", "discard all"} {
		if _, err := c.PgConn().Exec(ctx, undo).ReadAll(); err != nil {
			t.Fatalf("after %s: %s: %v", sql, undo, err)
		}
	}
	var e *pgconn.PgError
	if err != nil && !errors.As(err, &e) {
		t.Fatalf("%s: %v", sql, err)
	}
	return e
}
