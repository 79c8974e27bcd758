package livesql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// trackOuterReferences compiles a nested query by calling compile, and records the cells of enclosing
// queries on which it depends.
func (comp *compiler) trackOuterReferences(compile func() *plan) *plan {
	first, before := comp.cells, len(comp.usedCells)
	p := compile()
	for _, cell := range comp.usedCells[before:] {
		if cell < first {
			p.outer = append(p.outer, cell)
		}
	}
	comp.usedCells = append(comp.usedCells[:before], p.outer...)
	return p
}

// compileQuery compiles a SELECT, VALUES or set operation, with its WITH, DISTINCT, ORDER BY, LIMIT and
// OFFSET clauses.
func (comp *compiler) compileQuery(outer *scope, q *pg.SelectStmt) *plan {
	rejectUnsupportedClauses(q)
	return comp.trackOuterReferences(func() *plan {
		s, compileBody := outer.newChild(), comp.compileSimpleSelect
		comp.compileWith(s, q.WithClause)
		switch {
		case q.Op != pg.SetOperation_SETOP_NONE:
			compileBody = comp.compileSetOperation
		case len(q.ValuesLists) > 0:
			compileBody = comp.compileValues
		}
		targets, rows := compileBody(s, q)
		keepsAllRows := q.Op == pg.SetOperation_SETOP_NONE || (q.Op == pg.SetOperation_SETOP_UNION && q.All)
		isDistinct := len(q.DistinctClause) > 0 && q.DistinctClause[0].GetNode() == nil // DISTINCT ON has a node.
		if isDistinct || !keepsAllRows {
			checkComparable(targets...)
		}
		result := comp.compileResultClauses(s, q, targets)
		if !comp.readsOnlySystemTables() {
			comp.checkGrouping(s)
		}
		p := &plan{read: func(r *run) *rowSet { return result.apply(r, rows, targets) }}
		for _, e := range targets {
			p.columns = append(p.columns, Column{Name: outputName(e.name), Type: e.typ})
			p.untypedNull = append(p.untypedNull, e.null)
		}
		return p
	})
}

func rejectUnsupportedClauses(q *pg.SelectStmt) {
	switch {
	case q.IntoClause != nil:
		panic(unsupported("SELECT INTO"))
	case len(q.LockingClause) > 0:
		panic(unsupported("FOR UPDATE"))
	case q.LimitOption == pg.LimitOption_LIMIT_OPTION_WITH_TIES:
		panic(unsupported("WITH TIES"))
	}
}

// compileSimpleSelect compiles SELECT ... FROM ... WHERE ... GROUP BY ... HAVING. It returns the select
// list and the scan of the rows from which that list is computed.
func (comp *compiler) compileSimpleSelect(s *scope, q *pg.SelectStmt) (targets []expr, rows scan) {
	var items []input
	for _, node := range q.FromClause {
		items = append(items, comp.compileFromItem(s, node))
	}
	s.defineWindows(q.WindowClause)
	for _, node := range q.TargetList {
		list, more := comp.compileTarget(s, q, node.GetResTarget())
		targets, items = append(targets, list...), append(items, more...)
		if len(targets) > maxColumns {
			panic(wire.NewError(sqlstate.TooManyColumns, "target lists can have at most %d entries", maxColumns))
		}
		comp.chargeParts(len(list))
	}
	s.groups = comp.compileGroupBy(s, q, targets)
	from := joinAll(items, comp.compileConditions(s, inWhere, q.WhereClause))
	having := comp.compileConditions(s, inHaving, q.HavingClause)
	return targets, func(r *run, each func()) {
		s.scanWithWindows(r, func(r *run, each func()) {
			s.scanGroups(r, from.scan, func() {
				if allTrue(having, r) {
					each()
				}
			})
		}, each)
	}
}

