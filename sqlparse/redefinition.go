package sqlparse

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// maxRedefinedNames limits the names in a Redefinition. One with more may have changed anything.
const maxRedefinedNames = 500

// Redefinition says what the text of DDL shows about its changes to the catalog. It leaves out the objects that depend
// on those that it names, their partitions, and dropped objects that no statement can use any more. The zero value
// stands for no change. The members of a fleet send it to each other as JSON.
type Redefinition struct {
	// Effects holds the possible session side effects of the code that the DDL defines.
	Effects SideEffects `json:"Effects"`
	// Anything is set if the text does not show which objects change. The lists are then empty.
	Anything bool `json:"Anything,omitempty"`
	// AnyWrite is set if a write to any relation may run other code than before.
	AnyWrite bool `json:"AnyWrite,omitempty"`
	// Relations lists the relations and types that change. Written is set if that cannot affect reads.
	Relations []Table `json:"Relations,omitempty"`
	// Functions lists the names of the functions that change, without their schemas.
	Functions []string `json:"Functions,omitempty"`
	// Helpers is set if one of the new functions may run DDL itself.
	Helpers bool `json:"Helpers,omitempty"`
	// Unexplained is set if the statements have used code that pgherd has not seen, so that Effects may be incomplete.
	Unexplained bool `json:"Unexplained,omitempty"`
	// Suspect is a label for the caller. Merge keeps the first.
	Suspect string `json:"-"`
}

// Merge adds other to r, and reports whether r has grown.
func (r *Redefinition) Merge(other Redefinition) bool {
	grew, before := r.Effects.Merge(other.Effects), len(r.Relations)+len(r.Functions)
	grew = grew || (other.Helpers && !r.Helpers) || (other.Unexplained && !r.Unexplained)
	r.Unexplained = r.Unexplained || other.Unexplained
	r.Helpers, r.Suspect = r.Helpers || other.Helpers, cmp.Or(r.Suspect, other.Suspect)
	if r.Anything {
		return grew
	}
	grew = grew || (other.AnyWrite && !r.AnyWrite)
	r.AnyWrite = r.AnyWrite || other.AnyWrite
	r.Relations, r.Functions = appendNew(r.Relations, other.Relations), appendNew(r.Functions, other.Functions)
	names := len(r.Relations) + len(r.Functions)
	if other.Anything || names > maxRedefinedNames {
		r.Anything, r.Relations, r.Functions = true, nil, nil
	}
	return grew || r.Anything || names > before
}

// maxRedefinitionLength is the length in bytes of the longest query that is parsed for its Redefinition.
const maxRedefinitionLength = 64 << 10

// redefinitionOf returns the objects that a query changes. It leaves out the DDL of the existing functions that the query
// calls, because only the catalog shows that.
func redefinitionOf(sql string) Redefinition {
	all, calls := readRedefinition(sql)
	all.Merge(Redefinition{Anything: calls && len(all.Functions) > 0})
	return all
}

// readRedefinition also reports whether the statements run a user-defined function.
func readRedefinition(sql string) (all Redefinition, calls bool) {
	if len(sql) > maxRedefinitionLength || !utf8.ValidString(sql) {
		return Redefinition{Anything: true}, false
	}
	tree, err := parseChecked(sql)
	if err != nil {
		return Redefinition{Anything: true}, false
	}
	for _, s := range tree.Stmts {
		var one Redefinition
		switch s.Stmt.GetNode().(type) {
		case *pg.Node_SelectStmt, *pg.Node_InsertStmt, *pg.Node_UpdateStmt, *pg.Node_DeleteStmt, *pg.Node_CreateTableAsStmt:
			one.addQuery(s.Stmt)
			calls = calls || callsUserFunction(s.Stmt)
		default:
			one.addStatement(s.Stmt)
		}
		all.Merge(one)
	}
	return all, calls
}

// addStatement has the allow-list of the statements whose changes are known.
func (r *Redefinition) addStatement(stmt *pg.Node) {
	switch n := stmt.GetNode().(type) {
	case *pg.Node_TransactionStmt, *pg.Node_VariableSetStmt, *pg.Node_LockStmt:
	case *pg.Node_DoStmt:
		r.addBlock(n.DoStmt.Args)
	case *pg.Node_CreateDomainStmt:
		r.addType(n.CreateDomainStmt.Domainname)
	case *pg.Node_AlterDomainStmt:
		r.addType(n.AlterDomainStmt.TypeName)
	case *pg.Node_CreateSchemaStmt:
		r.Anything = len(n.CreateSchemaStmt.SchemaElts) > 0
	case *pg.Node_CreateFunctionStmt:
		r.addFunction(n.CreateFunctionStmt.Funcname)
		r.Helpers = isHelper(n.CreateFunctionStmt.Options)
	case *pg.Node_CompositeTypeStmt:
		r.addRelation(n.CompositeTypeStmt.Typevar, false)
	case *pg.Node_AlterFunctionStmt:
		r.addFunction(n.AlterFunctionStmt.Func.GetObjname())
	case *pg.Node_ViewStmt:
		r.addRelation(n.ViewStmt.View, false)
	case *pg.Node_RuleStmt:
		r.addRelation(n.RuleStmt.Relation, false)
	case *pg.Node_CreatePolicyStmt:
		r.addRelation(n.CreatePolicyStmt.Table, false)
	case *pg.Node_AlterPolicyStmt:
		r.addRelation(n.AlterPolicyStmt.Table, false)
	case *pg.Node_CreateTrigStmt:
		r.addRelation(n.CreateTrigStmt.Relation, true)
	case *pg.Node_CreateStmt, *pg.Node_CreateForeignTableStmt, *pg.Node_CreateSeqStmt, *pg.Node_AlterSeqStmt,
		*pg.Node_IndexStmt:
		r.addNamedRelations(stmt, false)
	case *pg.Node_AlterTableStmt:
		r.addNamedRelations(stmt, !slices.ContainsFunc(n.AlterTableStmt.Cmds, mayAffectReads))
	case *pg.Node_RenameStmt:
		r.addMoved(n.RenameStmt.Relation, n.RenameStmt.Newname)
	case *pg.Node_AlterObjectSchemaStmt:
		r.addMoved(n.AlterObjectSchemaStmt.Relation, n.AlterObjectSchemaStmt.Relation.GetRelname())
	case *pg.Node_DropStmt:
		r.addDropped(n.DropStmt)
	default:
		r.Anything = !isInert(stmt)
	}
}

