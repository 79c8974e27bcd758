package livesql

import (
	"context"
	"runtime/metrics"
	"strings"
	"testing"
)

// numbersCatalog returns a catalog with a table t of n rows.
func numbersCatalog(n int) *Catalog {
	rows := make([][]any, n)
	for i := range rows {
		rows[i] = []any{i}
	}
	return NewCatalog([]*Table{{Name: "t", Columns: []Column{{Name: "n", Type: Int4}},
		Rows: func(context.Context) ([][]any, error) { return rows, nil }}})
}

// TestMemoryIsBounded checks that a query's memory is bounded even if it builds large values from few
// rows, and that the next query can run afterwards.
func TestMemoryIsBounded(t *testing.T) {
	c := numbersCatalog(1000)
	for _, sql := range []string{
		"53200: SELECT count(*) FROM (SELECT n FROM t ORDER BY repeat('x', 1000000) || n::text OFFSET 1) x",
		"53200: SELECT count(*) FROM (SELECT DISTINCT repeat('x', 1000000) || n::text FROM t) x",
		"54000: SELECT length(string_agg(repeat('x', 1000000), ',')) FROM t",
		"54000: SELECT repeat('x', 1000000), n FROM t",
		"54000: SELECT length(replace(repeat('x', 1000000), 'x', repeat('y', 1000000)))",
		"54000: SELECT length(regexp_replace(repeat('x', 1000000), 'x', repeat('y', 1000000), 'g'))",
		"54000: SELECT length(concat(" + strings.Repeat("repeat('x', 1000000), ", 20) + "1))",
	} {
		code, text, _ := strings.Cut(sql, ": ")
		if got := queryResult(t.Context(), c, text, nil); !strings.HasPrefix(got, code) {
			t.Errorf("%.80s: %.200s", text, got)
		}
		if got := queryResult(t.Context(), c, "SELECT count(*) FROM t", nil); got != "count int8\n1000" {
			t.Errorf("after %.80s: %s", text, got)
		}
	}
	sample := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	metrics.Read(sample)
	if sample[0].Value.Uint64() > 2<<30 {
		t.Errorf("the process has grown to %d MiB", sample[0].Value.Uint64()>>20)
	}
}
