package livesql

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
)

// function is one overload of an SQL function. Operators are also functions.
type function struct {
	name       string
	args       []Type
	minArgs    int  // minArgs is the number of required arguments.
	variadic   bool // variadic is true if the last parameter may be repeated.
	result     Type
	returnsSet bool // returnsSet is true for a set-returning function, whose implementation returns its rows as an array.
	impl       any  // impl is the implementation; see loadFunctions.
}

// These pseudo-types may appear in a signature, in addition to the types of values.
const (
	pseudoAny      Type = -1 - iota // pseudoAny is any type, but the same one throughout a signature.
	pseudoText                      // pseudoText is any type, passed as the text that a client would see.
	pseudoJSON                      // pseudoJSON is any type, passed as JSON.
	pseudoTypeName                  // pseudoTypeName is any type, passed as the name of that type.
	pseudoSame                      // pseudoSame is the type of the first argument.
	pseudoArray                     // pseudoArray is an array of the first argument's type.
)

// loadFunctions indexes tables of functions by name. Each key is a signature in the style of the
// PostgreSQL manual:
//
//	names(type, type, type?, type...) [setof] type
//
// A ? marks an optional parameter. "same" is the type of the first argument. A word in capitals stands
// for one overload for each type in a family; see expandTypeFamily.
//
// Each value is normally a Go function with the same parameters, optionally preceded by a *run. A NULL
// argument makes the result NULL, unless the Go parameter has type any. A value that is not a function
// is a constant result. A func() accumulator is an aggregate, and a windowFunction requires OVER.
func loadFunctions(tables ...map[string]any) map[string][]function {
	all := map[string][]function{}
	parts := regexp.MustCompile(`^(.+)\((.*)\) (setof )?(.+)$`)
	for _, table := range tables {
		for text, impl := range table {
			for _, one := range expandTypeFamily(text) {
				found := parts.FindStringSubmatch(one)
				names, args := strings.Fields(found[1]), strings.Fields(strings.ReplaceAll(found[2], ",", ""))
				f := function{impl: impl, args: mapSlice(args, parseSignatureType), returnsSet: found[3] != "", result: parseSignatureType(found[4]), variadic: strings.Contains(one, "..."),
					minArgs: max(0, len(args)-strings.Count(one, "?")-strings.Count(one, "..."))}
				for _, f.name = range names {
					all[f.name] = append(all[f.name], f)
				}
			}
		}
	}
	return all
}

// expandTypeFamily returns one signature for each type in the family, such as NUMBER, that text uses.
func expandTypeFamily(text string) []string {
	for word, members := range map[string][]Type{
		"NUMBER": {Float8, Numeric, Int8, Int4}, "REAL": {Float8, Numeric}, "EXACT": {Numeric, Int8, Int4}, "INTEGER": {Int8, Int4},
		"INSTANT": {Timestamptz, Timestamp}, "ARRAY": {TextArray, Int4Array, Int8Array}, "JSON": {JSON, JSONB},
		"ORDERED": {Text, Float8, Numeric, Int8, Int4, OID, Timestamptz, Timestamp, Date, Interval, TextArray, Int4Array, Int8Array},
	} {
		if !strings.Contains(text, word) {
			continue
		}
		return mapSlice(members, func(t Type) string {
			return strings.NewReplacer(word, types[t].name, "ELEMENT", types[types[t].element].name).Replace(text)
		})
	}
	return []string{text}
}

func parseSignatureType(word string) Type {
	word = strings.TrimRight(word, "?.")
	if t, ok := map[string]Type{"any": pseudoAny, "same": pseudoSame, "printed": pseudoText, "encoded": pseudoJSON,
		"typename": pseudoTypeName, "array": pseudoArray}[word]; ok {
		return t
	}
	t := typeOf(word, 0)
	if t == Unknown {
		panic(fmt.Sprintf("unknown type %q in a function signature", word))
	}
	return t
}

// paramType returns the type of parameter i.
func (f function) paramType(i int) Type { return f.args[min(i, len(f.args)-1)] }

