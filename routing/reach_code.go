package routing

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/sql"
	"github.com/pgherd/pgherd/sqlparse"
)

// This file adds the code of functions and stored expressions to the reachGraph. Harmless code is linked to
// the objects that it names. All other code is linked to every object that one of its words could name.

// Routine returns the object that stands for the function.
func (f *CatalogFunction) Routine() Object {
	return Object{Kind: RoutineObject, Name: f.Name.Name + "(" + f.Arguments + ")"}
}

// ownReach is the Reach of a function apart from its code. No label puts a function on the allow-list, because
// PostgreSQL does not check labels.
func (f *CatalogFunction) ownReach() (r Reach) {
	if !f.BuiltIn && sqlparse.IsNodeLocal(f.Name.Name) { // The function belongs to an extension.
		r = reachNode
	}
	if f.Trusted {
		return r
	}
	if f.Immutable {
		r |= ReachImmutable
	}
	return r | reachRoutine
}

// codeUse is a function or relation together with code that it runs, or with a word of such code.
type codeUse struct {
	owner Object
	code  *Code
	word  string
}

// addCode adds the functions and expressions. It links the same code or word only once to each object, because
// thousands of schemas may have the same function.
func (g *reachGraph) addCode(d *Database) {
	linked := map[codeUse]bool{}
	for i := range d.Functions {
		f := &d.Functions[i]
		routine := f.Routine()
		if use := (codeUse{owner: routine}); !linked[use] {
			linked[use] = true
			g.link(calling(f.Name.Name), routine, everyBit)
			g.dependents.routines[f.Name.Name] = append(g.dependents.routines[f.Name.Name], routine)
		}
		g.blame(routine, f.ownReach(), "describes its node")
		if f.Opaque {
			g.dependents.addMentions(routine, dynamicSQL)
			g.blame(routine, g.known.dynamic, "is written in a language that pgherd cannot analyze")
		}
		switch {
		case f.Trusted:
		case f.Stateless:
			g.blame(routine, ReachUnproven, "is VOLATILE")
		case f.Code == nil:
			g.blame(routine, ReachUnproven|ReachCode, "is not proven to only read")
		default:
			g.linkCode(routine, f.Code, linked)
		}
	}
	for _, e := range d.Expressions {
		g.linkCode(e.Owner, e.Code, linked)
	}
}

func (g *reachGraph) linkCode(owner Object, code *Code, linked map[codeUse]bool) {
	if linked[codeUse{owner: owner, code: code}] {
		return
	}
	linked[codeUse{owner: owner, code: code}] = true
	g.addEffects(owner, code.SideEffects)
	if code.Harmless != nil {
		g.linkHarmless(owner, code)
		return
	}
	g.blame(owner, ReachUnproven|ReachCode, "is not proven to only read")
	g.addDDL(owner, code)
	g.link(owner, anyOperator, everyBit)
	for _, word := range code.Mentions {
		if use := (codeUse{owner: owner, word: word}); !linked[use] {
			linked[use] = true
			g.linkWord(owner, word)
		}
	}
}

