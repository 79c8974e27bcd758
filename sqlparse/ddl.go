package sqlparse

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// classifyDDL classifies all remaining statements as DDL. It sets a pin if the statement creates a
// temporary object.
func classifyDDL(stmt *pg.Node) stmtFacts {
	v := stmtFacts{kind: DDL, traits: Writes, exclusiveDatabase: exclusiveDatabaseOf(stmt)}
	v.terminatesSessions = len(stmt.GetDropdbStmt().GetOptions()) > 0 // FORCE is the only option.
	switch stmt.GetNode().(type) {
	case *pg.Node_DropStmt, *pg.Node_DropOwnedStmt:
		v.traits |= Releases
	}
	if makesTemporary(stmt) {
		v.pin = PinTempTable
		v.traits |= SessionState
	} else if redefines(stmt) {
		v.traits |= Redefines
	}
	return v
}

// exclusiveDatabaseOf returns the database that must have no other connections for stmt to succeed, or
// "". See CountOtherDBBackends in PostgreSQL's dbcommands.c.
func exclusiveDatabaseOf(stmt *pg.Node) string {
	switch n := stmt.GetNode().(type) {
	case *pg.Node_DropdbStmt:
		return n.DropdbStmt.Dbname
	case *pg.Node_RenameStmt:
		if n.RenameStmt.RenameType == pg.ObjectType_OBJECT_DATABASE {
			return n.RenameStmt.Subname
		}
	case *pg.Node_AlterDatabaseStmt:
		if optionOf(n.AlterDatabaseStmt.Options, "tablespace") != "" {
			return n.AlterDatabaseStmt.Dbname
		}
	case *pg.Node_CreatedbStmt:
		return cmp.Or(optionOf(n.CreatedbStmt.Options, "template"), "template1")
	}
	return ""
}

// optionOf returns the string value of an option, or "" if it is missing.
func optionOf(options []*pg.Node, name string) string {
	for _, o := range options {
		if e := o.GetDefElem(); e.GetDefname() == name {
			return e.GetArg().GetString_().GetSval()
		}
	}
	return ""
}

// redefines reports whether a DDL statement may change which functions and relations a standby can
// serve, or which relations, operators and types call functions. Dropping a relation or creating a
// plain table changes neither.
func redefines(stmt *pg.Node) bool {
	switch n := stmt.GetNode().(type) {
	case *pg.Node_CreateFunctionStmt, *pg.Node_AlterFunctionStmt, *pg.Node_DefineStmt,
		*pg.Node_CreateExtensionStmt, *pg.Node_AlterExtensionStmt, *pg.Node_AlterExtensionContentsStmt,
		*pg.Node_ViewStmt, *pg.Node_RuleStmt, *pg.Node_CreateSchemaStmt, *pg.Node_CreateSeqStmt,
		*pg.Node_RenameStmt, *pg.Node_AlterObjectSchemaStmt,
		*pg.Node_CreateTrigStmt, *pg.Node_CreateEventTrigStmt, *pg.Node_CreatePolicyStmt, *pg.Node_AlterPolicyStmt,
		*pg.Node_CreateDomainStmt, *pg.Node_AlterDomainStmt, *pg.Node_CreateCastStmt,
		*pg.Node_CreateForeignTableStmt, *pg.Node_ImportForeignSchemaStmt, *pg.Node_CreateOpClassStmt:
		return true
	case *pg.Node_CreateStmt:
		return n.CreateStmt.Relation.GetRelpersistence() == "u" || len(n.CreateStmt.InhRelations) > 0 || callsUserFunction(stmt)
	case *pg.Node_AlterTableStmt:
		return altersRouting(n.AlterTableStmt) || callsUserFunction(stmt)
	case *pg.Node_DropStmt:
		return !dropsRelations(n.DropStmt.RemoveType) && slices.ContainsFunc(n.DropStmt.Objects, mayBePermanent)
	}
	return false
}

