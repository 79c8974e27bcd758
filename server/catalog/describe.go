package catalog

import (
	"slices"
	"strings"

	"github.com/pgherd/pgherd/routing"
)

// This file converts the buckets, which identify objects by their OIDs, to a routing.Database, which has only names.

// buildSettings is what a snapshot depends on apart from the catalog.
type buildSettings struct {
	unlogged  bool // unlogged is the setting check_unlogged_table.
	unaudited bool // unaudited is the result of readUnaudited.
}

func (s *ReadState) describe(settings buildSettings) *routing.Database {
	all := s.buckets
	d := &routing.Database{Unaudited: settings.unaudited, CachesSequences: all.cacheSequences(),
		Children: map[string][]string{}}
	all.reserve(d)
	functions, inCatalog := all.userFunctions()
	for _, row := range functions {
		f := *row
		f.Schema, f.BuiltIn = all.schemaName(f.namespace), f.BuiltIn || inCatalog[f.Name.Name]
		s.functions[f.oid].describe(&f)
		d.Functions = append(d.Functions, f.CatalogFunction)
	}
	for b := range all.inOrder {
		d.Unaudited, d.CachesSequences = d.Unaudited && !b.recordsSQL, d.CachesSequences && !b.callsCurrval
		for _, v := range b.views {
			s.views[v.rule].describe(d, all.nameOf(all.find(objectID{v.oid, relationClass})))
		}
		for _, e := range b.expressions {
			if owner, found := all.resolve(e.owner); found {
				d.Expressions = append(d.Expressions, routing.Expression{Owner: owner, Code: e.code})
			}
		}
	}
	parents := all.describeDependencies(d)
	all.describeKeys(d, all.describeRelations(d))
	all.describePrimaryOnly(d, parents, settings.unlogged)
	return d
}

// reserve allocates the longest lists of d. Growing them would raise the peak of memory for a large catalog.
func (all buckets) reserve(d *routing.Database) {
	relations, sequences := 0, 0
	for _, b := range all {
		for _, o := range b.objects {
			if o.id.class == relationClass {
				relations++
			}
			if o.relkind == 'S' {
				sequences++
			}
		}
	}
	d.AllRelations = make([]routing.Relation, 0, relations)
	d.PrimaryOnly, d.SequenceUsers = make([]routing.Name, 0, sequences), make([]string, 0, sequences)
}

// describe adds a view. v is nil if it has not been read yet. It is then assumed to lock rows, which sends its queries
// to the primary.
func (v *cachedView) describe(d *routing.Database, name routing.Name) {
	if v == nil {
		v = &cachedView{view: routing.CatalogView{Locks: true}}
	}
	view := v.view
	view.Name = name
	d.Views = append(d.Views, view)
	if v.code != nil {
		owner := routing.Object{Kind: routing.ReadObject, Name: name.Name}
		d.Expressions = append(d.Expressions, routing.Expression{Owner: owner, Code: v.code})
	}
}

// schemaName returns "" for a temporary schema.
func (all buckets) schemaName(oid uint32) string {
	if schema := all.find(objectID{oid, schemaClass}); schema != nil {
		return schema.name
	}
	return ""
}

func (all buckets) nameOf(o *object) routing.Name {
	return routing.Name{Schema: all.schemaName(o.schema), Name: o.name}
}

// resolve returns false if the object is temporary or of no interest.
func (all buckets) resolve(r reference) (routing.Object, bool) {
	if r.id.class == 0 {
		return routing.Object{Kind: r.kind, Name: r.name}, true
	}
	o := all.find(r.id)
	if o == nil || (o.id.class != relationClass && all.schemaName(o.schema) == "") {
		return routing.Object{}, false
	}
	return routing.Object{Kind: r.kind, Name: o.name}, true
}

// userFunctions lists the functions that are neither temporary nor in pg_catalog, and the names of those that
// extensions have added there.
func (all buckets) userFunctions() (list []*functionRow, inCatalog map[string]bool) {
	inCatalog = map[string]bool{}
	for b := range all.inOrder {
		for i := range b.functions {
			if schema := all.schemaName(b.functions[i].namespace); schema == "pg_catalog" {
				inCatalog[b.functions[i].Name.Name] = true
			} else if schema != "" {
				list = append(list, &b.functions[i])
			}
		}
	}
	return list, inCatalog
}

