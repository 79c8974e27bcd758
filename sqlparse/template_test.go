package sqlparse

import (
	"fmt"
	"strings"
	"testing"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// templateOf returns the template that sql gets when it is seen again, and the template's query. found
// is false if sql has no template.
func templateOf(p *Parser, sql string) (t Template, query string, found bool) {
	p.Template([]byte(sql), &t)
	found = p.Template([]byte(sql), &t)
	query, _, _ = strings.Cut(string(t.Body), "\x00")
	return t, query, found
}

// formatTemplate formats a template's query, followed by each value and the last two bytes of its type
// OID.
func formatTemplate(t *Template, query string) string {
	for i, value := range t.Values {
		query += fmt.Sprintf(" | %s:%d", AppendValue(nil, value), t.Body[len(t.Body)-4*(len(t.Values)-i)+2:][:2])
	}
	return strings.Join(strings.Fields(query), " ")
}

// checkTemplate checks that query is the same statement as sql except for its constants.
func checkTemplate(t *testing.T, sql, query string) {
	t.Helper()
	want, _ := pg.Fingerprint(withoutComments(sql))
	if got, err := pg.Fingerprint(withoutComments(query)); err != nil || got != want {
		t.Errorf("%q becomes %q: %v", sql, query, err)
	}
}

// TestTemplate checks that a constant becomes a parameter only where a parameter has the same meaning.
func TestTemplate(t *testing.T) {
	p := New(1000)
	for _, c := range []struct{ sql, want string }{
		{"select a from t where id = 5", "select a from t where id = $1 | 5:[0 23]"},
		{"select a from t where id=-5 and x='it''s'", "select a from t where id= $1 and x= $2 | -5:[0 23] | it's:[0 0]"},
		{"select a from t where id - 5 = 3000000000", "select a from t where id - 5 = $1 | 3000000000:[0 20]"},
		{"select a from t where id = -3000000000 or 1.50=x", "select a from t where id = -3000000000 or $1 =x | 1.50:[6 164]"},
		{"select a from t where id = 5 limit 10 offset 20", "select a from t where id = $1 limit 10 offset 20 | 5:[0 23]"},
		{"select a, 1, 'x' from t where id > 5 group by 1 having count(*) = 3 order by 2", "select a, 1, 'x' from t where id > 5 group by 1 having count(*) = 3 order by 2"},
		{"select a from t join u on u.k = 'v' where lower(b) = 'b' and c->>'d' = 'e'", "select a from t join u on u.k = $1 where lower(b) = $2 and c->>'d' = $3 | v:[0 0] | b:[0 0] | e:[0 0]"},
		{"select a from t where id = (select max(id) from u where b=2) and exists (select 1 from v where 3=c)", "select a from t where id = (select max(id) from u where b= $1 ) and exists (select 1 from v where $2 =c) | 2:[0 23] | 3:[0 23]"},
		{"select a from t where at = '2020-01-01'::date and b = date '2020-01-01' and c = E'x' and d = cast('y' as text) and e = '5'::numeric(3)", "select a from t where at = $1 ::date and b = date '2020-01-01' and c = E'x' and d = cast('y' as text) and e = '5'::numeric(3) | 2020-01-01:[0 0]"},
		{"select a from t where b in (1, 'x', c, null, 2) and c not in (3, 4)", "select a from t where b in ( $1 , $2 , c, null, $3 ) and c not in (3, 4) | 1:[0 23] | x:[0 0] | 2:[0 23]"},
		{"insert into t (a, b, c, d) values (1, 'x', null, now()), (-2, '', true, default) on conflict (a) where b = 'x' do update set b = 'y'", "insert into t (a, b, c, d) values (1, 'x', null, now()), (-2, '', true, default) on conflict (a) where b = 'x' do update set b = 'y'"},
		{"update t set a = a + -7, b = 'z', c = 3 + 4 where id = 5 returning a", "update t set a = a + -7, b = 'z', c = 3 + 4 where id = $1 returning a | 5:[0 23]"},
		{"with w as (delete from t where id = 1 returning a) select * from w where a = 2;", "with w as (delete from t where id = $1 returning a) select * from w where a = $2 ; | 1:[0 23] | 2:[0 23]"},
		{"select a from t where 1 = 1 and b = 'x'and c = 2", "select a from t where 1 = 1 and b = $1 and c = $2 | x:[0 0] | 2:[0 23]"},
		{"select a from t /* 7 */ where id = 5 -- 'x'", "select a from t /* 7 */ where id = $1 -- 'x' | 5:[0 23]"},
		{"select a from t where id = $1 and b = 2", ""},
		{"select a from t where id = 5; select 1", ""},
		{"select a into u from t where id = 5", ""},
		{"merge into t using u on t.a = u.a when matched then delete", ""},
		{"explain select a from t where id = 5", ""},
		{"select a from t where id = ", ""},
		{"select a from t where name = 'a' 'b'", ""},
	} {
		got := ""
		if template, query, found := templateOf(p, c.sql); found {
			got = formatTemplate(&template, query)
		}
		if got != c.want {
			t.Errorf("%s\n got %s\nwant %s", c.sql, got, c.want)
		}
	}
}

// TestTemplateOnlyForRepeatedShape checks that a query gets a template only from the second time that
// its shape is seen.
func TestTemplateOnlyForRepeatedShape(t *testing.T) {
	p, found := New(1000), Template{}
	for i, want := range []bool{false, true, true} {
		if got := p.Template([]byte(fmt.Sprintf("select a from t where id = %d", i)), &found); got != want {
			t.Errorf("%d: %t", i, got)
		}
	}
	if p.SeenBefore(&found) || !p.SeenBefore(&found) {
		t.Error("SeenBefore should be false for the first call and true for the second")
	}
}

func TestCorpusTemplates(t *testing.T) {
	p, number := New(1000), 0
	for _, sql := range corpusQueries(t) {
		if _, query, found := templateOf(p, sql); found {
			checkTemplate(t, sql, query)
			number++
		}
	}
	if number < 100 {
		t.Errorf("only %d templates", number)
	}
}

func FuzzTemplate(f *testing.F) {
	for _, s := range samples(f) {
		f.Add(s.sql)
	}
	p := New(1000)
	f.Fuzz(func(t *testing.T, sql string) {
		if template, query, found := templateOf(p, sql); found {
			checkTemplate(t, sql, query)
			formatTemplate(&template, query)
		}
	})
}
