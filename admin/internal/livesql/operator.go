package livesql

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// compileAExpr compiles an A_Expr node, which is an operator or a construct such as IN or BETWEEN.
func (comp *compiler) compileAExpr(s *scope, a *pg.A_Expr) expr {
	name := nameOf(a.Name)
	switch a.Kind {
	case pg.A_Expr_Kind_AEXPR_OP_ANY, pg.A_Expr_Kind_AEXPR_OP_ALL:
		return comp.compileAnyAll(s, name, a.Kind == pg.A_Expr_Kind_AEXPR_OP_ANY, a)
	case pg.A_Expr_Kind_AEXPR_IN:
		return comp.compareWithList(name, name == "=", comp.compileExpr(s, a.Lexpr), comp.compileExprs(s, a.Rexpr.GetList().Items))
	case pg.A_Expr_Kind_AEXPR_BETWEEN, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN,
		pg.A_Expr_Kind_AEXPR_BETWEEN_SYM, pg.A_Expr_Kind_AEXPR_NOT_BETWEEN_SYM:
		return comp.compileBetween(s, a)
	case pg.A_Expr_Kind_AEXPR_NULLIF:
		args := comp.compileExprs(s, []*pg.Node{a.Lexpr, a.Rexpr})
		e := comp.callFunction("nullif", args)
		if args[0].typ != Unknown && (e.typ.isInteger() || e.typ.isTemporal()) {
			e.typ = args[0].typ // PostgreSQL compares these types without converting them.
		}
		return e
	case pg.A_Expr_Kind_AEXPR_DISTINCT:
		name = "IS_DISTINCT_FROM"
	case pg.A_Expr_Kind_AEXPR_NOT_DISTINCT:
		name = "!IS_DISTINCT_FROM"
	}
	args := []expr{comp.compileExpr(s, a.Rexpr)}
	if a.Lexpr != nil {
		args = []expr{comp.compileExpr(s, a.Lexpr), args[0]}
	}
	return comp.applyOperator(name, args...)
}

// applyOperator builds a call of the function that has the operator's name. Unlike a function call, the
// result has no column name.
func (comp *compiler) applyOperator(name string, args ...expr) expr {
	positive, negated := strings.CutPrefix(name, "!")
	switch {
	case negated:
		return comp.applyOperator("not", comp.applyOperator(positive, args...))
	case len(args) == 2 && args[0].fields != nil && args[1].fields != nil:
		return comp.compareRows(name, args[0].fields, args[1].fields)
	case name == "||" && len(args) == 2 && (joinsAsText(args[0], args[1]) || joinsAsText(args[1], args[0])):
		args = []expr{comp.cast(args[0], Text), comp.cast(args[1], Text)}
	}
	f, ok := comp.resolveFunction(name, args)
	if !ok {
		panic(noOperator(name, args))
	}
	return comp.applyFunction(f, args)
}

// joinsAsText reports whether text makes || convert its other operand to text. A literal beside jsonb is jsonb.
func joinsAsText(text, other expr) bool {
	return !other.typ.isArray() && (text.typ == Text || (text.typ == Unknown && other.typ != JSONB))
}

// testNull builds IS NULL or IS NOT NULL. A row value passes if all of its fields do.
func (comp *compiler) testNull(test string, e expr) expr {
	if e.fields == nil {
		return comp.applyOperator(test, e)
	}
	return orAnd(false, mapSlice(e.fields, func(field expr) expr { return comp.applyOperator(test, field) })...)
}

