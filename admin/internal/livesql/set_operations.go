package livesql

import (
	"fmt"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// compileSetOperation compiles UNION, INTERSECT and EXCEPT.
func (comp *compiler) compileSetOperation(s *scope, q *pg.SelectStmt) ([]expr, scan) {
	left, right := comp.compileQuery(s, q.Larg), comp.compileQuery(s, q.Rarg)
	word := strings.TrimPrefix(q.Op.String(), "SETOP_")
	p := unifyColumns(left, right, word)
	left, right = left.widenedTo(p.columns), right.widenedTo(p.columns)
	in := comp.newInput(s, p.columns, func(r *run, add func([]any)) {
		sides, wanted, isNew := []*plan{left, right}, func([]any) bool { return true }, r.newDistinctFilter(q.All)
		if word != "UNION" {
			sides, wanted = sides[:1], r.newMembershipFilter(right, word == "INTERSECT", q.All)
		}
		for _, side := range sides {
			r.withRows(side, func(rows *rowSet) {
				for row := range rows.each {
					r.step()
					if wanted(row) && isNew(row) {
						add(row)
					}
				}
			})
		}
	})
	for i := range s.visible {
		s.visible[i].null = p.untypedNull[i]
	}
	return s.visible, in.scan
}

// newMembershipFilter returns a function that accepts the rows that are in others if wanted is true
// (INTERSECT), or the rows that are not in it (EXCEPT). If all is true, each row of others matches only
// once.
func (r *run) newMembershipFilter(others *plan, wanted, all bool) func(row []any) bool {
	counts := map[string]int{}
	for row := range r.readRows(others).each {
		key := keyOf(row)
		r.retainRow([]any{key})
		counts[key]++
	}
	return func(row []any) bool {
		key := keyOf(row)
		found := counts[key] > 0
		if found && all {
			counts[key]--
		}
		return found == wanted
	}
}

// unifyColumns returns a plan that has the result columns of a set operation on left and right.
func unifyColumns(left, right *plan, word string) *plan {
	if len(left.columns) != len(right.columns) {
		panic(wire.NewError(sqlstate.SyntaxError, "each %s query must have the same number of columns", word))
	}
	p := &plan{}
	for i, c := range left.columns {
		typ, other := c.Type, right.columns[i].Type
		switch {
		case left.untypedNull[i], widens(typ, other):
			typ = other
		case !right.untypedNull[i] && unknownToText(typ) != unknownToText(other) && !widens(other, typ):
			panic(wire.NewError(sqlstate.DatatypeMismatch, "%s types %s and %s cannot be matched", word, typ, other))
		}
		p.columns = append(p.columns, Column{Name: c.Name, Type: typ})
		p.untypedNull = append(p.untypedNull, left.untypedNull[i] && right.untypedNull[i])
	}
	return p
}

// widenedTo returns a plan whose numbers are converted to the types of the given columns.
func (p *plan) widenedTo(columns []Column) *plan {
	if slices.EqualFunc(p.columns, columns, func(from, to Column) bool { return !widens(from.Type, to.Type) }) {
		return p
	}
	widened := *p
	widened.read = func(r *run) *rowSet {
		return &rowSet{all: mapSlice(r.readRows(p).all, func(row []any) []any {
			row = slices.Clone(row)
			for i, to := range columns {
				if row[i] != nil && widens(p.columns[i].Type, to.Type) {
					row[i] = convert(row[i], p.columns[i], to.Type)
				}
			}
			return r.retainRow(row)
		})}
	}
	return &widened
}

// compileValues compiles VALUES lists. All values in a column are converted to one type.
func (comp *compiler) compileValues(s *scope, q *pg.SelectStmt) ([]expr, scan) {
	var rows [][]expr
	for _, node := range q.ValuesLists {
		rows = append(rows, comp.compileExprs(s, node.GetList().Items))
		if len(rows[len(rows)-1]) != len(rows[0]) {
			panic(wire.NewError(sqlstate.SyntaxError, "VALUES lists must all be the same length"))
		}
	}
	var columns []Column
	for i := range rows[0] {
		column := mapSlice(rows, func(row []expr) expr { return row[i] })
		columns = append(columns, Column{Name: fmt.Sprintf("column%d", i+1), Type: comp.coerceToCommonType(column)})
		for j := range rows {
			rows[j][i] = column[j]
		}
	}
	in := comp.newInput(s, columns, func(r *run, add func([]any)) {
		for _, row := range rows {
			add(evalAll(r, row))
		}
	})
	return s.visible, in.scan
}
