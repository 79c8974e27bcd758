package livesql

import (
	"context"
	"errors"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/internal/wire"
)

func newAccount() *Account { return NewMemory(128<<20, nil).NewAccount() }

// TestShortQueriesStaySmall checks short queries that could use gigabytes. Each must be rejected after
// allocating at most a small multiple of the budget, and must leave its account empty.
func TestShortQueriesStaySmall(t *testing.T) {
	pgtest.Long(t)
	const budget = 16 << 20
	const big = "(SELECT repeat('x', 1000000) a) t"
	nested := func(levels int, around func(string) string) (text string) {
		for text = "1"; levels > 0; levels-- {
			text = around(text)
		}
		return "SELECT " + text
	}
	for name, sql := range map[string]string{
		"wide row":      "SELECT " + strings.Repeat("a||a,", 300) + "1 FROM " + big,
		"arguments":     "SELECT length(concat(" + strings.Repeat("a||a,", 300) + "1)) FROM " + big,
		"format":        "SELECT format(repeat('%1$s', 4000), a) FROM " + big,
		"replacement":   `SELECT regexp_replace(a, '.*', repeat('\&', 4000)) FROM ` + big,
		"groups":        "SELECT regexp_matches(a, repeat('(x?)', 40), 'g') FROM " + big,
		"long pattern":  "SELECT a ~ (repeat('[ab]?', 8000) || 'c') FROM " + big,
		"repetitions":   "SELECT a ~ repeat('x{255}', 2000) FROM " + big,
		"many patterns": "SELECT count(*) FROM generate_series(1, 100000) g WHERE 'a' ~ ('x{255}' || g)",
		"split":         "SELECT cardinality(string_to_array(a||a, 'x')) FROM " + big,
		"array literal": "SELECT ('{' || replace(a, 'x', '1,') || '1}')::int[] FROM " + big,
		"group keys":    "SELECT count(*) FROM generate_series(1, 5000) g, " + big + " GROUP BY repeat('x', 1000000) || g",
		"group values":  "SELECT length(max(repeat('x', 1000000) || g)) FROM generate_series(1, 5000) g GROUP BY g",
		"window":        "SELECT length(string_agg(repeat('x', 1000), '') OVER (ORDER BY g)) FROM generate_series(1, 5000) g",
		"recursion":     "WITH RECURSIVE r(v) AS (SELECT repeat('x', 100000) UNION ALL SELECT upper(v) FROM r) SELECT count(*) FROM r",
		"lateral": "SELECT 1 FROM generate_series(1, 1) g" +
			strings.Repeat(", LATERAL (SELECT repeat('x', 1000000) || g || h FROM generate_series(1, 8) h)", 40),
		"nested case":    nested(40, func(e string) string { return "CASE " + e + " WHEN 1 THEN 1 WHEN 2 THEN 2 END" }),
		"nested columns": "SELECT *,*,*,* FROM (" + strings.Repeat("SELECT *,*,*,* FROM (", 20) + "SELECT 1" + strings.Repeat(") t", 21),
	} {
		memory := NewMemory(budget, nil)
		account := memory.NewAccount()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		q, err := testCatalog().Prepare(sql, nil, Env{Account: account})
		account.Set(0)
		if err == nil {
			_, err = q.Run(t.Context(), account, nil)
		}
		runtime.ReadMemStats(&after)
		if e, ok := errors.AsType[*wire.Error](err); !ok || !strings.Contains("53200 54000 54001 54011 2201B", e.Code) {
			t.Errorf("%s: got %v, want an error about a limit", name, err)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 12*budget {
			t.Errorf("%s: allocated %d MiB", name, allocated>>20)
		}
		if left := memory.used.Load(); left != 0 {
			t.Errorf("%s: %d bytes are still reserved", name, left)
		}
	}
}

// TestSlowCallsAreCancelled checks that function calls that would take minutes end when their context
// does.
func TestSlowCallsAreCancelled(t *testing.T) {
	for _, sql := range []string{
		"SELECT repeat('a', 1000000) ~ (repeat('[ab]?', 5000) || 'c')",
		"SELECT regexp_count(repeat('a', 1000000), 'a*b|a')",
		"SELECT repeat('a', 1000000) LIKE repeat('%a', 5000) || 'b'",
	} {
		q, err := testCatalog().Prepare(sql, nil, Env{Account: newAccount()})
		if err != nil {
			t.Fatal(err)
		}
		stop := errors.New("stop")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 50*time.Millisecond, stop)
		if _, err := q.Run(ctx, newAccount(), nil); !errors.Is(err, stop) {
			t.Errorf("%s: %v", sql, err)
		}
		cancel()
	}
}

func TestResultStaysInTheAccount(t *testing.T) {
	parent := NewMemory(8<<20, nil)
	account := NewMemory(4<<20, parent).NewAccount()
	q, err := testCatalog().Prepare("SELECT repeat('x', 500000) FROM generate_series(1, 5)", nil, Env{Account: newAccount()})
	if err != nil {
		t.Fatal(err)
	}
	rows, err := q.Run(t.Context(), account, nil)
	if err != nil || parent.used.Load() != int64(SizeOf(rows)) {
		t.Fatalf("%d bytes are reserved for a result of %d: %v", parent.used.Load(), SizeOf(rows), err)
	}
	if _, err := q.Run(t.Context(), account, nil); !isResourceError(err) {
		t.Errorf("a second result while the first is held: %v", err)
	}
}

// FuzzFindAll compares the interruptible search with package regexp.
func FuzzFindAll(f *testing.F) {
	for _, seed := range [][2]string{{`^a`, "aaa"}, {`\Wä?`, "ab äc"}, {`(a)|(b)|`, "xaby"}, {`a*`, "baaac"}, {`$`, "ab"}, {`^.|.$`, "a\nb"}} {
		f.Add(seed[0], seed[1])
	}
	f.Fuzz(func(t *testing.T, expression, text string) {
		if len(expression) > 40 || !utf8.ValidString(text) {
			return
		}
		var refused error
		defer recoverError(&refused) // The pattern may be invalid or too complex.
		r := &run{ctx: t.Context(), account: newAccount()}
		p := r.compilePattern(expression)
		// Go omits an empty match that directly follows another match.
		got := slices.CompactFunc(p.findAll(r, text, -1), func(a, b []int) bool { return a[1] == b[1] })
		if want := p.whole.FindAllStringSubmatchIndex(text, -1); !reflect.DeepEqual(got, want) {
			t.Errorf("%q in %q: got %v, want %v", expression, text, got, want)
		}
	})
}
