package livesql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// scan loads the rows of one or more relations into their cells, one row at a time, and calls each for
// every row.
type scan = func(r *run, each func())

// input is a FROM item, or a join of several items. It owns the cells from first up to, but not
// including, end.
type input struct {
	first, end int
	plan       *plan // plan is set only if the input is a single relation.
	scan       scan
}

func (in input) ownsCell(cell int) bool { return cell >= in.first && cell < in.end }

// scanRows returns a scan that loads each row that rows produces into the input's cells.
func (in input) scanRows(rows func(r *run, add func([]any))) scan {
	return func(r *run, each func()) {
		rows(r, func(row []any) {
			r.step()
			copy(r.cells[in.first:in.end], row)
			each()
		})
	}
}

// join returns the pairs of rows that satisfy the conditions. keepLeft and keepRight also keep the
// unmatched rows of that side, as in an outer join.
func join(left, right input, on []expr, keepLeft, keepRight bool) input {
	indexedRight, indexedLeft := right.withIndexLookup(on), left.withIndexLookup(on)
	leftOnly := slices.DeleteFunc(slices.Clone(on), func(e expr) bool { return slices.ContainsFunc(e.cells, right.ownsCell) })
	return input{first: min(left.first, right.first), end: max(left.end, right.end), scan: func(r *run, each func()) {
		left.scan(r, func() {
			matched := false
			if allTrue(leftOnly, r) {
				indexedRight.scan(r, func() {
					if allTrue(on, r) {
						matched = true
						each()
					}
				})
			}
			clear(r.cells[right.first:right.end])
			if keepLeft && !matched {
				each()
			}
		})
		if keepRight {
			right.scan(r, func() {
				if !indexedLeft.hasMatch(r, on) {
					clear(r.cells[left.first:left.end])
					each()
				}
			})
		}
	}}
}

func (in input) hasMatch(r *run, on []expr) (found bool) {
	withEarlyExit(func(stop func()) {
		in.scan(r, func() {
			found = allTrue(on, r)
			if found {
				stop()
			}
		})
	})
	return found
}

// withIndexLookup uses equality conditions such as a.x = b.y, if there are any, to restrict the scan to
// the rows that can match.
func (in input) withIndexLookup(on []expr) input {
	var columns []int
	var wanted []expr
	for _, e := range on {
		for i, own := range e.equalSides {
			if other := e.equalSides[1-i]; own.isColumn && in.ownsCell(own.cells[0]) && !slices.ContainsFunc(other.cells, in.ownsCell) {
				columns, wanted = append(columns, own.cells[0]-in.first), append(wanted, other)
				break
			}
		}
	}
	if in.plan != nil && len(in.plan.outer) == 0 && len(columns) > 0 {
		in.scan = in.scanRows(func(r *run, add func([]any)) {
			if key := evalAll(r, wanted); !slices.Contains(key, nil) { // NULL is not equal to any value.
				for _, row := range r.readRows(in.plan).lookup(r, columns, key) {
					add(row)
				}
			}
		})
	}
	return in
}

// joinAll joins the FROM items, and evaluates each WHERE condition as early as possible.
func joinAll(items []input, where []expr) input {
	one := input{scan: func(_ *run, each func()) { each() }} // A SELECT without FROM has exactly one row.
	all := one
	for _, item := range append([]input{one}, items...) {
		later := func(e expr) bool {
			return slices.ContainsFunc(e.cells, func(cell int) bool { return cell >= item.end })
		}
		all = join(all, item, slices.DeleteFunc(slices.Clone(where), later), false, false)
		where = slices.DeleteFunc(where, func(e expr) bool { return !later(e) })
	}
	return all
}

