package routing

import (
	"slices"

	"github.com/pgherd/pgherd/sqlparse"
)

// Name identifies a function or relation. An empty Schema matches any object of that name in the
// database, because pgherd does not consult the search path.
type Name struct{ Schema, Name string }

// Catalog is an immutable snapshot of a database's functions and relations. A nil Catalog means that
// catalogs are not consulted: functions then count as writes, and relations as plain tables.
type Catalog struct {
	readOnlyFunctions map[Name]struct{} // readOnlyFunctions holds the names under which all functions only read.
	// shadowingFunctions holds the volatile functions that have the name of a built-in function.
	shadowingFunctions map[Name]struct{}
	primaryOnly        map[Name]struct{}      // primaryOnly holds the relations that can or should be read only on the primary.
	keys               map[string][][]string  // keys holds the columns of each unique key, by table name.
	pending            bool                   // pending is set while the catalog has yet to be read or reread.
	unknownCode        bool                   // See WithUnknownCode.
	unknownRelations   bool                   // See WithUnknownRelations.
	sameTables         bool                   // See WithUnknownFunctions.
	unread             *sqlparse.Redefinition // unread is the DDL since the last read, or nil.
	eventsRunDDL       bool                   // eventsRunDDL is set if an event trigger may run further DDL.
	reach              reachTable
	causes             map[Object]*Cause
	fields             map[sqlparse.Field]possibleCall // fields has those that may run code.
	dependents         *dependents
	affected           *affected // affected is nil unless the catalog is pending only for some statements.

	unaudited       bool // See Database.Unaudited.
	cachesSequences bool // See Database.CachesSequences.

	functions map[Name]sqlparse.SideEffects // functions holds the side effects of every function.
	// onRead and onWrite hold, by name, the side effects of reading and writing each relation that has any.
	// onWrite also has those of operators and types.
	onRead, onWrite map[string]sqlparse.SideEffects
	events          sqlparse.SideEffects // events holds the side effects of the event triggers that DDL fires.
	// unknown holds the side effects assumed for functions that are not in the snapshot.
	unknown sqlparse.SideEffects
	// all holds the side effects of all functions and relations together.
	all sqlparse.SideEffects
}

// Database holds the rows read from a database's system catalogs, from which NewCatalog builds a
// Catalog.
type Database struct {
	Functions []CatalogFunction
	// PrimaryOnly lists the relations that standbys cannot read (unlogged tables) or should not read
	// (sequences).
	PrimaryOnly []Name
	Views       []CatalogView
	Expressions []Expression
	Keys        map[string][][]string // Keys holds the columns of each unique key, by table name.
	// Unaudited is set if nothing records the SQL of statements, whether statement logging, pgaudit or
	// a call of current_query. A rewrite may then replace constants with parameters.
	Unaudited bool

	AllRelations []Relation
	Dependencies []Dependency
	Children     map[string][]string // Children holds the names of the partitions and children of each table name.
	// SequenceUsers lists the relations whose writes use a sequence, which Dependencies need not show.
	SequenceUsers []string
	// CachesSequences is set when a sequence has CACHE above 1 and no function, default, view or
	// other stored code calls currval or lastval.
	CachesSequences bool
}

// PendingCatalog returns the Catalog to use until a database's catalog has been read. It assumes that
// any function may write and any table may be unlogged.
func PendingCatalog() *Catalog {
	return &Catalog{pending: true, unknownCode: true, unknown: anySideEffects}
}

// CatalogFunction describes one function of a database.
type CatalogFunction struct {
	Name
	Volatile    bool // Volatile comes from pg_proc.provolatile.
	BuiltIn     bool // BuiltIn is set if pg_catalog has a function of the same name.
	Event       bool // Event is set if an event trigger calls the function.
	NotCallable bool // NotCallable is set for procedures and trigger functions, which no query can call.

	Arguments string // Arguments holds the OIDs of the argument types, separated by spaces.

	Immutable bool // Immutable is set if the function is declared IMMUTABLE.
	Trusted   bool // Trusted is set for compiled code of a well-known extension that only computes a value.
	Stateless bool // Stateless is set for other such code that leaves nothing in the session.
	Opaque    bool // Opaque is set if the source does not show what the function uses.

	Code *Code // Code is nil if the function has no source to analyze.
}

// Code is the analysis of a function's source or of a stored expression.
type Code struct {
	SideEffects sqlparse.SideEffects
	// Quoted holds the side effects that its string constants have if another function executes them.
	Quoted   sqlparse.SideEffects
	Mentions []string          // Mentions holds the words of the source, which may name objects that it uses.
	DDL      sqlparse.DDLScope // DDL is the scope of the DDL among those words.
	Harmless *sqlparse.Facts   // Harmless is the result of sqlparse.HarmlessBody.
	Fields   []string          // Fields is the result of sqlparse.FieldNames for harmless code.
}

