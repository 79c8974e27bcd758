package livesql

import (
	"math"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// sortKey is one ORDER BY item. column is an index into the rows being sorted.
type sortKey struct {
	column     int
	descending bool
	nullsFirst bool
}

// compileSortKeys compiles ORDER BY. A name or a number may refer to one of the first outputs columns.
// An expression that is not in columns yet is appended to it.
func (comp *compiler) compileSortKeys(s *scope, list []*pg.Node, columns *[]expr, outputs int) (keys []sortKey) {
	for _, node := range list {
		by := node.GetSortBy()
		if len(by.UseOp) > 0 {
			panic(unsupported("ORDER BY ... USING"))
		}
		descending := by.SortbyDir == pg.SortByDir_SORTBY_DESC
		keys = append(keys, sortKey{comp.resolveSortColumn(s, by.Node, columns, outputs), descending, by.SortbyNulls == pg.SortByNulls_SORTBY_NULLS_FIRST ||
			(by.SortbyNulls != pg.SortByNulls_SORTBY_NULLS_LAST && descending)})
		checkComparable((*columns)[keys[len(keys)-1].column])
	}
	return keys
}

func (comp *compiler) resolveSortColumn(s *scope, node *pg.Node, columns *[]expr, outputs int) int {
	comp.notePosition(node)
	i := outputPosition(node, outputs, "ORDER BY")
	if name := bareName(node); i < 0 && name != "" {
		i = slices.IndexFunc((*columns)[:outputs], func(e expr) bool { return outputName(e.name) == name })
	}
	if i >= 0 {
		return i
	}
	e := comp.compileExpr(s, node)
	i = slices.IndexFunc(*columns, func(other expr) bool { return other.key == e.key })
	if i < 0 {
		*columns = append(*columns, e)
		return len(*columns) - 1
	}
	return i
}

// outputPosition returns the zero-based index of the output column that node selects by number, or -1
// if node is not a number.
func outputPosition(node *pg.Node, columns int, clause string) int {
	c := node.GetAConst()
	if c.GetIval() == nil || columns == 0 {
		return -1
	}
	n := int(c.GetIval().Ival)
	if n < 1 || n > columns {
		panic(wire.NewError(sqlstate.InvalidColumnReference, "%s position %d is not in select list", clause, n))
	}
	return n - 1
}

// bareName returns the name in an unqualified column reference, or "" for any other node.
func bareName(node *pg.Node) string {
	if fields := node.GetColumnRef().GetFields(); len(fields) == 1 {
		return nameOf(fields)
	}
	return ""
}

func (r *run) sortRows(rows [][]any, by []sortKey) {
	slices.SortStableFunc(rows, func(a, b []any) int {
		r.step()
		for _, k := range by {
			x, y := a[k.column], b[k.column]
			if k.descending {
				x, y = y, x
			}
			if order := compareNulls(x, y, k.nullsFirst != k.descending); order != 0 {
				return order
			}
		}
		return 0
	})
}

// newDistinctFilter returns a function that reports whether a row is seen for the first time. If all is
// true, that function accepts every row.
func (r *run) newDistinctFilter(all bool) func(row []any) bool {
	seen := map[string]bool{}
	return func(row []any) bool {
		if all {
			return true
		}
		key := keyOf(row)
		if seen[key] {
			return false
		}
		r.retainRow([]any{key})
		seen[key] = true
		return true
	}
}

// resultClauses holds the compiled DISTINCT, ORDER BY, LIMIT and OFFSET clauses of a query.
type resultClauses struct {
	topLevel      bool // topLevel is true if the result goes to the client.
	distinct      bool
	distinctOn    []int // distinctOn holds the column indexes of DISTINCT ON.
	keys          []sortKey
	sortOnly      []expr // sortOnly holds the sort expressions that are not output columns.
	count, offset expr
}

func (comp *compiler) compileResultClauses(s *scope, q *pg.SelectStmt, targets []expr) resultClauses {
	columns := slices.Clone(targets)
	a := resultClauses{topLevel: s.parent == nil, keys: comp.compileSortKeys(s, q.SortClause, &columns, len(targets)),
		count: comp.compileRowCount(s, q.LimitCount), offset: comp.compileRowCount(s, q.LimitOffset)}
	a.distinct = len(q.DistinctClause) > 0 && q.DistinctClause[0].GetNode() == nil
	if !a.distinct {
		for _, node := range q.DistinctClause {
			a.distinctOn = append(a.distinctOn, comp.resolveSortColumn(s, node, &columns, len(targets)))
		}
		a.addDistinctOnKeys()
	}
	a.sortOnly = columns[len(targets):]
	return a
}

func (comp *compiler) compileRowCount(s *scope, node *pg.Node) expr {
	if node == nil {
		return constant(nil, Int8)
	}
	e := comp.compileExpr(s.withoutFrom(), node)
	comp.notePosition(node)
	return comp.coerce(e, Int8)
}

// addDistinctOnKeys checks that ORDER BY starts with the DISTINCT ON columns, and adds those that are
// missing. Sorting then puts the row to keep first in each group.
func (c *resultClauses) addDistinctOnKeys() {
	for _, k := range c.keys[:min(len(c.distinctOn), len(c.keys))] {
		if !slices.Contains(c.distinctOn, k.column) {
			panic(wire.NewError(sqlstate.InvalidColumnReference, "SELECT DISTINCT ON expressions must match initial ORDER BY expressions"))
		}
	}
	for _, column := range c.distinctOn {
		if !slices.ContainsFunc(c.keys, func(k sortKey) bool { return k.column == column }) {
			c.keys = append(c.keys, sortKey{column: column})
		}
	}
}

// apply evaluates targets for each input row, and applies the clauses to the result.
func (c resultClauses) apply(r *run, rows scan, targets []expr) *rowSet {
	count, offset := evalRowCount(r, c.count, math.MaxInt32), evalRowCount(r, c.offset, 0)
	var all [][]any
	size, isNew := 0, r.newDistinctFilter(!c.distinct)
	withEarlyExit(func(stop func()) {
		rows(r, func() {
			row := evalAll(r, targets)
			if !isNew(row) {
				return
			}
			all = append(all, r.retainRow(slices.Concat(row, evalAll(r, c.sortOnly))))
			size += sizeOf(row)
			if c.topLevel && (len(all) > maxRows || size > maxSize) {
				panic(wire.NewError(sqlstate.ProgramLimitExceeded, "the result is too large"))
			}
			if len(c.keys) == 0 && len(all) >= offset+count {
				stop()
			}
		})
	})
	r.sortRows(all, c.keys)
	if isNew := r.newDistinctFilter(false); len(c.distinctOn) > 0 {
		all = slices.DeleteFunc(all, func(row []any) bool { return !isNew(pickColumns(row, c.distinctOn)) })
	}
	all = all[min(offset, len(all)):min(offset+count, len(all))]
	return &rowSet{all: mapSlice(all, func(row []any) []any { return row[:len(row)-len(c.sortOnly)] })}
}

func pickColumns(row []any, columns []int) []any {
	return mapSlice(columns, func(column int) any { return row[column] })
}

func evalRowCount(r *run, e expr, otherwise int) int {
	n, given := e.eval(r).(int64)
	switch {
	case !given:
		return otherwise
	case n < 0:
		panic(wire.NewError(sqlstate.InvalidRowCountInLimit, "LIMIT and OFFSET must not be negative"))
	}
	return int(min(n, math.MaxInt32))
}
