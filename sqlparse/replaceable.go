package sqlparse

import pg "github.com/pganalyze/pg_query_go/v5"

// findReplaceable parses the scanned query to find the constants that may be replaced with parameters.
func (s *scanner) findReplaceable() *templatePlan {
	tree, err := parse(string(s.in))
	if err != nil || len(tree.Stmts) != 1 {
		return &templatePlan{unsupported: true}
	}
	found, stmt := constantFinder{}, tree.Stmts[0].Stmt
	found.visitQuery(stmt)
	rows, known := returnsRows(stmt)
	r := &templatePlan{unsupported: !known || hasParamOrInto(stmt), rows: rows}
	for i, c := range s.constants {
		at, number := int32(c.start), s.in[c.start] != '\''
		negative := number && c.start > 0 && s.in[c.start-1] == '-' && found[at-1] != nil
		if negative {
			at--
		}
		typ := constTypeOf(s.in[c.start:c.end])
		if a := found[at]; a != nil && hasConstType(a, typ) && !(negative && typ == constInt8) && len(r.constants) < maxParameters {
			r.constants = append(r.constants, replacement{i, negative})
		}
	}
	return r
}

// hasConstType reports whether the grammar assigned the constant the same type as the scanner did.
func hasConstType(c *pg.A_Const, s constType) bool {
	switch c.Val.(type) {
	case *pg.A_Const_Ival:
		return s == constInt4
	case *pg.A_Const_Fval:
		return s == constInt8 || s == constNumeric
	case *pg.A_Const_Sval:
		return s == constString
	}
	return false
}

// hasParamOrInto reports whether a statement already has a parameter, or is a SELECT INTO, which
// returns no rows.
func hasParamOrInto(stmt *pg.Node) (found bool) {
	eachMessage(stmt.ProtoReflect(), func(part any) {
		switch part.(type) {
		case *pg.ParamRef, *pg.IntoClause:
			found = true
		}
	})
	return found
}

// returnsRows reports whether a statement returns rows. known is false for kinds of statements that
// have no templates.
func returnsRows(stmt *pg.Node) (rows, known bool) {
	switch n := stmt.GetNode().(type) {
	case *pg.Node_SelectStmt:
		return true, true
	case *pg.Node_InsertStmt:
		return len(n.InsertStmt.ReturningList) > 0, true
	case *pg.Node_UpdateStmt:
		return len(n.UpdateStmt.ReturningList) > 0, true
	case *pg.Node_DeleteStmt:
		return len(n.DeleteStmt.ReturningList) > 0, true
	}
	return false, false
}

// constantFinder collects the constants that may become parameters, keyed by their offset in the query.
type constantFinder map[int32]*pg.A_Const

// visitQuery searches a statement or subquery. It skips constructs that it does not know.
func (c constantFinder) visitQuery(n *pg.Node) {
	switch n := n.GetNode().(type) {
	case *pg.Node_SelectStmt:
		c.visitSelect(n.SelectStmt)
	case *pg.Node_InsertStmt:
		c.visitWith(n.InsertStmt.WithClause)
		c.visitSelect(n.InsertStmt.SelectStmt.GetSelectStmt())
	case *pg.Node_UpdateStmt:
		c.visitWith(n.UpdateStmt.WithClause)
		c.visitFrom(n.UpdateStmt.FromClause)
		c.visitCondition(n.UpdateStmt.WhereClause)
	case *pg.Node_DeleteStmt:
		c.visitWith(n.DeleteStmt.WithClause)
		c.visitFrom(n.DeleteStmt.UsingClause)
		c.visitCondition(n.DeleteStmt.WhereClause)
	}
}

func (c constantFinder) visitSelect(n *pg.SelectStmt) {
	if n == nil {
		return
	}
	c.visitWith(n.WithClause)
	c.visitFrom(n.FromClause)
	c.visitCondition(n.WhereClause)
	c.visitSelect(n.Larg)
	c.visitSelect(n.Rarg)
}

func (c constantFinder) visitWith(n *pg.WithClause) {
	for _, cte := range n.GetCtes() {
		c.visitQuery(cte.GetCommonTableExpr().GetCtequery())
	}
}