// polymorphicArgs returns the arguments whose parameters accept any type.
func (f function) polymorphicArgs(args []expr) (list []expr) {
	for i, e := range args {
		if f.paramType(i) == pseudoAny {
			list = append(list, e)
		}
	}
	return list
}

// matchScore rates how well args match the function; 0 means that they do not match.
func (f function) matchScore(args []expr) int {
	if len(args) < f.minArgs || (len(args) > len(f.args) && !f.variadic) {
		return 0
	}
	if _, ok := sharedType(f.polymorphicArgs(args)); !ok {
		return 0
	}
	total := 1
	for i, e := range args {
		score := e.matchScore(f.paramType(i), args)
		if score == 0 {
			return 0
		}
		total += 10 * score
		if slices.Contains([]Type{Text, Float8, Timestamptz, Interval}, f.paramType(i)) {
			total++ // PostgreSQL prefers these types.
		}
	}
	return total
}

// matchScore rates how well e matches the type want; 0 means that it does not match. all holds all
// arguments of the call.
func (e expr) matchScore(want Type, all []expr) int {
	sibling := slices.ContainsFunc(all, func(other expr) bool { return other.typ == want })
	switch {
	case want <= pseudoAny:
		return 1
	case e.typ == want, e.typ == Unknown && sibling:
		return 4
	case e.typ == Unknown && want == Text, widens(e.typ, want):
		return 2
	case e.typ == Unknown, e.typ.isInteger() && want.isInteger():
		return 1
	}
	return 0
}

// resolveFunction chooses the overload of name that best matches args.
func (comp *compiler) resolveFunction(name string, args []expr) (best function, ok bool) {
	bestScore := 0
	for _, f := range comp.catalog.functions[name] {
		if n := f.matchScore(args); n > bestScore {
			best, bestScore = f, n
		}
	}
	return best, bestScore > 0
}

// comparison reports whether an operator is true for a result of compare.
type comparison func(order int) bool

// callable wraps the implementation in a uniform Go function. Comparisons and basic arithmetic may run
// for every pair of rows, so they avoid reflection.
func (f function) callable() func(r *run, args []any) any {
	v := reflect.ValueOf(f.impl)
	switch impl := f.impl.(type) {
	case comparison:
		return strict(func(a, b number) number { return impl(compare(a, b)) })
	case func(a, b number) number:
		return strict(impl)
	}
	if v.Kind() != reflect.Func {
		return func(*run, []any) any { return NormalizeValue(f.impl) }
	}
	takesRun := v.Type().NumIn() > 0 && v.Type().In(0) == reflect.TypeFor[*run]()
	return func(r *run, args []any) any {
		in := make([]reflect.Value, 0, len(args)+1)
		if takesRun {
			in = append(in, reflect.ValueOf(r))
		}
		for _, a := range args {
			want := goParamType(v.Type(), len(in))
			if a == nil && want != reflect.TypeFor[any]() {
				return nil
			}
			in = append(in, toGoArgument(a, want))
		}
		return fromGo(v.Call(in)[0].Interface())
	}
}

func strict(f func(a, b number) number) func(r *run, args []any) any {
	return func(_ *run, args []any) any {
		if args[0] == nil || args[1] == nil {
			return nil
		}
		return f(args[0], args[1])
	}
}

// goParamType returns the Go type of parameter n of f.
func goParamType(f reflect.Type, n int) reflect.Type {
	if f.IsVariadic() && n >= f.NumIn()-1 {
		return f.In(f.NumIn() - 1).Elem()
	}
	return f.In(n)
}

func toGoArgument(a any, want reflect.Type) reflect.Value {
	switch {
	case a == nil:
		return reflect.Zero(want)
	case want.Kind() == reflect.Float64:
		return reflect.ValueOf(asFloat(a))
	case want == reflect.TypeFor[time.Time]():
		return reflect.ValueOf(time.UnixMicro(a.(int64)).UTC())
	}
	return reflect.ValueOf(a).Convert(want)
}

// fromGo is like NormalizeValue, but does not take the first instant of the year 1 for NULL.
func fromGo(v any) any {
	if t, ok := v.(time.Time); ok {
		return microsOf(t)
	}
	return NormalizeValue(v)
}
