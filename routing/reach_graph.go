package routing

import "github.com/pgherd/pgherd/sqlparse"

// reachTable has the Reach of every name in a database.
type reachTable struct {
	functions map[string]Reach // functions has an entry for every function.
	reads     map[string]Reach // reads has an entry for every relation.
	writes    map[string]Reach // writes holds the additional Reach of writing to a relation, if there is any.
	implied   map[string]Reach // implied holds the operators and types whose Reach is not empty.
	implicit  Reach
	types     Reach             // types is the Reach of all types together.
	ddl       sqlparse.DDLScope // ddl is the scope of the DDL in all code together.
	dynamic   Reach             // dynamic is what dynamic SQL is assumed to reach.
}

// reachGraph passes what is known about each object on to the objects that use it. One walk yields the Reach of
// every name, the session side effects of using it, and the relations that only the primary may read.
type reachGraph struct {
	dependents *dependents
	reach      map[Object]Reach
	effects    map[Object]sqlparse.SideEffects // effects has only the objects that have any.
	causes     map[Object]*Cause               // causes explains why an object keeps reads from the standbys.
	changed    []Object
	known      *reachTable     // known has the names that exist.
	types      map[string]bool // types holds the names of the types that use other objects.
	// asFields holds the functions that have arguments, so that x.f can call them, by their names in lower case.
	asFields map[string][]*CatalogFunction
}

// reachEdge leads from an object to an object that uses it, which inherits the bits in mask.
type reachEdge struct {
	user Object
	mask Reach
}

const (
	everyBit = ^Reach(0)
	// writeBits are what a function inherits from writing to a relation that it mentions. Most
	// functions only read it, and those that write run on the primary anyway.
	writeBits = ReachImmutable | ReachSettings | ReachCancel | ReachTerminate | reachDDL | withSideEffects
)

// anyOperator stands for all operators, because the words of a function's source do not show
// which ones it uses.
var anyOperator = Object{Kind: OperatorObject}

var implicit = Object{Kind: ImplicitObject}

func calling(function string) Object { return Object{Kind: FunctionObject, Name: function} }
func reading(relation string) Object { return Object{Kind: ReadObject, Name: relation} }
func writing(relation string) Object { return Object{Kind: WriteObject, Name: relation} }
func ofType(name string) Object      { return Object{Kind: TypeObject, Name: name} }
func valueOf(name string) Object     { return Object{Kind: ValueObject, Name: name} }
func placed(n Name) Object           { return Object{placedObject, n.Name, n.Schema} }

// walkDependencies returns the graph of a database after the walk, which takes time in proportion to the number
// of objects and dependencies. It fills c.reach with the names that exist, and c.readOnlyFunctions.
func (c *Catalog) walkDependencies(d *Database) *reachGraph {
	t := &c.reach
	*t = reachTable{functions: map[string]Reach{}, reads: map[string]Reach{}, writes: map[string]Reach{}, implied: map[string]Reach{}}
	t.dynamic = reachPrimary
	for i := range d.Functions {
		f := &d.Functions[i]
		t.functions[f.Name.Name] = 0
		t.dynamic |= f.ownReach() & ReachImmutable
	}
	c.dependents = &dependents{users: map[Object][]reachEdge{}, children: d.Children, routines: map[string][]Object{},
		mentions: map[string][]int32{}}
	g := &reachGraph{dependents: c.dependents, reach: map[Object]Reach{}, effects: map[Object]sqlparse.SideEffects{},
		causes: map[Object]*Cause{}, known: t, types: map[string]bool{}, asFields: functionsAsFields(d.Functions)}
	for _, r := range d.AllRelations {
		t.reads[r.Name] = 0
	}
	for i := range d.Views {
		t.reads[d.Views[i].Name.Name] = 0
		g.addView(&d.Views[i])
	}
	for _, dep := range d.Dependencies {
		g.addDependency(dep)
	}
	for _, e := range d.Expressions {
		g.noteType(e.Owner)
	}
	g.addCode(d)
	c.addRelations(g, d)
	g.propagate()

	// Only now is it known which functions are plain reads, and which execute strings.
	c.addFunctions(d.Functions, g)
	for i := range d.Views {
		if v := &d.Views[i]; c.needsPrimary(v) {
			g.blame(placed(v.Name), reachPrimary, "is a view that locks rows or calls a function that may write")
		}
	}
	g.addQuotedEffects(d.Functions)
	g.propagate()
	return g
}

// setReach stores the Reach of an object.
func (c *Catalog) setReach(o Object, r Reach) {
	switch t := &c.reach; o.Kind {
	case FunctionObject:
		t.functions[o.Name] = r
	case ReadObject:
		t.reads[o.Name] |= r
	case WriteObject:
		t.writes[o.Name] |= r
	case ImplicitObject:
		t.implicit = r
	case placedObject:
		c.primaryOnly[Name{o.schema, o.Name}] = struct{}{}
	case TypeObject:
		t.types |= r
		t.implied[o.Name] |= r
	case OperatorObject:
		t.implied[o.Name] |= r
	}
}

func (g *reachGraph) link(user, used Object, mask Reach) {
	g.dependents.users[used] = append(g.dependents.users[used], reachEdge{user, mask | reachChanged})
}

