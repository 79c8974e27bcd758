package sqlparse

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v5"
	"google.golang.org/protobuf/proto"
)

// These are the traits of a statement that changes only its session. See NoCommit and SessionOnly.
const (
	sessionOnPrimary = Writes | NoCommit
	sessionOnAnyNode = Writes | NoCommit | SessionOnly
)

// changesOnlySession reports whether a call of a built-in function commits nothing. A computed name in
// set_config pins the session, and counts as a write.
func changesOnlySession(name string, args []*pg.Node) bool {
	if name == "set_config" && len(args) == 3 {
		parameter := withoutCasts(args[0])
		return parameter.GetAConst() != nil || parameter.GetParamRef() != nil
	}
	return name == "pg_advisory_unlock_all"
}

// setsGivenValue reports whether a result column is a call of set_config after which the parameter has a value of the
// session. Otherwise pgherd would read back a standby's default, and take that to the primary. The caller must check
// that a value such as $1 is not NULL.
func setsGivenValue(target *pg.Node) bool {
	function, arguments := builtInCall(target.GetResTarget().GetVal())
	if function != "set_config" || len(arguments) != 3 {
		return false
	}
	value := withoutCasts(arguments[1])
	isGiven := value.GetAConst().GetSval() != nil || value.GetParamRef() != nil
	isLocal := arguments[2].GetAConst().GetBoolval()
	return withoutCasts(arguments[0]).GetAConst() != nil && isGiven && isLocal != nil && !isLocal.Boolval
}

// onlyClearsSession returns Facts.OnlyClearsSession for one statement.
func onlyClearsSession(stmt *pg.Node, v stmtFacts) bool {
	switch v.kind {
	case Reset:
		return v.traits == SessionState
	case Set:
		return v.traits == SessionState && stmt.GetVariableSetStmt().GetKind() == pg.VariableSetKind_VAR_SET_DEFAULT
	case Discard, Close, Unlisten, Deallocate:
		return true
	}
	return v.advisory == AdvisoryUnlockAll && selectsOnly(stmt.GetSelectStmt(), func(*pg.Node) bool { return true })
}

// selectsOnly reports whether a SELECT has nothing but result columns, all of which are accepted.
func selectsOnly(s *pg.SelectStmt, accepts func(target *pg.Node) bool) bool {
	rejects := func(target *pg.Node) bool { return !accepts(target) }
	if len(s.GetTargetList()) == 0 || slices.ContainsFunc(s.TargetList, rejects) {
		return false
	}
	return proto.Equal(s, &pg.SelectStmt{TargetList: s.TargetList, LimitOption: s.LimitOption, Op: s.Op})
}