func (c constantFinder) visitFrom(list []*pg.Node) {
	for _, item := range list {
		switch n := item.GetNode().(type) {
		case *pg.Node_JoinExpr:
			c.visitFrom([]*pg.Node{n.JoinExpr.Larg, n.JoinExpr.Rarg})
			c.visitCondition(n.JoinExpr.Quals)
		case *pg.Node_RangeSubselect:
			c.visitQuery(n.RangeSubselect.Subquery)
		}
	}
}

// visitCondition finds the constants that a condition compares with an expression for equality. The
// expression itself must stay unchanged, because it may match an index.
func (c constantFinder) visitCondition(n *pg.Node) {
	switch n := n.GetNode().(type) {
	case *pg.Node_BoolExpr:
		for _, arg := range n.BoolExpr.Args {
			c.visitCondition(arg)
		}
	case *pg.Node_SubLink:
		c.visitQuery(n.SubLink.Subselect)
	case *pg.Node_AExpr:
		c.visitComparison(n.AExpr)
	}
}

// visitComparison finds the constants in = and IN, whose types follow from the other operand.
func (c constantFinder) visitComparison(n *pg.A_Expr) {
	if !isEquality(n) {
		return
	}
	switch n.Kind {
	case pg.A_Expr_Kind_AEXPR_OP:
		c.visitOperand(n.Lexpr, n.Rexpr)
		c.visitOperand(n.Rexpr, n.Lexpr)
	case pg.A_Expr_Kind_AEXPR_IN:
		for _, item := range n.Rexpr.GetList().GetItems() {
			c.visitOperand(item, n.Lexpr)
		}
	}
}

func isEquality(n *pg.A_Expr) bool {
	return len(n.Name) == 1 && n.Name[0].GetString_().GetSval() == "="
}

func (c constantFinder) visitOperand(n, other *pg.Node) {
	if n.GetSubLink() != nil {
		c.visitCondition(n)
	} else if other.GetAConst() == nil {
		c.add(n)
	}
}

// add records a constant, which may have a trailing cast as in '2020-01-01'::date. It skips the form
// date '2020-01-01', whose syntax requires a literal.
func (c constantFinder) add(n *pg.Node) {
	if cast := n.GetTypeCast(); cast != nil && len(cast.TypeName.Typmods) == 0 && cast.Location > cast.Arg.GetAConst().GetLocation() {
		n = cast.Arg
	}
	if a := n.GetAConst(); a != nil {
		c[a.Location] = a
	}
}

// lookupColumns returns the columns that the WHERE clause of a single-table SELECT, UPDATE or DELETE
// compares with one value each, in conditions joined by AND.
func (a *analyzer) lookupColumns(stmt *pg.Node) []string {
	if n := stmt.GetSelectStmt(); n != nil && a.selects == 1 && n.WithClause == nil && len(n.FromClause) == 1 && n.FromClause[0].GetRangeVar() != nil {
		return equalityColumns(n.WhereClause, nil)
	}
	if n := stmt.GetUpdateStmt(); n != nil && a.selects == 0 && n.WithClause == nil && len(n.FromClause) == 0 {
		return equalityColumns(n.WhereClause, nil)
	}
	if n := stmt.GetDeleteStmt(); n != nil && a.selects == 0 && n.WithClause == nil && len(n.UsingClause) == 0 {
		return equalityColumns(n.WhereClause, nil)
	}
	return nil
}

// insertsValues reports whether a statement is an INSERT that reads nothing but its VALUES.
func (a *analyzer) insertsValues(stmt *pg.Node) bool {
	n := stmt.GetInsertStmt()
	return len(n.GetSelectStmt().GetSelectStmt().GetValuesLists()) > 0 && a.selects == 1 && n.WithClause == nil
}

func equalityColumns(n *pg.Node, columns []string) []string {
	if all := n.GetBoolExpr(); all.GetBoolop() == pg.BoolExprType_AND_EXPR {
		for _, one := range all.Args {
			columns = equalityColumns(one, columns)
		}
	}
	e := n.GetAExpr()
	if e.GetKind() != pg.A_Expr_Kind_AEXPR_OP || !isEquality(e) {
		return columns
	}
	column, value := e.Lexpr, e.Rexpr
	if column.GetColumnRef() == nil {
		column, value = value, column
	}
	fields := column.GetColumnRef().GetFields()
	if len(fields) == 0 || (value.GetParamRef() == nil && value.GetAConst() == nil) {
		return columns
	}
	return append(columns, fields[len(fields)-1].GetString_().GetSval())
}
