package livesql

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

var rewrite = flag.Bool("rewrite", false, "write the actual results to testdata")

func testCatalog() *Catalog {
	at := time.Date(2024, 5, 6, 7, 8, 9, 500000000, time.UTC)
	nodes := &Table{Name: "pool_nodes", Columns: []Column{{Name: "node_id", Type: Int4}, {Name: "hostname", Type: Text},
		{Name: "up", Type: Bool}, {Name: "lb_weight", Type: Numeric, Scale: 6}, {Name: "delay", Type: Int8}, {Name: "since", Type: Timestamptz}},
		Rows: func(context.Context) ([][]any, error) {
			return [][]any{{0, "a.example", true, 1.0 / 3, uint64(0), at}, {1, "B.example", true, 2.0 / 3, uint64(4096), at.Add(time.Hour)},
				{2, "c_x", false, 0.0, nil, time.Time{}}}, nil
		}}
	clients := &Table{Name: "clients", Columns: []Column{{Name: "id", Type: Int8}, {Name: "node_id", Type: Int4}, {Name: "wait", Type: Interval}},
		Rows: func(context.Context) ([][]any, error) {
			return [][]any{{7, 0, time.Second}, {8, 1, 90 * time.Minute}, {9, 1, 26 * time.Hour}}, nil
		}}
	return NewCatalog([]*Table{nodes, clients})
}

