package server

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/report"
)

// TestStatementStats checks that statements are counted by their normalized SQL, with errors, rows and
// times. This holds for both protocols and for each statement of a pipeline.
func TestStatementStats(t *testing.T) {
	t.Parallel()
	r := newRig(t, trust)
	began := time.Now()
	c := r.raw()
	c.do("select generate_series(1, 3)", "T D:1 D:2 D:3 C:SELECT_3 Z:I")
	c.do("select generate_series(1, 5)", "T D:1 D:2 D:3 D:4 D:5 C:SELECT_5 Z:I")
	c.do("select 1/0", "E:22012 Z:I")
	c.send(mQuery("select pg_terminate_backend(pg_backend_pid())"))
	c.until('Z')
	c.send(concat(mUnnamed("select pg_sleep(0.5)"), mUnnamed("select 7"), mUnnamed("select 8"), mSync()))
	c.until('Z')
	all, err := r.server.Statements(t.Context())
	elapsed := time.Since(began)
	longestFirst := func(a, b report.Statement) int { return cmp.Compare(b.Times.Sum, a.Times.Sum) }
	if err != nil || len(all) != 5 || !slices.IsSortedFunc(all, longestFirst) {
		t.Fatalf("%v %+v", err, all)
	}
	var total time.Duration
	for text, want := range map[string]string{
		"select generate_series($1, $2)":                "2 calls, 0 errors, 8 rows",
		"select $1 / $2":                                "1 calls, 1 errors, 0 rows",
		"select pg_sleep($1)":                           "1 calls, 0 errors, 1 rows",
		"select pg_terminate_backend(pg_backend_pid())": "1 calls, 1 errors, 0 rows",
		"select $1":                                     "2 calls, 0 errors, 2 rows",
	} {
		s := find(all, text)
		if got := fmt.Sprintf("%d calls, %d errors, %d rows", s.Times.Count, s.Errors, s.Rows); got != want || s.User != "bench" || s.Sent < 10 {
			t.Errorf("%s: %s, want %s; %+v", text, got, want, s)
		}
		if s.Longest > s.Times.Sum || strings.Contains(text, "sleep") && s.Longest <= 450*time.Millisecond {
			t.Errorf("%s took %v, and its longest call took %v", text, s.Times.Sum, s.Longest)
		}
		total += s.Times.Sum
	}
	if total > elapsed { // The sleep must not count for any other statement.
		t.Errorf("the statements took %v within %v: %+v", total, elapsed, all)
	}
	if err := r.server.ResetStatements(t.Context()); err != nil {
		t.Error(err)
	}
	if all, err = r.server.Statements(t.Context()); err != nil || len(all) != 0 {
		t.Errorf("%v %v are left", err, all)
	}
}

func find(all []report.Statement, text string) report.Statement {
	for _, s := range all {
		if s.Text == text {
			return s
		}
	}
	return report.Statement{}
}
