package depends

import (
	"bytes"
	"testing"
)

func TestTemplates(t *testing.T) {
	t.Parallel()
	// The statements in one group share a template, and no others do.
	groups := [][]string{
		{"SELECT f(1)", "SELECT f(2147483647)"},
		{"SELECT f(3000000000)", "SELECT f(9223372036854775807)"},
		{"SELECT f(1.5)", "SELECT f(1e3)", "SELECT f(9223372036854775809)"},
		{"SELECT f('a')", "SELECT f('')", "SELECT f('it''s')"},
		{"SELECT f(-3000000000)", "SELECT f(-2147483649)"},
		{"SELECT f(-2147483648)"}, {"SELECT f(-02147483648)"}, {"SELECT f(-9223372036854775808)"}, {"SELECT f(-1.5)"},
		{"SELECT f($1)"}, {"SELECT f($2)"}, {"SELECT f(\x01)"}, {"SELECT f(0x1)"}, {"SELECT f(0xFFFFFFFFF)"},
		{"TABLE t1"}, {"TABLE t2"}, {`TABLE "1"`}, {`TABLE "2"`},
		{"SELECT 1::float(24)"}, {"SELECT 1::float(25)"},
		{"SELECT current_setting('a.b')"}, {"SELECT current_setting('port')"},
		{"SELECT CURRENT_SETTING(('a.b')::text)"}, {"SELECT CURRENT_SETTING(('port')::text)"},
		{`SELECT 'a\', ' FROM t --'`}, {`SELECT 'a\', ' FROM u --'`},
		{`TABLE U&"a!0062" UESCAPE '!'`}, {`TABLE U&"a!0062" UESCAPE '?'`},
	}
	seen := map[string]string{}
	for _, group := range groups {
		template := AppendTemplate(nil, Request{SQL: []byte(group[0])})
		if other, ok := seen[string(template)]; ok {
			t.Errorf("%s and %s share a template", other, group[0])
		}
		seen[string(template)] = group[0]
		for _, text := range group {
			if !bytes.Equal(AppendTemplate(nil, Request{SQL: []byte(text)}), template) {
				t.Errorf("%s and %s have different templates", group[0], text)
			}
		}
	}
	text := []byte("SELECT f($1)")
	if bytes.Equal(AppendTemplate(nil, Request{text, []uint32{23}}), AppendTemplate(nil, Request{text, []uint32{25}})) {
		t.Error("statements with different parameter types share a template")
	}
}

// BenchmarkExecution measures what each execution of a known statement costs.
func BenchmarkExecution(b *testing.B) {
	c := NewCache(accepting())
	defer c.Close()
	const text = "select abalance from pgbench_accounts where aid = 123456;"
	awaitResult(b, c, text).readsDates = true
	request, template := Request{SQL: []byte(text)}, []byte(nil)
	b.ReportAllocs()
	for b.Loop() {
		template = AppendTemplate(template[:0], request)
		if !c.Lookup(ann, template, request).AllowsText(request.SQL) {
			b.Fatal("the statement is refused")
		}
	}
}