// mark adds to the Reach of an object. cause may be nil unless r has one of causeBits.
func (g *reachGraph) mark(o Object, r Reach, cause *Cause) {
	added := r &^ g.reach[o]
	if added == 0 {
		return
	}
	if added.Has(causeBits) && cause.outranks(g.causes[o]) {
		g.causes[o] = cause
	}
	g.reach[o] |= r
	g.changed = append(g.changed, o)
}

// blame is mark for an object that is itself the cause. why completes a sentence about the object.
func (g *reachGraph) blame(o Object, r Reach, why string) {
	if r&^g.reach[o] != 0 {
		g.mark(o, r, &Cause{object: o, why: why, everywhere: r.Has(reachPrimary | reachNode)})
	}
}

func (g *reachGraph) addEffects(o Object, more sqlparse.SideEffects) {
	if more.State == 0 {
		return
	}
	if all := g.effects[o]; all.Merge(more) {
		g.effects[o] = all
		g.changed = append(g.changed, o)
	}
}

func (g *reachGraph) propagate() {
	for len(g.changed) > 0 {
		g.propagateNext()
	}
}

// propagateNext passes on what is known about the last object in g.changed.
func (g *reachGraph) propagateNext() {
	used := g.changed[len(g.changed)-1]
	g.changed = g.changed[:len(g.changed)-1]
	r, effects, cause := g.reach[used], g.effects[used], g.causes[used]
	for _, edge := range g.dependents.users[used] {
		g.mark(edge.user, r&edge.mask, cause)
		if edge.mask.Has(withSideEffects) {
			g.addEffects(edge.user, effects)
		}
	}
	switch {
	case used.Kind == placedObject:
		g.mark(placed(Name{Name: used.Name}), r, cause)
	case used.Kind == ReadObject:
		g.mark(writing(used.Name), r, cause)
		g.addEffects(writing(used.Name), effects)
		if effects.State != 0 {
			g.blame(placed(Name{Name: used.Name}), reachPrimary, "runs code that changes the session")
		}
	// The remaining cases are guesses. Side effects do not follow them, because they would pin most sessions.
	case used.Kind == ValueObject:
		g.mark(ofType(used.Name), r, cause)
		if _, isRowType := g.known.reads[used.Name]; isRowType {
			g.mark(reading(used.Name), r, cause)
		}
	case used.Kind == OperatorObject && isImplicitOperator(used.Name):
		g.mark(implicit, r, cause)
		fallthrough
	case used.Kind == OperatorObject, used.Kind == ImplicitObject:
		g.mark(anyOperator, r, cause)
	}
}

// isImplicitOperator reports whether SQL syntax can call an operator without naming it.
func isImplicitOperator(name string) bool {
	switch name {
	case "=", "<>", "<", "<=", ">", ">=", "~~", "!~~", "~~*", "!~~*", "~", "!~":
		return true
	}
	return false
}

// addDependency adds an edge for a dependency. Between relations it also passes writes on: from a view
// to its tables and from a table to its partitions. A value of a type contains values of the types that it uses.
func (g *reachGraph) addDependency(d Dependency) {
	mask := everyBit
	switch d.Passes {
	case PassesReach:
		mask &^= withSideEffects
	case PassesSideEffects:
		mask = withSideEffects
	}
	g.link(d.User, d.Used, mask)
	g.noteType(d.User)
	switch {
	case d.User.Kind == ReadObject && d.Used.Kind == ReadObject:
		g.link(writing(d.User.Name), writing(d.Used.Name), mask)
	case d.User.Kind == TypeObject && d.Used.Kind == TypeObject:
		g.link(valueOf(d.User.Name), valueOf(d.Used.Name), mask)
	}
}

func (g *reachGraph) noteType(user Object) {
	if user.Kind == TypeObject || user.Kind == ValueObject {
		g.types[user.Name] = true
	}
}

// addView adds the built-in objects that a view uses, and its relations. Dependencies lead to its other functions.
func (g *reachGraph) addView(v *CatalogView) {
	view := reading(v.Name.Name)
	if v.Locks { // This includes the views that have not been read yet.
		g.blame(view, ReachUnproven|ReachCode, "is a view that locks rows")
	}
	for _, f := range v.Calls {
		if f.Schema != "pg_catalog" {
			continue
		}
		g.useBuiltIn(view, f.Name, ^reachPrimary) // Catalog.needsPrimary decides that for each schema.
		if !sqlparse.OnlyReads(f.Name) || sqlparse.DependsOnTransaction(f.Name) {
			g.blame(view, ReachUnproven, "calls "+f.Name)
		}
	}
	for _, r := range v.Relations {
		if r.Schema == "pg_catalog" {
			g.useBuiltIn(view, r.Name, ^reachPrimary)
			if r.Name == "pg_settings" { // An UPDATE of it acts as SET.
				g.blame(writing(v.Name.Name), ReachUnproven|ReachCode, "is a view of pg_settings")
			}
		} else {
			g.addDependency(Dependency{view, reading(r.Name), PassesAll})
			g.link(placed(v.Name), placed(r), reachPrimary)
		}
	}
}

// useBuiltIn adds the Reach of one of PostgreSQL's own functions or views, as far as it is in mask.
func (g *reachGraph) useBuiltIn(user Object, name string, mask Reach) {
	r := reachOfName(name)
	if sqlparse.IsNodeLocal(name) {
		r |= reachNode
	}
	if sqlparse.NeedsPrimary(name) || sqlparse.RunsOnPrimary(name) {
		r |= reachPrimary
	}
	r &= mask
	if r != 0 {
		g.blame(user, r, "uses "+name)
	}
}