func (g *reachGraph) linkHarmless(owner Object, code *Code) {
	f := code.Harmless
	switch {
	case f.Traits.Has(sqlparse.Writes) && !f.Traits.Has(sqlparse.CatalogDecides):
		g.blame(owner, ReachUnproven|ReachWrite, "writes or takes locks")
	case f.Traits.Has(sqlparse.TransactionBound):
		g.blame(owner, ReachUnproven, "depends on its transaction, as now() does")
	}
	if len(f.Tables) > 0 && owner.Kind == RoutineObject {
		g.mark(owner, ReachQueries, nil)
	}
	g.link(owner, implicit, everyBit)
	g.dependents.addMentions(owner, code.Mentions...)
	g.dependents.addMentions(owner, code.Fields...)
	for _, called := range f.Functions {
		g.dependents.addMentions(owner, called.Name)
		// The keyword scan mentions current_setting only if the value may differ between nodes.
		if called.BuiltIn && (called.Name != "current_setting" || slices.Contains(code.Mentions, called.Name)) {
			g.useBuiltIn(owner, called.Name, everyBit)
		}
		switch _, known := g.known.functions[called.Name]; {
		case called.Schema == "pg_catalog":
		case known:
			g.link(owner, calling(called.Name), everyBit)
		case !called.BuiltIn:
			g.blame(owner, reachAnything, "calls the unknown function "+called.Name)
		}
	}
	for _, t := range f.Tables {
		g.dependents.addMentions(owner, t.Name)
		g.useBuiltIn(owner, t.Name, everyBit)
		if !g.linkRelation(owner, Name{t.Schema, t.Name}) {
			g.blame(owner, reachAnything, "uses the unknown relation "+t.Name)
		}
		if t.Written {
			g.link(owner, writing(t.Name), everyBit)
		}
	}
	for _, n := range f.IndirectCalls {
		g.link(owner, Object{Kind: OperatorObject, Name: n.Name}, everyBit)
		g.link(owner, ofType(n.Name), everyBit)
	}
	g.linkUnnamedCalls(owner, code)
}

// linkUnnamedCalls adds the functions that harmless code can run without the syntax of a call: the constraints of a
// domain, which any row or variable can contain, and x.f for f(x).
func (g *reachGraph) linkUnnamedCalls(owner Object, code *Code) {
	for _, word := range code.Mentions {
		if g.types[word] {
			g.link(owner, ofType(word), ReachCode)
		}
	}
	for _, field := range code.Fields {
		for _, f := range g.asFields[field] {
			if f.takesBuiltInType() {
				g.link(owner, f.Routine(), everyBit)
			} else { // The field is almost always a column, as geometry is, so this may cost only a reset.
				g.link(owner, f.Routine(), ReachCode)
			}
		}
	}
}

func functionsAsFields(all []CatalogFunction) map[string][]*CatalogFunction {
	byName := map[string][]*CatalogFunction{}
	seen := map[Object]bool{}
	for i := range all {
		if f := &all[i]; f.Arguments != "" && !f.NotCallable && !seen[f.Routine()] {
			seen[f.Routine()] = true
			name := strings.ToLower(f.Name.Name)
			byName[name] = append(byName[name], f)
		}
	}
	return byName
}

// takesBuiltInType reports whether the first argument has one of PostgreSQL's own types.
func (f *CatalogFunction) takesBuiltInType() bool {
	first, _, _ := strings.Cut(f.Arguments, " ")
	oid, err := strconv.ParseUint(first, 10, 32)
	return err != nil || oid < sql.FirstUserOID
}

// linkRelation adds a read of a relation, and reports whether there is one of that name.
func (g *reachGraph) linkRelation(owner Object, n Name) bool {
	_, known := g.known.reads[n.Name]
	if known {
		g.link(owner, reading(n.Name), everyBit)
		g.link(owner, placed(n), reachPrimary)
	}
	return known
}

// dynamicSQL is the word with which code runs dynamic SQL.
const dynamicSQL = "execute"

func (g *reachGraph) linkWord(owner Object, word string) {
	g.dependents.addMentions(owner, word)
	g.useBuiltIn(owner, word, everyBit)
	if word == dynamicSQL { // Dynamic SQL can name any sequence or function.
		g.blame(owner, g.known.dynamic, "runs dynamic SQL")
	}
	if _, found := g.known.functions[word]; found {
		g.link(owner, calling(word), everyBit)
	}
	if g.linkRelation(owner, Name{Name: word}) {
		g.link(owner, writing(word), writeBits)
	}
	if g.types[word] {
		g.link(owner, ofType(word), everyBit)
	}
}

// addQuotedEffects adds the effects of string constants to the functions that may pass them to one that executes strings.
func (g *reachGraph) addQuotedEffects(functions []CatalogFunction) {
	for i := range functions {
		if f := &functions[i]; f.Code != nil && g.effects[f.Routine()].State.Has(sqlparse.StateDynamic) {
			g.addEffects(f.Routine(), f.Code.Quoted)
		}
	}
}
