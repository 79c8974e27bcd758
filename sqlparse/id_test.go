package sqlparse

import (
	"slices"
	"strings"
	"testing"
)

// TestIDIsStable pins an ID, because stored rules and other members of a fleet depend on it. It is the start
// of the SHA-256 hash of the normalized text.
func TestIDIsStable(t *testing.T) {
	t.Parallel()
	for _, sql := range []string{"select a from t where b = $1", "SELECT a\nFROM t WHERE b='x';", "/* pgherd: primary */ select a from t where b = 7 -- why"} {
		if got := New(8).Parse([]byte(sql)).ID(); got != "14bb3724d46f243f" {
			t.Errorf("%q has the ID %s", sql, got)
		}
	}
}

func TestIDCoversTextBeyondWhatIsShown(t *testing.T) {
	t.Parallel()
	p, start := New(8), "select "+strings.Repeat("some_column, ", maxNormalizedLength)
	a, b := p.Parse([]byte(start+"a from t")), p.Parse([]byte(start+"b from t"))
	if a.Normalized() != b.Normalized() || a.ID() == b.ID() {
		t.Errorf("the IDs are %s and %s", a.ID(), b.ID())
	}
}

func TestRuleIDs(t *testing.T) {
	t.Parallel()
	p := New(64)
	const bad = `select "a;b" from t where c = 1 and d`
	id := p.Parse([]byte(bad)).ID()
	for sql, want := range map[string]bool{
		bad + ";;":                               true,
		"begin; " + bad + "; commit":             true,
		"select atomic, 1::float; " + bad:        true,
		"select current_setting('a;\"'); " + bad: true,
		"explain " + bad:                         false,
		bad + " limit 1":                         false,
		"select ';" + bad + "'":                  false,
		"create procedure p() begin atomic select 1; " + bad + "; end": false,
	} {
		f := p.Parse([]byte(sql))
		if ids := f.RuleIDs(); slices.Contains(ids, id) != want || !slices.Contains(ids, f.ID()) {
			t.Errorf("%q has the ID %s and the rule IDs %q; the statement has %s", sql, f.ID(), ids, id)
		}
	}
	for _, sql := range []string{"", ";", "select '", "BEGIN", "commit;", "rollback to a", "rollback; begin"} {
		if ids := p.Parse([]byte(sql)).RuleIDs(); len(ids) > 0 {
			t.Errorf("%q has the rule IDs %q", sql, ids)
		}
	}
	prepare := []byte(`select 1; prepare "x as y"(int) as ` + strings.Replace(bad, "1", "$1", 1))
	if got := p.Details(p.Parse(prepare), prepare).PrepareCommands[0].Inner.RuleIDs(); !slices.Equal(got, []string{id}) {
		t.Errorf("the prepared statement has the rule IDs %q, want %s", got, id)
	}
}

// TestSameID checks that the statements of a group share an ID, and that no two groups do.
func TestSameID(t *testing.T) {
	t.Parallel()
	p, groupOf := New(64), map[string]string{}
	for _, group := range [][]string{
		{"select * from t where a > 1", "select * from t where a > -74.0", "select * from t where a>-1", "select * from t where a > +1",
			"select * from t where a > (-1)", "select * from t where a > - $1", "select * from t where a > null", "select * from t where a > TRUE"},
		{"select f(1, 2) where a between 1 and 2 limit 3", "select f(-1, -2) where a between -1 and -2 limit -3"},
		{"select a - 1", "select a - -1", "select a-1", "select a-+1"},
		{"select a + 1", "select a+-1"},
		{"select a '1'"},
		{"select a @ 1", "select a @ -1"},
		{"select a @- 1"},
		{"select (a) - 1"},
		{"select a is null"}, {"select a is true"}, {"select a is not null"}, {"select a is not true"},
		{"select a = any(array[1])", "select a = any(ARRAY[1, 2])", "select a = any(array[-1, null, 'x', $1, 2.5])"},
		{"select array['a'::text]", "select array['a'::text, 'b'::text, 'c'::text]"},
		{"select array[[1, 2]]", "select array[[1, 2, 3], [4, -5, 6]]"},
		{"select array[a, b]"}, {"select array[a, c]"}, {"select a[1]", "select a[-1]"},
		{"select a in (1)", "select a in (1, -2, 3)"},
		{"select (a, b) in ((1, 2))", "select (a, b) in ((1, -2), (3, 4), (-5, 6), (7, 8))"},
		{"select f(1)"}, {"select f(1, 1)"}, {"select f(1, 1, 1)"},
		{"insert into t values (1, f(2))", "insert into t values (null, f(-2))"},
		{"insert into t values (1, f(2)), (3, f(4))", "insert into t values (1, f(2)), (3, f(-4)), (5, f(6)), (7, f(-8))"},
		{`select "a -1"`}, {`select "a 1"`},
		{"do $$begin perform f(1, 'a'); end$$", "DO $x$ BEGIN -- why\n PERFORM f(-2, 'b'); END $x$;", "do 'begin perform f(3, ''c''); end'"},
		{"do $$begin perform g(1, 'a'); end$$"},
		{"do $$begin execute 'drop table a'; end$$", "do $$ BEGIN EXECUTE 'drop table a'; END $$"},
		{"do $$begin execute 'drop table b'; end$$"},
		{"do $$begin do 'begin perform f(); end'; end$$"}, {"do $$begin do 'begin perform g(); end'; end$$"},
		{"do language plpgsql $$begin perform f(); end$$"}, {"do language plpgsql $$begin perform g(); end$$"},
		{"do $$f('a')$$ language plpython3u"}, {"do $$f('b')$$ language plpython3u"},
		{"do E'begin perform f(); end'"}, {"do E'begin perform g(); end'"},
		{"select 'a'; do $$begin f(); end$$; do $$begin f(); end$$"}, {"select 'a'; do $$begin f(); end$$; do $$begin g(); end$$"},
	} {
		id := p.Parse([]byte(group[0])).ID()
		if other, taken := groupOf[id]; taken {
			t.Errorf("%q has the ID of %q", group[0], other)
		}
		groupOf[id] = group[0]
		for _, sql := range group {
			if f := p.Parse([]byte(sql)); f.ID() != id || !slices.Contains(p.Parse([]byte("begin; "+sql)).RuleIDs(), id) && f.Statements == 1 {
				t.Errorf("a rule for %q does not apply to %q", group[0], sql)
			}
		}
	}
}

func TestNormalizedDoBlock(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]string{
		"DO $$BEGIN PERFORM f('secret'); -- secret\nEND$$":  "do $$ begin perform f($1); end $$",
		"do $$begin execute 'secret'; end$$; select 1":      "do $$ begin execute $1; end $$; select $2",
		"do $$# secret$$ language plpython3u":               "do $1 language plpython3u",
		"do $$begin 'secret$$":                              "do $1",
		"insert into t values ('a') on conflict do nothing": "insert into t values($1) on conflict do nothing",
	} {
		if got := New(8).Parse([]byte(sql)).Normalized(); got != want {
			t.Errorf("%s\ngot  %q\nwant %q", sql, got, want)
		}
	}
}
