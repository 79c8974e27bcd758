package livesql

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// Env describes the session for functions such as current_user.
type Env struct {
	User, Database, Version string
	// Settings holds the values for current_setting, keyed by lower-case name.
	Settings map[string]string
	Account  *Account // Account is charged with the Size of each query that is prepared.
	// SetConfig executes set_config. It may be nil.
	SetConfig func(name, value string, local bool) error
}

// Query is a compiled SELECT. It may be run any number of times.
type Query struct {
	Columns []Column
	Params  []uint32 // Params holds the type OIDs of the parameters.
	Reads   []string // Reads names the tables that the query reads, except those of pg_catalog.
	Size    int      // Size estimates the bytes that the query occupies while it is not running.

	catalog *Catalog
	env     Env
	plan    *plan // plan is nil for an unsupported query on the system catalogs, which returns no rows.
	cells   int
}

const (
	maxQueryLength = 16 << 10 // maxQueryLength is in bytes.
	// maxDepth limits the brackets, operators and words in a query, because each may add a level to the
	// parse tree.
	maxDepth = 1000

	maxColumns = 1664  // This is PostgreSQL's limit.
	maxParts   = 50000 // maxParts limits the expressions and columns of a plan, in which an operand may occur twice.
	partSize   = 512   // Each part needs about this many bytes.
)

// compiler compiles one query to a plan. It reports errors by panicking.
type compiler struct {
	catalog   *Catalog
	sql       string
	params    []Type
	tables    []*Table // tables lists each table that the query reads, once.
	plans     map[*Table]*plan
	position  int32 // position is the byte offset of the node being compiled, or -1 if it is unknown.
	account   *Account
	parts     int
	cells     int   // cells is the number of cells that a run needs.
	usedCells []int // usedCells lists the cells of the columns to which expressions refer, in compilation order.
}

// Prepare compiles a SELECT. declared holds the parameter type OIDs from the Parse message, where 0
// leaves a type unspecified. An error in the query is a *wire.Error.
func (c *Catalog) Prepare(sql string, declared []uint32, env Env) (q *Query, err error) {
	defer recoverError(&err)
	if strings.HasPrefix(sql, asyncpgTypeLookup) {
		return c.prepareArrayLookup(env), nil
	}
	statement := parse(sql).GetSelectStmt()
	if statement == nil {
		panic(wire.NewError(sqlstate.FeatureNotSupported, "only a single SELECT statement is supported here"))
	}
	return c.prepare(sql, statement, declared, env), nil
}

func (c *Catalog) prepare(sql string, statement *pg.SelectStmt, declared []uint32, env Env) *Query {
	for i, oid := range declared {
		if oid != 0 && TypeOf(oid) == Unknown {
			panic(wire.NewError(sqlstate.FeatureNotSupported, "the type of parameter $%d (OID %d) is not supported in the console", i+1, oid).
				WithHint("pass text, a number, a Boolean, a time, or a list of texts or integers"))
		}
	}
	t := &compiler{catalog: c, sql: sql, params: mapSlice(declared, TypeOf), plans: map[*Table]*plan{}, position: -1, account: env.Account}
	p, err := t.compileStatement(statement)
	if err != nil && !isResourceError(err) && t.answersEmpty(statement) {
		return &Query{Columns: emptyColumns(statement), Params: t.paramOIDs(declared)}
	}
	if err != nil {
		panic(t.withPosition(err))
	}
	q := &Query{Columns: p.columns, Params: t.paramOIDs(declared), catalog: c, env: env, plan: p, cells: t.cells, Size: t.parts * partSize}
	for _, table := range t.tables {
		if slices.Contains(c.tables, table) {
			q.Reads = append(q.Reads, table.Name)
		}
	}
	return q
}

func (comp *compiler) compileStatement(statement *pg.SelectStmt) (p *plan, err error) {
	defer recoverError(&err)
	p = comp.compileQuery(nil, statement)
	if len(p.columns) == 0 {
		panic(unsupported("SELECT without a column"))
	}
	return p, nil
}

// chargeParts adds to the size of the plan, and panics if the plan becomes too complex or exceeds the
// memory budget.
func (comp *compiler) chargeParts(parts int) {
	comp.parts += parts
	if comp.parts > maxParts {
		panic(tooComplex())
	}
	comp.account.mustReserve(parts * partSize)
}

func tooComplex() *wire.Error {
	return wire.NewError(sqlstate.StatementTooComplex, "the query is too long or too complex")
}

// isResourceError reports whether a query failed for lack of resources, rather than because it is
// invalid.
func isResourceError(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && (e.Code == sqlstate.OutOfMemory || e.Code == sqlstate.StatementTooComplex)
}

// readsOnlySystemTables reports whether all tables seen so far are in pg_catalog.
func (comp *compiler) readsOnlySystemTables() bool {
	isConsoleTable := func(table *Table) bool { return slices.Contains(comp.catalog.tables, table) }
	return len(comp.tables) > 0 && !slices.ContainsFunc(comp.tables, isConsoleTable)
}

func (comp *compiler) paramOIDs(declared []uint32) []uint32 {
	list := make([]uint32, len(comp.params))
	for i, typ := range comp.params {
		list[i] = typ.OID()
		if i < len(declared) && declared[i] != 0 {
			list[i] = declared[i]
		}
	}
	return list
}

// parse parses a single statement. It rejects input that is too long or too deeply nested for
// pg_query's recursion.
func parse(sql string) *pg.Node {
	if len(sql) > maxQueryLength || depthBound(sql) > maxDepth || strings.IndexByte(sql, 0) >= 0 {
		panic(tooComplex())
	}
	tree, err := pg.Parse(sql)
	if err != nil {
		panic(syntaxError(err))
	}
	if len(tree.Stmts) != 1 {
		panic(wire.NewError(sqlstate.FeatureNotSupported, "only a single SELECT statement is supported here"))
	}
	return tree.Stmts[0].Stmt
}

// depthBound returns an upper bound on the nesting depth of sql. It counts words, operators and opening
// brackets, because each may add a level; commas add none.
func depthBound(sql string) int {
	n, inWord := 0, false
	for _, r := range sql {
		letter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || r >= 0x80
		word := letter || r == '_' || (r >= '0' && r <= '9')
		if (word && !inWord) || strings.ContainsRune("([+-*/%^<>=!|&~@#:", r) {
			n++
		}
		inWord = word
	}
	return n
}

// emptyColumns returns the result columns for an unsupported query on the system catalogs.
func emptyColumns(s *pg.SelectStmt) []Column {
	for s.Op != pg.SetOperation_SETOP_NONE {
		s = s.Larg
	}
	return mapSlice(s.TargetList, func(node *pg.Node) Column {
		target := node.GetResTarget()
		return Column{Name: outputName(cmp.Or(target.Name, nameOf(target.Val.GetColumnRef().GetFields()))), Type: Text}
	})
}

// unnamed is PostgreSQL's name for a result column that has no other name.
const unnamed = "?column?"

func outputName(name string) string { return cmp.Or(name, unnamed) }
