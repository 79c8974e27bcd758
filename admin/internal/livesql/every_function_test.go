package livesql

import (
	"fmt"
	"maps"
	"math"
	"math/big"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestEveryFunction calls each overload of each function, operator and aggregate, and each cast, with edge values.
// The console may refuse a call, but what it answers must be PostgreSQL's value and type.
func TestEveryFunction(t *testing.T) {
	t.Parallel()
	compareEveryFunction(t, 6)
}

func TestEveryFunctionWithMoreValues(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	compareEveryFunction(t, 200)
}

func compareEveryFunction(t *testing.T, callsPerForm int) {
	pgtest.Requires(t, 15, "all functions that the console has")
	c, conn, s := NewCatalog(nil), referenceServer(t), readSamples(t)
	random := rand.New(rand.NewPCG(uint64(pgtest.Seed(t)), 0))
	answered, refused := 0, 0
	for _, f := range slices.Concat(s.functionForms(c), s.castForms(), s.mixedForms(), s.syntaxForms()) {
		before, differences := answered, 0
		calls := callsPerForm
		if f.generic {
			calls = max(2, calls/20)
		}
		for _, sql := range f.queries(calls, random) {
			got := queryResult(t.Context(), c, sql, nil)
			if code := errorCode(got); code != "" && code != sqlstate.InternalError {
				refused++
				continue
			}
			answered++
			if want := postgresResult(t.Context(), conn, sql); !f.agrees(got, want) && differences < 3 {
				differences++
				t.Errorf("%s: got %.200q, PostgreSQL %.200q", sql, got, want)
			}
		}
		if answered == before && !f.mayRefuseAll {
			t.Errorf("the console refused all calls such as %s", f.queries(1, random)[0])
		}
	}
	t.Logf("compared %d answers; the console refused %d calls", answered, refused)
}

// form is a query with the values for each of its placeholders.
type form struct {
	sql          string
	args         [][]string
	mayRefuseAll bool
	generic      bool // generic is set if forms for many other types run the same code.
	// lenient is set if the console may answer where PostgreSQL demands a cast, as queries on its catalogs need.
	lenient bool
}

// queries returns all combinations of values. If they exceed limit, it returns the first ones and a random choice.
func (f form) queries(limit int, random *rand.Rand) (all []string) {
	combinations := 1
	for _, values := range f.args {
		combinations *= len(values)
	}
	for n := range min(limit, combinations) {
		if combinations > limit && n > min(1, limit-2) {
			n = random.IntN(combinations)
		}
		chosen := make([]any, len(f.args))
		for i, values := range slices.Backward(f.args) {
			chosen[i], n = values[n%len(values)], n/len(values)
		}
		all = append(all, "SELECT "+fmt.Sprintf(f.sql, chosen...))
	}
	return all
}

func errorCode(result string) string {
	if code, _, failed := strings.Cut(result, " at "); failed && len(code) == 5 {
		return code
	}
	return ""
}

// approximated matches the calls whose last digits depend on the library, or on the order of operations on doubles.
var approximated = regexp.MustCompile(`"(pow|exp|ln|log|cbrt|a?sin|a?cos|a?tan|date_part)|\^ |\|\|/|"(std|var).*float8`)

func (f form) agrees(got, want string) bool {
	if code := errorCode(want); code != "" {
		return f.lenient && strings.HasPrefix(code, "42") && errorCode(got) == ""
	}
	want = strings.ReplaceAll(want, ", \n [", ", [") // json_agg breaks lines between arrays.
	gotHead, gotValue, _ := strings.Cut(got, "\n")
	wantHead, wantValue, _ := strings.Cut(want, "\n")
	wantHead = strings.Replace(wantHead, " 2206", " text", 1) // This is regtype.
	for _, s := range substituteTypes {
		if name, ok := strings.CutSuffix(wantHead, fmt.Sprint(" ", s.oid)); ok {
			wantHead = name + " " + types[s.Type].name
		}
	}
	if gotHead != wantHead || gotValue == wantValue {
		return gotHead == wantHead && strings.Count(got, "\n") == strings.Count(want, "\n")
	}
	if strings.HasSuffix(wantHead, " float8") && sameDouble(gotValue, wantValue) {
		return true
	}
	return approximated.MatchString(f.sql+first(first(f.args))) && nearlyEqual(gotValue, wantValue)
}

func sameDouble(a, b string) bool {
	x, xErr := strconv.ParseFloat(a, 64)
	y, yErr := strconv.ParseFloat(b, 64)
	return xErr == nil && yErr == nil && math.Float64bits(x) == math.Float64bits(y)
}

// nearlyEqual compares 13 significant digits, or all that a numeric with 16 or more decimals has.
func nearlyEqual(got, want string) bool {
	var notNumbers error
	defer recoverError(&notNumbers)
	x, y := parseDecimal(got), parseDecimal(want)
	tolerance := new(big.Rat).Mul(y.abs().value, powerOfTen(-13))
	if y.scale >= 16 && !strings.Contains(want, "e") {
		tolerance.Add(tolerance, powerOfTen(-y.scale))
	}
	return x.minus(y).abs().value.Cmp(tolerance) <= 0
}

// samples holds the lists of testdata/samples.txt as untyped literals.
type samples map[string][]string

func readSamples(t *testing.T) samples {
	data, err := os.ReadFile("testdata/samples.txt")
	if err != nil {
		t.Fatal(err)
	}
	s, special := samples{}, strings.NewReplacer("<empty>", "", "<newline>", "\n")
	for line := range strings.SplitSeq(string(data), "\n") {
		if names, values, ok := strings.Cut(line, ": "); ok {
			for name := range strings.FieldsSeq(names) {
				s[name] = append(s[name], mapSlice(strings.Split(special.Replace(values), " ; "), quoteText)...)
			}
		}
	}
	return s
}

// typed returns a list and NULL, cast to a type.
func (s samples) typed(list, typ string) []string {
	return mapSlice(append(slices.Clone(s[list]), "NULL"), func(v string) string { return v + "::" + typ })
}

func (s samples) of(typeNames ...string) (all []string) {
	for _, name := range typeNames {
		all = append(all, s.typed(name, name)...)
	}
	return all
}

func allTypeNames() []string {
	return mapSlice(types[Text:Record], func(t typeInfo) string { return t.name })
}

// argument returns the values for parameter i of f. A polymorphic one gets the type anyType.
func (s samples) argument(f function, i int, anyType string) []string {
	own, isRegexp := fmt.Sprintf("%s/%d", f.name, i+1), strings.HasPrefix(f.name, "regexp_")
	switch typ := f.paramType(i); {
	case typ < 0:
		return s.of(anyType)
	case typ != Text:
		return s.of(types[typ].name)
	case f.name == "host" || f.name == "pg_wal_lsn_diff": // The console takes text for inet and pg_lsn.
		return s[own]
	case s[own] != nil:
		return s.typed(own, "text")
	case i == 1 && strings.HasPrefix(f.name, "~~"):
		return s.typed("like", "text")
	case i == 1 && (isRegexp || f.name[0] == '~' || f.name == "substring"):
		return s.typed("regexp", "text")
	case i > 1 && isRegexp:
		return s.typed("flags", "text")
	}
	return s.of("text")
}

// notCompared matches the functions whose results change, and those that syntaxForms calls.
var notCompared = regexp.MustCompile(`^(now|random|(transaction_|statement_|current_|clock_|local)timestamp|` +
	`current_date|\w+_escape|row_to_json|generate_series|IS_(NOT_)?(TRUE|FALSE|UNKNOWN))$`)

func (s samples) functionForms(c *Catalog) (forms []form) {
	aboutServer := loadFunctions(systemFunctions())
	for _, name := range slices.Sorted(maps.Keys(c.functions)) {
		for _, f := range c.functions[name] {
			isSame := func(other function) bool { return slices.Equal(f.args, other.args) }
			if !notCompared.MatchString(name) && !slices.ContainsFunc(aboutServer[name], isSame) {
				forms = append(forms, s.overloadForms(f)...)
			}
		}
	}
	key := func(f form) string { return fmt.Sprint(f.sql, mapSlice(f.args, first)) }
	slices.SortFunc(forms, func(a, b form) int { return strings.Compare(key(a), key(b)) })
	return forms
}

func (s samples) overloadForms(f function) (forms []form) {
	most := len(f.args)
	if f.variadic {
		most++
	}
	for count := f.minArgs; count <= most; count++ {
		anyTypes := allTypeNames()
		if !slices.ContainsFunc(f.args[:min(count, len(f.args))], func(t Type) bool { return t < 0 }) {
			anyTypes = anyTypes[:1]
		}
		for _, anyType := range anyTypes {
			var args [][]string
			for i := range count {
				args = append(args, s.argument(f, i, anyType))
			}
			one := callForm(f, args)
			one.generic = anyType != "text"
			one.mayRefuseAll = one.generic || (f.variadic && count < most)
			forms = append(forms, one)
		}
	}
	return forms
}

// callForm returns the syntax that calls f. Aggregates and window functions get three rows of their first argument.
func callForm(f function, args [][]string) form {
	places := slices.Repeat([]string{"%s"}, len(args))
	list, operator := strings.Join(places, ", "), strings.NewReplacer("%", "%%", "_", " ").Replace(f.name)
	_, isAggregate := f.impl.(func() accumulator)
	_, isWindow := f.impl.(windowFunction)
	sql := fmt.Sprintf("%q(%s)", f.name, list)
	switch {
	case isAggregate || isWindow:
		return aggregateForm(f.name, isWindow, args)
	case f.name == "array":
		sql = "ARRAY[" + list + "]"
	case f.name == "[]":
		sql = "(%s)[%s]"
	case slices.Contains([]string{"nullif", "greatest", "least", "not"}, f.name):
		sql = f.name + "(" + list + ")"
	case f.name[0] >= 'a' && f.name[0] <= 'z':
	case len(args) == 2:
		sql = "%s " + operator + " %s"
	case strings.HasPrefix(f.name, "IS_"):
		sql = "%s " + operator
	default:
		sql = operator + " %s"
	}
	return form{sql: sql, args: args}
}

func aggregateForm(name string, isWindow bool, args [][]string) form {
	list := "*"
	if len(args) == 0 {
		args = [][]string{{"1", "NULL"}}
	} else {
		list = "x" + strings.Repeat(", %s", len(args)-1)
	}
	// PostgreSQL sums squares even for avg, and overflows.
	args[0] = slices.DeleteFunc(args[0], func(v string) bool { return strings.Contains(v, "1e300") })
	call := fmt.Sprintf("%q(%s)", name, list)
	switch {
	case isWindow:
		call = strings.Replace(call, "*", "", 1) + " OVER (ORDER BY n)"
	case name == "mode" || strings.HasPrefix(name, "percentile_"):
		call = fmt.Sprintf("%q(%s) WITHIN GROUP (ORDER BY x)", name, strings.TrimLeft(list, "x, "))
	}
	return form{sql: call + " FROM (VALUES (1, %s), (1, %s), (2, %s)) t(n, x)",
		args: slices.Concat(args[1:], slices.Repeat(args[:1], 3))}
}

func (s samples) castForms() (forms []form) {
	for _, to := range append(allTypeNames(), "int2", "float4", "name", "varchar(2)", "char(3)",
		"numeric(5,2)", "numeric(3)", "timestamp(0)", "timestamptz(3)") {
		forms = append(forms, form{sql: "%s::" + to, args: [][]string{s["input"]}, mayRefuseAll: true})
		for _, from := range allTypeNames() {
			forms = append(forms, form{sql: "%s::" + to, args: [][]string{s.of(from)}, mayRefuseAll: true})
		}
	}
	return forms
}

// mixedForms combines different types and untyped literals, which tests the choice of an overload.
func (s samples) mixedForms() (forms []form) {
	numbers := append(s.of("int4", "int8", "numeric", "float8"), "'2'", "'1.5'", "NULL", "-2147483648", "1.50")
	times := append(s.of("date", "timestamp", "timestamptz", "interval"), "'2024-05-06'", "'1 day'", "NULL", "2", "1.5")
	others := append(s.of("text", "bool", "_text", "_int4", "jsonb"), "'1'", "'{1}'", "NULL", "1", "1.50")
	for _, sql := range []string{"%s + %s", "%s - %s", "%s * %s", "%s / %s", "%s %% %s", "%s & %s", "%s || %s",
		"%s = %s", "%s < %s", "nullif(%s, %s)", "greatest(%s, %s)", "coalesce(%s, %s)", "%s IN (%s, NULL)",
		"%s = ANY (%s)", "CASE WHEN true THEN %s ELSE %s END AS x", "%s AS x UNION ALL SELECT %s",
		"count(*) FROM (SELECT %s UNION SELECT %s) t", "count(*) FROM (SELECT %s x) a JOIN (SELECT %s x) b USING (x)",
		"age(%s, %s)", "round(%s, %s)", "round(%s)", "abs(%s)", "sqrt(%s)", "floor(%s)", "sum(%s)", "avg(%s)", "max(%s)",
		"pg_size_pretty(%s)", "date_trunc('month', %s)", "date_part('hour', %s)", "date(%s)", "to_char(%s, 'DD TZ')",
		"%s AT TIME ZONE 'Asia/Tokyo'", "pg_typeof(%s)", "num_nulls(%s, %s)", "num_nonnulls(%s)"} {
		for _, values := range [][]string{numbers, times, others} {
			args := slices.Repeat([][]string{values}, strings.Count(sql, "%s"))
			forms = append(forms, form{sql: sql, args: args, mayRefuseAll: true, lenient: true})
		}
	}
	return forms
}

func (s samples) syntaxForms() (forms []form) {
	add := func(sql string, args ...[]string) { forms = append(forms, form{sql: sql, args: args}) }
	few, truth := []string{"1", "2", "NULL::int"}, s.of("bool")
	for _, operator := range []string{"LIKE", "NOT ILIKE", "SIMILAR TO"} {
		add("%s "+operator+" %s", s["text"], s["like"])
		add("%s "+operator+" %s ESCAPE %s", s["text"], s["like"], s["escape"])
	}
	add("%s IS %s %s", truth, []string{"", "NOT"}, []string{"TRUE", "FALSE", "UNKNOWN"})
	add("%s %s %s", truth, []string{"AND", "OR"}, truth)
	add("%s %s %s AND %s", few, []string{"BETWEEN", "NOT BETWEEN", "BETWEEN SYMMETRIC"}, few, few)
	add("(%s, %s) %s (%s, %s)", few, few, []string{"=", "<>", "<", ">=", "IS DISTINCT FROM"}, few, few)
	add("(%s, %s) IS %s NULL", few, few, []string{"", "NOT"})
	add("%s %s (ARRAY[1.5, %s]::int[])", few, []string{"= ANY", "<> ALL"}, few)
	add("row_to_json(t) FROM (SELECT %s AS x) t", s.of(allTypeNames()...))
	add("sum(x) OVER (ORDER BY x %s %s PRECEDING) FROM (VALUES (0.1), (0.4), (1.4), (NULL)) t(x)",
		[]string{"ROWS", "RANGE", "GROUPS", "DESC RANGE"}, []string{"1", "0", "0.3", "-1", "NULL"})
	add("generate_series(%s, %[1]s + %s, %s)", s.of("int4", "int8"), []string{"0", "3", "-3"}, s.of("int4"))
	add("generate_series(%s, %[1]s + '70 days', %s)", s.of("timestamp", "timestamptz"),
		[]string{"'1 mon'", "'240 hours'", "'-1 day'", "'0'"})
	return forms
}
