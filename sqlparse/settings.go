package sqlparse

import (
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"
)

// Setting is one SET or RESET of a configuration parameter.
type Setting struct {
	Name     string // Name is in lower case and unquoted. It is "" for RESET ALL.
	Value    string // Value has the form that set_config accepts. It is "" for a reset.
	Reset    bool   // Reset is set for RESET name and SET name TO DEFAULT.
	ResetAll bool   // ResetAll is set for RESET ALL.
	Local    bool   // Local is set for SET LOCAL.
}

// ParameterName returns the name of a parameter in lower case, or its present name if it has been renamed.
func ParameterName(name string) string {
	name = strings.ToLower(name)
	switch name {
	case "sort_mem":
		return "work_mem"
	case "vacuum_mem":
		return "maintenance_work_mem"
	}
	return name
}

// AffectsConstants reports whether a parameter affects how constants, or the SQL around them, are
// interpreted. PostgreSQL interprets them when it parses a statement, and not again after the parameter
// changes.
func AffectsConstants(name string) bool {
	switch name {
	case "client_encoding", "datestyle", "intervalstyle", "timezone", "timezone_abbreviations", "standard_conforming_strings", "backslash_quote",
		"transform_null_equals", "array_nulls", "xmloption", "lc_monetary", "default_text_search_config":
		return true
	}
	return false
}

// IsSynchronousCommit reports whether a parameter decides if commits wait for standbys.
func IsSynchronousCommit(name string) bool { return name == "synchronous_commit" }

// SetsRole reports whether a parameter changes the role that the session acts as.
func SetsRole(name string) bool { return name == "role" || name == "session_authorization" }

// mattersAfterTransaction reports whether pgherd must know that a parameter was set, even if only for
// one transaction. A name such as $1 counts, because it may stand for any parameter.
func mattersAfterTransaction(name string) bool {
	return strings.ContainsAny(name, ".$") || AffectsConstants(name) || IsSynchronousCommit(name) || SetsRole(name)
}

// parseSetting converts a SET or RESET statement. It returns false if only the backend can determine
// the resulting value, as for SET ROLE, SET TRANSACTION, SET TIME ZONE INTERVAL or a partial DateStyle.
func parseSetting(n *pg.VariableSetStmt) (Setting, bool) {
	s := Setting{Name: ParameterName(n.Name), Local: n.IsLocal}
	switch n.Kind {
	case pg.VariableSetKind_VAR_RESET_ALL:
		s.ResetAll = true
		return s, true
	case pg.VariableSetKind_VAR_RESET, pg.VariableSetKind_VAR_SET_DEFAULT:
		s.Reset = true
		return s, trackable(s.Name)
	case pg.VariableSetKind_VAR_SET_VALUE:
		value, plain := joinSetArgs(n.Args, QuotesList(s.Name))
		s.Value = value
		return s, plain && trackable(s.Name) && !completedByServer(s.Name)
	}
	return s, false
}

// sessionCharacteristics returns the parameters that SET SESSION CHARACTERISTICS sets.
func sessionCharacteristics(n *pg.VariableSetStmt) (list []Setting) {
	for _, option := range n.Args {
		constant := option.GetDefElem().GetArg().GetAConst()
		value := constant.GetSval().GetSval()
		if constant.GetSval() == nil {
			value = map[bool]string{true: "on", false: "off"}[constant.GetIval().GetIval() != 0]
		}
		list = append(list, Setting{Name: "default_" + option.GetDefElem().GetDefname(), Value: value, Local: n.IsLocal})
	}
	return list
}

// completedByServer reports whether PostgreSQL extends the value that a statement gives a parameter. A
// partial DateStyle keeps the other part, and a text search configuration gets its schema from the
// search path.
func completedByServer(name string) bool {
	return name == "datestyle" || name == "default_text_search_config"
}

// trackable reports whether pgherd can track a parameter by its assigned value. It excludes transaction
// parameters, parameters that act only once or depend on their previous value, and invalid names.
func trackable(name string) bool {
	switch name {
	case "", "role", "session_authorization", "seed",
		"transaction_isolation", "transaction_read_only", "transaction_deferrable":
		return false
	}
	for i := range len(name) {
		if !isIdentChar(name[i]) && name[i] != '.' {
			return false
		}
	}
	return true
}

// joinSetArgs joins the arguments of SET as PostgreSQL's flatten_set_variable_args does. It returns
// false if an argument is not a constant.
func joinSetArgs(args []*pg.Node, quoted bool) (string, bool) {
	list := make([]string, len(args))
	for i, arg := range args {
		constant := arg.GetAConst()
		if constant == nil {
			return "", false
		}
		list[i] = constantText(constant)
		if _, isText := constant.Val.(*pg.A_Const_Sval); isText && quoted {
			list[i] = quoteIdentifier(list[i])
		}
	}
	return strings.Join(list, ", "), len(list) > 0
}

func constantText(c *pg.A_Const) string {
	switch v := c.Val.(type) {
	case *pg.A_Const_Ival:
		return strconv.Itoa(int(v.Ival.Ival))
	case *pg.A_Const_Fval:
		return v.Fval.Fval
	case *pg.A_Const_Boolval:
		return strconv.FormatBool(v.Boolval.Boolval)
	}
	return c.GetSval().GetSval()
}

// QuotesList reports whether a parameter is a list whose elements are quoted like identifiers
// (GUC_LIST_QUOTE). Extensions cannot define such parameters, so the list is complete.
func QuotesList(name string) bool {
	switch name {
	case "search_path", "temp_tablespaces", "local_preload_libraries", "session_preload_libraries",
		"shared_preload_libraries", "unix_socket_directories":
		return true
	}
	return false
}

// quoteIdentifier matches PostgreSQL's quote_identifier. It adds quotes only where they are needed,
// because SHOW would reveal the difference.
func quoteIdentifier(name string) string {
	if plainIdentifier(name) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

func plainIdentifier(name string) bool {
	for i := range len(name) {
		c := name[i]
		if !(('a' <= c && c <= 'z') || c == '_' || (i > 0 && isDigit(c))) {
			return false
		}
	}
	scanned, err := pg.Scan(name)
	if err != nil || len(scanned.Tokens) != 1 {
		return false
	}
	kind := scanned.Tokens[0].KeywordKind
	return kind == pg.KeywordKind_NO_KEYWORD || kind == pg.KeywordKind_UNRESERVED_KEYWORD
}
