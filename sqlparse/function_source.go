package sqlparse

import (
	"cmp"
	"regexp"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// SideEffectsOfFunction scans the source of a function for keywords, and returns the side effects that
// a call may have on the session. In SQL and PL/pgSQL, a string constant counts only if the function can
// execute it. See SideEffectsOf for onWord.
func SideEffectsOfFunction(language, source string, volatile bool, onWord func(word string)) SideEffects {
	switch language {
	case "sql", "internal":
		return sideEffectsOfCode(tokenize(source), false, onWord)
	case "plpgsql":
		return sideEffectsOfBlock(source, onWord)
	}
	l := SideEffectsOf(source, onWord)
	if volatile { // Other languages may build any SQL at run time.
		l.State |= StateQueryable | StateDynamic
	}
	if sharedVariables.MatchString(source) {
		l.State |= StateProcess
	}
	return l
}

// SideEffectsWithoutData is like SideEffectsOf for the statements of a query, but slower. It skips the string constants
// that the statements themselves do not execute.
func SideEffectsWithoutData(sql string, onWord func(word string)) SideEffects {
	return sideEffectsOfCode(tokenize(sql), false, onWord)
}

// sideEffectsOfCode scans SQL or PL/pgSQL without the string constants that are only data.
func sideEffectsOfCode(code tokens, assembled bool, onWord func(word string)) SideEffects {
	r := wordReader{in: code.source, constants: code.dataConstants(), assembled: assembled}
	return r.readAll(onWord)
}

// sideEffectsOfBlock returns the side effects of PL/pgSQL, including those of the SQL that it executes.
func sideEffectsOfBlock(source string, onWord func(word string)) SideEffects {
	code := tokenize(source)
	l := sideEffectsOfCode(code, false, onWord)
	block := splitBlock(code)
	texts, complete := block.executedTexts()
	for _, text := range texts {
		l.Merge(sideEffectsOfCode(tokenize(text), true, onWord))
	}
	if !complete || block.malformed {
		l.Merge(SideEffectsOf(source, onWord)) // Any constant may become part of a statement.
		l.State |= StateQueryable | StateDynamic
	}
	return l
}

// sharedVariables matches the variables that all functions of a session share in PL/Perl, PL/Python and
// PL/Tcl. They last until the backend exits.
var sharedVariables = regexp.MustCompile(`\b(_SHARED|GD)\b`)

// hasBlockState matches the queries in which stateOfBlocks may find something.
var hasBlockState = regexp.MustCompile(sharedVariables.String() + `|(?is:\bexecute\b.*\bset\b|\bset\b.*\bexecute\b)`)

// stateOfBlocks returns the state that only an analysis of the language finds in the DO blocks and function
// definitions of a query.
func stateOfBlocks(sql string) (state State) {
	if !hasBlockState.MatchString(sql) {
		return 0
	}
	tree, err := parseChecked(sql)
	if err != nil {
		return 0
	}
	for _, s := range tree.Stmts {
		options := s.Stmt.GetCreateFunctionStmt().GetOptions()
		if block := s.Stmt.GetDoStmt(); block != nil {
			options = block.Args
		}
		if source := sourceOf(options); source != "" {
			state |= SideEffectsOfFunction(cmp.Or(optionOf(options, "language"), "plpgsql"), source, false, nil).State
		}
	}
	return state & (StateHidden | StateProcess)
}

// sourceOf returns the code in the options of DO or CREATE FUNCTION, or "".
func sourceOf(options []*pg.Node) string {
	for _, o := range options {
		if items := o.GetDefElem().GetArg().GetList().GetItems(); o.GetDefElem().GetDefname() == "as" && len(items) == 1 {
			return items[0].GetString_().GetSval()
		}
	}
	return optionOf(options, "as")
}

// executesQueries reports whether a built-in function executes a query that it receives or builds from
// its arguments.
func executesQueries(function string) bool {
	switch function {
	case "query_to_xml", "query_to_xmlschema", "query_to_xml_and_xmlschema", "ts_stat", "ts_rewrite",
		"table_to_xml", "table_to_xml_and_xmlschema", "schema_to_xml", "schema_to_xml_and_xmlschema",
		"database_to_xml", "database_to_xml_and_xmlschema":
		return true
	}
	return false
}
