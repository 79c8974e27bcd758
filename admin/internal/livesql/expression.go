package livesql

import (
	"crypto/sha256"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// expr is a compiled expression. While its type is Unknown, it is an untyped literal or parameter;
// coerce gives it a type.
type expr struct {
	typ      Type
	name     string // name is the expression's column name in a result.
	weakName bool   // weakName is true if a cast replaces name with the name of its type.
	key      string // key is equal for equivalent expressions.
	eval     func(*run) any

	constant any // constant is the value of a literal.
	null     bool
	param    int    // param is the number, from 1, of a parameter whose type is Unknown.
	fields   []expr // fields are the fields of a row value.

	// Joins use the remaining fields to look up rows by index.
	cells    []int // cells are the cells of the columns to which the expression refers.
	isColumn bool  // isColumn is true if the expression is a bare column reference.
	// equalSides are the two operands if the expression is an = comparison.
	equalSides []expr
}

func (e expr) column() Column { return Column{Name: e.name, Type: e.typ} }

// derivedExpr returns an expression that is computed from args. name distinguishes its key from those
// of other expressions over the same args.
func derivedExpr(name string, typ Type, args []expr, eval func(*run) any) expr {
	keys := mapSlice(args, func(e expr) string { return e.key })
	return expr{typ: typ, key: shortKey(name + "(" + strings.Join(keys, ", ") + ")"), eval: eval}
}

// shortKey keeps keys from doubling with each level of expressions that use an operand twice.
func shortKey(key string) string {
	if len(key) <= 128 {
		return key
	}
	return fmt.Sprintf("#%x", sha256.Sum256([]byte(key)))
}

// mapValue returns an expression of type typ that applies convert to the value of e, unless that value
// is NULL.
func (e expr) mapValue(typ Type, convert func(any) any) expr {
	inner := e.eval
	e.typ, e.constant = typ, nil
	e.eval = func(r *run) any {
		v := inner(r)
		if v == nil {
			return nil
		}
		if sizeOf(v) >= largeValue {
			r.checkContext()
		}
		return convert(v)
	}
	return e
}

func constant(v any, typ Type) expr {
	return expr{typ: typ, key: fmt.Sprintf("%T %#v", v, v), constant: v, null: v == nil, eval: func(*run) any { return v }}
}

// evalAll evaluates a list of expressions. Large values are charged to the account until the whole list
// is evaluated.
func evalAll(r *run, list []expr) []any {
	all, size := evalAllCharged(r, list)
	r.account.Release(size)
	return all
}

// evalAllCharged is like evalAll, but leaves size bytes charged to the account. The caller must release
// them.
func evalAllCharged(r *run, list []expr) (all []any, size int) {
	all = make([]any, len(list))
	for i, e := range list {
		all[i] = e.eval(r)
		if n := sizeOf(all[i]); n >= largeValue {
			r.charge(n)
			size += n
		}
	}
	return all, size
}

// compileExpr compiles an expression, and records the columns to which it refers.
func (comp *compiler) compileExpr(s *scope, node *pg.Node) expr {
	firstUse, firstCell, outerPosition := len(s.columnUses), len(comp.usedCells), comp.position
	comp.notePosition(node)
	e := comp.compileExprNode(s, node)
	comp.position = outerPosition
	for i := range s.columnUses[firstUse:] {
		s.columnUses[firstUse+i].keys = append(s.columnUses[firstUse+i].keys, e.key)
	}
	e.cells = slices.Clone(comp.usedCells[firstCell:])
	comp.chargeParts(1 + (len(e.cells)+len(s.columnUses)-firstUse)/16)
	return e
}

func (comp *compiler) compileExprNode(s *scope, node *pg.Node) expr {
	switch n := node.GetNode().(type) {
	case *pg.Node_ColumnRef:
		return comp.compileColumnRef(s, n.ColumnRef)
	case *pg.Node_AConst:
		return compileLiteral(n.AConst)
	case *pg.Node_ParamRef:
		return comp.compileParam(n.ParamRef)
	case *pg.Node_TypeCast:
		return comp.compileTypeCast(s, n.TypeCast)
	case *pg.Node_AExpr:
		return comp.compileAExpr(s, n.AExpr)
	case *pg.Node_BoolExpr:
		return comp.compileBoolExpr(s, n.BoolExpr)
	case *pg.Node_NullTest:
		return comp.testNull(n.NullTest.Nulltesttype.String(), comp.compileExpr(s, n.NullTest.Arg))
	case *pg.Node_BooleanTest:
		return comp.applyOperator(n.BooleanTest.Booltesttype.String(), comp.compileBoolean(s, n.BooleanTest.Arg))
	case *pg.Node_CaseExpr:
		return comp.compileCase(s, n.CaseExpr)
	case *pg.Node_CoalesceExpr:
		return comp.compileCoalesce(comp.compileExprs(s, n.CoalesceExpr.Args))
	case *pg.Node_MinMaxExpr:
		name := strings.ToLower(strings.TrimPrefix(n.MinMaxExpr.Op.String(), "IS_"))
		return comp.callFunction(name, comp.compileExprs(s, n.MinMaxExpr.Args))
	case *pg.Node_SubLink:
		return comp.compileSubLink(s, n.SubLink)
	case *pg.Node_FuncCall:
		return comp.compileCall(s, n.FuncCall)
	case *pg.Node_SqlvalueFunction:
		name := strings.ToLower(strings.TrimPrefix(n.SqlvalueFunction.Op.String(), "SVFOP_"))
		if name, hasPrecision := strings.CutSuffix(name, "_n"); hasPrecision {
			return roundTimestamp(comp.callFunction(name, nil), int(n.SqlvalueFunction.Typmod))
		}
		return comp.callFunction(name, nil)
	case *pg.Node_CollateClause:
		if !slices.Contains([]string{"default", "C", "POSIX", "ucs_basic"}, nameOf(n.CollateClause.Collname)) {
			panic(unsupported("this collation").WithHint("the console sorts text by its bytes"))
		}
		return comp.compileExpr(s, n.CollateClause.Arg)
	case *pg.Node_AArrayExpr:
		return comp.compileArray(s, n.AArrayExpr)
	case *pg.Node_AIndirection:
		return comp.compileSubscript(s, n.AIndirection)
	case *pg.Node_RowExpr:
		return rowExpr(comp.compileExprs(s, n.RowExpr.Args))
	}
	panic(unsupported("this kind of expression"))
}

func (comp *compiler) compileExprs(s *scope, nodes []*pg.Node) []expr {
	return mapSlice(nodes, func(node *pg.Node) expr { return comp.compileExpr(s, node) })
}

func rowExpr(fields []expr) expr {
	e := derivedExpr("row", Record, fields, func(r *run) any { return evalAll(r, fields) })
	e.fields = fields
	return e
}

// compileColumnRef compiles a column reference. The name of a relation by itself refers to the whole
// row.
func (comp *compiler) compileColumnRef(s *scope, c *pg.ColumnRef) expr {
	var parts []string
	for _, f := range c.Fields {
		if f.GetString_() == nil {
			panic(unsupported("a whole-row reference"))
		}
		parts = append(parts, f.GetString_().Sval)
	}
	if columns := s.relations[parts[0]]; len(parts) == 1 && columns != nil && len(columnsNamed(s.visible, parts[0])) == 0 {
		for _, e := range columns {
			comp.recordColumnUse(s, e, e.name)
		}
		return rowExpr(columns)
	}
	return comp.resolveColumn(s, parts)
}

func compileLiteral(c *pg.A_Const) expr {
	switch v := c.GetVal().(type) {
	case *pg.A_Const_Ival:
		return constant(int64(v.Ival.Ival), Int4)
	case *pg.A_Const_Fval:
		n, err := strconv.ParseInt(v.Fval.Fval, 10, 64)
		switch {
		case err != nil:
			return constant(parseDecimal(strings.ReplaceAll(v.Fval.Fval, "_", "")), Numeric)
		case n == math.MinInt32:
			return constant(n, Int4)
		}
		return constant(n, Int8)
	case *pg.A_Const_Boolval:
		e := constant(v.Boolval.Boolval, Bool)
		e.name, e.weakName = "bool", true // PostgreSQL names this column as if it were a cast to bool.
		return e
	case *pg.A_Const_Sval:
		return constant(v.Sval.Sval, Unknown)
	case *pg.A_Const_Bsval:
		panic(unsupported("a bit string"))
	}
	return constant(nil, Unknown)
}

// maxParams is the protocol's limit on the number of parameters.
const maxParams = 65535

func (comp *compiler) compileParam(p *pg.ParamRef) expr {
	n := int(p.Number)
	if n < 1 || n > maxParams {
		panic(wire.NewError(sqlstate.UndefinedParameter, "there is no parameter $%d", n))
	}
	for len(comp.params) < n {
		comp.params = append(comp.params, Unknown)
	}
	e := derivedExpr("$"+strconv.Itoa(n), comp.params[n-1], nil, func(r *run) any { return r.args[n-1] })
	if e.typ == Unknown {
		e.param = n
	}
	return e
}

// coerce converts an expression to typ, if PostgreSQL would do so implicitly.
func (comp *compiler) coerce(e expr, typ Type) expr {
	switch {
	case typ < 0:
		return comp.coerceToPseudoType(e, typ)
	case e.typ == typ:
		return e
	case e.null:
		e.typ = typ
		return e
	case e.param > 0:
		comp.params[e.param-1] = typ
		e.typ, e.param = typ, 0
		return e
	case e.typ == Unknown:
		read := constant(parseValue(typ, e.constant.(string)), typ)
		read.name, read.weakName = e.name, e.weakName
		return read
	case widens(e.typ, typ) || (e.typ.isInteger() && typ.isInteger()):
		return e.mapValue(typ, func(v any) any { return convert(v, Column{Type: e.typ}, typ) })
	}
	panic(wire.NewError(sqlstate.DatatypeMismatch, "found an expression of type %s where type %s is expected", e.typ, typ))
}

// coerceToPseudoType converts an argument for a parameter that accepts any type. Depending on the
// pseudo-type, the function receives the argument's type name, its text or its JSON.
func (comp *compiler) coerceToPseudoType(e expr, as Type) expr {
	if e.typ == Unknown && (as != pseudoTypeName || e.param > 0) {
		e = comp.coerce(e, Text)
	}
	column := e.column()
	switch as {
	case pseudoTypeName:
		return constant(e.typ.String(), Text)
	case pseudoText:
		if e.typ == Record {
			panic(unsupported("a row value as text"))
		}
		return e.mapValue(Text, func(v any) any { return string(AppendText(nil, v, column)) })
	}
	return e.mapValue(JSON, func(v any) any { return jsonOf(v, column, e.fields) })
}

// coerceToCommonType converts all expressions in list to their common type, in place, and returns that
// type.
func (comp *compiler) coerceToCommonType(list []expr) Type {
	typ, ok := sharedType(list)
	if !ok {
		panic(wire.NewError(sqlstate.DatatypeMismatch, "types %s and %s cannot be matched", list[0].typ, typ))
	}
	if typ == Unknown && slices.ContainsFunc(list, func(e expr) bool { return !e.null }) {
		typ = Text
	}
	for i := range list {
		list[i] = comp.coerce(list[i], typ)
	}
	return typ
}

func (comp *compiler) compileBoolean(s *scope, node *pg.Node) expr {
	e := comp.compileExpr(s, node)
	comp.notePosition(node)
	if e.typ != Bool && e.typ != Unknown {
		panic(wire.NewError(sqlstate.DatatypeMismatch, "a condition must be of type boolean, not %s", e.typ))
	}
	return comp.coerce(e, Bool)
}

// compileConditions compiles a WHERE, HAVING or ON clause to the list of its top-level AND operands.
func (comp *compiler) compileConditions(s *scope, in clause, node *pg.Node) []expr {
	defer s.enterClause(in)()
	if node == nil {
		return nil
	}
	if and := node.GetBoolExpr(); and != nil && and.Boolop == pg.BoolExprType_AND_EXPR {
		var all []expr
		for _, arg := range and.Args {
			all = append(all, comp.compileConditions(s, in, arg)...)
		}
		return all
	}
	return []expr{comp.compileBoolean(s, node)}
}

func allTrue(conditions []expr, r *run) bool {
	for _, e := range conditions {
		if e.eval(r) != true {
			return false
		}
	}
	return true
}

func (comp *compiler) compileBoolExpr(s *scope, b *pg.BoolExpr) expr {
	tests := mapSlice(b.Args, func(node *pg.Node) expr { return comp.compileBoolean(s, node) })
	if b.Boolop == pg.BoolExprType_NOT_EXPR {
		return comp.applyOperator("not", tests...)
	}
	return orAnd(b.Boolop == pg.BoolExprType_OR_EXPR, tests...)
}

// orAnd combines tests with OR if isOr is true, and otherwise with AND.
func orAnd(isOr bool, tests ...expr) expr {
	return derivedExpr(fmt.Sprint("some ", isOr), Bool, tests, func(r *run) any {
		return evalOrAnd(isOr, func(yield func(any) bool) {
			for _, e := range tests {
				if !yield(e.eval(r)) {
					return
				}
			}
		})
	})
}

// evalOrAnd computes the OR of the values if isOr is true, and otherwise their AND. It uses
// three-valued logic: the result is NULL if it depends on a NULL value.
func evalOrAnd(isOr bool, tests iter.Seq[any]) any {
	var result any = !isOr
	for v := range tests {
		if v == isOr {
			return isOr
		}
		if v == nil {
			result = nil
		}
	}
	return result
}

// compileCoalesce builds COALESCE, which stops evaluating at the first non-NULL argument.
func (comp *compiler) compileCoalesce(list []expr) expr {
	e := derivedExpr("coalesce", comp.coerceToCommonType(list), list, func(r *run) any {
		for _, arg := range list {
			if v := arg.eval(r); v != nil {
				return v
			}
		}
		return nil
	})
	e.name = "coalesce"
	return e
}

func (comp *compiler) compileCase(s *scope, c *pg.CaseExpr) expr {
	var tests, results []expr
	for _, node := range c.Args {
		when := node.GetCaseWhen()
		if c.Arg != nil {
			tests = append(tests, comp.applyOperator("=", comp.compileExpr(s, c.Arg), comp.compileExpr(s, when.Expr)))
		} else {
			tests = append(tests, comp.compileBoolean(s, when.Expr))
		}
		results = append(results, comp.compileExpr(s, when.Result))
	}
	otherwise := constant(nil, Unknown)
	if c.Defresult != nil {
		otherwise = comp.compileExpr(s, c.Defresult)
	}
	results = append(results, otherwise)
	e := derivedExpr("case", comp.coerceToCommonType(results), slices.Concat(tests, results), func(r *run) any {
		return results[firstTrue(tests, r)].eval(r)
	})
	e.name, e.weakName = otherwise.name, otherwise.weakName
	if e.name == "" || e.weakName {
		e.name, e.weakName = "case", true
	}
	return e
}

func firstTrue(tests []expr, r *run) int {
	for i, e := range tests {
		if e.eval(r) == true {
			return i
		}
	}
	return len(tests)
}

// nameOf returns the last part of a qualified name.
func nameOf(list []*pg.Node) string {
	if len(list) == 0 {
		return ""
	}
	return list[len(list)-1].GetString_().GetSval()
}
