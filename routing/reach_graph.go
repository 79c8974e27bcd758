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

// reachGraph passes the Reach of each object on to the objects that use it.
type reachGraph struct {
	users   map[Object][]reachEdge
	reach   map[Object]Reach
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
	writeBits = ReachImmutable | ReachSettings | ReachCancel | ReachTerminate
)

// anyOperator stands for all operators, because the words of a function's source do not show
// which ones it uses.
var anyOperator = Object{Kind: OperatorObject}

// newReachTable computes the Reach of every name, in time proportional to the number of objects and
// dependencies. primary holds the relations that only the primary may read.
func newReachTable(d *Database, primary map[Name]struct{}) reachTable {
	t := reachTable{functions: map[string]Reach{}, reads: map[string]Reach{}, writes: map[string]Reach{}, implied: map[string]Reach{}}
	t.dynamic = reachPrimary
	for i := range d.Functions {
		f := &d.Functions[i]
		t.functions[f.Name.Name] = 0
		t.dynamic |= f.ownReach() & ReachImmutable
	}
	g := reachGraph{users: map[Object][]reachEdge{}, reach: map[Object]Reach{}, types: map[string]bool{}}
	for _, r := range d.AllRelations {
		t.reads[r.Name] = 0
		g.addRelation(r)
	}
	for i := range d.Views {
		t.reads[d.Views[i].Name.Name] = 0
		g.addView(&d.Views[i])
	}
	for _, dep := range d.Dependencies {
		g.addDependency(dep)
	}
	g.addFunctions(d.Functions, &t, primary)
	g.propagate()
	for object, r := range g.reach {
		t.set(object, r)
	}
	return t
}

func (t *reachTable) set(o Object, r Reach) {
	switch o.Kind {
	case FunctionObject:
		t.functions[o.Name] = r
	case ReadObject:
		t.reads[o.Name] = r
	case WriteObject:
		t.writes[o.Name] = r
	case ImplicitObject:
		t.implicit = r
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

func (g *reachGraph) propagate() {
	for len(g.changed) > 0 {
		used := g.changed[len(g.changed)-1]
		g.changed = g.changed[:len(g.changed)-1]
		r := g.reach[used]
		for _, edge := range g.users[used] {
			g.mark(edge.user, r&edge.mask)
		}
		switch {
		case used.Kind == ReadObject:
			g.mark(Object{WriteObject, used.Name}, r)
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
		g.mark(Object{ReadObject, r.Name}, ReachUnproven)
	}
	if r.Rules {
		g.mark(Object{WriteObject, r.Name}, ReachRule)
	}
}

// addDependency adds an edge for a dependency. Between relations it also passes writes on: from a view
// to its tables and from a table to its partitions.
func (g *reachGraph) addDependency(d Dependency) {
	g.link(d.User, d.Used, everyBit)
	if d.User.Kind == TypeObject {
		g.types[d.User.Name] = true
	}
	if d.User.Kind == ReadObject && d.Used.Kind == ReadObject {
		g.link(Object{WriteObject, d.User.Name}, Object{WriteObject, d.Used.Name}, everyBit)
	}
}

func (g *reachGraph) addView(v *CatalogView) {
	view := Object{ReadObject, v.Name.Name}
	if v.Locks { // This includes the views that have not been read yet.
		g.mark(view, ReachUnproven|ReachCode)
	}
	for _, f := range v.Calls {
		if f.Schema != "pg_catalog" {
			g.link(view, Object{FunctionObject, f.Name}, everyBit)
			continue
		}
		g.mark(view, builtInReach(f.Name)&^reachPrimary) // NewCatalog decides that by schema and name
		if !sqlparse.OnlyReads(f.Name) || sqlparse.DependsOnTransaction(f.Name) {
			g.mark(view, ReachUnproven)
		}
	}
	for _, r := range v.Relations {
		if r.Schema == "pg_catalog" {
			g.mark(view, builtInReach(r.Name)&^reachPrimary)
		} else {
			g.addDependency(Dependency{view, Object{ReadObject, r.Name}})
		}
	}
}

// addFunctions adds the functions to the graph. It links the mentions of each name only once, because
// functions of the same name share them.
func (g *reachGraph) addFunctions(functions []CatalogFunction, known *reachTable, primary map[Name]struct{}) {
	linked := map[string]bool{}
	for i := range functions {
		f := &functions[i]
		function := Object{FunctionObject, f.Name.Name}
		if g.mark(function, f.ownReach()); f.Opaque {
			g.mark(function, known.dynamic)
		}
		if f.Trusted || linked[f.Name.Name] {
			continue
		}
		linked[f.Name.Name] = true
		g.link(function, anyOperator, everyBit)
		for _, word := range f.Mentions {
			g.addWord(function, word, known, primary)
		}
	}
}

func (g *reachGraph) addWord(function Object, word string, known *reachTable, primary map[Name]struct{}) {
	g.mark(function, builtInReach(word))
	if _, onPrimary := primary[Name{Name: word}]; onPrimary {
		g.mark(function, reachPrimary)
	}
	if word == "execute" { // dynamic SQL can name any sequence or function
		g.mark(function, known.dynamic)
	}
	if _, found := known.functions[word]; found {
		g.link(function, Object{FunctionObject, word}, everyBit)
	}
	if _, found := known.reads[word]; found {
		g.link(function, Object{ReadObject, word}, everyBit)
		g.link(function, Object{WriteObject, word}, writeBits)
	}
	if g.types[word] {
		g.link(function, Object{TypeObject, word}, everyBit)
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
