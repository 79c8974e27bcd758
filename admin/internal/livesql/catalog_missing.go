package livesql

import (
	"maps"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// emptyCatalogs lists the catalogs of objects that the console's database has none of, with the columns that
// programs use in outer joins and subqueries. A relation that describes a server must not be among them.
var emptyCatalogs = map[string]string{
	"pg_am":         "oid:oid amname:text amtype:text",
	"pg_attrdef":    "oid:oid adrelid:oid adnum:int4 adbin:text",
	"pg_collation":  "oid:oid collname:text",
	"pg_constraint": "oid:oid conname:text contype:text conrelid:oid contypid:oid conindid:oid confrelid:oid",
	"pg_depend":     "classid:oid objid:oid refclassid:oid refobjid:oid deptype:text",
	"pg_enum":       "oid:oid enumtypid:oid enumlabel:text enumsortorder:float8",
	"pg_extension":  "oid:oid extname:text extversion:text",
	"pg_index":      "indexrelid:oid indrelid:oid",
	"pg_inherits":   "inhrelid:oid inhparent:oid",
	"pg_proc":       "oid:oid proname:text pronamespace:oid",
	"pg_range":      "rngtypid:oid rngsubtype:oid rngmultitypid:oid",
	"pg_sequence":   "seqrelid:oid",

	"pg_default_acl": "oid:oid", "pg_event_trigger": "oid:oid", "pg_foreign_server": "oid:oid", "pg_foreign_table": "ftrelid:oid",
	"pg_policy": "oid:oid", "pg_publication": "oid:oid", "pg_rewrite": "oid:oid", "pg_statistic_ext": "oid:oid", "pg_trigger": "oid:oid",
}

func emptyTables() []*Table {
	return mapSlice(slices.Sorted(maps.Keys(emptyCatalogs)), func(name string) *Table {
		return systemTable(name, emptyCatalogs[name], func() [][]any { return nil })
	})
}

// missingSystemRelation returns the error for a relation of PostgreSQL that the console does not have.
func missingSystemRelation(name string) *wire.Error {
	hint := `\d lists the console's views`
	if view := map[string]string{"pg_stat_replication": "pool_replication", "pg_stat_wal_receiver": "pool_replication",
		"pg_stat_activity": "pool_sessions", "pg_locks": "pool_sessions", "pg_stat_statements": "pool_statements",
		"pg_stat_database": "stats", "pg_tables": "information_schema.tables", "pg_views": "information_schema.tables"}[name]; view != "" {
		hint = "use " + view
	}
	return wire.NewError(sqlstate.UndefinedTable, "relation %q does not exist in the console", name).
		WithHint(hint + `; to query both kinds together, install the console's views in a database with "pgherd views"`)
}

// answersEmpty reports whether a query that could not be compiled gets no rows instead of its error.
func (comp *compiler) answersEmpty(s *pg.SelectStmt) bool {
	// Drivers that use the binary format, such as Npgsql, cannot connect unless they can load the types with their
	// receive functions. The console has no such functions, and no user-defined types.
	loadsTypes := len(comp.tables) > 1 && comp.tables[0].Name == "pg_type" && strings.Contains(comp.sql, "typreceive")
	return comp.readsOnlySystemTables() && (loadsTypes || comp.hasNoRows(s))
}

// hasNoRows reports whether each row of a query would have to come from one of the emptyCatalogs.
func (comp *compiler) hasNoRows(s *pg.SelectStmt) bool {
	if s.Op != pg.SetOperation_SETOP_NONE {
		return comp.hasNoRows(s.Larg) && comp.hasNoRows(s.Rarg)
	}
	hasTotal := len(s.GroupClause) == 0 && slices.ContainsFunc(s.TargetList, func(n *pg.Node) bool {
		return comp.isAggregate(nameOf(n.GetResTarget().GetVal().GetFuncCall().GetFuncname()))
	})
	return !hasTotal && slices.ContainsFunc(s.FromClause, comp.isEmptyItem)
}

func (comp *compiler) isEmptyItem(item *pg.Node) bool {
	if sub := item.GetRangeSubselect(); sub != nil {
		return comp.hasNoRows(sub.Subquery.GetSelectStmt())
	}
	switch j := item.GetJoinExpr(); j.GetJointype() {
	case pg.JoinType_JOIN_INNER:
		return comp.isEmptyItem(j.Larg) || comp.isEmptyItem(j.Rarg)
	case pg.JoinType_JOIN_LEFT:
		return comp.isEmptyItem(j.Larg)
	}
	return emptyCatalogs[item.GetRangeVar().GetRelname()] != ""
}

// listsViews reports whether a query is that of psql's \dv. For all others, including \dt, the views are tables.
func listsViews(sql string) bool { return strings.Contains(sql, "relkind IN ('v','')") }

// asyncpgTypeLookup begins the query that asyncpg needs before it can send or receive a list of integers.
const asyncpgTypeLookup = "WITH RECURSIVE typeinfo_tree("

// prepareArrayLookup returns what that query amounts to without domains, ranges and composite types.
func (c *Catalog) prepareArrayLookup(env Env) *Query {
	const sql = `SELECT typtype AS kind, typdelim AS elemdelim, oid, 'pg_catalog' AS ns, typname AS name, typelem AS elemtype,
		format_type(typelem) AS elemtype_name, NULL AS basetype, NULL AS range_subtype, NULL AS attrtypoids FROM pg_type WHERE oid = ANY ($1)`
	q := c.prepare(sql, parse(sql).GetSelectStmt(), []uint32{oidArrayOID}, env)
	q.Columns[0].Type, q.Columns[1].Type = singleByte, singleByte
	return q
}
