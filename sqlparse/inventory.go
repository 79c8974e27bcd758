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
func (s *analyzer) walk(m protoreflect.Message) {
	part := m.Interface()
	s.assignRoles(part)
	s.visit(part)
	s.visitSelection(part)
	depth, inDDL := len(s.scope), s.inDDL
	if _, isQuery := part.(*pg.SelectStmt); isQuery {
		s.inDDL = false
	}
	with := withOf(part)
	s.walkCTEs(with)
	eachChild(m, func(field protoreflect.Name, child protoreflect.Message) {
		if with == nil || field != "with_clause" {
			s.walk(child)
		}
	})
	s.scope, s.inDDL = s.scope[:depth], inDDL
}

func withOf(part any) *pg.WithClause {
	if q, ok := part.(interface{ GetWithClause() *pg.WithClause }); ok {
		return q.GetWithClause()
	}
	return nil
}

// walkCTEs walks the queries of a WITH clause and brings their names into scope. A name is visible
// after its query, or throughout the clause for WITH RECURSIVE.
func (s *analyzer) walkCTEs(with *pg.WithClause) {
	for _, n := range with.GetCtes() {
		if with.Recursive {
			s.scope = append(s.scope, n.GetCommonTableExpr().Ctename)
		}
	}
	for _, n := range with.GetCtes() {
		s.walk(n.ProtoReflect())
		if !with.Recursive {
			s.scope = append(s.scope, n.GetCommonTableExpr().Ctename)
		}
	}
}

// assignRoles records the roles of the RangeVars directly below a node.
func (v *inventory) assignRoles(part any) {
	switch n := part.(type) {
	case *pg.InsertStmt:
		v.role[n.Relation] = roleTarget
	case *pg.UpdateStmt:
		v.role[n.Relation] = roleTarget
	case *pg.DeleteStmt:
		v.role[n.Relation] = roleTarget
	case *pg.MergeStmt:
		v.role[n.Relation] = roleTarget
	case *pg.IntoClause:
		v.role[n.Rel] = roleTarget
	case *pg.CopyStmt:
		if n.IsFrom {
			v.role[n.Relation] = roleTarget
		}
	case *pg.LockingClause:
		for _, rel := range n.LockedRels {
			v.role[rel.GetRangeVar()] = roleAlias
		}
	case *pg.DropStmt:
		v.addDropped(n)
	}
}

// addDropped adds the relations of a DROP, which names them as lists of strings rather than RangeVars.
func (v *inventory) addDropped(n *pg.DropStmt) {
	if !dropsRelations(n.RemoveType) {
		return
	}
	for _, object := range n.Objects {
		schema, name := splitQualifiedName(object.GetList().GetItems())
		v.addTable(Table{schema, name, true})
	}
}

// addRelation adds a relation, unless the name refers to a WITH query or is an alias.
func (v *inventory) addRelation(n *pg.RangeVar) {
	role := v.role[n]
	isTarget := role == roleTarget || v.inDDL
	if role == roleAlias || (!isTarget && n.Schemaname == "" && slices.Contains(v.scope, n.Relname)) {
		return
	}
	v.addTable(Table{n.Schemaname, n.Relname, isTarget})
}

func (v *inventory) addTable(t Table) { v.tables = appendNew(v.tables, []Table{t}) }

func (v *inventory) addCall(n *pg.FuncCall) {
	schema, name := splitQualifiedName(n.Funcname)
	builtIn := schema == "pg_catalog" || (schema == "" && isBuiltIn(name))
	v.functions = appendNew(v.functions, []Function{{schema, name, len(n.Args), builtIn}})
}

// addIndirectCall adds an operator or a type. Most are unqualified and built in.
func (v *inventory) addIndirectCall(words []*pg.Node) {
	if schema, name := splitQualifiedName(words); name != "" && schema != "pg_catalog" {
		v.indirectCalls = appendNew(v.indirectCalls, []IndirectCall{{schema, name}})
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