// compileFromItem compiles an item of a FROM clause and adds its relations to the scope.
func (comp *compiler) compileFromItem(s *scope, node *pg.Node) input {
	defer s.enterClause(inFrom)()
	comp.notePosition(node)
	switch n := node.GetNode().(type) {
	case *pg.Node_RangeVar:
		p := comp.resolveRelation(s, n.RangeVar)
		return comp.addRelation(s, n.RangeVar.Relname, p, p.columns, n.RangeVar.Alias)
	case *pg.Node_JoinExpr:
		return comp.compileJoin(s, n.JoinExpr)
	case *pg.Node_RangeSubselect:
		outer := s
		if !n.RangeSubselect.Lateral {
			outer = s.withoutFrom()
		}
		p := comp.compileQuery(outer, n.RangeSubselect.Subquery.GetSelectStmt())
		return comp.addRelation(s, "", p, p.columns, n.RangeSubselect.Alias)
	case *pg.Node_RangeFunction:
		return comp.compileRangeFunction(s, n.RangeFunction)
	}
	panic(unsupported("this kind of FROM clause"))
}

// resolveRelation returns the plan of the named WITH query or table.
func (comp *compiler) resolveRelation(s *scope, v *pg.RangeVar) *plan {
	for ; s != nil && v.Schemaname == ""; s = s.parent {
		if p := s.queries[v.Relname]; p != nil {
			return p
		}
	}
	table := comp.catalog.findTable(v)
	if table.Name == "pg_class" && listsViews(comp.sql) {
		table = comp.catalog.pgClass("v")
	}
	if comp.plans[table] == nil {
		comp.tables, comp.plans[table] = append(comp.tables, table), table.plan()
	}
	return comp.plans[table]
}

// addRelation adds a relation to the scope, under its alias if it has one.
func (comp *compiler) addRelation(s *scope, name string, p *plan, columns []Column, alias *pg.Alias) input {
	if alias != nil {
		name, columns = alias.Aliasname, applyAliases(columns, alias.Colnames)
	}
	if name != "" && s.relations[name] != nil {
		panic(wire.NewError(sqlstate.DuplicateAlias, "table name %q specified more than once", name))
	}
	comp.usedCells = append(comp.usedCells, p.outer...)
	in := comp.newInput(s, columns, func(r *run, add func([]any)) {
		r.withRows(p, func(rows *rowSet) {
			for row := range rows.each {
				add(row)
			}
		})
	})
	in.plan, s.relations[name] = p, s.visible[len(s.visible)-len(columns):]
	return in
}

// newInput allocates cells for a relation's rows, and makes its columns visible in the scope.
func (comp *compiler) newInput(s *scope, columns []Column, rows func(r *run, add func([]any))) input {
	comp.chargeParts(len(columns))
	in := input{first: comp.cells, end: comp.cells + len(columns)}
	in.scan = in.scanRows(rows)
	s.visible = append(s.visible, comp.newColumns(s, columns)...)
	return in
}

// applyAliases returns a copy of columns with the names from an alias list.
func applyAliases(columns []Column, aliases []*pg.Node) []Column {
	out := slices.Clone(columns)
	for i, a := range aliases[:min(len(aliases), len(out))] {
		out[i].Name = a.GetString_().Sval
	}
	return out
}

func (comp *compiler) compileJoin(s *scope, j *pg.JoinExpr) input {
	if j.Alias != nil || j.JoinUsingAlias != nil {
		panic(unsupported("an alias for a join"))
	}
	start := len(s.visible)
	left := comp.compileFromItem(s, j.Larg)
	middle := len(s.visible)
	right := comp.compileFromItem(s, j.Rarg)
	on := append(comp.compileConditions(s, inFrom, j.Quals), comp.compileUsing(s, j, start, middle)...)
	full := j.Jointype == pg.JoinType_JOIN_FULL
	if j.Jointype == pg.JoinType_JOIN_RIGHT {
		left, right = right, left
	}
	return join(left, right, on, j.Jointype != pg.JoinType_JOIN_INNER, full)
}

