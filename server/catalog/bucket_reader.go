package catalog

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"unique"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sql"
)

// bucketReader fills some empty buckets. All its queries use indexes, so the size of the catalog does not matter.
type bucketReader struct {
	conn         *pgconn.PgConn
	into         buckets
	ranges       []string // ranges is the result of rangesOf for into.
	sessionCalls string   // sessionCalls is the result of sql.CatalogSessionCalls.
	analysis     *analysis
}

func (r *bucketReader) read(ctx context.Context) error {
	for _, step := range []func(context.Context) error{r.readObjects, r.readViews, r.readDependencies, r.readExpressions,
		r.readKeys, r.readRecorders} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *bucketReader) at(oid uint32) *bucket { return r.into[bucketOf(oid)] }

// intern lets equal strings share their memory.
func intern[T ~string](name T) T { return unique.Make(name).Value() }

func (r *bucketReader) readObjects(ctx context.Context) error {
	var o object
	add := func() {
		r.at(o.id.oid).objects = append(r.at(o.id.oid).objects, o)
	}
	columns := []any{&o.id.class, &o.id.oid, &o.schema, &o.name, &o.relkind, &o.unlogged, &o.local, &o.caches}
	if err := eachRow(ctx, r.conn, sql.CatalogObjects, r.ranges, columns, add); err != nil {
		return err
	}
	functions, err := queryRows(ctx, r.conn, sql.CatalogFunctions, scanFunction, r.ranges...)
	for _, f := range functions {
		o = object{id: objectID{uint32(f.oid), functionClass}, schema: f.namespace, name: f.Routine().Name}
		add()
		r.at(o.id.oid).functions = append(r.at(o.id.oid).functions, f)
	}
	for _, b := range r.into {
		b.objects = slices.Clone(b.objects) // This frees the unused capacity.
		slices.SortFunc(b.objects, func(a, b object) int { return a.compare(b.id) })
	}
	return err
}

func (r *bucketReader) readViews(ctx context.Context) error {
	var v viewRow
	return eachRow(ctx, r.conn, sql.CatalogViews, r.ranges, []any{&v.oid, &v.rule, &v.version}, func() {
		if o := r.into.find(objectID{v.oid, relationClass}); o != nil && o.relkind == 'v' {
			r.at(v.oid).views = append(r.at(v.oid).views, v)
		}
	})
}

// These kinds occur in sql.CatalogDependencies in addition to those of package routing.
const rowType, childRelation routing.ObjectKind = "row type", "child"

// referenceTo converts the columns with which a query refers to an object.
func referenceTo(kind routing.ObjectKind, oid uint32, name string) reference {
	kind = intern(kind)
	switch kind {
	case routing.ReadObject, routing.WriteObject:
		return reference{kind: kind, id: objectID{oid, relationClass}}
	case childRelation:
		return reference{kind: routing.ReadObject, id: objectID{oid, relationClass}}
	case rowType:
		return reference{kind: routing.TypeObject, id: objectID{oid, relationClass}}
	case routing.RoutineObject:
		return reference{kind: kind, id: objectID{oid, functionClass}}
	case routing.OperatorID, routing.OperatorClassID:
		name = strconv.FormatUint(uint64(oid), 10)
	case routing.TypeObject, routing.ValueObject:
		if oid != 0 {
			return reference{kind: kind, id: objectID{oid, typeClass}}
		}
	}
	return reference{kind: kind, name: name}
}

