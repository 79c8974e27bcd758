package livesql

import (
	"fmt"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// scope holds the names that the expressions of one SELECT may use. A name that is not found is looked
// up in the enclosing query's scope.
type scope struct {
	parent    *scope
	relations map[string][]expr // relations maps each relation in FROM to its columns.
	// visible lists the columns to which * expands. Each pair of USING columns appears once.
	visible        []expr
	queries        map[string]*plan // queries holds the WITH queries by name.
	windowNames    map[string]*pg.WindowDef
	clause         clause // clause is the clause being compiled.
	columnUses     []columnUse
	groups         []expr // groups holds the GROUP BY expressions.
	grouped        bool   // grouped is true if the query has GROUP BY, HAVING or an aggregate.
	aggregates     []aggregate
	windows        []window
	hasSetFunction bool  // hasSetFunction is true if the select list has a set-returning function.
	cells          []int // cells lists the cells that make up a row of the scope.
}

// clause identifies a part of a query. It determines which kinds of expressions are allowed.
type clause int

const (
	inTargets clause = iota // inTargets is the select list, and also ORDER BY.
	inWhere
	inGroup
	inHaving
	inAggregate
	inSetFunction // inSetFunction is the argument list of a set-returning function.
	inFrom
)

func (c clause) String() string {
	return [...]string{"the select list", "WHERE", "GROUP BY", "HAVING", "an aggregate's argument",
		"the arguments of a set-returning function", "JOIN conditions"}[c]
}

func (s *scope) newChild() *scope {
	return &scope{parent: s, relations: map[string][]expr{}, queries: map[string]*plan{}}
}

// withoutFrom returns the scope without its FROM items, as a subquery in FROM that is not LATERAL sees
// it.
func (s *scope) withoutFrom() *scope { return &scope{parent: s.parent, queries: s.queries} }

// enterClause makes c the current clause until leave is called.
func (s *scope) enterClause(c clause) (leave func()) {
	outside := s.clause
	s.clause = c
	return func() { s.clause = outside }
}

// resolveColumn resolves a column name, which may be qualified with its relation.
func (comp *compiler) resolveColumn(s *scope, parts []string) expr {
	qualifier, name := strings.Join(parts[max(len(parts)-2, 0):len(parts)-1], ""), parts[len(parts)-1]
	relationKnown := qualifier == ""
	var others []string
	for ; s != nil; s = s.parent {
		found := columnsNamed(s.columns(qualifier), name)
		if len(found) > 1 {
			panic(wire.NewError(sqlstate.AmbiguousColumn, "column reference %q is ambiguous", name))
		}
		if len(found) == 1 {
			comp.recordColumnUse(s, found[0], strings.Join(parts, "."))
			return found[0]
		}
		relationKnown = relationKnown || s.columns(qualifier) != nil
		others = append(others, mapSlice(s.visible, func(e expr) string { return e.name })...)
	}
	if !relationKnown {
		panic(wire.NewError(sqlstate.UndefinedTable, "missing FROM-clause entry for table %q", qualifier))
	}
	e := wire.NewError(sqlstate.UndefinedColumn, "column %q does not exist", strings.Join(parts, "."))
	e.Hint = didYouMean(name, others)
	panic(e)
}

// columns returns the columns of a relation, or nil if the scope has no such relation. For "", it
// returns all visible columns.
func (s *scope) columns(relation string) []expr {
	if relation == "" {
		return s.visible
	}
	return s.relations[relation]
}

func columnsNamed(columns []expr, name string) (found []expr) {
	for _, e := range columns {
		if e.name == name {
			found = append(found, e)
		}
	}
	return found
}

// newCell allocates a cell for a value that every row of the scope has.
func (comp *compiler) newCell(s *scope) int {
	comp.cells++
	s.cells = append(s.cells, comp.cells-1)
	return comp.cells - 1
}

// newColumns allocates cells for a relation's columns, and returns the expressions that read them.
func (comp *compiler) newColumns(s *scope, columns []Column) []expr {
	return mapSlice(columns, func(c Column) expr {
		cell := comp.newCell(s)
		return expr{name: c.Name, typ: unknownToText(c.Type), key: fmt.Sprint("$", cell), cells: []int{cell},
			isColumn: true,
			eval:     func(r *run) any { return r.cells[cell] }}
	})
}

// saveRow returns a copy of the scope's current row, which restoreRow can load again.
func (s *scope) saveRow(r *run) []any {
	return r.retainRow(pickColumns(r.cells, s.cells))
}

func (s *scope) restoreRow(r *run, row []any) {
	for i, cell := range s.cells {
		r.cells[cell] = row[i]
	}
}

// columnUse is a column reference that checkGrouping must verify. In a grouped query, PostgreSQL
// requires a column to be grouped, inside a grouped expression, or inside an aggregate.
type columnUse struct {
	name     string
	position int32
	keys     []string // keys holds the keys of the column and of the expressions that contain it.
}

func (comp *compiler) recordColumnUse(s *scope, c expr, name string) {
	comp.usedCells = append(comp.usedCells, c.cells...)
	if s.clause == inTargets || s.clause == inHaving {
		s.columnUses = append(s.columnUses, columnUse{name, comp.position, []string{c.key}})
	}
}

func (comp *compiler) checkGrouping(s *scope) {
	grouped := func(key string) bool {
		return slices.ContainsFunc(s.groups, func(e expr) bool { return e.key == key })
	}
	for _, c := range s.columnUses {
		if s.grouped && !slices.ContainsFunc(c.keys, grouped) {
			comp.position = c.position
			panic(wire.NewError(sqlstate.GroupingError, "column %q must appear in the GROUP BY clause or be used in an aggregate function", c.name))
		}
	}
}