// compileTarget compiles one item of the select list, which may expand to several columns. For a
// set-returning function, it also returns an input to join with the FROM items.
func (comp *compiler) compileTarget(s *scope, q *pg.SelectStmt, target *pg.ResTarget) (list []expr, more []input) {
	comp.notePosition(target)
	fields, call := target.Val.GetColumnRef().GetFields(), target.Val.GetFuncCall()
	if len(fields) > 0 && fields[len(fields)-1].GetAStar() != nil {
		return comp.expandStar(s, fields[:len(fields)-1]), nil
	}
	var e expr
	if call != nil && call.Over == nil && comp.isSetReturning(nameOf(call.Funcname)) {
		if s.hasSetFunction || len(q.GroupClause) > 0 || q.HavingClause != nil {
			panic(unsupported("a set-returning function in a select list that has another one, GROUP BY or HAVING"))
		}
		s.hasSetFunction = true
		p := comp.compileSetFunction(s, call, false)
		more = []input{comp.addRelation(s, "", p, p.columns, nil)}
		s.visible, e = s.visible[:len(s.visible)-1], s.visible[len(s.visible)-1]
	} else {
		e = comp.compileExpr(s, target.Val)
		if e.typ == Record {
			panic(unsupported("a row value in the select list"))
		}
	}
	if target.Name != "" {
		e.name, e.weakName = target.Name, false
	}
	return []expr{e}, more
}

// expandStar expands * or relation.*.
func (comp *compiler) expandStar(s *scope, relation []*pg.Node) []expr {
	columns := s.columns(nameOf(relation))
	if len(columns) == 0 {
		panic(wire.NewError(sqlstate.UndefinedTable, "missing FROM-clause entry for *"))
	}
	for _, e := range columns {
		comp.recordColumnUse(s, e, e.name)
	}
	return columns
}

func (comp *compiler) compileWith(s *scope, w *pg.WithClause) {
	for _, node := range w.GetCtes() {
		comp.notePosition(node)
		c := node.GetCommonTableExpr()
		q := c.Ctequery.GetSelectStmt()
		switch {
		case q == nil:
			panic(unsupported("a data-modifying statement in WITH"))
		case c.SearchClause != nil || c.CycleClause != nil:
			panic(unsupported("SEARCH or CYCLE"))
		}
		p := new(plan)
		hasOwnClauses := len(q.SortClause) > 0 || q.LimitCount != nil || q.LimitOffset != nil || q.WithClause != nil
		if w.Recursive && q.Op == pg.SetOperation_SETOP_UNION && !hasOwnClauses {
			*p = *comp.trackOuterReferences(func() *plan { return comp.compileRecursiveCTE(s.newChild(), c, q) })
		} else {
			*p = *comp.compileQuery(s, q)
		}
		p.columns = applyAliases(p.columns, c.Aliascolnames)
		s.queries[c.Ctename] = p
	}
}

// compileRecursiveCTE compiles a recursive WITH query of the form initial UNION [ALL] step. Each
// iteration of step reads the rows that the previous iteration added.
func (comp *compiler) compileRecursiveCTE(s *scope, c *pg.CommonTableExpr, q *pg.SelectStmt) *plan {
	initial, latest := comp.compileQuery(s, q.Larg), comp.newCell(s)
	s.queries[c.Ctename] = &plan{columns: applyAliases(initial.columns, c.Aliascolnames), outer: []int{latest},
		read: func(r *run) *rowSet { return r.cells[latest].(*rowSet) }}
	step := comp.compileQuery(s, q.Rarg)
	p := unifyColumns(initial, step, "UNION")
	for i, column := range initial.columns {
		if overall := p.columns[i].Type; widens(column.Type, overall) {
			panic(wire.NewError(sqlstate.DatatypeMismatch, "column %d of recursive query %q begins with type %s, "+
				"but needs type %s", i+1, c.Ctename, column.Type, overall))
		}
	}
	step = step.widenedTo(p.columns)
	p.read = func(r *run) *rowSet {
		isNew, latestRows, next := r.newDistinctFilter(q.All), new(rowSet), initial
		return &rowSet{next: func() [][]any {
			r.cells[latest] = latestRows
			latestRows = &rowSet{all: slices.DeleteFunc(slices.Clone(r.readRows(next).all), func(row []any) bool { return !isNew(row) })}
			r.retainForRun(SizeOf(latestRows.all))
			next = step
			return latestRows.all
		}}
	}
	return p
}
