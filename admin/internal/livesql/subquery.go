package livesql

import (
	"fmt"
	"regexp"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// compileSubLink compiles a subquery in an expression.
func (comp *compiler) compileSubLink(s *scope, l *pg.SubLink) expr {
	if l.SubLinkType == pg.SubLinkType_ARRAY_SUBLINK && comp.readsOnlySystemTables() {
		// psql uses such arrays for options and privileges, which console relations do not have.
		e := constant(nil, Text)
		e.name = "array"
		return e
	}
	q := l.Subselect.GetSelectStmt()
	if exists := l.SubLinkType == pg.SubLinkType_EXISTS_SUBLINK; exists && q.LimitCount == nil && q.LimitOffset == nil {
		q.LimitCount = pg.MakeAConstIntNode(1, -1) // EXISTS needs only one row.
	}
	p := comp.compileQuery(s, q)
	switch l.SubLinkType {
	case pg.SubLinkType_EXISTS_SUBLINK:
		return subqueryExpr(l, "exists", Bool, func(r *run) any { return len(r.readRows(p).all) > 0 })
	case pg.SubLinkType_ANY_SUBLINK, pg.SubLinkType_ALL_SUBLINK:
		return comp.compileAnyAllSubquery(s, l, p)
	}
	if len(p.columns) != 1 {
		panic(wire.NewError(sqlstate.SyntaxError, "subquery must return only one column"))
	}
	column := p.columns[0]
	if l.SubLinkType == pg.SubLinkType_ARRAY_SUBLINK {
		return subqueryExpr(l, "array", arrayOf(column.Type), func(r *run) any { return firstOfEach(r.readRows(p).all) })
	}
	return subqueryExpr(l, strings.TrimPrefix(column.Name, unnamed), unknownToText(column.Type), func(r *run) any {
		rows := r.readRows(p).all
		if len(rows) > 1 {
			panic(wire.NewError(sqlstate.CardinalityViolation, "more than one row returned by a subquery used as an expression"))
		}
		return first(first(rows))
	})
}

// subqueryExpr returns the expression for a subquery whose value eval computes.
func subqueryExpr(l *pg.SubLink, name string, typ Type, eval func(*run) any) expr {
	return expr{name: name, typ: typ, key: nodeKey(l), eval: eval}
}

// nodeKey returns an expression key for a parse tree node that does not depend on the node's position
// in the query.
func nodeKey(node fmt.Stringer) string {
	return shortKey(regexp.MustCompile(`location:\d+`).ReplaceAllString(node.String(), ""))
}

// compileAnyAllSubquery compiles x IN (SELECT ...), x op ANY (SELECT ...) and x op ALL (SELECT ...).
func (comp *compiler) compileAnyAllSubquery(s *scope, l *pg.SubLink, p *plan) expr {
	e, operator := comp.compileExpr(s, l.Testexpr), "="
	if len(l.OperName) > 0 {
		operator = nameOf(l.OperName)
	}
	if wanted := max(len(e.fields), 1); wanted != len(p.columns) {
		panic(wire.NewError(sqlstate.SyntaxError, "subquery returns %d columns, but the comparison needs %d", len(p.columns), wanted))
	}
	isAny := l.SubLinkType == pg.SubLinkType_ANY_SUBLINK
	if isAny && operator == "=" && e.fields == nil && len(p.outer) == 0 {
		e = comp.applyOperator("=", e, expr{typ: unknownToText(p.columns[0].Type)}).equalSides[0]
		return subqueryExpr(l, "", Bool, func(r *run) any { return r.readRows(p).contains(r, e.eval(r)) })
	}
	test := comp.compareWithRows(s, operator, isAny, e, p.columns, func(r *run) [][]any { return r.readRows(p).all })
	return subqueryExpr(l, "", Bool, test.eval)
}

// contains evaluates v IN (SELECT ...) with an index lookup instead of a scan. The result is true,
// false or NULL.
func (s *rowSet) contains(r *run, v any) any {
	switch {
	case len(s.all) == 0:
		return false
	case v == nil:
		return nil
	case len(s.lookup(r, []int{0}, []any{v})) > 0:
		return true
	case len(s.lookup(r, []int{0}, []any{nil})) > 0:
		return nil
	}
	return false
}
