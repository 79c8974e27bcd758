package livesql

import (
	"regexp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

func arrayFunctions() map[string]any {
	return map[string]any{
		"array(any, any...) array": func(items ...any) []any { return items },
		"[](ARRAY, int4) ELEMENT": func(items []any, n int) any {
			if n < 1 || n > len(items) {
				return nil
			}
			return items[n-1]
		},
		"generate_series(INTEGER, INTEGER, INTEGER?) setof same": series,
		"unnest(ARRAY) setof ELEMENT":                            func(items []any) []any { return items },
		"string_to_table(text, text, text?) setof text":          stringToArray,
		"string_to_array(text, text, text?) _text":               stringToArray,
		"cardinality(ARRAY) int4":                                func(items []any) int { return len(items) },
		"array_length array_upper(ARRAY, int4) int4": func(items []any, dimension int) any {
			if dimension != 1 || len(items) == 0 {
				return nil
			}
			return len(items)
		},
		"array_lower(ARRAY, int4) int4": func(items []any, dimension int) any {
			if dimension != 1 || len(items) == 0 {
				return nil
			}
			return 1
		},
		"parse_ident(text) _text": parseIdent,
		"array_position(ARRAY, ELEMENT) int4": func(items []any, v any) any {
			if i := slices.Index(mapSlice(items, plain), plain(v)); i >= 0 {
				return i + 1
			}
			return nil
		},
		"array_to_string(ARRAY, text, text?) text": arrayToString,
		"||(ARRAY, ARRAY) same":                    concatArrays,
	}
}

func series(r *run, from, to int64, step ...int64) []any {
	by := first(append(step, 1))
	r.checkSeries(int(by), 0)
	var all []any
	for n := from; (by >= 0 && n <= to) || (by < 0 && n >= to); n += by {
		all = append(all, n)
		r.checkSeries(int(by), len(all))
		if overflows := (n+by < n) != (by < 0); overflows {
			break
		}
	}
	return all
}

// checkParts limits the number of parts into which a string is split.
func checkParts(count int) {
	if count > maxRows {
		panic(tooLong())
	}
}

// stringToArray implements string_to_array. A NULL separator splits the string into characters.
func stringToArray(text string, separator any, null ...any) []any {
	between, _ := plain(separator).(string)
	checkParts(strings.Count(text, between))
	parts := strings.Split(text, between)
	switch {
	case text == "":
		parts = nil
	case separator == "":
		parts = []string{text}
	}
	return mapSlice(parts, func(part string) any {
		if part == plain(first(null)) {
			return nil
		}
		return part
	})
}

func arrayToString(items []any, separator string, null ...any) string {
	shown := slices.Clone(items)
	for i, v := range items {
		if v == nil && len(null) > 0 {
			shown[i] = null[0]
		}
	}
	return joinNonNull(separator, shown)
}

// parseIdent splits a qualified name as the parser does. After a dot, even a keyword is a name.
func parseIdent(name string) []any {
	targets := parse("SELECT x." + name + " AS x").GetSelectStmt().GetTargetList()
	fields := first(targets).GetResTarget().GetVal().GetColumnRef().GetFields()
	if !qualifiedName.MatchString(name) || len(targets) != 1 || len(fields) < 2 || fields[len(fields)-1].GetString_() == nil {
		panic(wire.NewError(sqlstate.InvalidParameterValue, "string is not a valid identifier: %q", name))
	}
	return mapSlice(fields[1:], func(n *pg.Node) any { return n.GetString_().GetSval() })
}

// concatArrays ignores an array that is NULL.
func concatArrays(a, b any) any {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	return slices.Concat(a.([]any), b.([]any))
}

var qualifiedName = regexp.MustCompile(`^\s*(("[^"]*"|[\pL\w$])+\s*\.\s*)*("[^"]*"|[\pL\w$])+\s*$`)