func (r *bucketReader) readDependencies(ctx context.Context) error {
	var owner, user, used uint32
	var userKind, usedKind routing.ObjectKind
	var passes routing.Passes
	var name string
	seen := map[dependency]bool{} // pg_depend has a row for each column.
	columns := []any{&owner, &userKind, &user, &usedKind, &used, &passes, &name}
	add := func() {
		d := dependency{referenceTo(userKind, user, name), referenceTo(usedKind, used, name), intern(passes),
			usedKind == childRelation}
		if owner != user || !seen[d] {
			seen[d] = seen[d] || owner == user
			r.at(owner).dependencies = append(r.at(owner).dependencies, d)
		}
	}
	err := eachRow(ctx, r.conn, sql.CatalogDependencies, r.ranges, columns, add)
	if err == nil && r.into[0] != nil {
		err = eachRow(ctx, r.conn, sql.CatalogOperators, nil, columns, add)
	}
	if err != nil {
		return err
	}
	return r.resolveTypes(ctx)
}

// resolveTypes makes the dependencies refer to element types instead of arrays, and to relations instead of row types.
func (r *bucketReader) resolveTypes(ctx context.Context) error {
	var oids []string
	references := map[uint32][]*reference{}
	for _, b := range r.into {
		b.dependencies = slices.Clone(b.dependencies) // This frees the unused capacity.
		for i := range b.dependencies {
			for _, to := range [...]*reference{&b.dependencies[i].user, &b.dependencies[i].used} {
				if to.id.class == typeClass {
					references[to.id.oid] = append(references[to.id.oid], to)
				}
			}
		}
	}
	for oid := range references {
		oids = append(oids, strconv.FormatUint(uint64(oid), 10))
	}
	if len(oids) == 0 {
		return nil
	}
	var oid, element, relation uint32
	return eachRow(ctx, r.conn, sql.CatalogTypes, []string{arrayLiteral(oids)}, []any{&oid, &element, &relation}, func() {
		for _, to := range references[oid] {
			to.id.oid = element
			if relation != 0 {
				to.id = objectID{relation, relationClass}
			}
		}
	})
}

func (r *bucketReader) readExpressions(ctx context.Context) error {
	var oid uint32
	var kind routing.ObjectKind
	var name, tree string
	owners := map[string][]reference{} // Many tables have the same policy.
	var trees []string
	args := append(slices.Clone(r.ranges), r.sessionCalls)
	err := eachRow(ctx, r.conn, sql.CatalogExpressions, args, []any{&oid, &kind, &name, &tree}, func() {
		if owners[tree] == nil {
			trees = append(trees, tree)
		}
		owners[tree] = append(owners[tree], referenceTo(kind, oid, name))
	})
	if err != nil {
		return err
	}
	translated := make([]*string, len(trees))
	for i, tree := range trees {
		translated[i] = &tree
	}
	if err := translateTrees(ctx, r.conn, translated); err != nil {
		return err
	}
	for i, tree := range trees {
		for _, owner := range owners[tree] {
			b := r.at(owner.id.oid)
			b.expressions = append(b.expressions, expression{owner, r.analysis.ofExpression(*translated[i])})
		}
	}
	return nil
}

// readKeys ignores an error from the server, because only performance depends on the keys.
func (r *bucketReader) readKeys(ctx context.Context) error {
	if err := r.conn.Exec(ctx, "SAVEPOINT keys").Close(); err != nil {
		return err
	}
	var table uint32
	var columns []string
	err := eachRow(ctx, r.conn, sql.CatalogKeys, r.ranges, []any{&table, &columns}, func() {
		slices.Sort(columns)
		key, b := uniqueKey{table, intern(strings.Join(columns, "\x00"))}, r.at(table)
		if o := r.into.find(objectID{table, relationClass}); o != nil && o.relkind == 'r' && !slices.Contains(b.keys, key) {
			b.keys = append(b.keys, key)
		}
	})
	if err := ignoreServerError(err); err != nil {
		return err
	}
	return r.conn.Exec(ctx, "ROLLBACK TO keys; RELEASE keys").Close()
}

func (r *bucketReader) readRecorders(ctx context.Context) error {
	var oid uint32
	return eachRow(ctx, r.conn, sql.CatalogRecorders, r.ranges, []any{&oid}, func() { r.at(oid).recordsSQL = true })
}
