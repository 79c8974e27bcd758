package livesql

import (
	"math"
	"slices"
	"sort"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// windowFunction computes a window function's value for row i of a partition.
type windowFunction func(p *partition, i int) any

// window is a compiled call with OVER.
type window struct {
	aggregate            // The order of the embedded aggregate is that of PARTITION BY, followed by ORDER BY.
	keyExprs      []expr // keyExprs holds the expressions of PARTITION BY and ORDER BY.
	partitionKeys int    // partitionKeys is the number of sort keys that belong to PARTITION BY.
	options       int32
	from, to      func(*run) float64
}

// compileWindowCall compiles a call with OVER.
func (comp *compiler) compileWindowCall(s *scope, name string, c *pg.FuncCall) expr {
	switch {
	case s.clause != inTargets:
		panic(wire.NewError(sqlstate.WindowingError, "window functions are not allowed in %s", s.clause))
	case c.AggDistinct || len(c.AggOrder) > 0 || (c.AggFilter != nil && !comp.isAggregate(name)):
		panic(unsupported("DISTINCT, ORDER BY or this use of FILTER in a window function call"))
	}
	comp.notePosition(c.Over)
	def := s.resolveWindow(c.Over)
	comp.notePosition(c)
	a, e := comp.buildAggregate(s, name, c)
	w := window{aggregate: a, keyExprs: comp.compileExprs(s, def.PartitionClause), partitionKeys: len(def.PartitionClause), options: def.FrameOptions}
	for i := range w.keyExprs {
		w.order = append(w.order, sortKey{column: i})
	}
	w.order = append(w.order, comp.compileSortKeys(s, def.OrderClause, &w.keyExprs, 0)...)
	w.from = comp.compileFrameBound(s, def, def.StartOffset, fromFirst, fromPreceding)
	w.to = comp.compileFrameBound(s, def, def.EndOffset, toLast, toPreceding)
	s.windows = append(s.windows, w)
	return e
}

// resolveWindow resolves OVER name and OVER (name ...) to a complete window definition.
func (s *scope) resolveWindow(w *pg.WindowDef) *pg.WindowDef {
	name := w.Name + w.Refname // At most one of the two is set.
	base := s.windowNames[name]
	if name == "" {
		return w
	}
	if base == nil {
		panic(wire.NewError(sqlstate.UndefinedObject, "window %q does not exist", name))
	}
	if w.Name != "" {
		return base
	}
	if len(w.PartitionClause) > 0 || (len(w.OrderClause) > 0 && len(base.OrderClause) > 0) {
		panic(wire.NewError(sqlstate.WindowingError, "cannot override PARTITION BY or ORDER BY of window %q", name))
	}
	return &pg.WindowDef{PartitionClause: base.PartitionClause, OrderClause: slices.Concat(base.OrderClause, w.OrderClause),
		FrameOptions: w.FrameOptions, StartOffset: w.StartOffset, EndOffset: w.EndOffset, Location: w.Location}
}

// defineWindows processes a WINDOW clause. A definition may refer only to those before it.
func (s *scope) defineWindows(list []*pg.Node) {
	s.windowNames = map[string]*pg.WindowDef{}
	for _, node := range list {
		w := node.GetWindowDef()
		name := w.Name
		if s.windowNames[name] != nil {
			panic(wire.NewError(sqlstate.WindowingError, "window %q is already defined", name))
		}
		w.Name = ""
		s.windowNames[name] = s.resolveWindow(w)
	}
}

// These are bits of WindowDef.FrameOptions (PostgreSQL, nodes/parsenodes.h).
const (
	byRows         = 1 << 2
	byGroups       = 1 << 3
	fromFirst      = 1 << 5
	toLast         = 1 << 8
	fromPreceding  = 1 << 11
	toPreceding    = 1 << 12
	byOffset       = 1<<11 | 1<<12 | 1<<13 | 1<<14
	excludeCurrent = 1 << 15
	excludeGroup   = 1 << 16
	excludeTies    = 1 << 17
)

// compileFrameBound compiles one bound of a frame to a function that returns its distance from the
// current row. The distance is negative for a preceding row.
func (comp *compiler) compileFrameBound(s *scope, w *pg.WindowDef, offset *pg.Node, unbounded, preceding int32) func(*run) float64 {
	sign := map[bool]float64{true: -1, false: 1}[w.FrameOptions&preceding != 0 || (unbounded == fromFirst && w.FrameOptions&unbounded != 0)]
	switch {
	case w.FrameOptions&unbounded != 0:
		return func(*run) float64 { return math.Inf(int(sign)) }
	case offset == nil:
		return func(*run) float64 { return 0 }
	}
	typ := Int8
	if w.FrameOptions&(byRows|byGroups) == 0 {
		if len(w.OrderClause) != 1 {
			panic(wire.NewError(sqlstate.WindowingError, "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column"))
		}
		typ = comp.compileExpr(s, w.OrderClause[0].GetSortBy().Node).typ
		if typ.isTemporal() {
			typ = Interval
		}
	}
	e := comp.coerce(comp.compileExpr(s, offset), typ)
	return func(r *run) float64 {
		v := e.eval(r)
		if i, _ := v.(interval); v == nil || typ == Text || i.months != 0 || asFloat(asNumber(v)) < 0 {
			panic(unsupported("a frame offset that is null, negative, text or in months"))
		}
		return sign * asFloat(asNumber(v))
	}
}

// partition holds the rows that a window function sees, in window order.
type partition struct {
	*window
	rows      []windowRow
	peerGroup []int   // peerGroup holds the number of each row's peer group. Peers are rows that sort equally.
	from, to  float64 // from and to are the frame bounds, as distances from the current row.
}

// windowRow is a row of the scope, with its sort keys and its arguments for the window function.
type windowRow struct {
	row, keys, args []any
	passesFilter    bool // passesFilter is true if the row satisfies FILTER.
}

// scanWithWindows computes all window functions over rows, and then calls each for every row, in the
// order of the last window.
func (s *scope) scanWithWindows(r *run, rows scan, each func()) {
	if len(s.windows) == 0 {
		rows(r, each)
		return
	}
	var all [][]any
	rows(r, func() { all = append(all, s.saveRow(r)) })
	for i := range s.windows {
		all = s.windows[i].compute(r, s, all)
	}
	for _, row := range all {
		s.restoreRow(r, row)
		each()
	}
}

// compute evaluates the window function for each partition, and returns the rows in window order.
func (w *window) compute(r *run, s *scope, rows [][]any) (sorted [][]any) {
	var all [][]any // Each entry holds the sort keys, followed by the windowRow.
	for _, row := range rows {
		s.restoreRow(r, row)
		keys := evalAll(r, w.keyExprs)
		all = append(all, r.retainRow(append(keys, windowRow{row, keys, r.retainRow(evalAll(r, w.args)), allTrue(w.filter, r)})))
	}
	r.sortRows(all, w.order)
	p, group := &partition{window: w}, 0
	part, peers := "", "" // These are the keys of the previous row.
	for i, one := range all {
		row := one[len(w.keyExprs)].(windowRow)
		previousPart, previousPeers := part, peers
		part, peers = keyOf(row.keys[:w.partitionKeys]), keyOf(row.keys)
		switch {
		case i > 0 && part != previousPart:
			p.compute(r)
			p, group = &partition{window: w}, 0
		case i > 0 && peers != previousPeers:
			group++
		}
		p.rows, p.peerGroup = append(p.rows, row), append(p.peerGroup, group)
		sorted = append(sorted, row.row)
	}
	p.compute(r)
	return sorted
}

// compute stores the window function's value in each row. As long as the frame only grows at its end,
// an aggregate continues from its previous state.
func (p *partition) compute(r *run) {
	p.from, p.to = p.window.from(r), p.window.to(r)
	var g *aggregateState
	first, next := 0, 0
	for i, row := range p.rows {
		if f, ok := p.impl.(windowFunction); ok {
			r.step()
			row.row[p.resultIndex] = f(p, i)
			continue
		}
		from, to := p.frame(i)
		if g == nil || from != first || to < next || p.options&(excludeCurrent|excludeGroup|excludeTies) != 0 {
			g, first, next = p.newState(), from, from
		}
		for ; next < to; next++ {
			r.step()
			if p.rows[next].passesFilter && !p.isExcluded(i, next) {
				g.add(p.rows[next].args)
			}
		}
		row.row[p.resultIndex] = r.retainRow([]any{g.value()})[0]
	}
}

// frame returns the frame of row i as the half-open range [from, to).
func (p *partition) frame(i int) (from, to int) {
	n := len(p.rows)
	return sort.Search(n, func(j int) bool { return p.distance(i, j) >= p.from }),
		sort.Search(n, func(j int) bool { return p.distance(i, j) > p.to })
}

// distance returns how far row j is after row i, in the unit of the frame.
func (p *partition) distance(i, j int) float64 {
	groups := p.peerGroup[j] - p.peerGroup[i]
	switch {
	case p.options&byRows != 0:
		return float64(j - i)
	case p.options&byGroups != 0 || p.options&byOffset == 0 || groups == 0:
		return float64(groups)
	}
	by := p.order[p.partitionKeys]
	from, to := p.rows[i].keys[by.column], p.rows[j].keys[by.column]
	switch {
	case from == nil || to == nil:
		return math.Inf(groups)
	case by.descending:
		from, to = to, from
	}
	return asFloat(minus(asNumber(to), asNumber(from)))
}

// isExcluded reports whether EXCLUDE removes row j from the frame of row i.
func (p *partition) isExcluded(i, j int) bool {
	arePeers := p.peerGroup[i] == p.peerGroup[j]
	return (i == j && p.options&(excludeCurrent|excludeGroup) != 0) || (i != j && arePeers && p.options&(excludeGroup|excludeTies) != 0)
}
