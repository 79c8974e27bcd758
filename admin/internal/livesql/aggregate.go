package livesql

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// accumulator computes an aggregate from its arguments, one row at a time. value may be called at any
// time.
type accumulator struct {
	add      func(args []any)
	value    func() any
	collects bool // collects is set if all arguments stay in memory.
}

// aggregate is a compiled call of an aggregate or a window function.
type aggregate struct {
	function
	newAccumulator func() accumulator // newAccumulator is nil for a window function.
	args           []expr             // args holds the call's ORDER BY expressions, followed by its arguments.
	firstArg       int                // firstArg is the index in args of the first argument.
	filter         []expr
	distinct       bool
	order          []sortKey
	resultIndex    int // resultIndex is the index of the result in a saved row of the scope.
}

func (comp *compiler) isAggregate(name string) bool {
	_, is := first(comp.catalog.functions[name]).impl.(func() accumulator)
	return is
}

// compileAggregateCall compiles a call of an aggregate without OVER.
func (comp *compiler) compileAggregateCall(s *scope, name string, c *pg.FuncCall) expr {
	if s.clause != inTargets && s.clause != inHaving {
		panic(wire.NewError(sqlstate.GroupingError, "aggregate functions are not allowed in %s", s.clause))
	}
	defer s.enterClause(inAggregate)()
	s.grouped = true
	a, e := comp.buildAggregate(s, name, c)
	if a.newAccumulator == nil {
		panic(comp.undefinedFunction(name, a.args))
	}
	s.aggregates = append(s.aggregates, a)
	return e
}

// buildAggregate compiles the parts that aggregate calls and window function calls share. It also
// returns the expression that reads the result.
func (comp *compiler) buildAggregate(s *scope, name string, c *pg.FuncCall) (aggregate, expr) {
	var sorted []expr
	a := aggregate{distinct: c.AggDistinct, filter: comp.compileConditions(s, s.clause, c.AggFilter), order: comp.compileSortKeys(s, c.AggOrder, &sorted, 0)}
	args := comp.compileExprs(s, c.Args)
	if c.AggDistinct {
		checkComparable(args...)
	}
	if c.AggWithinGroup { // With WITHIN GROUP, the sort expression becomes the first argument.
		args, sorted = slices.Concat(sorted, args), nil
	}
	f, ok := comp.resolveFunction(name, args)
	a.function = f
	a.newAccumulator, _ = f.impl.(func() accumulator)
	if _, window := f.impl.(windowFunction); !ok || (a.newAccumulator == nil && !window) {
		panic(comp.undefinedFunction(name, args))
	}
	if ordered := name == "mode" || strings.HasPrefix(name, "percentile_"); ordered != c.AggWithinGroup {
		panic(wire.NewError(sqlstate.WrongObjectType, "WITHIN GROUP is required for mode and the percentiles, "+
			"and allowed only for them"))
	}
	args, typ := comp.coerceArguments(f, args)
	a.args, a.firstArg = slices.Concat(sorted, args), len(sorted)
	if a.distinct && len(a.order) == 0 && len(args) > 0 { // Like PostgreSQL, implement DISTINCT by sorting.
		a.order = []sortKey{{}}
	}
	a.resultIndex = len(s.cells)
	cell := comp.newCell(s)
	return a, expr{name: name, typ: typ, key: nodeKey(c),
		eval: func(r *run) any { return checkValue(r.cells[cell], typ) }}
}

// aggregateState is the state of one aggregate for one group.
type aggregateState struct {
	aggregate
	accumulator
	unsorted [][]any // unsorted buffers the arguments of an aggregate that needs sorted input.
}

func (a aggregate) newState() *aggregateState {
	return &aggregateState{aggregate: a, accumulator: a.newAccumulator()}
}

func (s *aggregateState) addRow(r *run) {
	switch {
	case !allTrue(s.filter, r):
	case len(s.order) == 0:
		args := evalAll(r, s.args)
		if s.collects || sizeOf(args) >= largeValue { // min and max hold a value for each group.
			r.retainRow(args)
		}
		s.add(args)
	default:
		s.unsorted = append(s.unsorted, r.retainRow(evalAll(r, s.args)))
	}
}

func (s *aggregateState) result(r *run) any {
	r.sortRows(s.unsorted, s.order)
	isNew := r.newDistinctFilter(!s.distinct)
	for _, row := range s.unsorted {
		if args := row[s.firstArg:]; isNew(args) {
			s.add(args)
		}
	}
	return s.value()
}

// compileGroupBy compiles GROUP BY. A number refers to an output column, and so does a name that no
// input relation has.
func (comp *compiler) compileGroupBy(s *scope, q *pg.SelectStmt, targets []expr) (groups []expr) {
	s.grouped = s.grouped || len(q.GroupClause) > 0 || q.HavingClause != nil
	defer s.enterClause(inGroup)()
	for _, node := range q.GroupClause {
		comp.notePosition(node)
		if set := node.GetGroupingSet(); set != nil {
			panic(unsupported("GROUPING SETS, ROLLUP or CUBE"))
		}
		i := outputPosition(node, len(targets), "GROUP BY")
		if name := bareName(node); name != "" && len(columnsNamed(s.visible, name)) == 0 {
			i = slices.IndexFunc(targets, func(e expr) bool { return e.name == name })
		}
		if i >= 0 {
			groups = append(groups, targets[i])
		} else {
			groups = append(groups, comp.compileExpr(s, node))
		}
	}
	checkComparable(groups...)
	return groups
}

// group holds the first input row of a group, and the state of each aggregate.
type group struct {
	row    []any
	states []*aggregateState
}

// scanGroups calls each once for every group. If the query is not grouped, it calls each for every row.
func (s *scope) scanGroups(r *run, rows scan, each func()) {
	if !s.grouped {
		rows(r, each)
		return
	}
	found, all := map[string]*group{}, []*group{}
	groupFor := func(key string) *group {
		if found[key] == nil {
			r.retainRow([]any{key, make([]any, 8*len(s.aggregates))}) // The second value stands for the accumulators.
			found[key] = &group{s.saveRow(r), mapSlice(s.aggregates, aggregate.newState)}
			all = append(all, found[key])
		}
		return found[key]
	}
	rows(r, func() {
		for _, g := range groupFor(keyOf(evalAll(r, s.groups))).states {
			g.addRow(r)
		}
	})
	if len(s.groups) == 0 { // Without GROUP BY, aggregates produce one row even if there is no input.
		groupFor("")
	}
	for _, one := range all {
		for _, g := range one.states {
			one.row[g.resultIndex] = r.retainRow([]any{g.result(r)})[0]
		}
		s.restoreRow(r, one.row)
		each()
	}
}
