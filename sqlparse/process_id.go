package sqlparse

import (
	"regexp"
	"slices"
	"strconv"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// PIDColumn is a result column whose value is a call of pg_backend_pid, pg_cancel_backend or
// pg_terminate_backend, with or without casts.
type PIDColumn struct {
	Statement int  // Statement is the index of the statement in the query string.
	Column    int  // Column is the index of the column. It is negative and counts from the end if a * precedes it.
	Signal    bool // Signal is set for pg_cancel_backend and pg_terminate_backend.
}

// pidColumns finds the PIDColumns in the top-level select list.
func pidColumns(n *pg.SelectStmt) (found []PIDColumn) {
	if n == nil {
		return nil
	}
	if n.Larg != nil {
		return appendNew(pidColumns(n.Larg), pidColumns(n.Rarg))
	}
	firstStar := slices.IndexFunc(n.TargetList, isStar)
	for i, target := range n.TargetList {
		value := withoutCasts(target.GetResTarget().GetVal())
		if value.GetColumnRef() != nil && len(n.FromClause) == 1 && len(n.TargetList) == 1 {
			value = singleFromFunction(n.FromClause[0])
		}
		signal, ok := pidFunction(value.GetFuncCall())
		switch {
		case !ok:
		case firstStar < 0 || i <= firstStar:
			found = append(found, PIDColumn{Column: i, Signal: signal})
		case !slices.ContainsFunc(n.TargetList[i:], isStar):
			found = append(found, PIDColumn{Column: i - len(n.TargetList), Signal: signal})
		}
	}
	return found
}

func withoutCasts(n *pg.Node) *pg.Node {
	for n.GetTypeCast() != nil {
		n = n.GetTypeCast().Arg
	}
	return n
}

func isStar(target *pg.Node) bool {
	value := target.GetResTarget().GetVal()
	parts := slices.Concat(value.GetColumnRef().GetFields(), value.GetAIndirection().GetIndirection())
	return len(parts) > 0 && parts[len(parts)-1].GetAStar() != nil
}

// singleFromFunction returns the call in FROM f(...), or nil.
func singleFromFunction(from *pg.Node) *pg.Node {
	functions := from.GetRangeFunction().GetFunctions()
	if len(functions) != 1 || len(functions[0].GetList().GetItems()) == 0 {
		return nil
	}
	return functions[0].GetList().Items[0]
}

func pidFunction(call *pg.FuncCall) (signal, ok bool) {
	if call == nil {
		return false, false
	}
	name, builtIn := functionName(call)
	signal = name == "pg_cancel_backend" || name == "pg_terminate_backend"
	return signal, builtIn && (signal || name == "pg_backend_pid")
}

// signalPattern matches a query that only signals one backend. The process IDs that pgherd assigns to
// clients have ten digits.
var signalPattern = regexp.MustCompile(`(?i)^\s*select\s+(?:pg_catalog\s*\.\s*)?(pg_cancel_backend|pg_terminate_backend)\s*\(\s*(?:\$1|'?(\d{10})'?)(?:\s*::\s*int(?:4|eger)?)?\s*\)\s*;?\s*$`)

// maxSignalLength is longer than any realistic query that signalPattern matches.
const maxSignalLength = 120

// ParseSignalCall recognizes a query that only calls pg_cancel_backend or pg_terminate_backend. The
// argument must be a ten-digit process ID, or $1, for which pid is 0.
func ParseSignalCall(sql []byte) (function string, pid uint32, ok bool) {
	s := scanner{in: sql}
	if len(sql) > maxSignalLength || !s.skipKeyword("select") || !s.nextWordStartsWith("pg_") {
		return "", 0, false
	}
	found := signalPattern.FindSubmatch(sql)
	if found == nil {
		return "", 0, false
	}
	n, err := strconv.ParseUint("0"+string(found[2]), 10, 31)
	return string(found[1]), uint32(n), err == nil
}
