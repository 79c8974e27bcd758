package livesql

import (
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// compileAExpr compiles an A_Expr node, which is an operator or a construct such as IN or BETWEEN.
func (t *compiler) compileAExpr(s *scope, a *pg.A_Expr) expr {
	name := nameOf(a.Name)
	switch a.Kind {
	case pg.A_Expr_Kind_AEXPR_OP_ANY, pg.A_Expr_Kind_AEXPR_OP_ALL:
		return t.compileAnyAll(s, name, a.Kind == pg.A_Expr_Kind_AEXPR_OP_ANY, a)
	case pg.A_Expr_Kind_AEXPR_IN:
		return t.compareWithList(name, name == "=", t.compileExpr(s, a.Lexpr), t.compileExprs(s, a.Rexpr.GetList().Items))
	case pg.A_Expr_Kind_AEXPR_BETWEEN, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN,
		pg.A_Expr_Kind_AEXPR_BETWEEN_SYM, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM:
		return t.compileBetween(s, a)
	case pg.A_Expr_Kind_AEXPR_NULLIF:
		return t.callFunction("nullif", t.compileExprs(s, []*pg.Node{a.Lexpr, a.Rexpr}))
	case pg.A_Expr_Kind_AEXPR_DISTINCT:
		name = "IS_DISTINCT_FROM"
	case pg.A_Expr_Kind_AEXPR_NOT_DISTINCT:
		name = "!IS_DISTINCT_FROM"
	}
	args := []expr{t.compileExpr(s, a.Rexpr)}
	if a.Lexpr != nil {
		args = []expr{t.compileExpr(s, a.Lexpr), args[0]}
	}
	return t.applyOperator(name, args...)
}

// applyOperator builds a call of the function that has the operator's name. Unlike a function call, the
// result has no column name.
func (t *compiler) applyOperator(name string, args ...expr) expr {
	positive, negated := strings.CutPrefix(name, "!")
	switch {
	case negated:
		return t.applyOperator("not", t.applyOperator(positive, args...))
	case len(args) == 2 && args[0].fields != nil && args[1].fields != nil:
		return t.compareRows(name, args[0].fields, args[1].fields)
	case name == "||" && len(args) == 2 && !args[0].typ.isArray() && !args[1].typ.isArray():
		args = []expr{t.cast(args[0], Text), t.cast(args[1], Text)}
	}
	f, ok := t.resolveFunction(name, args)
	if !ok {
		panic(noOperator(name, args))
	}
	return t.applyFunction(f, args)
}

func noOperator(name string, args []expr) *wire.Error {
	text := name + " " + args[len(args)-1].typ.String()
	if len(args) > 1 {
		text = args[0].typ.String() + " " + text
	}
	e := wire.NewError(sqlstate.UndefinedFunction, "operator does not exist: %s", text)
	e.Hint = "you might need to add explicit type casts"
	return e
}

// compareRows compares two row values from left to right. The first pair of fields that differ
// determines the result.
func (t *compiler) compareRows(name string, left, right []expr) expr {
	if len(left) != len(right) {
		panic(wire.NewError(sqlstate.SyntaxError, "unequal number of entries in row expressions"))
	}
	first := t.applyOperator(name, left[0], right[0])
	if len(left) == 1 {
		return first
	}
	rest := t.compareRows(name, left[1:], right[1:])
	if name == "=" || name == "<>" {
		return orAnd(name == "<>", first, rest)
	}
	return orAnd(true, t.applyOperator(name[:1], left[0], right[0]), orAnd(false, t.applyOperator("=", left[0], right[0]), rest))
}

func (t *compiler) compileBetween(s *scope, a *pg.A_Expr) expr {
	e, bounds := t.compileExpr(s, a.Lexpr), t.compileExprs(s, a.Rexpr.GetList().Items)
	within := func(low, high expr) expr {
		return orAnd(false, t.applyOperator(">=", e, low), t.applyOperator("<=", e, high))
	}
	test := within(bounds[0], bounds[1])
	if strings.HasSuffix(a.Kind.String(), "_SYM") {
		test = orAnd(true, test, within(bounds[1], bounds[0]))
	}
	if strings.Contains(a.Kind.String(), "_NOT_") {
		return t.applyOperator("not", test)
	}
	return test
}

// compareWithList compares e with each item. The results are combined with OR if isOr is true, and
// otherwise with AND.
func (t *compiler) compareWithList(operator string, isOr bool, e expr, items []expr) expr {
	return orAnd(isOr, mapSlice(items, func(item expr) expr { return t.applyOperator(operator, e, item) })...)
}

// compileAnyAll compiles x op ANY (array) and x op ALL (array). An array that is written out in the
// query may have elements of any type.
func (t *compiler) compileAnyAll(s *scope, operator string, isOr bool, a *pg.A_Expr) expr {
	e, node := t.compileExpr(s, a.Lexpr), a.Rexpr
	if operand := node.GetTypeCast().GetArg(); operand.GetAArrayExpr() != nil {
		node = operand
	}
	if array := node.GetAArrayExpr(); array != nil {
		return t.compareWithList(operator, isOr, e, t.compileExprs(s, array.Elements))
	}
	array := t.compileExpr(s, node)
	if text, ok := array.constant.(string); ok && array.typ == Unknown {
		var items []expr
		for _, item := range parseArray(TextArray, text) {
			items = append(items, constant(item, Unknown))
		}
		return t.compareWithList(operator, isOr, e, items)
	}
	if array.typ == Unknown {
		array = t.coerce(array, arrayOf(e.typ))
	}
	if !array.typ.isArray() {
		panic(wire.NewError(sqlstate.WrongObjectType, "op ANY/ALL (array) requires array on right side"))
	}
	return t.compareWithRows(s, operator, isOr, e, []Column{{Type: types[array.typ].element}}, func(r *run) [][]any {
		items, known := array.eval(r).([]any)
		if !known {
			return nil
		}
		return mapSlice(items, func(v any) []any { return []any{v} })
	})
}

// compareWithRows is like compareWithList, for rows that are known only at run time. If rows returns
// nil, the result is NULL.
func (t *compiler) compareWithRows(s *scope, operator string, isOr bool, e expr, columns []Column, rows func(*run) [][]any) expr {
	first := t.cells
	item := rowExpr(t.newColumns(s, columns))
	if e.fields == nil {
		item = item.fields[0]
	}
	test := t.applyOperator(operator, e, item)
	return derivedExpr(operator, Bool, []expr{test}, func(r *run) any {
		list := rows(r)
		if list == nil {
			return nil
		}
		return evalOrAnd(isOr, func(yield func(any) bool) {
			for _, row := range list {
				r.step()
				copy(r.cells[first:], row)
				if !yield(test.eval(r)) {
					return
				}
			}
		})
	})
}