// CatalogView describes a view and the objects that it uses.
type CatalogView struct {
	Name
	Locks     bool // Locks is set if the view has FOR UPDATE or a similar clause.
	Calls     []Name
	Relations []Name
}

// NewCatalog builds a Catalog. It also marks as primary-only the views that use a primary-only relation
// or call a function that writes. Sequences are primary-only because PostgreSQL writes their values to
// WAL in advance, so a standby shows them ahead of the primary.
func NewCatalog(d *Database) *Catalog {
	c := &Catalog{readOnlyFunctions: map[Name]struct{}{}, shadowingFunctions: map[Name]struct{}{}, primaryOnly: map[Name]struct{}{}, keys: d.Keys,
		unaudited: d.Unaudited, cachesSequences: d.CachesSequences}
	g := c.walkDependencies(d)
	for object, r := range g.reach {
		c.setReach(object, r)
	}
	c.causes = g.causes
	c.setFields(g)
	c.setSideEffects(d.Functions, g.effects)
	return c
}

// addFunctions records which functions are declared or proven to only read.
func (c *Catalog) addFunctions(all []CatalogFunction, g *reachGraph) {
	for _, f := range all {
		if !f.NotCallable {
			c.readOnlyFunctions[f.Name] = struct{}{}
			c.readOnlyFunctions[Name{Name: f.Name.Name}] = struct{}{}
		}
	}
	for i := range all {
		switch f := &all[i]; {
		case f.Volatile && g.reach[f.Routine()].Has(ReachUnproven):
			c.countAsWriting(f)
		case f.BuiltIn && !f.NotCallable:
			delete(c.readOnlyFunctions, Name{Name: f.Name.Name})
		}
	}
}

// countAsWriting makes every call that may mean f count as a write.
func (c *Catalog) countAsWriting(f *CatalogFunction) {
	if f.NotCallable {
		return
	}
	for _, n := range [...]Name{f.Name, {Name: f.Name.Name}} {
		delete(c.readOnlyFunctions, n)
		if f.BuiltIn {
			c.shadowingFunctions[n] = struct{}{}
		}
	}
}

// needsPrimary reports whether a view needs the primary, apart from the user-defined relations that it reads.
func (c *Catalog) needsPrimary(v *CatalogView) bool {
	return v.Locks ||
		slices.ContainsFunc(v.Calls, func(f Name) bool { return !c.isReadOnlyFunction(f, f.Schema == "pg_catalog") }) ||
		slices.ContainsFunc(v.Relations, func(r Name) bool { return r.Schema == "pg_catalog" && sqlparse.NeedsPrimary(r.Name) })
}

// isReadOnlyFunction reports whether a function only reads.
func (c *Catalog) isReadOnlyFunction(n Name, builtIn bool) bool {
	if c == nil {
		return builtIn && sqlparse.OnlyReads(n.Name)
	}
	if builtIn {
		return sqlparse.OnlyReads(n.Name) && !c.isShadowed(n)
	}
	_, ok := c.readOnlyFunctions[n]
	return ok
}

// isShadowed reports whether the name of a built-in function may instead refer to a user-defined
// function that writes.
func (c *Catalog) isShadowed(n Name) bool {
	if c == nil {
		return false
	}
	_, found := c.shadowingFunctions[n]
	return found
}

// onPrimary reports whether a relation must be read on the primary.
func (c *Catalog) onPrimary(schema, name string) bool {
	if c == nil || len(c.primaryOnly) == 0 {
		return c != nil && c.pending
	}
	_, ok := c.primaryOnly[Name{schema, name}]
	return ok || (len(c.onRead) > 0 && c.onRead[name].State != 0)
}

// FindsRow reports whether a statement looks up one row of a table by a unique key.
func (c *Catalog) FindsRow(f *sqlparse.Facts) bool {
	c = c.For(f)
	if c == nil || len(f.LookupColumns) == 0 || len(f.Tables) != 1 {
		return false
	}
	unconstrained := func(column string) bool { return !slices.Contains(f.LookupColumns, column) }
	return slices.ContainsFunc(c.keys[f.Tables[0].Name], func(key []string) bool { return !slices.ContainsFunc(key, unconstrained) })
}

// MayRecordSQL reports whether the database may record or return a statement's SQL, so that its
// constants must stay in place.
func (c *Catalog) MayRecordSQL(f *sqlparse.Facts) bool {
	c = c.For(f)
	return c == nil || !c.unaudited || slices.ContainsFunc(f.Functions, func(called sqlparse.Function) bool { return called.Name == "current_query" })
}

// CachesSequences reports whether the database has a sequence with CACHE above 1, and only
// clients' own statements can call currval or lastval.
func (c *Catalog) CachesSequences() bool { return c != nil && c.cachesSequences }
