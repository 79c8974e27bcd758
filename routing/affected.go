package routing

import (
	"slices"
	"strings"

	"github.com/pgherd/pgherd/sqlparse"
)

// This file finds the statements that DDL may have affected. For all others, the last Catalog remains valid.

// maxAffected limits the objects that one search visits, because it runs on an event loop. DDL that affects more
// counts as affecting all.
const maxAffected = 5000

// dependents is the part of a reachGraph that a Catalog keeps.
type dependents struct {
	users    map[Object][]reachEdge
	children map[string][]string // See Database.Children.
	routines map[string][]Object // routines holds the routines of each function name.
	// mentions has the indexes in owners of the code that contains a word. No edge leads to such code from an object
	// that does not exist yet.
	mentions map[string][]int32
	owners   []Object
}

// addMentions records the words of an object's code.
func (d *dependents) addMentions(owner Object, words ...string) {
	if len(d.owners) == 0 || d.owners[len(d.owners)-1] != owner {
		d.owners = append(d.owners, owner)
	}
	for _, word := range words {
		word = strings.ToLower(word)
		d.mentions[word] = append(d.mentions[word], int32(len(d.owners)-1))
	}
}

// affected is the set of objects that DDL has changed, together with those that use them.
type affected struct {
	before   *Catalog // before still describes all other objects.
	anyWrite bool     // anyWrite is set if every statement that may write is affected.
	objects  map[Object]Reach
	fields   map[sqlparse.Field]bool
	// schemas has the relation names that are affected only in some schemas. "" stands for any.
	schemas map[string][]string
}

// After returns the catalog to use after DDL. It is Outdated, but only for the statements that the DDL may affect.
func (c *Catalog) After(ddl sqlparse.Redefinition) *Catalog {
	next := c.Outdated(ddl.Effects)
	next.unread = &ddl
	if !ddl.Anything && !c.pending && !c.eventsRunDDL {
		next.affected = c.findAffected(ddl)
	}
	if next.affected != nil { // The next read may be put off, and the DDL may have attached any known code.
		next.unknown.Merge(sqlparse.SideEffects{Settings: c.all.Settings, LocalSettings: c.all.LocalSettings})
		next.unknownCode = next.unknownCode || c.all.State.Has(sqlparse.StateLasting)
	}
	return next
}

// PartlyValid reports whether a pending catalog is pending only for some statements.
func (c *Catalog) PartlyValid() bool { return c.affected != nil }

// For returns the catalog that judges a statement, which is not pending if recent DDL cannot have affected it.
func (c *Catalog) For(f *sqlparse.Facts) *Catalog {
	if c == nil || c.affected == nil || c.affected.includes(f) {
		return c
	}
	return c.affected.before
}

// findAffected returns nil if any statement may be affected.
func (c *Catalog) findAffected(ddl sqlparse.Redefinition) *affected {
	a := &affected{before: c, anyWrite: ddl.AnyWrite, objects: map[Object]Reach{}, fields: map[sqlparse.Field]bool{},
		schemas: map[string][]string{}}
	g := &reachGraph{dependents: c.dependents, reach: a.objects, known: &c.reach}
	for _, t := range ddl.Relations {
		a.addRelation(g, t)
	}
	for _, name := range ddl.Functions {
		g.mark(calling(name), reachChanged, nil)
		for _, routine := range g.dependents.routines[name] {
			g.mark(routine, reachChanged, nil)
		}
		g.markMentions(name)
		g.markMentions(dynamicSQL)
	}
	for len(g.changed) > 0 && len(a.objects) <= maxAffected {
		if len(g.dependents.users[g.changed[len(g.changed)-1]]) > maxAffected {
			return nil
		}
		g.propagateNext()
	}
	if len(a.objects) > maxAffected || a.has(implicit) {
		return nil
	}
	for o := range a.objects {
		for _, edge := range g.dependents.users[o] { // Edges do not say in which schema the user is.
			delete(a.schemas, edge.user.Name)
		}
		switch o.Kind {
		case FunctionObject:
			a.fields[sqlparse.FieldOf(o.Name, sqlparse.FromRow)] = true
			a.fields[sqlparse.FieldOf(o.Name, sqlparse.FromTable)] = true
			fallthrough
		case TypeObject:
			a.fields[sqlparse.FieldOf(o.Name, sqlparse.FromValue)] = true
		}
	}
	return a
}

// addRelation marks a relation and its partitions, which inherit most changes.
func (a *affected) addRelation(g *reachGraph, t sqlparse.Table) {
	if !slices.Contains(a.schemas[t.Name], t.Schema) {
		a.schemas[t.Name] = append(a.schemas[t.Name], t.Schema)
	}
	_, known := g.known.reads[t.Name]
	changed := valueOf(t.Name) // It leads to the row type, to reads and to writes.
	if t.Written && known {
		changed = writing(t.Name)
	}
	if a.has(changed) || len(a.objects) > maxAffected {
		return
	}
	g.mark(changed, reachChanged, nil)
	if changed.Kind == ValueObject {
		g.markMentions(t.Name)
	}
	for _, child := range g.dependents.children[t.Name] {
		a.addRelation(g, sqlparse.Table{Name: child, Written: t.Written})
	}
}

func (g *reachGraph) markMentions(word string) {
	for _, i := range g.dependents.mentions[strings.ToLower(word)] {
		g.mark(g.dependents.owners[i], reachChanged, nil)
	}
}

func (a *affected) has(o Object) bool { return a.objects[o] != 0 }

// includes reports whether a statement may use an affected object.
func (a *affected) includes(f *sqlparse.Facts) bool {
	switch {
	case f.Kind == sqlparse.Unknown, f.Opaque(), f.State.Has(sqlparse.StateDynamic), len(f.Words) > 0:
		return true // Its names do not show what it uses.
	case a.anyWrite && a.before.mayWrite(f):
		return true
	case f.Kind == sqlparse.DDL, f.Traits.Has(sqlparse.Redefines), a.before.MissingName(f) != "":
		return true
	}
	return slices.ContainsFunc(f.Tables, a.includesTable) ||
		slices.ContainsFunc(f.Functions, func(called sqlparse.Function) bool { return a.has(calling(called.Name)) }) ||
		slices.ContainsFunc(f.Fields, func(field sqlparse.Field) bool { return a.fields[field] }) ||
		slices.ContainsFunc(f.IndirectCalls, func(n sqlparse.IndirectCall) bool {
			return a.has(ofType(n.Name)) || a.has(Object{Kind: OperatorObject, Name: n.Name})
		})
}

func (a *affected) includesTable(t sqlparse.Table) bool {
	if !a.has(reading(t.Name)) && (!t.Written || !a.has(writing(t.Name))) {
		return false
	}
	schemas := a.schemas[t.Name]
	return t.Schema == "" || schemas == nil || slices.Contains(schemas, "") || slices.Contains(schemas, t.Schema)
}

// mayWrite reports whether a statement may write to a relation, itself or through a function.
func (c *Catalog) mayWrite(f *sqlparse.Facts) bool {
	return c.Reach(f).Has(ReachWrite|ReachCode) || slices.ContainsFunc(f.Tables, func(t sqlparse.Table) bool { return t.Written })
}
