package routing

import "github.com/pgherd/pgherd/sqlparse"

// reachTable has the Reach of every name in a database.
type reachTable struct {
	functions map[string]Reach // functions has an entry for every function.
	reads     map[string]Reach // reads has an entry for every relation.
	writes    map[string]Reach // writes holds the additional Reach of writing to a relation, if there is any.
	implied   map[string]Reach // implied holds the operators and types whose Reach is not empty.
	implicit  Reach
	dynamic   Reach // dynamic is what dynamic SQL is assumed to reach.
}

// reachGraph passes what is known about each object on to the objects that use it. One walk yields the Reach of
// every name, the session side effects of using it, and the relations that only the primary may read.
type reachGraph struct {
	users   map[Object][]reachEdge
	reach   map[Object]Reach
	effects map[Object]sqlparse.SideEffects // effects has only the objects that have any.
	changed []Object
	types   map[string]bool // types holds the names of the types that use other objects.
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
	writeBits = ReachImmutable | ReachSettings | ReachCancel | ReachTerminate | withSideEffects
)

// anyOperator stands for all operators, because the words of a function's source do not show
// which ones it uses.
var anyOperator = Object{Kind: OperatorObject}

func calling(function string) Object { return Object{Kind: FunctionObject, Name: function} }
func reading(relation string) Object { return Object{Kind: ReadObject, Name: relation} }
func writing(relation string) Object { return Object{Kind: WriteObject, Name: relation} }
func placed(n Name) Object           { return Object{placedObject, n.Name, n.Schema} }

// walkDependencies returns the graph of a database after the walk, which takes time in proportion to the number
// of objects and dependencies. It fills c.reach with the names that exist, and needs c.readOnlyFunctions.
func (c *Catalog) walkDependencies(d *Database) *reachGraph {
	t := &c.reach
	*t = reachTable{functions: map[string]Reach{}, reads: map[string]Reach{}, writes: map[string]Reach{}, implied: map[string]Reach{}}
	t.dynamic = reachPrimary
	for i := range d.Functions {
		f := &d.Functions[i]
		t.functions[f.Name.Name] = 0
		t.dynamic |= f.ownReach() & ReachImmutable
	}
	g := &reachGraph{users: map[Object][]reachEdge{}, reach: map[Object]Reach{}, effects: map[Object]sqlparse.SideEffects{}, types: map[string]bool{}}
	for _, r := range d.AllRelations {
		t.reads[r.Name] = 0
		g.addRelation(r)
	}
	for _, n := range d.PrimaryOnly {
		g.mark(placed(n), reachPrimary)
	}
	for i := range d.Views {
		v := &d.Views[i]
		t.reads[v.Name.Name] = 0
		if g.addView(v); c.needsPrimary(v) {
			g.mark(placed(v.Name), reachPrimary)
		}
	}
	for _, dep := range d.Dependencies {
		g.addDependency(dep)
	}
	for _, e := range d.Expressions {
		g.addEffects(e.Owner, e.SideEffects)
		g.noteType(e.Owner)
	}
	g.addFunctions(d.Functions, t)
	g.propagate()
	return g
}

// setReach stores the Reach of an object.
func (c *Catalog) setReach(o Object, r Reach) {
	switch t := &c.reach; o.Kind {
	case FunctionObject:
		t.functions[o.Name] = r
	case ReadObject:
		t.reads[o.Name] = r
	case WriteObject:
		t.writes[o.Name] = r
	case ImplicitObject:
		t.implicit = r
	case placedObject:
		c.primaryOnly[Name{o.schema, o.Name}] = struct{}{}
	default:
		t.implied[o.Name] |= r
	}
}

func (g *reachGraph) link(user, used Object, mask Reach) {
	g.users[used] = append(g.users[used], reachEdge{user, mask})
}