// addQuery adds the table that a query creates, if any.
func (r *Redefinition) addQuery(stmt *pg.Node) {
	f := classifyStmt(stmt)
	r.Anything = f.executes != "" || f.state.Has(StateDynamic)
	eachMessage(stmt.ProtoReflect(), func(part any) {
		if into, ok := part.(*pg.IntoClause); ok {
			r.addRelation(into.Rel, false)
		}
	})
}

// isHelper reports whether the function that has these options may run DDL, of its own or from its arguments.
func isHelper(options []*pg.Node) bool {
	var words DefiningWords
	effects := SideEffectsOfFunction(optionOf(options, "language"), sourceOf(options), true, words.Add)
	return words.Found() || effects.State.Has(StateDynamic)
}

// addBlock adds the statements of DO.
func (r *Redefinition) addBlock(options []*pg.Node) {
	b := splitBlock(tokenize(sourceOf(options)))
	nested := slices.ContainsFunc(b.statements, func(s string) bool { return tokenize(s).word(0) == "do" })
	if cmp.Or(optionOf(options, "language"), "plpgsql") != "plpgsql" || b.malformed || nested || len(b.executed) > 0 {
		r.Anything = true
		return
	}
	inner, calls := readRedefinition(strings.Join(b.statements, "\n;"))
	*r = inner
	r.Merge(Redefinition{Anything: calls}) // The facts of DO do not list those functions.
}

// addType adds a type and its array type.
func (r *Redefinition) addType(qualified []*pg.Node) {
	name := qualified[len(qualified)-1].GetString_().GetSval()
	r.Relations = append(r.Relations, Table{Name: name}, Table{Name: "_" + name})
}

func (r *Redefinition) addRelation(rel *pg.RangeVar, onlyWrites bool) {
	r.Relations = append(r.Relations, Table{rel.GetSchemaname(), rel.GetRelname(), onlyWrites})
}

func (r *Redefinition) addFunction(qualified []*pg.Node) {
	r.Functions = append(r.Functions, qualified[len(qualified)-1].GetString_().GetSval())
}

// addNamedRelations adds all relations of a statement. A foreign key or LIKE does not affect reads of the other table.
func (r *Redefinition) addNamedRelations(stmt *pg.Node, onlyWrites bool) {
	var referenced *pg.RangeVar
	eachMessage(stmt.ProtoReflect(), func(part any) {
		switch n := part.(type) {
		case *pg.Constraint:
			referenced = n.Pktable
		case *pg.TableLikeClause:
			referenced = n.Relation
		case *pg.RangeVar:
			r.addRelation(n, onlyWrites || n == referenced)
		}
	})
}

// mayAffectReads reports whether a subcommand of ALTER TABLE may change what a read of the table can run, or where.
func mayAffectReads(command *pg.Node) bool {
	switch c := command.GetAlterTableCmd(); c.GetSubtype() {
	case pg.AlterTableType_AT_AddConstraint: // An exclusion constraint has an index with any operator class.
		return c.Def.GetConstraint().GetContype() == pg.ConstrType_CONSTR_EXCLUSION
	case pg.AlterTableType_AT_ColumnDefault, pg.AlterTableType_AT_DropConstraint, pg.AlterTableType_AT_ValidateConstraint,
		pg.AlterTableType_AT_SetNotNull, pg.AlterTableType_AT_DropNotNull:
		return false
	}
	return true
}

// addMoved adds a relation that gets another name or schema. rel is nil for other kinds of objects.
func (r *Redefinition) addMoved(rel *pg.RangeVar, newName string) {
	r.Anything = rel == nil
	r.addRelation(rel, false)
	r.Relations = append(r.Relations, Table{Name: newName})
}

func (r *Redefinition) addDropped(n *pg.DropStmt) {
	for _, object := range n.Objects {
		switch kind := n.RemoveType; kind {
		case pg.ObjectType_OBJECT_FUNCTION, pg.ObjectType_OBJECT_PROCEDURE, pg.ObjectType_OBJECT_ROUTINE:
			r.addFunction(object.GetObjectWithArgs().GetObjname())
		case pg.ObjectType_OBJECT_TRIGGER, pg.ObjectType_OBJECT_POLICY, pg.ObjectType_OBJECT_RULE:
			parts := object.GetList().GetItems() // The object's own name follows that of its table.
			table := parts[len(parts)-2].GetString_().GetSval()
			r.Relations = append(r.Relations, Table{Name: table, Written: kind != pg.ObjectType_OBJECT_POLICY})
		default:
			r.Anything = !dropsRelations(kind) && kind != pg.ObjectType_OBJECT_SCHEMA
		}
	}
}