// TestQueries runs the files in testdata. Each block is a query, "----" and the expected result.
// TestAsPostgreSQL also runs the queries of postgresql.txt on PostgreSQL.
func TestQueries(t *testing.T) {
	for file, c := range map[string]*Catalog{"queries.txt": testCatalog(), "postgresql.txt": dashboardCatalog()} {
		var blocks []string
		for _, one := range readQueryCases(t, file) {
			got := queryResult(t.Context(), c, one.sql, nil)
			if got != one.want && !*rewrite {
				t.Errorf("%s: %s\ngot:\n%s\nwant:\n%s", file, one.sql, got, one.want)
			}
			blocks = append(blocks, one.sql+"\n----\n"+got)
		}
		if *rewrite {
			if err := os.WriteFile("testdata/"+file, []byte(strings.Join(blocks, "\n\n")+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

type queryCase struct{ sql, want string }

func readQueryCases(t testing.TB, file string) []queryCase {
	t.Helper()
	data, err := os.ReadFile("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return mapSlice(strings.Split(strings.TrimSpace(string(data)), "\n\n"), func(block string) queryCase {
		sql, want, _ := strings.Cut(block, "\n----")
		return queryCase{sql, strings.TrimSpace(want)}
	})
}

// queryResult runs sql and formats its columns with their types and its rows, or its error.
func queryResult(ctx context.Context, c *Catalog, sql string, args []any) string {
	q, err := c.Prepare(sql, nil, Env{Account: newAccount(), User: "joe", Database: "pgpool", Version: "pgherd", Settings: map[string]string{"timezone": "UTC"}})
	var rows [][]any
	if err == nil {
		rows, err = q.Run(ctx, newAccount(), args)
	}
	if err != nil {
		e, ok := errors.AsType[*wire.Error](err)
		if !ok {
			return err.Error()
		}
		return fmt.Sprintf("%s at %d: %s", e.Code, e.Position, e.Message)
	}
	var lines, heads []string
	for _, col := range q.Columns {
		heads = append(heads, col.Name+" "+types[unknownToText(col.Type)].name)
	}
	lines = append(lines, strings.Join(heads, "|"))
	for _, row := range rows {
		var values []string
		for i, v := range row {
			text := "NULL"
			if v != nil {
				text = string(AppendText(nil, v, q.Columns[i]))
			}
			values = append(values, text)
		}
		lines = append(lines, strings.Join(values, "|"))
	}
	return strings.Join(lines, "\n")
}

// TestRunIsCancelled checks that a cross join that would take hours ends when its context does, whether
// or not it has produced rows.
func TestRunIsCancelled(t *testing.T) {
	for _, sql := range []string{
		"SELECT count(*) FROM t a, t b, t c WHERE a.n + b.n + c.n < 0",
		"SELECT a.n FROM t a, t b, t c WHERE a.n + b.n + c.n = 0 OR a.n + b.n + c.n < 0",
	} {
		q, err := numbersCatalog(100000).Prepare(sql, nil, Env{Account: newAccount()})
		if err != nil {
			t.Fatal(err)
		}
		stop := errors.New("stop")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 100*time.Millisecond, stop)
		began := time.Now()
		if _, err := q.Run(ctx, newAccount(), nil); !errors.Is(err, stop) || time.Since(began) > 10*time.Second {
			t.Errorf("%s: ended after %v with %v", sql, time.Since(began), err)
		}
		cancel()
	}
}

func TestParameters(t *testing.T) {
	q, err := testCatalog().Prepare("SELECT hostname, $2 FROM pool_nodes WHERE node_id = $1 AND since > $3", nil, Env{Account: newAccount()})
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(q.Params, q.Reads); got != "[23 25 1184] [pool_nodes]" {
		t.Error("parameters and tables are", got)
	}
	since, err := DecodeParam(1184, 0, []byte("2024-01-01 00:00:00+01"))
	if err != nil {
		t.Fatal(err)
	}
	rows, err := q.Run(t.Context(), newAccount(), []any{int64(1), "x", since})
	if got := fmt.Sprint(rows, err); got != "[[B.example x]] <nil>" {
		t.Error(got)
	}
}

func TestBinary(t *testing.T) {
	for _, c := range []struct {
		column Column
		value  any
	}{{Column{Type: Int4}, int64(-5)}, {Column{Type: Int8}, int64(1) << 40}, {Column{Type: Float8}, 1.5},
		{Column{Type: Numeric}, parseDecimal("2.250")},
		{Column{Type: Bool}, true}, {Column{Type: Timestamptz}, int64(1714979289500000)},
		{Column{Type: Interval}, interval{1, 2, 90e6}},
		{Column{Type: Date}, 19849 * day}, {Column{Type: Timestamp}, int64(1714979289500000)},
		{Column{Type: Text}, "é"}} {
		b, err := AppendBinary(nil, c.value, c.column)
		if err != nil {
			t.Fatal(err)
		}
		got, err := DecodeParam(c.column.Type.OID(), 1, b)
		if err != nil || constant(got, 0).key != constant(c.value, 0).key {
			t.Errorf("%s: %v became %v, %v", c.column.Type, c.value, got, err)
		}
	}
}

// TestSignatures checks that functions can be called with the argument types in their signatures.
func TestSignatures(t *testing.T) {
	c := testCatalog()
	for name, overloads := range c.functions {
		for _, f := range overloads {
			if _, window := f.impl.(windowFunction); window || f.returnsSet || !regexp.MustCompile("^[a-z]").MatchString(name) {
				continue
			}
			args := make([]string, f.minArgs)
			for i := range args {
				args[i] = "NULL::" + types[unknownToText(max(f.paramType(i), Unknown))].name
			}
			sql := "SELECT pg_catalog." + name + "(" + strings.Join(args, ", ") + ")"
			if got := queryResult(t.Context(), c, sql, nil); strings.HasPrefix(got, sqlstate.InternalError) || strings.HasPrefix(got, sqlstate.UndefinedFunction) {
				t.Errorf("%s: %s", sql, got)
			}
		}
	}
}

// FuzzPrepare checks that any input gives either a query that runs or a *wire.Error.
func FuzzPrepare(f *testing.F) {
	for _, file := range []string{"queries.txt", "postgresql.txt"} {
		for _, one := range readQueryCases(f, file) {
			f.Add(one.sql)
			f.Add("copy (" + one.sql + ") to stdout (format csv, header)")
		}
	}
	c := dashboardCatalog()
	f.Fuzz(func(t *testing.T, sql string) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		q, err := c.Prepare(sql, nil, Env{Account: newAccount()})
		if err == nil {
			_, err = q.Run(ctx, newAccount(), make([]any, len(q.Params)))
		} else if copyQuery, failed := c.PrepareCopy(sql, Env{Account: newAccount()}); failed != nil {
			err = failed
		} else {
			_, err = copyQuery.Run(ctx, newAccount(), nil)
		}
		if _, ok := errors.AsType[*wire.Error](err); err != nil && !ok && ctx.Err() == nil {
			t.Errorf("%s: %v", sql, err)
		}
	})
}
