package routing

import "github.com/pgherd/pgherd/sqlparse"

// Reach is the set of things that a statement can get to through the functions, relations,
// operators and types that it names. Names are matched in any schema and to all overloads, and code that is
// not proven harmless is matched by its words, so a Reach can contain too much but never too little.
type Reach uint32

const (
	// ReachUnproven is set unless every object is on the allow-list: tables, functions of PostgreSQL or a
	// well-known extension that only compute a value, and the views, policies and functions that read nothing
	// else. Other objects may write or depend on their transaction.
	ReachUnproven Reach = 1 << iota
	// ReachImmutable is a user-defined function that is labelled IMMUTABLE. The planner may store
	// its result in a plan, although that result can depend on the session's settings.
	ReachImmutable
	// ReachSettings is set_config.
	ReachSettings
	// ReachCancel is pg_cancel_backend.
	ReachCancel
	// ReachTerminate is pg_terminate_backend.
	ReachTerminate
	// ReachAdvisoryLock is a function that takes an advisory lock.
	ReachAdvisoryLock
	// ReachCode is a function that is not proven harmless. Whatever its source seems to say, it may
	// leave state in the backend.
	ReachCode
	// ReachWrite is a function that is known to write or to take locks.
	ReachWrite
	// ReachQueries is a function that reads tables. It plans that while its caller's snapshot is in use.
	ReachQueries

	reachTableDDL // a function with DDL of the scope sqlparse.PlainTables
	reachWriteDDL // the same for sqlparse.AnyWrite
	reachAnyDDL   // the same for sqlparse.AnyStatement
	reachPrimary  // a function uses an object whose state differs on a standby
	reachNode     // the result describes the node, not the data
	reachRoutine  // a function that its owner can replace
	reachChanged  // DDL has changed the object or one that it uses; see findAffected
	// withSideEffects occurs only in the mask of a reachEdge, and lets session side effects pass.
	withSideEffects

	reachDDL = reachTableDDL | reachWriteDDL | reachAnyDDL
	// reachAnything is assumed for objects that the catalog does not describe.
	reachAnything = ReachUnproven | ReachCode | ReachImmutable
)

// Has reports whether any of the given bits is set.
func (r Reach) Has(bits Reach) bool { return r&bits != 0 }

// ObjectKind says how a name is used. The values are those of sql.CatalogDependencies.
type ObjectKind string

const (
	FunctionObject ObjectKind = "function" // all functions of a name
	RoutineObject  ObjectKind = "routine"  // those of them that have the same argument types
	ReadObject     ObjectKind = "read"     // a relation that is read
	WriteObject    ObjectKind = "write"    // a relation that is written
	OperatorObject ObjectKind = "operator"
	TypeObject     ObjectKind = "type"
	// ValueObject is what a value of a type can use without a name: its casts, operators and operator classes.
	ValueObject ObjectKind = "value"
	// ImplicitObject has no name. It stands for the same things if they apply to built-in types, such as
	// the operators behind IN, BETWEEN and LIKE.
	ImplicitObject ObjectKind = "implicit"
	// OperatorID and OperatorClassID are one operator and one operator class, whose names are their OIDs.
	OperatorID      ObjectKind = "operator id"
	OperatorClassID ObjectKind = "operator class id"
	// placedObject is a relation in one schema, or in any if the schema is empty. Its Reach says only whether
	// it must be read on the primary, which often differs between schemas.
	placedObject ObjectKind = "placed"
)

// Object is all objects of one kind that have the same name.
type Object struct {
	Kind ObjectKind
	Name string

	schema string // schema is set only for the kind placedObject.
}

// Dependency says that using one object uses another.
type Dependency struct {
	User, Used Object
	Passes     Passes
}

// Passes says what the user of an object inherits from it. The values are those of sql.CatalogDependencies.
type Passes string

const (
	PassesAll         Passes = "all"
	PassesReach       Passes = "reach"
	PassesSideEffects Passes = "side effects"
)

// Relation describes all relations that have the same name.
type Relation struct {
	Name  string
	Plain bool // none of them is a sequence or a foreign table
}

// Reach returns what a statement can get to. A catalog that is nil or pending
// proves nothing about the objects that the statement names.
func (c *Catalog) Reach(f *sqlparse.Facts) Reach {
	c = c.For(f)
	r := ReachOfText(f)
	if f.Kind == sqlparse.Unknown {
		r |= ReachUnproven
	}
	if f.Opaque() || f.State.Has(sqlparse.StateDynamic) {
		r |= ReachUnproven | ReachCode
		if c == nil || c.pending || c.reach.dynamic.Has(ReachImmutable) {
			r |= ReachImmutable
		}
	}
	for i := range f.Functions {
		r |= c.functionReach(&f.Functions[i])
	}
	return r | c.reachBesideFunctions(f)
}

// ReachOfTypes returns what a parameter of any user-defined type can get to.
func (c *Catalog) ReachOfTypes() Reach {
	if c == nil {
		return 0
	}
	return c.reach.types
}

// ReachOfText returns the part of a statement's Reach that its SQL alone shows.
func ReachOfText(f *sqlparse.Facts) (r Reach) {
	for i := range f.Functions {
		if f.Functions[i].BuiltIn {
			r |= reachOfName(f.Functions[i].Name)
		}
	}
	return r
}

func (c *Catalog) functionReach(f *sqlparse.Function) Reach {
	switch {
	case f.Schema == "pg_catalog":
		return 0
	case c == nil || c.pending:
		return reachAnything
	}
	r, known := c.reach.functions[f.Name]
	if !known && !f.BuiltIn {
		return reachAnything
	}
	return r
}

func (c *Catalog) reachBesideFunctions(f *sqlparse.Facts) Reach {
	switch {
	case !f.NamesObjects():
		return 0
	case c == nil || c.pending:
		return reachAnything
	}
	r := c.reach.implicit | c.possibleCalls(f).reach
	for i := range f.Tables {
		t := &f.Tables[i]
		read, known := c.reach.reads[t.Name]
		if !known {
			read = reachAnything
		}
		r |= read
		if t.Written {
			r |= c.reach.writes[t.Name]
		}
	}
	for i := range f.IndirectCalls {
		r |= c.reach.implied[f.IndirectCalls[i].Name]
	}
	return r
}

// reachOfName returns the bits that stand for one built-in function.
func reachOfName(function string) Reach {
	switch function {
	case "set_config":
		return ReachSettings
	case "pg_cancel_backend":
		return ReachCancel
	case "pg_terminate_backend":
		return ReachTerminate
	case "pg_advisory_lock", "pg_advisory_lock_shared", "pg_advisory_xact_lock", "pg_advisory_xact_lock_shared",
		"pg_try_advisory_lock", "pg_try_advisory_lock_shared", "pg_try_advisory_xact_lock", "pg_try_advisory_xact_lock_shared":
		return ReachAdvisoryLock
	}
	return 0
}

// RelationCount returns how many relation names the catalog knows.
func (c *Catalog) RelationCount() int {
	if c == nil || c.pending {
		return 0
	}
	return len(c.reach.reads)
}
