package sqlparse

import "strings"

// HarmlessBody returns the combined facts of everything that a function evaluates, if that code itself
// leaves nothing in the session. The objects that it names must be judged separately. The result is nil for all
// other code, and for languages other than SQL and PL/pgSQL.
func HarmlessBody(language, source string) *Facts {
	var extra Traits
	switch language {
	case "sql":
	case "plpgsql":
		b := splitBlock(tokenize(source))
		if b.malformed || len(b.executed) > 0 {
			return nil
		}
		if b.usesCursors {
			extra = Writes | Cursors
		}
		source = strings.Join(b.statements, "\n;")
	default:
		return nil
	}
	tree, err := parseChecked(source)
	if err != nil {
		return nil
	}
	stmts := []stmtFacts{{kind: Select, traits: extra}}
	for _, s := range tree.Stmts {
		v := classifyStmt(s.Stmt)
		if !v.leavesNothing() {
			return nil
		}
		if v.kind == Set {
			v.traits |= TransactionBound
		}
		stmts = append(stmts, v)
	}
	f := mergeStmtFacts(stmts)
	if f.State&^StateLocalSettings != 0 {
		return nil
	}
	return f
}

// FieldNames returns the names that the source of a function selects from a value, in lower case. Such a name can
// also be a function, because PostgreSQL reads (x).f as f(x) if x has no field f.
func FieldNames(source string) []string {
	var names orderedSet[string]
	code := tokenize(source)
	for i, each := range code.list {
		if code.word(i-1) == "." && code.word(i+1) != "(" {
			names.add([]string{strings.Clone(strings.Trim(each.word, `"`))}) // The copy lets the source be freed.
		}
	}
	return names.list
}

// leavesNothing is the allow-list of statements whose effects end with their transaction.
func (f *stmtFacts) leavesNothing() bool {
	switch f.kind {
	case Select, Insert, Update, Delete, Merge, Notify, Lock, Set:
		return !f.createsTable && f.traits&(SessionState|Releases) == 0
	}
	return false
}
