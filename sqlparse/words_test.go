package sqlparse

import (
	"fmt"
	"slices"
	"testing"
)

func TestWords(t *testing.T) {
	t.Parallel()
	const newer = "json_table(j, '$' columns (a int path '$'))"
	for sql, want := range map[string]string{
		"select a from Carts, " + newer + ";":                                              "[{ carts false}] []",
		`with c as (select s."F"(1), lower('set_config')) select from c, ` + newer:         "[] [{s F 0 false} { lower 0 true}]",
		"merge into s.t using u on true when matched then delete returning merge_action()": "[{s t true} { u false}] []",
		"select set_config('a', 'b', true) from " + newer:                                  "opaque",
		"select (1).pg_advisory_lock from " + newer:                                        "opaque",
		"select lastval() from " + newer:                                                   "opaque",
		"select query_to_xml(a) from " + newer:                                             "opaque",
		"select a into temp x from " + newer:                                               "opaque",
		`select U&"\0066"() from ` + newer:                                                 "opaque",
		"update pg_settings set setting = a from " + newer:                                 "opaque",
		"select from " + newer + "; listen x":                                              "opaque",
		"create view v as select from " + newer:                                            "opaque",
	} {
		f, got := New(10).Parse([]byte(sql)), "opaque"
		if !f.Opaque() {
			got = fmt.Sprint(f.Tables, f.Functions)
		}
		if got != want || f.Kind != Unknown || f.ReadOnly() {
			t.Errorf("%s: got %s (%s), want %s", sql, got, f.Kind, want)
		}
	}
}

// FuzzWords checks that the words of a statement show everything that the parser finds in it.
func FuzzWords(f *testing.F) {
	for _, sql := range []string{`select "A".f(x), t.g from s.T where a ### b::dom`, "update t set a = nextval('s')", "select 1 into x", "select (1).setseed"} {
		f.Add(sql)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		parsed, judged := New(10).Parse([]byte(sql)), unknownFacts()
		judged.readWords(sql)
		if parsed.Kind == Unknown || judged.Opaque() {
			return
		}
		if parsed.State != 0 || parsed.Statements != 1 || parsed.Traits&(SessionState|Releases|Sequences|Redefines) != 0 {
			t.Errorf("the words miss %+v", parsed)
		}
		for _, table := range parsed.Tables {
			if !slices.Contains(judged.Words, table.Name) {
				t.Errorf("%q lacks the table %q", judged.Words, table.Name)
			}
		}
		for _, called := range parsed.Functions {
			if called.Schema != "pg_catalog" && !slices.Contains(judged.Words, called.Name) {
				t.Errorf("%q lacks the function %q", judged.Words, called.Name)
			}
		}
	})
}
