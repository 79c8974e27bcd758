package routing

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/sqlparse"
)

// classifierScenario runs testdata/classifier.cases. Each line is one step:
//
//	again                                 start over with empty lists and an empty catalog
//	read_only_function_list|write_function_list|primary_routing_query_pattern_list PATTERN
//	allow_sql_comments off
//	wants standby|any                     set the route that the session requests
//	function SCHEMA.NAME volatile|stable [builtin|WORD...]   define a function whose source contains the WORDs
//	pinned SCHEMA.NAME                    define an unlogged table or a sequence
//	view SCHEMA.NAME [locks] [calls SCHEMA.NAME] [of SCHEMA.NAME]
//	catalog none|pending|read             use no catalog, a pending one, or the objects defined above
//	read|primary|write SQL                check the classification of SQL
type classifierScenario struct {
	lists        Lists
	functions    []CatalogFunction
	primaryOnly  []Name
	views        []CatalogView
	dependencies []Dependency
	catalog      *Catalog
	standby      bool
	classifier   *Classifier
	parser       *sqlparse.Parser
}

func TestClassifier(t *testing.T) {
	text, err := os.ReadFile("testdata/classifier.cases")
	if err != nil {
		t.Fatal(err)
	}
	tr := newClassifierScenario()
	for i, line := range strings.Split(string(text), "\n") {
		word, rest, _ := strings.Cut(line, " ")
		switch word {
		case "", "#":
		case "again":
			tr = newClassifierScenario()
		case "read", "primary", "write":
			if got := tr.classify(t, rest); got != word {
				t.Errorf("classifier.cases:%d: %s: got %s, want %s", i+1, rest, got, word)
			}
		default:
			if !tr.set(t, word, rest) && !tr.define(word, strings.Fields(rest)) {
				t.Errorf("classifier.cases:%d: unknown step %s", i+1, word)
			}
		}
	}
}

func newClassifierScenario() *classifierScenario {
	return &classifierScenario{parser: sqlparse.New(100)}
}

func (tr *classifierScenario) classify(t *testing.T, sql string) string {
	if tr.classifier == nil {
		tr.classifier = NewClassifier(tr.lists)
	}
	f := tr.classifier.Classify(tr.classifier.ApplyQueryRules(tr.parser.Parse([]byte(sql)), []byte(sql)), tr.catalog, tr.standby)
	switch {
	case f.Traits.Has(sqlparse.Writes):
		return "write"
	case f.ReadOnly():
		return "read"
	}
	return "primary"
}

func (tr *classifierScenario) set(t *testing.T, word, rest string) bool {
	switch word {
	case "read_only_function_list":
		tr.lists.ReadOnly = append(tr.lists.ReadOnly, pattern(t, rest)...)
	case "write_function_list":
		tr.lists.Write = append(tr.lists.Write, pattern(t, rest)...)
	case "primary_routing_query_pattern_list":
		tr.lists.Primary = append(tr.lists.Primary, pattern(t, rest)...)
	case "allow_sql_comments":
		tr.lists.NoComments = rest == "off"
	case "wants":
		tr.standby = rest == "standby"
	case "catalog":
		tr.catalog = map[string]*Catalog{"none": nil, "pending": PendingCatalog(),
			"read": NewCatalog(&Database{Functions: tr.functions, PrimaryOnly: tr.primaryOnly, Views: tr.views, Dependencies: tr.dependencies})}[rest]
	default:
		return false
	}
	tr.classifier = nil
	return true
}

func pattern(t *testing.T, text string) []*regexp.Regexp {
	t.Helper()
	p, err := config.Patterns([]string{text})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func nameOf(text string) Name {
	schema, name, _ := strings.Cut(text, ".")
	return Name{schema, name}
}

func (tr *classifierScenario) define(word string, f []string) bool {
	switch word {
	case "function":
		tr.functions = append(tr.functions, CatalogFunction{Name: nameOf(f[0]), Volatile: f[1] == "volatile",
			BuiltIn: slices.Contains(f[2:], "builtin"), Code: &Code{Mentions: f[2:]}})
	case "pinned":
		tr.primaryOnly = append(tr.primaryOnly, nameOf(f[0]))
	case "view":
		v := CatalogView{Name: nameOf(f[0])}
		for i := 1; i < len(f); i++ {
			switch f[i] {
			case "locks":
				v.Locks = true
			case "calls":
				v.Calls = append(v.Calls, nameOf(f[i+1]))
				called := CatalogFunction{Name: nameOf(f[i+1])}
				tr.dependencies = append(tr.dependencies, Dependency{reading(v.Name.Name), called.Routine(), PassesAll})
			case "of":
				v.Relations = append(v.Relations, nameOf(f[i+1]))
			}
		}
		tr.views = append(tr.views, v)
	default:
		return false
	}
	return true
}

// TestClassifyAllocatesNothing checks that classifying a cached statement does not allocate.
func TestClassifyAllocatesNothing(t *testing.T) {
	j := NewClassifier(Lists{Write: pattern(t, "set_.*"), Primary: pattern(t, "select 2")})
	c := NewCatalog(&Database{Functions: []CatalogFunction{{Name: Name{"public", "f"}}}, PrimaryOnly: []Name{{"public", "u"}}})
	sql := []byte("select f(1), count(*) from t")
	f := sqlparse.New(16).Parse(sql)
	if n := testing.AllocsPerRun(100, func() { j.Classify(j.ApplyQueryRules(f, sql), c, false) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkClassify(b *testing.B) {
	j := NewClassifier(Lists{})
	c := NewCatalog(&Database{Functions: []CatalogFunction{{Name: Name{"public", "f"}}}, PrimaryOnly: []Name{{"public", "u"}}})
	f := sqlparse.New(16).Parse([]byte("select f(1), count(*) from t join v using (a)"))
	for b.Loop() {
		j.Classify(f, c, false)
	}
}