// mayBePermanent reports whether an object of a DROP statement is anything but a function in the
// temporary schema.
func mayBePermanent(object *pg.Node) bool {
	name := object.GetObjectWithArgs().GetObjname()
	return len(name) < 2 || !isTempSchema(name[0].GetString_().GetSval())
}

// callsUserFunction reports whether a statement contains a call of a function that may be user-defined.
func callsUserFunction(stmt *pg.Node) (found bool) {
	eachMessage(stmt.ProtoReflect(), func(part any) {
		n, ok := part.(*pg.FuncCall)
		found = found || (ok && mayBeUserDefined(n))
	})
	return found
}

// altersRouting reports whether an ALTER TABLE may change which functions the relation calls, or which
// nodes can read it.
func altersRouting(n *pg.AlterTableStmt) bool {
	for _, cmd := range n.Cmds {
		switch cmd.GetAlterTableCmd().GetSubtype() {
		case pg.AlterTableType_AT_SetLogged, pg.AlterTableType_AT_SetUnLogged,
			pg.AlterTableType_AT_AttachPartition, pg.AlterTableType_AT_AddInherit, pg.AlterTableType_AT_AddConstraint,
			pg.AlterTableType_AT_EnableRowSecurity:
			return true
		}
	}
	return false
}

func dropsRelations(what pg.ObjectType) bool {
	switch what {
	case pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_VIEW, pg.ObjectType_OBJECT_MATVIEW,
		pg.ObjectType_OBJECT_SEQUENCE, pg.ObjectType_OBJECT_FOREIGN_TABLE, pg.ObjectType_OBJECT_INDEX:
		return true
	}
	return false
}

func (a *analyzer) classifyCreateAs(stmt *pg.Node) stmtFacts {
	v := a.classifyQuery(DDL, Writes)
	v.executes = executedName(stmt)
	if stmt.GetCreateTableAsStmt().Into.GetRel().GetRelpersistence() == "u" {
		v.traits |= Redefines
	}
	return v
}

func makesTemporary(stmt *pg.Node) bool {
	switch n := stmt.GetNode().(type) {
	case *pg.Node_CreateStmt:
		return lastsInSession(n.CreateStmt.Relation, n.CreateStmt.Oncommit)
	case *pg.Node_ViewStmt:
		return lastsInSession(n.ViewStmt.View, pg.OnCommitAction_ONCOMMIT_NOOP)
	case *pg.Node_CreateSeqStmt:
		return lastsInSession(n.CreateSeqStmt.Sequence, pg.OnCommitAction_ONCOMMIT_NOOP)
	case *pg.Node_CompositeTypeStmt:
		return lastsInSession(n.CompositeTypeStmt.Typevar, pg.OnCommitAction_ONCOMMIT_NOOP)
	}
	name := definedName(stmt)
	return len(name) > 1 && isTempSchema(name[0].GetString_().GetSval())
}

// lastsInSession reports whether a new relation is temporary and outlives the transaction.
func lastsInSession(rel *pg.RangeVar, onCommit pg.OnCommitAction) bool {
	temporary := rel.GetRelpersistence() == "t" || isTempSchema(rel.GetSchemaname())
	return temporary && onCommit != pg.OnCommitAction_ONCOMMIT_DROP
}

// definedName returns the qualified name of the object that a CREATE statement creates, for objects
// other than relations.
func definedName(stmt *pg.Node) []*pg.Node {
	switch n := stmt.GetNode().(type) {
	case *pg.Node_CreateFunctionStmt:
		return n.CreateFunctionStmt.Funcname
	case *pg.Node_DefineStmt:
		return n.DefineStmt.Defnames
	case *pg.Node_CreateEnumStmt:
		return n.CreateEnumStmt.TypeName
	case *pg.Node_CreateRangeStmt:
		return n.CreateRangeStmt.TypeName
	case *pg.Node_CreateDomainStmt:
		return n.CreateDomainStmt.Domainname
	}
	return nil
}
