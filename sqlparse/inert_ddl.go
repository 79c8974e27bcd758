package sqlparse

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// isInert reports whether a DDL statement is proven to change neither the code that a name can run nor the nodes that
// can read it. Any form that is not listed here has the trait Redefines.
func isInert(stmt *pg.Node) bool {
	switch n := stmt.GetNode().(type) {
	case *pg.Node_GrantStmt, *pg.Node_GrantRoleStmt, *pg.Node_AlterDefaultPrivilegesStmt, *pg.Node_AlterOwnerStmt,
		*pg.Node_CreateRoleStmt, *pg.Node_AlterRoleStmt, *pg.Node_AlterRoleSetStmt, *pg.Node_DropRoleStmt,
		*pg.Node_ReassignOwnedStmt, *pg.Node_DropOwnedStmt, *pg.Node_CommentStmt, *pg.Node_SecLabelStmt,
		*pg.Node_TruncateStmt, *pg.Node_RefreshMatViewStmt, *pg.Node_CreateEnumStmt, *pg.Node_AlterEnumStmt,
		*pg.Node_CreatedbStmt, *pg.Node_DropdbStmt, *pg.Node_AlterDatabaseStmt, *pg.Node_AlterDatabaseSetStmt,
		*pg.Node_CreateTableSpaceStmt, *pg.Node_DropTableSpaceStmt, *pg.Node_CreateStatsStmt, *pg.Node_AlterStatsStmt,
		*pg.Node_CreatePublicationStmt, *pg.Node_AlterPublicationStmt, *pg.Node_CreateSubscriptionStmt,
		*pg.Node_AlterSubscriptionStmt, *pg.Node_DropSubscriptionStmt, *pg.Node_CreateUserMappingStmt,
		*pg.Node_AlterUserMappingStmt, *pg.Node_DropUserMappingStmt:
		return true
	case *pg.Node_CreateStmt:
		c := n.CreateStmt
		if isTemporary(c.Relation) { // The catalog snapshot has no temporary tables.
			return len(c.InhRelations) == 0 && !callsUserFunction(stmt)
		}
		return c.Relation.Relpersistence != "u" && len(c.InhRelations) == 0 && hasOnlyInertParts(stmt)
	case *pg.Node_IndexStmt:
		return slices.Contains([]string{"btree", "hash"}, n.IndexStmt.AccessMethod) && hasOnlyInertParts(stmt)
	case *pg.Node_AlterTableStmt, *pg.Node_AlterSeqStmt:
		return hasOnlyInertParts(stmt)
	case *pg.Node_DropStmt:
		return dropsRelations(n.DropStmt.RemoveType) || !slices.ContainsFunc(n.DropStmt.Objects, mayBePermanent)
	}
	return false
}

func hasOnlyInertParts(stmt *pg.Node) bool {
	all := true
	eachMessage(stmt.ProtoReflect(), func(part any) { all = all && isInertPart(part) })
	return all
}

// isInertPart judges one node of a parse tree, apart from its children. An operator may be user-defined, and so may a
// function with arguments, whatever its name.
func isInertPart(part any) bool {
	switch n := part.(type) {
	case *pg.Node, *pg.List, *pg.String, *pg.Integer, *pg.Float, *pg.Boolean, *pg.A_Const, *pg.TypeCast, *pg.NullTest,
		*pg.SQLValueFunction, *pg.RangeVar, *pg.RoleSpec, *pg.CollateClause, *pg.ColumnDef, *pg.ReplicaIdentityStmt,
		*pg.CreateStmt, *pg.IndexStmt, *pg.AlterTableStmt, *pg.AlterSeqStmt:
		return true
	case *pg.DefElem:
		return n.Defname != "cache"
	case *pg.ColumnRef:
		return len(n.Fields) == 1 // t.f may call a function.
	case *pg.IndexElem:
		return len(n.Opclass) == 0
	case *pg.TypeName:
		schema, name := splitQualifiedName(n.Names)
		return schema == "pg_catalog" || (schema == "" && slices.Contains(commonTypes, name))
	case *pg.FuncCall:
		return !mayBeUserDefined(n) && len(n.Args) == 0
	case *pg.Constraint:
		writesReferrers := slices.ContainsFunc([]string{n.FkDelAction, n.FkUpdAction}, func(action string) bool {
			return action == "c" || action == "n" || action == "d" // CASCADE, SET NULL and SET DEFAULT
		})
		return !writesReferrers && n.Contype != pg.ConstrType_CONSTR_EXCLUSION
	case *pg.AlterTableCmd:
		return slices.Contains(inertSubcommands, n.Subtype)
	}
	return false
}

// commonTypes lists built-in types that the grammar leaves unqualified.
var commonTypes = []string{"bigserial", "bool", "bytea", "date", "float4", "float8", "inet", "int2", "int4", "int8",
	"json", "jsonb", "serial", "smallserial", "text", "timestamptz", "tsvector", "uuid"}

// inertSubcommands includes the enabling of triggers, because the catalog snapshot also has the disabled ones.
var inertSubcommands = []pg.AlterTableType{
	pg.AlterTableType_AT_AddColumn, pg.AlterTableType_AT_DropColumn, pg.AlterTableType_AT_AlterColumnType,
	pg.AlterTableType_AT_ColumnDefault, pg.AlterTableType_AT_SetNotNull, pg.AlterTableType_AT_DropNotNull,
	pg.AlterTableType_AT_ValidateConstraint, pg.AlterTableType_AT_DropConstraint, pg.AlterTableType_AT_ChangeOwner,
	pg.AlterTableType_AT_SetStatistics, pg.AlterTableType_AT_SetStorage, pg.AlterTableType_AT_SetTableSpace,
	pg.AlterTableType_AT_SetRelOptions, pg.AlterTableType_AT_ResetRelOptions, pg.AlterTableType_AT_ReplicaIdentity,
	pg.AlterTableType_AT_EnableTrig, pg.AlterTableType_AT_EnableTrigAll, pg.AlterTableType_AT_EnableTrigUser,
	pg.AlterTableType_AT_DisableTrig, pg.AlterTableType_AT_DisableTrigAll, pg.AlterTableType_AT_DisableTrigUser,
}

// mayBePermanent reports whether an object of a DROP statement is anything but a function in the
// temporary schema.
func mayBePermanent(object *pg.Node) bool {
	name := object.GetObjectWithArgs().GetObjname()
	return len(name) < 2 || !isTempSchema(name[0].GetString_().GetSval())
}
