package sqlparse

import (
	"regexp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/lex"
)

// SideEffectsOfFunction scans the source of a function for keywords, and returns the side effects that
// a call may have on the session. See SideEffectsOf for onWord.
func SideEffectsOfFunction(language, source string, volatile bool, onWord func(word string)) SideEffects {
	l := SideEffectsOf(source, onWord)
	switch language {
	case "sql", "internal":
	case "plpgsql":
		if hasDynamicExecute(source) {
			l.State |= StateQueryable | StateDynamic
		}
	default: // Other languages may build any SQL at run time.
		if volatile {
			l.State |= StateQueryable | StateDynamic
		}
		if sharedVariables.MatchString(source) {
			l.State |= StateProcess
		}
	}
	return l
}

// sharedVariables matches the variables that all functions of a session share in PL/Perl, PL/Python and
// PL/Tcl. They last until the backend exits.
var sharedVariables = regexp.MustCompile(`\b(_SHARED|GD)\b`)

// sharesVariables reports whether a query mentions sharedVariables and has a DO block in a language
// other than PL/pgSQL.
func sharesVariables(sql string) bool {
	if !sharedVariables.MatchString(sql) {
		return false
	}
	tree, err := parseChecked(sql)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(tree.Stmts, func(s *pg.RawStmt) bool {
		return slices.ContainsFunc(s.Stmt.GetDoStmt().GetArgs(), func(arg *pg.Node) bool {
			option := arg.GetDefElem()
			return option.GetDefname() == "language" && option.Arg.GetString_().GetSval() != "plpgsql"
		})
	})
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

// hasDynamicExecute reports whether PL/pgSQL source has an EXECUTE whose SQL is not visible in the
// source. Interpolating quoted names and values does not count.
func hasDynamicExecute(source string) bool {
	lower := strings.ToLower(source)
	for {
		at := strings.Index(lower, "execute")
		if at < 0 {
			return false
		}
		isWord := at == 0 || !isIdentChar(lower[at-1])
		lower = lower[at+len("execute"):]
		if isWord && (lower == "" || !isIdentChar(lower[0])) && !isStaticSQL(strings.TrimLeft(lower, " \t\r\n")) {
			return true
		}
	}
}

// isStaticSQL reports whether an expression concatenates only constants and quoted values.
func isStaticSQL(expression string) bool {
	for {
		rest, ok := skipStaticPart(expression)
		if !ok {
			return false
		}
		rest = strings.TrimLeft(rest, " \t\r\n")
		if !strings.HasPrefix(rest, "||") {
			return true
		}
		expression = strings.TrimLeft(rest[2:], " \t\r\n")
	}
}

// skipStaticPart skips a constant, a call of format with a constant pattern without %s, or a call of a
// quoting function. ok is false for any other expression.
func skipStaticPart(expression string) (rest string, ok bool) {
	switch {
	case strings.HasPrefix(expression, "'"):
		size := lex.QuotedSize(expression)
		if size == lex.Unterminated {
			return "", false
		}
		return expression[size:], true
	case strings.HasPrefix(expression, "function"), strings.HasPrefix(expression, "procedure"):
		// This is CREATE TRIGGER ... EXECUTE.
		return "", true
	}
	call, arguments, _ := strings.Cut(expression, "(")
	list := argumentsOf("(" + arguments)
	if len(list) == 0 {
		return "", false
	}
	size := len(call) + 1
	for _, a := range list {
		size += len(a) + 1
	}
	switch strings.TrimSpace(call) {
	case "quote_ident", "quote_literal", "quote_nullable":
		return expression[min(size, len(expression)):], true
	case "format":
		pattern := strings.TrimSpace(list[0])
		return expression[min(size, len(expression)):], strings.HasPrefix(pattern, "'") && !hasUnquotedFormatVerb(pattern)
	}
	return "", false
}

// hasUnquotedFormatVerb reports whether a format pattern contains %s, including forms such as %1$s and
// %-10s.
func hasUnquotedFormatVerb(pattern string) bool {
	for {
		_, rest, found := strings.Cut(pattern, "%")
		if !found {
			return false
		}
		rest = strings.TrimLeft(rest, "0123456789$-*")
		if strings.HasPrefix(rest, "s") {
			return true
		}
		pattern = strings.TrimPrefix(rest, "%")
	}
}