func (g *reachGraph) mark(o Object, r Reach) {
	if r&^g.reach[o] != 0 {
		g.reach[o] |= r
		g.changed = append(g.changed, o)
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
		used := g.changed[len(g.changed)-1]
		g.changed = g.changed[:len(g.changed)-1]
		r, effects := g.reach[used], g.effects[used]
		for _, edge := range g.users[used] {
			if g.mark(edge.user, r&edge.mask); edge.mask.Has(withSideEffects) {
				g.addEffects(edge.user, effects)
			}
		}
		switch {
		case used.Kind == placedObject:
			g.mark(placed(Name{Name: used.Name}), r)
		case used.Kind == ReadObject:
			g.mark(writing(used.Name), r)
			if g.addEffects(writing(used.Name), effects); effects.State != 0 {
				g.mark(placed(Name{Name: used.Name}), reachPrimary)
			}
		// The remaining cases are guesses. Side effects do not follow them, because they would pin most sessions.
		case used.Kind == OperatorObject && isImplicitOperator(used.Name):
			g.mark(Object{Kind: ImplicitObject}, r)
			fallthrough
		case used.Kind == OperatorObject, used.Kind == ImplicitObject:
			g.mark(anyOperator, r)
		}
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

func (g *reachGraph) addRelation(r Relation) {
	if !r.Plain {
		g.mark(reading(r.Name), ReachUnproven)
	}
	if r.Rules {
		g.mark(writing(r.Name), ReachRule)
	}
}

// addDependency adds an edge for a dependency. Between relations it also passes writes on: from a view
// to its tables and from a table to its partitions.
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
	if d.User.Kind == ReadObject && d.Used.Kind == ReadObject {
		g.link(writing(d.User.Name), writing(d.Used.Name), mask)
	}
}

func (g *reachGraph) noteType(user Object) {
	if user.Kind == TypeObject {
		g.types[user.Name] = true
	}
}

func (g *reachGraph) addView(v *CatalogView) {
	view := reading(v.Name.Name)
	if v.Locks { // This includes the views that have not been read yet.
		g.mark(view, ReachUnproven|ReachCode)
	}
	for _, f := range v.Calls {
		if f.Schema != "pg_catalog" {
			g.link(view, calling(f.Name), everyBit)
			continue
		}
		g.mark(view, builtInReach(f.Name)&^reachPrimary) // Catalog.needsPrimary decides that for each schema.
		if !sqlparse.OnlyReads(f.Name) || sqlparse.DependsOnTransaction(f.Name) {
			g.mark(view, ReachUnproven)
		}
	}
	for _, r := range v.Relations {
		if r.Schema == "pg_catalog" {
			g.mark(view, builtInReach(r.Name)&^reachPrimary)
		} else {
			g.addDependency(Dependency{view, reading(r.Name), PassesAll})
			g.link(placed(v.Name), placed(r), reachPrimary)
		}
	}
}

// addFunctions adds the functions to the graph. It links the mentions of each name only once, because
// functions of the same name share them.
func (g *reachGraph) addFunctions(functions []CatalogFunction, known *reachTable) {
	linked := map[string]bool{}
	for i := range functions {
		f := &functions[i]
		function := calling(f.Name.Name)
		g.addEffects(function, f.SideEffects)
		if g.mark(function, f.ownReach()); f.Opaque {
			g.mark(function, known.dynamic)
		}
		if f.Trusted || linked[f.Name.Name] {
			continue
		}
		linked[f.Name.Name] = true
		g.link(function, anyOperator, everyBit)
		for _, word := range f.Mentions {
			g.addWord(function, word, known)
		}
	}
}

func (g *reachGraph) addWord(function Object, word string, known *reachTable) {
	g.mark(function, builtInReach(word))
	if word == "execute" { // dynamic SQL can name any sequence or function
		g.mark(function, known.dynamic)
	}
	if _, found := known.functions[word]; found {
		g.link(function, calling(word), everyBit)
	}
	if _, found := known.reads[word]; found {
		g.link(function, reading(word), everyBit)
		g.link(function, writing(word), writeBits)
		g.link(function, placed(Name{Name: word}), reachPrimary)
	}
	if g.types[word] {
		g.link(function, Object{Kind: TypeObject, Name: word}, everyBit)
	}
}

// ownReach is the Reach of a function apart from what its source mentions. No label puts a
// function on the allow-list, because PostgreSQL does not check labels.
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
	return r | ReachUnproven | ReachCode
}

// builtInReach is the Reach of one of PostgreSQL's own functions or views.
func builtInReach(name string) Reach {
	r := reachOfName(name)
	if sqlparse.IsNodeLocal(name) {
		r |= reachNode
	}
	if sqlparse.NeedsPrimary(name) || sqlparse.RunsOnPrimary(name) {
		r |= reachPrimary
	}
	return r
}
