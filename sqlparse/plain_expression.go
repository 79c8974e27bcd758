package sqlparse

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// The functions of this file follow the precedence of PostgreSQL's operators, from OR down to a single operand. Operators
// that bind more tightly than LIKE share one level, because their order changes no fact.

// operand is what the facts need to know of an expression. The zero value stands for any other expression.
type operand struct {
	column   string   // column is set if the expression is only a column.
	isGiven  bool     // isGiven is set for a constant or a parameter.
	isNumber bool     // isNumber is set for a numeric constant.
	lookups  []string // lookups has the columns that a condition compares with one value each; see equalityColumns.
}

func (r *plainReader) expressions() (count int) { return r.eachItem(func() { r.expression() }) }

func (r *plainReader) expression() operand {
	r.depth++
	r.giveUpIf(r.depth > maxPlainDepth)
	result := r.conjunction()
	for r.accept("or") {
		r.conjunction()
		result = operand{}
	}
	r.depth--
	return result
}

func (r *plainReader) conjunction() operand {
	result := r.negation()
	for r.accept("and") {
		next := r.negation()
		result = operand{lookups: append(result.lookups, next.lookups...)}
	}
	return result
}

func (r *plainReader) negation() operand {
	negated := r.accept("not")
	result := r.comparison()
	if r.accept("is") {
		r.isTest()
		return operand{}
	}
	if negated {
		return operand{}
	}
	return result
}

// isTest reads what follows IS.
func (r *plainReader) isTest() {
	r.accept("not")
	if r.accept("distinct") {
		r.require("from")
		r.addOperator("=")
		r.comparison()
		return
	}
	r.requireAny("null", "true", "false")
}

func isComparison(operator string) bool {
	switch operator {
	case "=", "<", ">", "<=", ">=", "<>", "!=":
		return true
	}
	return false
}

func (r *plainReader) comparison() operand {
	left, operator := r.predicate(), r.token
	if !isComparison(operator) {
		return left
	}
	r.advance()
	r.addOperator(strings.Replace(operator, "!=", "<>", 1))
	if r.acceptAny("any", "all") {
		r.require("(")
		r.parenthesized()
		return operand{}
	}
	right := r.predicate()
	switch {
	case operator != "=":
	case left.column != "" && right.isGiven:
		return operand{lookups: []string{left.column}}
	case right.column != "" && left.isGiven:
		return operand{lookups: []string{right.column}}
	}
	return operand{}
}

// predicateOperators has the operator that the parser records for each keyword, and for that keyword after NOT.
var predicateOperators = map[string][2]string{
	"in": {"=", "<>"}, "like": {"~~", "!~~"}, "ilike": {"~~*", "!~~*"}, "between": {"BETWEEN", "NOT BETWEEN"},
}

func (r *plainReader) predicate() operand {
	left := r.calculation()
	if classOf(r.token) != classLetter {
		return left
	}
	negated := r.accept("not")
	keyword := r.token
	operators, found := predicateOperators[keyword]
	if !found {
		r.giveUpIf(negated)
		return left
	}
	r.advance()
	operator := operators[0]
	if negated {
		operator = operators[1]
	}
	switch keyword {
	case "in":
		r.inList(operator)
	case "between":
		r.addOperator(operator)
		r.calculation()
		r.require("and")
		r.calculation()
	default:
		r.addOperator(operator)
		r.calculation()
	}
	return operand{}
}

func (r *plainReader) inList(operator string) {
	r.require("(")
	if r.token == "select" {
		r.subquery()
		return
	}
	r.addOperator(operator)
	r.expressions()
	r.require(")")
}

func (r *plainReader) calculation() operand {
	result := r.signed()
	for classOf(r.token) == classOperator && !isComparison(r.token) {
		r.giveUpIf(!isOneOperator(r.token))
		r.addOperator(r.token)
		r.advance()
		r.signed()
		result = operand{}
	}
	return result
}

// isOneOperator reports whether PostgreSQL is sure to read a run of operator characters as one binary operator. It splits
// runs such as *- and ::.
func isOneOperator(run string) bool {
	endsWithSign := len(run) > 1 && strings.ContainsAny(run[len(run)-1:], "+-")
	return !endsWithSign && !strings.Contains(run, ":") && run != "=>"
}

func (r *plainReader) addOperator(name string) { r.addNamedCall("", name) }

func (r *plainReader) addNamedCall(schema, name string) {
	r.addIndirectCallOf(schema, name)
	r.limitNames()
}