// cacheSequences reports whether there is a sequence with CACHE above 1.
func (all buckets) cacheSequences() bool {
	for _, b := range all {
		if slices.ContainsFunc(b.objects, func(o object) bool { return o.caches }) {
			return true
		}
	}
	return false
}

// describeDependencies adds each dependency between names once. It returns the parents of each relation.
func (all buckets) describeDependencies(d *routing.Database) (parents map[objectID][]objectID) {
	parents = map[objectID][]objectID{}
	seen, seenChild := map[routing.Dependency]bool{}, map[[2]string]bool{}
	add := func(dep dependency) {
		user, hasUser := all.resolve(dep.user)
		used, hasUsed := all.resolve(dep.used)
		if !hasUser || !hasUsed {
			return
		}
		if used.Kind == routing.WriteObject && all.find(dep.used.id).relkind == 'S' {
			d.SequenceUsers = append(d.SequenceUsers, user.Name)
			return
		}
		if named := (routing.Dependency{User: user, Used: used, Passes: dep.passes}); !seen[named] {
			seen[named], d.Dependencies = true, append(d.Dependencies, named)
		}
		if !dep.child {
			return
		}
		parents[dep.used.id] = append(parents[dep.used.id], dep.user.id)
		if pair := [2]string{user.Name, used.Name}; !seenChild[pair] {
			seenChild[pair], d.Children[user.Name] = true, append(d.Children[user.Name], used.Name)
		}
	}
	for b := range all.inOrder {
		for _, dep := range b.dependencies {
			add(dep)
		}
		for _, o := range b.objects {
			if o.id.class == arrayClass {
				element := reference{kind: routing.TypeObject, id: objectID{o.id.oid, typeClass}}
				add(dependency{user: reference{kind: routing.TypeObject, name: o.name}, used: element, passes: routing.PassesAll})
			}
		}
	}
	return parents
}

// describeRelations adds the names that a query can use. It returns how many relations have each name.
func (all buckets) describeRelations(d *routing.Database) (namesakes map[string]int) {
	namesakes = map[string]int{}
	for b := range all.inOrder {
		for _, o := range b.objects {
			switch {
			case o.id.class == transitionClass && all.find(objectID{o.id.oid, relationClass}) != nil:
				d.AllRelations = append(d.AllRelations, routing.Relation{Name: o.name, Plain: true})
			case o.id.class == relationClass && o.relkind != 'c':
				r := routing.Relation{Name: o.name, Plain: o.relkind != 'S' && o.relkind != 'f'}
				namesakes[o.name]++
				if namesakes[o.name] == 1 || !r.Plain {
					d.AllRelations = append(d.AllRelations, r)
				}
			}
		}
	}
	return namesakes
}

// describeKeys adds the keys that all relations of a name have, because the search path decides which one a statement
// uses. A key does not cover a table's children.
func (all buckets) describeKeys(d *routing.Database, namesakes map[string]int) {
	d.Keys = map[string][][]string{}
	counts, split := map[[2]string]int{}, map[string][]string{}
	for b := range all.inOrder {
		for _, key := range b.keys {
			table := all.find(objectID{key.table, relationClass}).name
			if named := [2]string{table, key.columns}; counts[named]+1 < namesakes[table] || d.Children[table] != nil {
				counts[named]++
				continue
			}
			if split[key.columns] == nil {
				split[key.columns] = strings.Split(key.columns, "\x00")
			}
			d.Keys[table] = append(d.Keys[table], split[key.columns])
		}
	}
}

// describePrimaryOnly adds the relations that should be read on the primary, and their parents.
func (all buckets) describePrimaryOnly(d *routing.Database, parents map[objectID][]objectID, unlogged bool) {
	seen := map[objectID]bool{}
	var add func(*object)
	add = func(o *object) {
		d.PrimaryOnly = append(d.PrimaryOnly, all.nameOf(o))
		for _, parent := range parents[o.id] {
			if !seen[parent] {
				seen[parent] = true
				add(all.find(parent))
			}
		}
	}
	for b := range all.inOrder {
		for i := range b.objects {
			if o := &b.objects[i]; o.local || (o.unlogged && unlogged) {
				add(o)
			}
		}
	}
}
