package routing

import "github.com/pgherd/pgherd/sqlparse"

// CatalogRelation is a relation whose triggers, defaults, constraints, policies, rules or partitions
// call functions with session side effects. It can also be an operator, or a type with a cast or
// constraint, that calls such functions.
type CatalogRelation struct {
	Name
	OnRead bool // OnRead is set if a SELECT is enough to cause the side effects.
	sqlparse.SideEffects
}

// SideEffects returns the session side effects that a statement may have through user-defined
// functions: those that it calls, and those of the relations that it names. An object that the catalog
// does not know may have any side effect.
func (c *Catalog) SideEffects(f *sqlparse.Facts) (l sqlparse.SideEffects) {
	if c == nil {
		c = &noCatalog
	}
	for i := range f.Functions {
		l = c.join(l, c.callSideEffects(&f.Functions[i]))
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
		l = c.join(l, c.onWrite[Name(n)])
	}
	return l
}

// SideEffectsOfSQL estimates the side effects of SQL that could not be parsed, from its words and from
// the functions and relations that those words could name.
func (c *Catalog) SideEffectsOfSQL(sql string) sqlparse.SideEffects {
	if c == nil {
		c = &noCatalog
	}
	var named sqlparse.SideEffects
	if c.pending {
		named.Merge(c.unknown)
	}
	l := sqlparse.SideEffectsOf(sql, func(word string) {
		named = c.join(named, c.functions[Name{Name: word}])
		named = c.join(named, c.onWrite[Name{Name: word}])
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
	l := c.onRead[Name{t.Schema, t.Name}]
	if t.Written {
		l = c.onWrite[Name{t.Schema, t.Name}]
	}
	switch {
	case t.Schema == "pg_catalog":
	case c.pending:
		l = c.join(l, c.unknown)
	case c.unknownRelations && c.mayRunCode(t):
		some := c.all
		some.State &^= sqlparse.StateHidden | sqlparse.StateProcess // They would pin every writer for good.
		l = c.join(l, some)
	}
	return l
}

// AllSideEffects returns the side effects that any function or relation of the database may have.
func (c *Catalog) AllSideEffects() (l sqlparse.SideEffects) {
	return c.join(c.join(l, c.unknown), c.all)
}

// addSideEffects records the side effects of functions and relations under their qualified and
// unqualified names.
func (c *Catalog) addSideEffects(d *Database) {
	c.functions, c.onRead, c.onWrite = map[Name]sqlparse.SideEffects{}, map[Name]sqlparse.SideEffects{}, map[Name]sqlparse.SideEffects{}
	for i := range d.Functions {
		f := &d.Functions[i]
		c.addUnderBothNames(c.functions, f.Name, f.SideEffects)
		c.unknown.Merge(sqlparse.SideEffects{Settings: f.Settings, LocalSettings: f.SideEffects.LocalSettings, Prepared: f.Prepared})
		c.all.Merge(f.SideEffects)
		if f.Event {
			c.events.Merge(f.SideEffects)
		}
	}
	for i := range d.Relations {
		r := &d.Relations[i]
		c.addUnderBothNames(c.onWrite, r.Name, r.SideEffects)
		c.all.Merge(r.SideEffects)
		if r.OnRead {
			c.addUnderBothNames(c.onRead, r.Name, r.SideEffects)
		}
	}
}

func (c *Catalog) addUnderBothNames(in map[Name]sqlparse.SideEffects, n Name, l sqlparse.SideEffects) {
	for _, n := range [...]Name{n, {Name: n.Name}} {
		all := in[n]
		all.Merge(l)
		in[n] = all
	}
}

// FunctionEffects describes the functions that share one name: their side effects and what their source
// mentions.
type FunctionEffects struct {
	SideEffects sqlparse.SideEffects
	Mentions    []string // Mentions holds the names of the functions and relations that they may use.
}

// PropagateSideEffects adds to each function the side effects of everything that it mentions,
// transitively. relations lists the relations whose triggers or other attached code have side effects.
func PropagateSideEffects(code map[string]*FunctionEffects, relations []CatalogRelation) {
	users := map[string][]string{}
	for name, c := range code {
		for _, mentioned := range c.Mentions {
			users[mentioned] = append(users[mentioned], name)
		}
	}
	var changed []string
	propagate := func(from string, l sqlparse.SideEffects) {
		for _, user := range users[from] {
			if code[user].SideEffects.Merge(l) {
				changed = append(changed, user)
			}
		}
	}
	for _, r := range relations {
		propagate(r.Name.Name, r.SideEffects)
	}
	for name, c := range code {
		if c.SideEffects.State != 0 {
			changed = append(changed, name)
		}
	}
	for len(changed) > 0 {
		name := changed[len(changed)-1]
		changed = changed[:len(changed)-1]
		propagate(name, code[name].SideEffects)
	}
}
