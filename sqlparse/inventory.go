package sqlparse

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v5"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// inventory lists the relations and functions that a statement names.
type inventory struct {
	tables        []Table
	functions     []Function
	indirectCalls []IndirectCall

	role  map[*pg.RangeVar]role // role has the RangeVars that are not simply read.
	scope []string              // scope has the names of the WITH queries that are visible.
	inDDL bool                  // inDDL is set inside a DDL statement but outside its queries.
}

// role is the meaning of a RangeVar that is not simply a relation being read.
type role uint8

const (
	roleTarget role = iota + 1
	roleAlias       // roleAlias is a name in FOR UPDATE OF.
)

// isDefinition reports whether stmt is DDL, so that the relations it names outside queries are its
// targets.
func isDefinition(stmt *pg.Node) bool {
	switch stmt.GetNode().(type) {
	case *pg.Node_SelectStmt, *pg.Node_InsertStmt, *pg.Node_UpdateStmt, *pg.Node_DeleteStmt, *pg.Node_MergeStmt,
		*pg.Node_CallStmt, *pg.Node_CopyStmt, *pg.Node_ExplainStmt, *pg.Node_DeclareCursorStmt, *pg.Node_CreateTableAsStmt:
		return false
	}
	return classifyUtility(stmt).kind == DDL
}

// walk visits m and all its descendants, and tracks which WITH names are in scope.
func (a *analyzer) walk(m protoreflect.Message) {
	part := m.Interface()
	a.assignRoles(part)
	a.visit(part)
	a.visitSelection(part)
	depth, inDDL := len(a.scope), a.inDDL
	if _, isQuery := part.(*pg.SelectStmt); isQuery {
		a.inDDL = false
	}
	with := withOf(part)
	a.walkCTEs(with)
	eachChild(m, func(field protoreflect.Name, child protoreflect.Message) {
		if with == nil || field != "with_clause" {
			a.walk(child)
		}
	})
	a.scope, a.inDDL = a.scope[:depth], inDDL
}

func withOf(part any) *pg.WithClause {
	if q, ok := part.(interface{ GetWithClause() *pg.WithClause }); ok {
		return q.GetWithClause()
	}
	return nil
}

// walkCTEs walks the queries of a WITH clause and brings their names into scope. A name is visible
// after its query, or throughout the clause for WITH RECURSIVE.
func (a *analyzer) walkCTEs(with *pg.WithClause) {
	for _, n := range with.GetCtes() {
		if with.Recursive {
			a.scope = append(a.scope, n.GetCommonTableExpr().Ctename)
		}
	}
	for _, n := range with.GetCtes() {
		a.walk(n.ProtoReflect())
		if !with.Recursive {
			a.scope = append(a.scope, n.GetCommonTableExpr().Ctename)
		}
	}
}

// assignRoles records the roles of the RangeVars directly below a node.
func (i *inventory) assignRoles(part any) {
	switch n := part.(type) {
	case *pg.InsertStmt:
		i.role[n.Relation] = roleTarget
	case *pg.UpdateStmt:
		i.role[n.Relation] = roleTarget
	case *pg.DeleteStmt:
		i.role[n.Relation] = roleTarget
	case *pg.MergeStmt:
		i.role[n.Relation] = roleTarget
	case *pg.IntoClause:
		i.role[n.Rel] = roleTarget
	case *pg.CopyStmt:
		if n.IsFrom {
			i.role[n.Relation] = roleTarget
		}
	case *pg.LockingClause:
		for _, rel := range n.LockedRels {
			i.role[rel.GetRangeVar()] = roleAlias
		}
	case *pg.DropStmt:
		i.addDropped(n)
	}
}

// addDropped adds the relations of a DROP, which names them as lists of strings rather than RangeVars.
func (i *inventory) addDropped(n *pg.DropStmt) {
	if !dropsRelations(n.RemoveType) {
		return
	}
	for _, object := range n.Objects {
		schema, name := splitQualifiedName(object.GetList().GetItems())
		i.addTable(Table{schema, name, true})
	}
}

// addRelation adds a relation, unless the name refers to a WITH query or is an alias.
func (i *inventory) addRelation(n *pg.RangeVar) {
	role := i.role[n]
	isTarget := role == roleTarget || i.inDDL
	if role == roleAlias || (!isTarget && i.namesWithQuery(n.Schemaname, n.Relname)) {
		return
	}
	i.addTable(Table{n.Schemaname, n.Relname, isTarget})
}

func (i *inventory) namesWithQuery(schema, name string) bool {
	return schema == "" && slices.Contains(i.scope, name)
}

func (i *inventory) addTable(t Table) { i.tables = appendNew(i.tables, []Table{t}) }

func (i *inventory) addCall(n *pg.FuncCall) {
	schema, name := splitQualifiedName(n.Funcname)
	builtIn := schema == "pg_catalog" || (schema == "" && isBuiltIn(name))
	i.functions = appendNew(i.functions, []Function{{schema, name, len(n.Args), builtIn}})
}

// addIndirectCall adds an operator or a type. Most are unqualified and built in.
func (i *inventory) addIndirectCall(words []*pg.Node) { i.addIndirectCallOf(splitQualifiedName(words)) }

func (i *inventory) addIndirectCallOf(schema, name string) {
	if name != "" && schema != "pg_catalog" {
		i.indirectCalls = appendNew(i.indirectCalls, []IndirectCall{{schema, name}})
	}
}

// splitQualifiedName returns the schema and object name of a qualified name, and ignores a database
// name.
func splitQualifiedName(words []*pg.Node) (schema, name string) {
	n := len(words)
	if n > 1 {
		schema = words[n-2].GetString_().GetSval()
	}
	if n > 0 {
		name = words[n-1].GetString_().GetSval()
	}
	return schema, name
}

// appendNew appends the elements of more that are not in list yet.
func appendNew[T comparable](list, more []T) []T {
	for _, one := range more {
		if !slices.Contains(list, one) {
			list = append(list, one)
		}
	}
	return list
}
