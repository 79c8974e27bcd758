package routing

import (
	"slices"

	"github.com/pgherd/pgherd/sqlparse"
)

// Caller is the context in which a statement runs.
type Caller struct {
	Text        func() string          // Text returns the statement with its parameters.
	Uncommitted *sqlparse.Redefinition // Uncommitted is the DDL of its transaction so far, or nil.
	// IsUnseenHelper reports whether a function that the catalog lacks may exist and run DDL.
	IsUnseenHelper func(sqlparse.Function) bool
}

// IndirectDDL returns the scope of the DDL that a statement may run through a function, a procedure, a trigger or an
// event trigger. It also judges by a catalog that is pending. Earlier runs prove nothing: a helper may skip a hundred
// tables and change the next.
func (c *Catalog) IndirectDDL(f *sqlparse.Facts, caller Caller) sqlparse.DDLScope {
	firesEvents := f.Kind == sqlparse.DDL && !f.Traits.Has(sqlparse.SessionState) && c.eventsRunDDL
	if firesEvents || c.callsNewHelper(f, c.unread) || c.callsNewHelper(f, caller.Uncommitted) {
		return sqlparse.AnyStatement
	}
	var reach Reach
	executesText := false
	for _, called := range f.Functions {
		r, known := c.reach.functions[called.Name]
		if !known && !called.BuiltIn && caller.IsUnseenHelper(called) {
			return sqlparse.AnyStatement
		}
		reach |= r
		executesText = executesText || c.functions[Name{Name: called.Name}].State.Has(sqlparse.StateDynamic)
	}
	for _, t := range f.Tables {
		if t.Written && (f.Kind != sqlparse.DDL || f.Statements > 1) {
			reach |= c.reach.writes[t.Name]
		}
	}
	scope := reach.ddlScope()
	switch {
	case (f.Opaque() || f.State.Has(sqlparse.StateDynamic)) && c.NamesHelper(caller.Text()):
		return sqlparse.AnyStatement
	case executesText:
		scope = max(scope, c.scopeOfArguments(f, caller.Text(), scope != sqlparse.NoDDL))
	}
	if scope != sqlparse.NoDDL && c.eventsRunDDL {
		return sqlparse.AnyStatement
	}
	return scope
}

// HelperScope returns the scope of the DDL that any of the database's functions may run.
func (c *Catalog) HelperScope() sqlparse.DDLScope {
	if c.unread != nil && c.unread.Helpers {
		return sqlparse.AnyStatement
	}
	return c.reach.ddl
}

// NamesHelper reports whether a word of a text names a function that may run DDL, or a table with such a trigger.
func (c *Catalog) NamesHelper(text string) (found bool) {
	sqlparse.SideEffectsWithoutData(text, func(word string) {
		found = found || (c.reach.functions[word] | c.reach.writes[word]).Has(reachDDL)
	})
	return found
}

// callsNewHelper reports whether a statement may call a function from DDL that the catalog does not describe yet, and
// that function may run DDL itself or call one that does.
func (c *Catalog) callsNewHelper(f *sqlparse.Facts, ddl *sqlparse.Redefinition) bool {
	switch {
	case ddl == nil:
		return false
	case ddl.Helpers:
		return CallsCode(f)
	}
	return c.reach.ddl > sqlparse.PlainTables && slices.ContainsFunc(f.Functions, func(called sqlparse.Function) bool {
		return slices.Contains(ddl.Functions, called.Name)
	})
}

// scopeOfArguments judges the call of a function that executes strings. If that function has DDL, an argument may be a
// clause of it, as in add_column('orders', 'note text DEFAULT remember()').
func (c *Catalog) scopeOfArguments(f *sqlparse.Facts, text string, hasDDL bool) sqlparse.DDLScope {
	var words sqlparse.DefiningWords
	if hasDDL {
		words.Add("alter")
		words.Add("table")
	}
	named := sqlparse.NoDDL
	sqlparse.SideEffectsOf(text, func(word string) {
		words.Add(word)
		if !slices.ContainsFunc(f.Functions, func(called sqlparse.Function) bool { return called.Name == word }) {
			named = max(named, c.reach.scopeOfName(word, c.reach.implied[word] != 0))
		}
	})
	if !words.Found() {
		return sqlparse.NoDDL
	}
	return max(words.Scope(), named)
}

// addDDL marks the owner of code that has DDL.
func (g *reachGraph) addDDL(owner Object, code *Code) {
	scope := code.DDL
	if scope == sqlparse.NoDDL {
		return
	}
	for _, word := range code.Mentions {
		scope = max(scope, g.known.scopeOfName(word, g.types[word]))
	}
	g.known.ddl = max(g.known.ddl, scope)
	g.mark(owner, reachOfScope[scope], nil)
}

// scopeOfName returns the scope that DDL for a table gets by using a name. A function can become a default or a
// constraint. A type can also bring operators, which reads use.
func (t *reachTable) scopeOfName(name string, typeHasCode bool) sqlparse.DDLScope {
	_, isFunction := t.functions[name]
	_, isRelation := t.reads[name]
	switch {
	case typeHasCode && !isRelation:
		return sqlparse.AnyStatement
	case isFunction:
		return sqlparse.AnyWrite
	}
	return sqlparse.NoDDL
}

var reachOfScope = [...]Reach{sqlparse.PlainTables: reachTableDDL, sqlparse.AnyWrite: reachWriteDDL,
	sqlparse.AnyStatement: reachAnyDDL}

func (r Reach) ddlScope() sqlparse.DDLScope {
	scope := sqlparse.AnyStatement
	for scope > sqlparse.NoDDL && !r.Has(reachOfScope[scope]) {
		scope--
	}
	return scope
}

// mayRunDDL reports whether the function of an event trigger may change the catalog, itself or through one of the
// database's other functions.
func (f *CatalogFunction) mayRunDDL(known *reachTable) bool {
	return f.Opaque || f.Code == nil || f.Code.DDL != sqlparse.NoDDL || slices.ContainsFunc(f.Code.Mentions, func(word string) bool {
		return word == dynamicSQL || (known.functions[word] | known.writes[word]).Has(ReachCode)
	})
}
