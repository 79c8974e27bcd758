package sqlparse

import (
	"slices"
	"strings"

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
	return changesOnlySession(function, arguments) && isGiven && isLocal != nil && !isLocal.Boolval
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

// onlySetsSession reports whether a statement does nothing but give parameters of the session values that it contains.
func onlySetsSession(stmt *pg.Node, v stmtFacts) bool {
	if v.kind == Set {
		return v.traits == SessionState && v.pin == PinNone
	}
	return selectsOnly(stmt.GetSelectStmt(), setsGivenValue)
}

// SessionReset is a statement that removes a whole kind of state from its session, and that cannot fail outside a
// transaction block.
type SessionReset struct {
	Tag     string  // Tag is its command tag.
	Setting Setting // Setting is zero unless it is RESET ALL, or resets the role or the session authorization.
}

// These are the tags of a SessionReset that its user must tell apart.
const (
	TagDiscardAll       = "DISCARD ALL"
	TagDiscardSequences = "DISCARD SEQUENCES"
	TagDeallocateAll    = "DEALLOCATE ALL"
	TagUnlockAll        = "SELECT 1" // The statement is SELECT pg_advisory_unlock_all().
)

var discardTags = map[pg.DiscardMode]string{pg.DiscardMode_DISCARD_ALL: TagDiscardAll,
	pg.DiscardMode_DISCARD_SEQUENCES: TagDiscardSequences, pg.DiscardMode_DISCARD_TEMP: "DISCARD TEMP"}

// sessionResetOf returns the zero value for a statement that is no SessionReset.
func sessionResetOf(stmt *pg.Node, v stmtFacts) SessionReset {
	switch {
	case !v.clearsSession:
	case v.kind == Discard:
		return SessionReset{Tag: discardTags[stmt.GetDiscardStmt().Target]}
	case v.kind == Close && stmt.GetClosePortalStmt().Portalname == "":
		return SessionReset{Tag: "CLOSE CURSOR ALL"}
	case v.kind == Unlisten && stmt.GetUnlistenStmt().Conditionname == "":
		return SessionReset{Tag: "UNLISTEN"}
	case v.kind == Deallocate && stmt.GetDeallocateStmt().Name == "":
		return SessionReset{Tag: TagDeallocateAll}
	case v.kind == Select && len(stmt.GetSelectStmt().TargetList) == 1 && isBareCall(stmt.GetSelectStmt().TargetList[0]):
		return SessionReset{Tag: TagUnlockAll}
	case v.kind == Set, v.kind == Reset:
		if set, _ := parseSetting(stmt.GetVariableSetStmt()); set.ResetAll || SetsRole(set.Name) {
			return SessionReset{Tag: strings.ToUpper(v.kind.String()), Setting: set}
		}
	}
	return SessionReset{}
}

// isBareCall reports whether a result column is a call without arguments, clauses and alias.
func isBareCall(target *pg.Node) bool {
	call := target.GetResTarget().GetVal().GetFuncCall()
	bare := &pg.FuncCall{Funcname: call.GetFuncname(), Funcformat: call.GetFuncformat(), Location: call.GetLocation()}
	return call != nil && target.GetResTarget().Name == "" && proto.Equal(call, bare)
}

// resetsOf returns Facts.Resets.
func resetsOf(stmts []stmtFacts) (resets []SessionReset) {
	for _, v := range stmts {
		if v.reset.Tag == "" || (v.reset.Tag == TagDiscardAll && len(stmts) > 1) { // DISCARD ALL must be alone.
			return nil
		}
		resets = append(resets, v.reset)
	}
	return resets
}

// selectsOnly reports whether a SELECT has nothing but result columns, all of which are accepted.
func selectsOnly(s *pg.SelectStmt, accepts func(target *pg.Node) bool) bool {
	rejects := func(target *pg.Node) bool { return !accepts(target) }
	if len(s.GetTargetList()) == 0 || slices.ContainsFunc(s.TargetList, rejects) {
		return false
	}
	return proto.Equal(s, &pg.SelectStmt{TargetList: s.TargetList, LimitOption: s.LimitOption, Op: s.Op})
}
