package routing

import "github.com/pgherd/pgherd/sqlparse"

// Expression is stored code whose calls of built-in functions matter, such as a policy, a default, a constraint,
// a rule or the condition of a trigger.
type Expression struct {
	Owner Object // Owner is the object whose use evaluates the expression.
	Code  *Code
}

// SideEffects returns the session side effects that a statement may have through user-defined
// functions: those that it calls, and those of the relations that it names. An object that the catalog
// does not know may have any side effect.
func (c *Catalog) SideEffects(f *sqlparse.Facts) (l sqlparse.SideEffects) {
	c = c.For(f)
	if c == nil {
		c = &noCatalog
	}
	for i := range f.Functions {
		l = c.join(l, c.callSideEffects(&f.Functions[i]))
	}
	l = c.join(l, c.possibleCalls(f).effects)
	if c.pending && mayCallAnyFunction(f) {
		l = c.join(l, c.unknown)
	}
	if f.Kind == sqlparse.DDL || f.Traits.Has(sqlparse.MultiStatement|sqlparse.Redefines) {
		l = c.join(l, c.events)
	}
	if f.Kind == sqlparse.DDL && !f.Traits.Has(sqlparse.MultiStatement) {
		return l
	}
	if len(c.onWrite) == 0 && !c.pending && !c.unknownRelations {
		return l
	}
	for i := range f.Tables {
		l = c.join(l, c.tableSideEffects(&f.Tables[i]))
	}
	for _, n := range f.IndirectCalls {
		l = c.join(l, c.onWrite[n.Name])
	}
	return l
}

// SideEffectsOfSQL estimates the side effects of SQL that could not be parsed, from its words and from
// the functions and relations that those words could name.
func (c *Catalog) SideEffectsOfSQL(sql string) sqlparse.SideEffects {
	return c.sideEffectsOfWords(sql, sqlparse.SideEffectsOf)
}

// SideEffectsOfStatements is SideEffectsOfSQL for a client's query. Its data causes no lasting pin, unless a function may
// execute that.
func (c *Catalog) SideEffectsOfStatements(sql string) sqlparse.SideEffects {
	l := c.SideEffectsOfSQL(sql)
	if l.State.Has(sqlparse.StateLasting | sqlparse.StateDynamic) {
		if code := c.sideEffectsOfWords(sql, sqlparse.SideEffectsWithoutData); !code.State.Has(sqlparse.StateDynamic) {
			l.State &^= (sqlparse.StateLasting | sqlparse.StateDynamic) &^ code.State
		}
	}
	return l
}

func (c *Catalog) sideEffectsOfWords(sql string, scan func(string, func(string)) sqlparse.SideEffects) sqlparse.SideEffects {
	if c == nil {
		c = &noCatalog
	}
	var named sqlparse.SideEffects
	if c.pending {
		named.Merge(c.unknown)
	}
	l := scan(sql, func(word string) {
		named = c.join(named, c.functions[Name{Name: word}])
		named = c.join(named, c.onWrite[word])
	})
	l.Merge(named)
	return l
}

// noCatalog stands for a nil Catalog.
var noCatalog = Catalog{pending: true, unknown: anySideEffects}

// anySideEffects is assumed for code that has not been analyzed.
var anySideEffects = sqlparse.SideEffects{State: sqlparse.StateQueryable | sqlparse.StateLocks}

// join merges more into l, with a fast path for the common case that more is empty.
func (c *Catalog) join(l, more sqlparse.SideEffects) sqlparse.SideEffects {
	if more.State == 0 {
		return l
	}
	l.Merge(more)
	return l
}

func (c *Catalog) callSideEffects(f *sqlparse.Function) sqlparse.SideEffects {
	if f.BuiltIn && len(c.shadowingFunctions) == 0 {
		return sqlparse.SideEffects{}
	}
	l, known := c.functions[Name{f.Schema, f.Name}]
	if !f.BuiltIn && (c.pending || !known) {
		l = c.join(l, c.unknown)
	}
	return l
}

// tableSideEffects returns the side effects of a statement that names a table.
func (c *Catalog) tableSideEffects(t *sqlparse.Table) sqlparse.SideEffects {
	l := c.onRead[t.Name]
	if t.Written {
		l = c.onWrite[t.Name]
	}
	switch {
	case t.Schema == "pg_catalog":
	case c.pending:
		l = c.join(l, c.unknown)
	case c.unknownRelations && c.mayRunCode(t):
		some := c.all
		some.State &^= sqlparse.StateLasting // They would pin every writer for good.
		l = c.join(l, some)
	}
	return l
}

// AllSideEffects returns the side effects that any function or relation of the database may have, except for
// those that would pin a session for good.
func (c *Catalog) AllSideEffects() (l sqlparse.SideEffects) {
	l = c.join(c.join(l, c.unknown), c.all)
	l.State &^= sqlparse.StateLasting
	return l
}

// setSideEffects stores the side effects that the walk has found. A function has those of all functions of its
// name, and does not count as read-only if there are any.
func (c *Catalog) setSideEffects(functions []CatalogFunction, found map[Object]sqlparse.SideEffects) {
	c.functions, c.onRead, c.onWrite = map[Name]sqlparse.SideEffects{}, map[string]sqlparse.SideEffects{}, map[string]sqlparse.SideEffects{}
	c.unknown.Merge(anySideEffects)
	for i := range functions {
		f := &functions[i]
		l := found[calling(f.Name.Name)]
		c.functions[f.Name], c.functions[Name{Name: f.Name.Name}] = l, l
		if l.State != 0 {
			c.countAsWriting(f)
		}
		if f.Event {
			c.events.Merge(l)
			c.eventsRunDDL = c.eventsRunDDL || f.mayRunDDL(&c.reach)
		}
	}
	for object, l := range found {
		switch object.Kind {
		case FunctionObject:
			c.unknown.Merge(sqlparse.SideEffects{Settings: l.Settings, LocalSettings: l.LocalSettings, Prepared: l.Prepared})
		case RoutineObject, ValueObject, OperatorID, OperatorClassID: // No statement names these.
		case ReadObject:
			c.onRead[object.Name] = l
		default:
			all := c.onWrite[object.Name]
			all.Merge(l)
			c.onWrite[object.Name] = all
		}
		c.all.Merge(l)
	}
}
