package catalog

import (
	"strings"
	"time"
	"unique"

	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// proofBudget limits the time that one read spends on proving functions harmless. The remaining ones count as
// unproven until a later read has covered them.
const proofBudget = time.Second

// codeKey is everything on which the analysis of a function depends.
type codeKey struct {
	language, source string
	parameters       string // parameters lists the parameters of the function's SET clauses.
	volatile         bool
}

// analysis analyzes the code that one read of the catalog finds, and each distinct source only once.
type analysis struct {
	done     map[codeKey]analyzed
	spent    time.Duration
	deferred bool // deferred is set if the budget did not suffice.
}

type analyzed struct {
	code  *routing.Code
	final bool
}

func (a *analysis) begin() { *a = analysis{done: map[codeKey]analyzed{}} }

// end frees the sources.
func (a *analysis) end() { a.done = nil }

// of returns the analysis of a function. final is false if no proof has been attempted.
func (a *analysis) of(key codeKey) (code *routing.Code, final bool) {
	result, found := a.done[key]
	if !found {
		began := time.Now()
		result.final = a.spent < proofBudget
		result.code = analyze(key, result.final)
		a.done[key], a.spent, a.deferred = result, a.spent+time.Since(began), a.deferred || !result.final
	}
	return result.code, result.final
}

// ofExpression returns the analysis of a translated node tree. Such queries are short, and few of them differ.
func (a *analysis) ofExpression(query string) *routing.Code {
	key := codeKey{language: "sql", source: query}
	if _, found := a.done[key]; !found {
		a.done[key] = analyzed{analyze(key, true), true}
	}
	return a.done[key].code
}

func analyze(key codeKey, prove bool) *routing.Code {
	code, seen := new(routing.Code), map[string]bool{}
	var ddl sqlparse.DefiningWords
	code.SideEffects = sqlparse.SideEffectsOfFunction(key.language, key.source, key.volatile, func(word string) {
		ddl.Add(word)
		if !seen[word] {
			seen[word] = true
			code.Mentions = append(code.Mentions, unique.Make(word).Value()) // Interning lets the source be freed.
		}
	})
	for name := range strings.FieldsSeq(key.parameters) {
		code.SideEffects.Merge(sqlparse.SideEffectsOf("SET LOCAL "+name, nil))
	}
	code.DDL = ddl.Scope()
	code.Quoted = sqlparse.SideEffectsOf(key.source, nil)
	if prove {
		code.Harmless = sqlparse.HarmlessBody(key.language, key.source)
	}
	if code.Harmless != nil {
		code.Fields = sqlparse.FieldNames(key.source)
	}
	return code
}