// checkComparable refuses JSON, because its text does not have the order and the equality of its values.
func checkComparable(list ...expr) {
	if slices.ContainsFunc(list, func(e expr) bool { return e.typ.isJSON() }) {
		panic(unsupported("a comparison of JSON values").WithHint("extract a field with ->>, or cast to text"))
	}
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
func (comp *compiler) compareRows(name string, left, right []expr) expr {
	if len(left) != len(right) {
		panic(wire.NewError(sqlstate.SyntaxError, "unequal number of entries in row expressions"))
	}
	first := comp.applyOperator(name, left[0], right[0])
	if len(left) == 1 {
		return first
	}
	rest := comp.compareRows(name, left[1:], right[1:])
	if name == "=" || name == "<>" || name == "IS_DISTINCT_FROM" {
		return orAnd(name != "=", first, rest)
	}
	return orAnd(true, comp.applyOperator(name[:1], left[0], right[0]), orAnd(false, comp.applyOperator("=", left[0], right[0]), rest))
}

func (comp *compiler) compileBetween(s *scope, a *pg.A_Expr) expr {
	e, bounds := comp.compileExpr(s, a.Lexpr), comp.compileExprs(s, a.Rexpr.GetList().Items)
	within := func(low, high expr) expr {
		return orAnd(false, comp.applyOperator(">=", e, low), comp.applyOperator("<=", e, high))
	}
	test := within(bounds[0], bounds[1])
	if strings.HasSuffix(a.Kind.String(), "_SYM") {
		test = orAnd(true, test, within(bounds[1], bounds[0]))
	}
	if strings.Contains(a.Kind.String(), "_NOT_") {
		return comp.applyOperator("not", test)
	}
	return test
}

// compareWithList compares e with each item. The results are combined with OR if isOr is true, and
// otherwise with AND.
func (comp *compiler) compareWithList(operator string, isOr bool, e expr, items []expr) expr {
	return orAnd(isOr, mapSlice(items, func(item expr) expr { return comp.applyOperator(operator, e, item) })...)
}

// compileAnyAll compiles x op ANY (array) and x op ALL (array). An array that is written out in the
// query may have elements of any type.
func (comp *compiler) compileAnyAll(s *scope, operator string, isOr bool, a *pg.A_Expr) expr {
	e, node := comp.compileExpr(s, a.Lexpr), a.Rexpr
	if operand := node.GetTypeCast().GetArg(); operand.GetAArrayExpr() != nil {
		node = operand
	}
	if array := node.GetAArrayExpr(); array != nil {
		items := comp.compileExprs(s, array.Elements)
		if to := a.Rexpr.GetTypeCast().GetTypeName(); to != nil {
			element := &pg.TypeName{Names: to.Names, Typmods: to.Typmods, Location: to.Location}
			items = mapSlice(items, func(item expr) expr {
				return comp.castToNamedType(item, nameOf(to.Names), element)
			})
		}
		return comp.compareWithList(operator, isOr, e, items)
	}
	array := comp.compileExpr(s, node)
	if text, ok := array.constant.(string); ok && array.typ == Unknown {
		var items []expr
		for _, item := range parseArray(TextArray, text) {
			items = append(items, constant(item, Unknown))
		}
		return comp.compareWithList(operator, isOr, e, items)
	}
	if array.typ == Unknown {
		array = comp.coerce(array, arrayOf(e.typ))
	}
	if !array.typ.isArray() {
		panic(wire.NewError(sqlstate.WrongObjectType, "op ANY/ALL (array) requires array on right side"))
	}
	return comp.compareWithRows(s, operator, isOr, e, []Column{{Type: types[array.typ].element}}, func(r *run) [][]any {
		items, known := array.eval(r).([]any)
		if !known {
			return nil
		}
		return mapSlice(items, func(v any) []any { return []any{v} })
	})
}

// compareWithRows is like compareWithList, for rows that are known only at run time. If rows returns
// nil, the result is NULL.
func (comp *compiler) compareWithRows(s *scope, operator string, isOr bool, e expr, columns []Column, rows func(*run) [][]any) expr {
	first := comp.cells
	item := rowExpr(comp.newColumns(s, columns))
	if e.fields == nil {
		item = item.fields[0]
	}
	test := comp.applyOperator(operator, e, item)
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