// signed reads an operand with its sign and casts. The parser makes the sign of a number a part of that constant.
func (r *plainReader) signed() operand {
	negative := r.accept("-")
	result := r.primary()
	for r.accept("::") {
		r.typeName()
		result = operand{}
	}
	if negative && !result.isNumber {
		r.addOperator("-")
		return operand{}
	}
	return result
}

func (r *plainReader) primary() operand {
	switch token := r.token; token {
	case string(rune(integerMark)), string(rune(floatMark)):
		r.advance()
		return operand{isGiven: true, isNumber: true}
	case string(rune(stringMark)), string(rune(emptyMark)), string(rune(parameterMark)), string(rune(valueMark)), "null", "true", "false":
		r.advance()
		return operand{isGiven: true}
	case "(":
		r.advance()
		return r.parenthesized()
	case "current_date", "current_timestamp", "localtimestamp":
		r.advance()
		r.traits |= TransactionBound
	case "case":
		r.caseExpression()
	case "cast":
		r.require("cast", "(")
		r.expression()
		r.require("as")
		r.typeName()
		r.require(")")
	case "exists":
		r.require("exists", "(")
		r.subquery()
	case "coalesce", "greatest", "least":
		r.require(token, "(")
		r.expressions()
		r.require(")")
	case "array":
		r.require("array", "[")
		r.expressions()
		r.require("]")
	default:
		return r.columnOrCall()
	}
	return operand{}
}

// parenthesized reads a subquery or an expression after its opening parenthesis.
func (r *plainReader) parenthesized() operand {
	if r.token == "select" {
		r.subquery()
		return operand{}
	}
	result := r.expression()
	r.require(")")
	return result
}

func (r *plainReader) caseExpression() {
	r.require("case")
	if r.token != "when" {
		r.expression()
	}
	r.giveUpIf(r.token != "when")
	for r.accept("when") {
		r.expression()
		r.require("then")
		r.expression()
	}
	if r.accept("else") {
		r.expression()
	}
	r.require("end")
}

func (r *plainReader) columnOrCall() operand {
	isIdentifier := r.atIdentifier()
	qualifier, name, parts := "", r.name(), 1
	for r.accept(".") {
		qualifier, name, parts = name, r.label(), parts+1
	}
	if r.accept("(") {
		r.giveUpIf(parts > 2 || (parts == 1 && !isIdentifier)) // Keywords such as CUBE look like calls.
		r.call(qualifier, name)
		return operand{}
	}
	selected := selection{qualifier, name}
	repeats := len(r.selected) > 0 && r.selected[len(r.selected)-1] == selected
	if qualifier != "" && !repeats {
		r.selected = append(r.selected, selected)
	}
	return operand{column: name}
}

// call reads the arguments of a function. It leaves those functions to the parser whose facts depend on their arguments or
// on their place in the statement.
func (r *plainReader) call(schema, name string) {
	count, before := 0, len(r.functions)
	switch {
	case r.accept("*"), r.token == ")":
	default:
		r.accept("distinct")
		count = r.expressions()
	}
	r.require(")")
	r.giveUpIf(name == currentSetting || name == "set_config" || strings.HasPrefix(name, "pg_"))
	if r.gaveUp {
		return
	}
	n := pg.FuncCall{Funcname: []*pg.Node{pg.MakeStrNode(name)}, Args: make([]*pg.Node, count)}
	if schema != "" {
		n.Funcname = []*pg.Node{pg.MakeStrNode(schema), n.Funcname[0]}
	}
	inArguments := slices.Clone(r.functions[before:]) // The parser lists a call before those in its arguments.
	r.functions = r.functions[:before]
	r.visitCall(&n)
	r.functions = appendNew(r.functions, inArguments)
	r.giveUpIf(r.pin != PinNone) // The first pin counts, and the parser has another order.
	r.limitNames()
}

// typeName reads a type. The parser puts those that are keywords into pg_catalog, so they call nothing.
func (r *plainReader) typeName() {
	switch {
	case r.acceptAny("int", "integer", "bigint", "smallint", "boolean", "real", "timestamp", "interval"):
	case r.acceptAny("varchar", "numeric"):
		if r.accept("(") {
			r.require(string(rune(integerMark)), ")")
		}
	default:
		schema, name := "", r.name()
		if r.accept(".") {
			schema, name = name, r.label()
		}
		r.addNamedCall(schema, name)
	}
	if r.accept("[") {
		r.require("]")
	}
}
