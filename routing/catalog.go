package routing

import (
	"slices"

	"github.com/pgherd/pgherd/sqlparse"
)

// Name is a function or relation. Schema "" is what a statement that names none may
// mean: any of that name in the database, for its search path is not looked at.
type Name struct{ Schema, Name string }

// Catalog is what a database says of its own functions and relations. It is
// immutable. A nil Catalog is one that couldn't be read: functions count as writes,
// relations as tables.
type Catalog struct {
	reads   map[Name]struct{}     // functions that are nowhere volatile
	shadows map[Name]struct{}     // volatile ones that have the name of a built-in one
	primary map[Name]struct{}     // relations that only the primary can or should read
	keys    map[string][][]string // the columns of tables' unique keys
	pending bool                  // nothing is known yet
	reach   reachTable

	unaudited       bool // see Database
	cachesSequences bool // see Database

	functions       map[Name]sqlparse.Leavings // all of them
	onRead, onWrite map[Name]sqlparse.Leavings // of relations, where there are any
	events          sqlparse.Leavings          // of what event triggers do at DDL
	unknown         sqlparse.Leavings          // of functions that are not there
}

// Database is what has been read of a database's catalog.
type Database struct {
	Functions []CatalogFunction
	Pinned    []Name // relations that only the primary can read, unlogged ones, or should: sequences
	Views     []CatalogView
	Relations []CatalogRelation
	Keys      map[string][][]string // by the names of tables, the columns of each unique key
	Unaudited bool                  // nobody keeps the texts of statements for the values in them

	AllRelations []Relation
	Dependencies []Dependency
	// CachesSequences is set when a sequence has CACHE above 1 and no function, default, view or
	// other stored code calls currval or lastval.
	CachesSequences bool
}

// PendingCatalog is the Catalog of a database while it is being read: anything may be
// a function that writes or an unlogged table.
func PendingCatalog() *Catalog { return &Catalog{pending: true, unknown: anything} }

// CatalogFunction is a function.
type CatalogFunction struct {
	Name
	Volatile bool // pg_proc.provolatile
	BuiltIn  bool // pg_catalog has one of that name
	Event    bool // an event trigger calls it
	Apart    bool // no query can call it: procedures, trigger functions

	Immutable bool // it is labelled IMMUTABLE
	Trusted   bool // it is compiled code of a well-known extension and only computes a value
	Opaque    bool // its source does not show what it uses

	sqlparse.Leavings          // of calling it
	Mentions          []string // the words of its source, which may be names of what it uses
}

// CatalogView is a view, with what it is made of.
type CatalogView struct {
	Name
	Locks     bool // FOR UPDATE and such are in it
	Calls     []Name
	Relations []Name
}

// NewCatalog makes a Catalog. A standby's view of a sequence is ahead of the primary's, by
// what is logged in advance. Views over what is pinned, and those that call what writes,
// are found here.
func NewCatalog(d *Database) *Catalog {
	c := &Catalog{reads: map[Name]struct{}{}, shadows: map[Name]struct{}{}, primary: map[Name]struct{}{}, keys: d.Keys,
		unaudited: d.Unaudited, cachesSequences: d.CachesSequences}
	c.unknown.Join(anything)
	c.addLeavings(d)
	for i := range d.Functions { // what leaves something in the session is no mere read
		f := &d.Functions[i]
		f.Volatile = f.Volatile || f.State != 0
		if !f.Apart {
			c.addFunction(*f)
		}
	}
	for _, f := range d.Functions {
		if f.Apart {
			continue
		}
		if f.Volatile { // one of its name is enough
			delete(c.reads, f.Name)
		}
		if f.Volatile || f.BuiltIn {
			delete(c.reads, Name{Name: f.Name.Name})
		}
	}
	for _, n := range d.Pinned {
		c.pin(n)
	}
	for n := range c.onRead {
		c.pin(n)
	}
	for found := true; found; {
		found = false
		for _, v := range d.Views {
			if _, known := c.primary[v.Name]; !known && c.needsPrimary(v) {
				c.pin(v.Name)
				found = true
			}
		}
	}
	c.reach = newReachTable(d, c.primary)
	return c
}

func (c *Catalog) addFunction(f CatalogFunction) {
	either := [...]Name{f.Name, {Name: f.Name.Name}}
	for _, n := range either {
		switch {
		case !f.Volatile:
			c.reads[n] = struct{}{}
		case f.BuiltIn:
			c.shadows[n] = struct{}{}
		}
	}
}

func (c *Catalog) pin(n Name) {
	c.primary[n] = struct{}{}
	c.primary[Name{Name: n.Name}] = struct{}{}
}

func (c *Catalog) needsPrimary(v CatalogView) bool {
	if v.Locks {
		return true
	}
	for _, f := range v.Calls {
		if !c.reading(f, f.Schema == "pg_catalog") {
			return true
		}
	}
	for _, r := range v.Relations {
		if c.onPrimary(r.Schema, r.Name) || r.Schema == "pg_catalog" && sqlparse.NeedsPrimary(r.Name) {
			return true
		}
	}
	return false
}

// reading says whether a function only reads.
func (c *Catalog) reading(n Name, builtIn bool) bool {
	if c == nil {
		return builtIn && sqlparse.OnlyReads(n.Name)
	}
	if builtIn {
		return sqlparse.OnlyReads(n.Name) && !c.shadowed(n)
	}
	_, ok := c.reads[n]
	return ok
}

// shadowed says whether a statement that names a built-in function may mean another one, which
// writes.
func (c *Catalog) shadowed(n Name) bool {
	if c == nil {
		return false
	}
	_, found := c.shadows[n]
	return found
}

// onPrimary says whether a relation must be read on the primary.
func (c *Catalog) onPrimary(schema, name string) bool {
	if c == nil || len(c.primary) == 0 {
		return c != nil && c.pending
	}
	_, ok := c.primary[Name{schema, name}]
	return ok
}

// FindsRow says whether a statement looks for one row of a table by a unique key.
func (c *Catalog) FindsRow(f *sqlparse.Facts) bool {
	if c == nil || len(f.Lookup) == 0 || len(f.Tables) != 1 {
		return false
	}
	open := func(column string) bool { return !slices.Contains(f.Lookup, column) }
	return slices.ContainsFunc(c.keys[f.Tables[0].Name], func(key []string) bool { return !slices.ContainsFunc(key, open) })
}

// MayKeepText says whether a statement's text may be kept or shown for the values in it.
func (c *Catalog) MayKeepText(f *sqlparse.Facts) bool {
	return c == nil || !c.unaudited || slices.ContainsFunc(f.Functions, func(called sqlparse.Function) bool { return called.Name == "current_query" })
}

// CachesSequences reports whether the database has a sequence with CACHE above 1, and only
// clients' own statements can call currval or lastval.
func (c *Catalog) CachesSequences() bool { return c != nil && c.cachesSequences }
