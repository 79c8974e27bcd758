package sqlparse

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// A query that the grammar rejects may have the syntax of a newer PostgreSQL. If it is a single SELECT or DML statement, it
// can reach only the objects that its tokens name. Its kind stays Unknown, and it runs on the primary.

// Opaque reports whether nothing is known of the objects that the query uses.
func (f *Facts) Opaque() bool { return f.Kind == Unknown && f.Words == nil }

// newerKeywords may precede a parenthesis since PostgreSQL 17.
var newerKeywords = []string{"json_exists", "json_query", "json_scalar", "json_serialize", "json_table", "json_value", "merge_action"}

// readWords sets Words for such a statement, unless a token suggests session state. It also lists the tokens that stand where
// functions and relations do, so that an object that is newer than the catalog snapshot counts as unknown.
func (f *Facts) readWords(sql string) {
	code := tokenize(sql)
	if _, rest, _ := code.cut(";"); !rest.skipAny(";").empty() || !utf8.ValidString(sql) || !startsSelectOrDML(code.skipAny("(").word(0)) {
		return
	}
	var words orderedSet[string]
	var found analyzer
	for i, each := range code.list {
		if each.word == "" || strings.HasPrefix(each.word, `u&"`) { // The name has Unicode spaces or escapes.
			return
		}
		if each.isValue {
			continue
		}
		name := code.name(i)
		createsTable := each.word == "into" && code.word(i-1) != "insert" && code.word(i-1) != "merge"
		if createsTable || isTempSchema(name) || name == "pg_settings" || len(name) > maxNameLength {
			return
		}
		if charClasses[each.word[0]] != classPunctuation && name != "-" {
			words.add([]string{name})
		}
		found.visitPossibleCall(name)
		if !each.isKeyword && code.word(i+1) != "." && !slices.Contains(newerKeywords, each.word) {
			found.addByPosition(code, i)
		}
	}
	if found.state != 0 || found.traits&(SessionState|Releases|Sequences) != 0 {
		return
	}
	f.Words, f.Functions = append(words.list, "-"), found.functions // The shape of a list does not show its signs.
	f.Tables = slices.DeleteFunc(found.tables, func(t Table) bool { return slices.Contains(found.scope, t.Name) })
}

// maxNameLength is the length to which PostgreSQL truncates a name.
const maxNameLength = 63

func startsSelectOrDML(word string) bool {
	return slices.Contains([]string{"select", "with", "values", "insert", "update", "delete", "merge"}, word)
}

// addByPosition adds the i-th token as a relation, a WITH query or a function, if its neighbors suggest that.
func (a *analyzer) addByPosition(code tokens, i int) {
	if class := charClasses[code.word(i)[0]]; class != classLetter && class != classDoubleQuote {
		return
	}
	first, schema, name := i, "", code.name(i)
	if code.word(i-1) == "." && i >= 2 {
		first, schema = i-2, code.name(i-2)
	}
	switch before, after := code.word(first-1), code.word(i+1); {
	case before == "into", before == "update":
		a.addTable(Table{schema, name, true})
	case after == "as" && (code.word(i+2) == "(" || code.word(i+2) == "materialized"):
		a.scope = append(a.scope, name)
	case after == "(" && before != "as" && before != ")":
		builtIn := schema == "pg_catalog" || (schema == "" && isBuiltIn(name))
		a.functions = appendNew(a.functions, []Function{{Schema: schema, Name: name, BuiltIn: builtIn}})
	case before == "from", before == "join", before == "using":
		a.addTable(Table{schema, name, false})
	}
}

// name returns a copy of the i-th token as the catalog would store it.
func (t tokens) name(i int) string {
	text := []byte(strings.TrimRight(t.source[t.list[i].start:t.list[i].end], " \t\r\n\f"))
	switch {
	case len(text) > 1 && text[0] == '"':
		return strings.ReplaceAll(string(text[1:len(text)-1]), `""`, `"`)
	case string(text) == "!=":
		return "<>"
	}
	for at, c := range text {
		text[at] = lowerASCII(c)
	}
	return string(text)
}
