package sqlparse

import (
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// onlySetsLocally returns Facts.OnlySetsLocally for one statement: a SET LOCAL, or a SELECT that only calls
// set_config for the transaction. The modes of the transaction are not parameters in this sense, and a session
// that sets one of pgherd's own parameters expects no standby to have been chosen yet.
func onlySetsLocally(stmt *pg.Node) bool {
	if set := stmt.GetVariableSetStmt(); set != nil {
		name := strings.ToLower(set.Name)
		isSpecial := strings.HasPrefix(name, "transaction") || strings.HasPrefix(name, "pgherd.") || name == "seed" || name == "session characteristics"
		return set.IsLocal && !isSpecial
	}
	return selectsOnly(stmt.GetSelectStmt(), isLocalSetConfig)
}

// isLocalSetConfig reports whether a result column is set_config(name, value, true) with given values.
func isLocalSetConfig(target *pg.Node) bool {
	function, arguments := builtInCall(target.GetResTarget().GetVal())
	if function != "set_config" || len(arguments) != 3 {
		return false
	}
	return isGiven(arguments[0]) && isGiven(arguments[1]) && isTrue(arguments[2])
}

// isGiven reports whether an expression consists only of constants and parameters, which it may cast or concatenate.
func isGiven(n *pg.Node) bool {
	n = withoutCasts(n)
	if e := n.GetAExpr(); isConcatenation(e) {
		return isGiven(e.Lexpr) && isGiven(e.Rexpr)
	}
	return n.GetAConst() != nil || n.GetParamRef() != nil
}
