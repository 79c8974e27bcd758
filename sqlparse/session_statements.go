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

// changesOnlySession reports whether a call of a built-in function has the traits sessionOnAnyNode. A computed name in
// set_config pins the session, and so needs the primary.
func changesOnlySession(name string, args []*pg.Node) bool {
	if name == "set_config" && len(args) == 3 {
		parameter := withoutCasts(args[0])
		return parameter.GetAConst() != nil || parameter.GetParamRef() != nil
	}
	return name == "pg_advisory_unlock_all"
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
