package sqlparse

import (
	"bytes"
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
	} else if !isInert(stmt) {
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

// isConcurrent returns Facts.Concurrent. These are the callers of WaitForOlderSnapshots and WaitForLockers.
func isConcurrent(stmt *pg.Node) bool {
	switch n := stmt.GetNode().(type) {
	case *pg.Node_IndexStmt:
		return n.IndexStmt.Concurrent
	case *pg.Node_DropStmt:
		return n.DropStmt.Concurrent
	case *pg.Node_ReindexStmt:
		return slices.ContainsFunc(n.ReindexStmt.Params, func(p *pg.Node) bool {
			return p.GetDefElem().GetDefname() == "concurrently"
		})
	case *pg.Node_AlterTableStmt:
		return slices.ContainsFunc(n.AlterTableStmt.Cmds, func(command *pg.Node) bool {
			c := command.GetAlterTableCmd()
			finalizes := c.GetSubtype() == pg.AlterTableType_AT_DetachPartitionFinalize
			return finalizes || c.GetDef().GetPartitionCmd().GetConcurrent()
		})
	}
	return false
}

// awaitsLockers returns Facts.AwaitsLockers.
func awaitsLockers(stmt *pg.Node) bool {
	return stmt.GetDropStmt().GetConcurrent() || slices.ContainsFunc(stmt.GetAlterTableStmt().GetCmds(), func(c *pg.Node) bool {
		return c.GetAlterTableCmd().GetDef().GetPartitionCmd().GetConcurrent()
	})
}

// mayBeConcurrent is isConcurrent for a query that was not parsed. No such statement is long.
func mayBeConcurrent(sql []byte) bool {
	isDDL := slices.Contains([]string{"create", "drop", "alter", "reindex", "repack"}, leadingWord(sql))
	return isDDL && len(sql) <= MaxDetailLength && bytes.Contains(bytes.ToLower(sql), []byte("concurrently"))
}

// replacesIndexes returns Facts.ReplacesIndexes for a statement that has Facts.Concurrent.
func replacesIndexes(sql []byte) bool {
	return slices.Contains([]string{"reindex", "repack"}, leadingWord(sql))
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

// callsUserFunction reports whether a statement contains a call of a function that may be user-defined.
func callsUserFunction(stmt *pg.Node) (found bool) {
	eachMessage(stmt.ProtoReflect(), func(part any) {
		n, ok := part.(*pg.FuncCall)
		found = found || (ok && mayBeUserDefined(n))
	})
	return found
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
	return v
}

func makesTemporary(stmt *pg.Node) bool {
	switch n := stmt.GetNode().(type) {
	case *pg.Node_CreateStmt:
		return lastsInSession(n.CreateStmt.Relation, n.CreateStmt.Oncommit)
	case *pg.Node_CreateForeignTableStmt:
		return isTemporary(n.CreateForeignTableStmt.BaseStmt.GetRelation())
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
	return isTemporary(rel) && onCommit != pg.OnCommitAction_ONCOMMIT_DROP
}

func isTemporary(rel *pg.RangeVar) bool {
	return rel.GetRelpersistence() == "t" || isTempSchema(rel.GetSchemaname())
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
	case *pg.Node_CreateStatsStmt:
		return n.CreateStatsStmt.Defnames
	case *pg.Node_CreateConversionStmt:
		return n.CreateConversionStmt.ConversionName
	case *pg.Node_CreateOpClassStmt:
		return n.CreateOpClassStmt.Opclassname
	case *pg.Node_CreateOpFamilyStmt:
		return n.CreateOpFamilyStmt.Opfamilyname
	}
	return nil
}