// compileUsing returns the join conditions of USING or NATURAL, and merges each pair of join columns
// into one. The left side's columns start at s.visible[first], and the right side's at
// s.visible[middle].
func (comp *compiler) compileUsing(s *scope, j *pg.JoinExpr, first, middle int) (on []expr) {
	sides, left, right := s.visible[first:], s.visible[first:middle], s.visible[middle:]
	names := mapSlice(j.UsingClause, func(node *pg.Node) string { return node.GetString_().Sval })
	for _, e := range left {
		if j.IsNatural && len(columnsNamed(right, e.name)) > 0 {
			names = append(names, e.name)
		}
	}
	s.visible = slices.Clone(s.visible[:first])
	for _, name := range names {
		l, r := columnsNamed(left, name), columnsNamed(right, name)
		if len(l) != 1 || len(r) != 1 {
			panic(wire.NewError(sqlstate.UndefinedColumn, "column %q specified in USING clause must appear exactly once in each table", name))
		}
		equal := comp.applyOperator("=", l[0], r[0])
		equal.cells = slices.Concat(l[0].cells, r[0].cells)
		on = append(on, equal)
		s.visible = append(s.visible, comp.mergeUsingColumn(l[0], r[0], j.Jointype))
	}
	for _, e := range sides {
		if !slices.Contains(names, e.name) {
			s.visible = append(s.visible, e)
		}
	}
	return on
}

// mergeUsingColumn returns the single output column for two columns that USING compares.
func (comp *compiler) mergeUsingColumn(l, r expr, kind pg.JoinType) expr {
	switch kind {
	case pg.JoinType_JOIN_RIGHT:
		return r
	case pg.JoinType_JOIN_FULL:
		either := comp.compileCoalesce([]expr{l, r})
		either.name, either.cells = l.name, slices.Concat(l.cells, r.cells)
		return either
	}
	return l
}

// compileRangeFunction compiles a function in FROM. The alias of the relation also names the function's
// result column.
func (comp *compiler) compileRangeFunction(s *scope, f *pg.RangeFunction) input {
	call := f.Functions[0].GetList().GetItems()[0].GetFuncCall()
	name := nameOf(call.GetFuncname())
	if f.IsRowsfrom || len(f.Coldeflist) > 0 || len(f.Functions) != 1 || call == nil || comp.isAggregate(name) {
		panic(unsupported("this function in FROM"))
	}
	p := comp.compileSetFunction(s, call, f.Ordinality)
	columns := slices.Clone(p.columns)
	if f.Alias != nil {
		columns[0].Name = f.Alias.Aliasname
	}
	return comp.addRelation(s, name, p, columns, f.Alias)
}

func (comp *compiler) isSetReturning(name string) bool {
	return first(comp.catalog.functions[name]).returnsSet
}

// compileSetFunction compiles a call of a function to a relation. numbered adds the
// column of WITH ORDINALITY. The arguments may refer to earlier FROM items.
func (comp *compiler) compileSetFunction(s *scope, call *pg.FuncCall, numbered bool) *plan {
	return comp.trackOuterReferences(func() *plan {
		defer s.enterClause(inSetFunction)()
		comp.notePosition(call)
		e := comp.callFunction(nameOf(call.Funcname), comp.compileExprs(s, call.Args))
		p, isSet := &plan{columns: []Column{e.column()}}, comp.isSetReturning(nameOf(call.Funcname))
		if numbered {
			p.columns = append(p.columns, Column{Name: "ordinality", Type: Int8})
		}
		p.read = func(r *run) *rowSet {
			value := e.eval(r)
			items, _ := value.([]any)
			if !isSet {
				items = []any{value}
			}
			r.retainRow(items)
			rows := make([][]any, len(items))
			for i := range items {
				rows[i] = items[i : i+1 : i+1]
				if numbered {
					rows[i] = append(rows[i], int64(i+1))
				}
			}
			return &rowSet{all: rows}
		}
		return p
	})
}
