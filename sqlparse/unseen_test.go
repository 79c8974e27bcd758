package sqlparse

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// repeated joins n results of item.
func repeated(n int, separator string, item func() string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = item()
	}
	return strings.Join(items, separator)
}

// unseenQueries generate the kinds of queries that frameworks send, and that hardly ever repeat.
var unseenQueries = map[string]func(*rand.Rand) string{
	"arms": func(r *rand.Rand) string {
		arm := func() string {
			return fmt.Sprintf(`WHEN ("orders"."id" = %d) THEN %s`, r.Int32(), []string{"NULL", "7"}[r.IntN(2)])
		}
		return `UPDATE "orders" SET "n" = (CASE ` + repeated(40+r.IntN(40), " ", arm) + ` ELSE NULL END)::integer WHERE "orders"."id" IN (1, 2, 3)`
	},
	"rows": func(r *rand.Rand) string {
		row := func() string { return fmt.Sprintf("(1, %s, true)", []string{"NULL", "'2026-01-01'::date"}[r.IntN(2)]) }
		return "INSERT INTO events VALUES " + repeated(50+r.IntN(50), ", ", row)
	},
	"columns": func(r *rand.Rand) string {
		return "SELECT " + repeated(12, ", ", func() string { return fmt.Sprint("column_", r.IntN(40)) }) + " FROM orders WHERE id = 1"
	},
	"conditions": func(r *rand.Rand) string {
		return "SELECT id FROM orders WHERE id = 1 AND " + repeated(4, " AND ", func() string { return fmt.Sprint("column_", r.IntN(40), " > 5") })
	},
	"with": func(r *rand.Rand) string {
		return "WITH found AS (SELECT id FROM orders WHERE " + repeated(4, " AND ", func() string { return fmt.Sprint("column_", r.IntN(40), " > 5") }) + ") SELECT id FROM found"
	},
	"savepoint": func(r *rand.Rand) string { return fmt.Sprintf(`SAVEPOINT "s1_x%d"`, r.Int64()) },
	"nested": func(r *rand.Rand) string {
		field := func() string { return fmt.Sprintf(`'f', (o."c%d")::text`, r.IntN(40)) }
		return "SELECT coalesce(json_agg(r), '[]') FROM (SELECT json_build_object(" + repeated(12, ", ", field) + ") FROM orders o WHERE o.id = $1) r"
	},
}

func BenchmarkUnseen(b *testing.B) {
	for name, generate := range unseenQueries {
		b.Run(name, func(b *testing.B) {
			r, p, queries := rand.New(rand.NewPCG(1, 0)), New(64), make([][]byte, 20000)
			for i := range queries {
				queries[i] = []byte(generate(r))
			}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				p.Parse(queries[i%len(queries)])
			}
		})
	}
}

func TestUnseenAreNotParsed(t *testing.T) {
	t.Parallel()
	for name, generate := range unseenQueries {
		r, p := rand.New(rand.NewPCG(1, 0)), New(1000)
		for range 50 {
			sql := generate(r)
			comparePlain(t, sql)
			p.Parse([]byte(sql))
		}
		if p.Parsed() > 0 {
			t.Errorf("%s: %d of 50 queries were parsed", name, p.Parsed())
		}
	}
}
