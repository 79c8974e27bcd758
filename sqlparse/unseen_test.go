package sqlparse

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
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

// TestUnseenAreNotParsed checks that such queries share their facts, and keep their own IDs.
func TestUnseenAreNotParsed(t *testing.T) {
	t.Parallel()
	for name, generate := range unseenQueries {
		r, p := rand.New(rand.NewPCG(1, 0)), New(1000)
		for range 50 {
			wantParsersFacts(t, p, generate(r))
		}
		if p.Parsed() > 4 {
			t.Errorf("%s: %d of 50 queries were parsed", name, p.Parsed())
		}
	}
}

// wantParsersFacts checks the facts from a cache against those of a parse, unless the query is invalid.
func wantParsersFacts(t *testing.T, p *Parser, sql string) {
	t.Helper()
	got, want := p.Parse([]byte(sql)), New(8).Parse([]byte(sql))
	if want.Kind == Unknown {
		return
	}
	for _, field := range want.Fields {
		if !slices.Contains(got.Fields, field) && (field.Source() != FromTable || !slices.Contains(got.Fields, field|Field(FromRow))) {
			t.Errorf("%q lacks a field", sql)
		}
	}
	describe := func(f Facts) string {
		ids := fmt.Sprint(f.Normalized(), f.ID(), f.RuleIDs())
		f.Fields, f.shared = nil, nil
		return fmt.Sprintf("%s %#v", ids, f)
	}
	if describe(*got) != describe(*want) {
		t.Errorf("%q\n got %s\nwant %s", sql, describe(*got), describe(*want))
	}
}

// FuzzOutline checks a query after one that differs from it in a word, or in how often a run of words occurs.
func FuzzOutline(f *testing.F) {
	for _, sql := range []string{
		`select a , t . b as c , f ( d , "t" . "e" :: x ) , ( select g from s . u ) from t , v , w where h = 1`,
		"select a , pg_backend_pid ( ) , * , b from t", "select u . a , 1 from unnest ( x ) u", "release savepoint a",
		"update t set a = case when b then f ( ) when c then case d when 1 then 2 end else g ( ) end where a in ( 1 , f ( ) , 2 )",
		"insert into t values ( 1 ) , ( f ( ) ) , ( 2 ) on conflict ( a , b ) do update set a = 1 returning a , b",
		"with a as ( select b , c ) , d as ( table a ) select 1 case , 2 when , cast ( e as f ) from d , a for update of a , d",
		"select a , 1 as from , t . select , b from t , u", "select 1 select , a from t , u",
	} {
		for at := range uint8(len(strings.Fields(sql))) {
			f.Add(sql, []string{"other", "nextval", "current_date"}[at%3], at)
		}
	}
	f.Fuzz(func(t *testing.T, sql, word string, position uint8) {
		words, p := strings.Fields(sql), New(64)
		if len(words) == 0 || len(sql) > maxUnscannedLength {
			return
		}
		at := int(position) % len(words)
		wantParsersFacts(t, p, strings.Join(words, " "))
		wantParsersFacts(t, p, strings.Join(slices.Concat(words[:at], []string{word}, words[at+1:]), " "))
		for end := at + 1; end <= min(at+8, len(words)); end++ {
			wantParsersFacts(t, p, strings.Join(slices.Concat(words[:end], words[at:]), " "))
		}
	})
}

// TestRandomOutlines checks queries that consist of the words at which the outliner could go wrong.
func TestRandomOutlines(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	pieces := strings.Split(`a|b|t.a|t.b|"a"|s.t|,|, a|, b|, t.a|, 1|, *|, f(a, a)|, pg_backend_pid()|, current_date|(a)|, (b)|::a|as a|as b|case|when|end|else|select|values|in|`+
		`from|from t|from t, a|, (select a, b)|, (table a)|when a then f()|when a then b|, case when a then 1 end|in (1, 1, f())|where a = 1|into a|on|`+
		`union select a|order by a|returning a|for update|distinct|join a using (a, b)|, unnest(a) t|is distinct from|.nextval|over (order by a, b)|, a[1]`, "|")
	for range 100 {
		p := New(1000)
		words := strings.Fields([]string{"select a , b", "insert into t values (1) , (a)", "update t set a = 1 , b = 1", "delete from t using a , b"}[r.IntN(4)])
		for range 60 {
			at := 1 + r.IntN(len(words))
			next := slices.Concat(words[:at], strings.Fields(pieces[r.IntN(len(pieces))]), words[min(at+r.IntN(2), len(words)):])
			if sql := strings.Join(next, " "); classify(sql).Kind != Unknown {
				wantParsersFacts(t, p, sql)
				words = next
			}
		}
	}
}
