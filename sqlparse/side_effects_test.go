package sqlparse

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestSideEffects runs testdata/side_effects.txt. Each line has a language, the expected side effects,
// a colon and the source of a function. Parameters are listed by name, with the prefix ~ if they are
// set only for the transaction. Prepared statements have the prefix =.
func TestSideEffects(t *testing.T) {
	text, err := os.ReadFile("testdata/side_effects.txt")
	if err != nil {
		t.Fatal(err)
	}
	for i, line := range strings.Split(string(text), "\n") {
		head, source, found := strings.Cut(line, ": ")
		if !found || strings.HasPrefix(line, "#") {
			continue
		}
		fields := strings.Fields(head)
		l := SideEffectsOfFunction(fields[0], source, true, nil)
		got := append(kindsOf(l.State), l.Settings...)
		for _, name := range l.LocalSettings {
			got = append(got, "~"+name)
		}
		for _, name := range l.Prepared {
			got = append(got, "="+name)
		}
		if !slices.Equal(got, fields[1:]) {
			t.Errorf("side_effects.txt:%d: %s\ngot  %q\nwant %q", i+1, source, got, fields[1:])
		}
	}
}

func kindsOf(s State) (kinds []string) {
	if s.Has(StateDynamic) {
		kinds = []string{"anything"}
		if s.Has(StateHidden) {
			kinds = append(kinds, "hidden")
		}
		if s.Has(StateProcess) {
			kinds = append(kinds, "process")
		}
		return kinds
	}
	for i, name := range [...]string{"settings", "temporary", "locks", "cursors", "channels", "names", "hidden", "process"} {
		if s.Has(1 << i) {
			kinds = append(kinds, name)
		}
	}
	return kinds
}

// TestSchemaScript checks that a schema script of nearly a megabyte is parsed, and that each table is
// listed once.
func TestSchemaScript(t *testing.T) {
	pgtest.Long(t)
	var b strings.Builder
	b.WriteString("SELECT pg_catalog.set_config('search_path', '', false);\n")
	tables := 0
	for ; b.Len() < MaxQueryLength-200; tables++ {
		fmt.Fprintf(&b, "CREATE TABLE public.t%d (id integer NOT NULL, at timestamptz DEFAULT now());\nALTER TABLE public.t%d OWNER TO owner;\n", tables, tables)
	}
	f := New(10).Parse([]byte(b.String()))
	if f.Kind != Select || !f.Traits.Has(Configures|MultiStatement) || f.Statements != 2*tables+1 || len(f.Tables) != tables {
		t.Errorf("%d tables: %s %s, %d statements, %d tables", tables, f.Kind, f.Traits, f.Statements, len(f.Tables))
	}
}

// TestSplitChunks checks that a script is split only between statements.
func TestSplitChunks(t *testing.T) {
	body := strings.Repeat("select 1; ", chunkSize/4)
	for _, c := range []struct {
		sql  string
		want int
	}{
		{body, 3},
		{"create rule r as on insert to t do also (" + body + "select 2)", 1},
		{"do $$" + body + "$$", 1},
		{"create function f() returns int begin atomic " + body + " end", 1},
	} {
		got := splitChunks(c.sql)
		if len(got) != c.want || strings.Join(got, "") != c.sql {
			t.Errorf("%.50s: %d chunks, want %d", c.sql, len(got), c.want)
		}
	}
}

func FuzzSideEffects(f *testing.F) {
	for _, sql := range []string{"set a.b = 1", "do $$begin execute format('x %s', 1) || quote_ident('a'); end$$", "select set_config('a.b', $1, false)", "'\"--/*"} {
		f.Add(sql)
	}
	f.Fuzz(func(t *testing.T, source string) {
		l := SideEffectsOfFunction("plpgsql", source, true, nil)
		for _, name := range l.Settings {
			if name == "" || utf8.ValidString(source) && !utf8.ValidString(name) {
				t.Errorf("%q: a parameter %q", source, name)
			}
		}
	})
}

// TestSharedVariablesInBlocks checks that a DO block counts as changing process state if it uses the
// shared variables of its language.
func TestSharedVariablesInBlocks(t *testing.T) {
	p := New(1 << 10)
	for sql, want := range map[string]bool{
		"do $$ $_SHARED{tenant} = 7 $$ language plperl":            true,
		"select 1; do language plpython3u $$ GD['n'] = 7 $$":       true,
		"do $$ my $n = 7 $$ language plperl":                       false,
		"do $$ begin raise notice 'GD'; end $$":                    false,
		"do $$ begin update GD set n = 1; end $$ language plpgsql": false,
	} {
		d := p.Details(p.Parse([]byte(sql)), []byte(sql))
		if got := d.SideEffects.State.Has(StateProcess); got != want {
			t.Errorf("%s: %v", sql, got)
		}
	}
}

// TestKeywordScanSkipsComments checks that a comment neither hides the statement after it nor counts as
// code.
func TestKeywordScanSkipsComments(t *testing.T) {
	for code, want := range map[string]State{
		"begin /* a */ listen x; end":                 StateChannels,
		"begin /* a /* b */ it's -- */ listen x; end": StateChannels,
		"begin -- a\rlisten x; end":                   StateChannels,
		"/* lib/*.js */ run('listen x')":              StateChannels,
		"begin /* /* a */ ; listen x; */ null; end":   0,
		"update t /* a */ set b = 1":                  0,
	} {
		if got := SideEffectsOf(code, nil).State; got != want {
			t.Errorf("%q: got %b, want %b", code, got, want)
		}
	}
}
