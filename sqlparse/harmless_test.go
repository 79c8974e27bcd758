package sqlparse

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// describeBody summarizes the result of HarmlessBody as testdata/harmless.txt does.
func describeBody(f *Facts) string {
	if f == nil {
		return "unproven"
	}
	words := []string{"reads"}
	if f.Traits.Has(Writes) && !f.Traits.Has(CatalogDecides) {
		words[0] = "writes"
	} else if f.Traits.Has(TransactionBound) {
		words[0] = "bound"
	}
	for _, table := range f.Tables {
		words = append(words, table.Name+map[bool]string{true: "!"}[table.Written])
	}
	for _, function := range f.Functions {
		if !function.BuiltIn {
			words = append(words, function.Name+"()")
		}
	}
	for _, call := range f.IndirectCalls {
		if strings.HasPrefix(call.Name, "my") {
			words = append(words, "::"+call.Name)
		}
	}
	return strings.Join(slices.Compact(words), " ")
}

func harmlessLines(t testing.TB) (lines [][]string) {
	text, err := os.ReadFile("testdata/harmless.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if parts := strings.SplitN(strings.TrimSpace(line), " | ", 3); len(parts) == 3 {
			lines = append(lines, []string{parts[0], parts[1], strings.ReplaceAll(parts[2], `\n`, "\n")})
		}
	}
	return lines
}

func TestHarmlessBody(t *testing.T) {
	for _, line := range harmlessLines(t) {
		if got := describeBody(HarmlessBody(line[0], line[2])); got != line[1] {
			t.Errorf("%s\ngot  %s\nwant %s", line[2], got, line[1])
		}
	}
}

// FuzzHarmlessBody checks that any source can be analyzed, and that proven code has no session state.
func FuzzHarmlessBody(f *testing.F) {
	for _, line := range harmlessLines(f) {
		f.Add(line[2])
	}
	f.Fuzz(func(t *testing.T, source string) {
		FieldNames(source)
		if facts := HarmlessBody("plpgsql", source); facts != nil && facts.Pin != PinNone {
			t.Errorf("%q is harmless, but has the pin %s", source, facts.Pin)
		}
	})
}

func TestOnlySetsLocally(t *testing.T) {
	p := New(100)
	for sql, want := range map[string]bool{
		"set local role web":                 true,
		"set local statement_timeout = '1s'": true,
		"select set_config('a.b', $1, true)": true,
		"select set_config($1, $2::text, true), pg_catalog.set_config('a.' || $3, 'x', true) as c": true,
		"select set_config('a.b', '1', true); set local role web":                                  true,

		"set role web": false,
		"set local transaction_isolation = 'serializable'":        false,
		"set local transaction isolation level repeatable read":   false,
		"set local pgherd.route = 'primary'":                      false,
		"select set_config('a.b', '1', false)":                    false,
		"select set_config('a.b', '1', $1)":                       false,
		"select set_config('a.b', random()::text, true)":          false,
		"select set_config('a.b', '1', true) from t":              false,
		"select set_config('a.b', '1', true) where random() > .5": false,
		"select set_config('a.b', '1', true), 1":                  false,
		"set local role web; select 1":                            false,
		"":                                                        false,
	} {
		if got := p.Parse([]byte(sql)).OnlySetsLocally; got != want {
			t.Errorf("%s: got %t", sql, got)
		}
	}
}
