package depends

import (
	"errors"
	"slices"
	"strings"

	"github.com/pgherd/pgherd/internal/wire"
	"github.com/pgherd/pgherd/sql"
)

// maxBodies is the number of users' functions that one statement may reach.
const maxBodies = 32

// reviewedStable has the built-in STABLE functions whose result depends only on their arguments, the
// session's settings and the catalog, in every variant that does not return timetz. Some call the output
// functions or the casts of their arguments' types, which checkTypes and checkHiddenCasts cover.
var reviewedStable = words(`
	anytextcat textanycat concat concat_ws format quote_literal quote_nullable array_to_string length
	to_char to_date to_number to_timestamp money numeric enum_first enum_last enum_range

	date time timestamp timestamptz make_timestamptz timezone date_part extract date_trunc date_add date_subtract
	generate_series in_range overlaps interval_pl_timestamptz timestamptz_pl_interval timestamptz_mi_interval
	date_eq_timestamptz date_ne_timestamptz date_lt_timestamptz date_le_timestamptz date_gt_timestamptz date_ge_timestamptz
	timestamptz_eq_date timestamptz_ne_date timestamptz_lt_date timestamptz_le_date timestamptz_gt_date timestamptz_ge_date
	timestamp_eq_timestamptz timestamp_ne_timestamptz timestamp_lt_timestamptz timestamp_le_timestamptz
	timestamp_gt_timestamptz timestamp_ge_timestamptz timestamptz_eq_timestamp timestamptz_ne_timestamp
	timestamptz_lt_timestamp timestamptz_le_timestamp timestamptz_gt_timestamp timestamptz_ge_timestamp

	to_json to_jsonb row_to_json array_to_json json_build_array json_build_object jsonb_build_array jsonb_build_object
	json_agg json_agg_strict jsonb_agg jsonb_agg_strict jsonb_object_agg
	json_object_agg json_object_agg_strict json_object_agg_unique json_object_agg_unique_strict

	current_user session_user getpgusername current_database current_schema pg_has_role`)

// mislabeled has the built-in IMMUTABLE functions that depend on the node or can call users' code.
var mislabeled = words(`pg_walfile_name pg_walfile_name_offset pg_partition_root pg_indexam_progress_phasename
	satisfies_hash_partition unicode_version icu_unicode_version`)

// call is a function and the context of its call.
type call struct {
	function  uint32
	immutable bool // immutable is set inside a function that is declared IMMUTABLE.
}

// function is a row of sql.DependsFunctions.
type function struct {
	oid                              uint32
	name, kind, volatility, language string
	result                           uint32
	special                          bool // special is set if it is SECURITY DEFINER, or has a SET or SUPPORT clause.
	inputs, arguments                []uint32
	inputNames                       string
	defaults, bodyTree, bodyText     string
}

// addOperatorFunctions adds the functions of the operators in u to u.
func (a *analysis) addOperatorFunctions(u *uses) error {
	rows, err := a.lookUp(sql.DependsOperators, 4, u.operators.sorted())
	for _, r := range rows {
		// The planner may replace an operator with its commutator, its negator or its operator family.
		if r.oid(0) >= firstInitdbOID {
			return refuse("the statement uses the operator %s, which is not built in", r[1])
		}
		if r.flag(3) {
			return refuse("the statement uses the operator %s, whose operator class is not built in", r[1])
		}
		u.functions.add(r.oid(2))
	}
	return err
}

func (a *analysis) checkFunctions(functions set, immutable bool) error {
	unchecked := slices.DeleteFunc(functions.sorted(), func(oid uint32) bool { return a.calls[call{oid, immutable}] })
	for _, oid := range unchecked {
		a.calls[call{oid, immutable}] = true
	}
	rows, err := a.lookUp(sql.DependsFunctions, 13, unchecked)
	if err != nil {
		return err
	}
	for _, r := range rows {
		f := function{oid: r.oid(0), name: r[1], kind: r[2], volatility: r[3], language: r[4], result: r.oid(5), special: r.flag(6),
			inputs: r.oids(7), arguments: r.oids(8), inputNames: r[9], defaults: r[10], bodyTree: r[11], bodyText: r[12]}
		if err := a.checkFunction(&f, immutable); err != nil {
			return err
		}
	}
	return nil
}

func (a *analysis) checkFunction(f *function, immutable bool) error {
	if err := f.refusal(); err != nil {
		return err
	}
	defaults := newUses() // The planner adds the default arguments, so the caller's tree lacks them.
	if err := a.addTree(defaults, f.defaults); err != nil {
		return err
	}
	if err := a.check(defaults, immutable); err != nil || f.oid < firstInitdbOID {
		return err
	}
	a.bodies++
	if a.bodies > maxBodies {
		return refuse("the statement reaches more than %d functions that are not built in", maxBodies)
	}
	body, err := a.readBody(f)
	if why, ok := errors.AsType[refusal](err); ok {
		return refuse("%s, in the function %s", why, f.name)
	}
	// These classes of errors say that the body is not valid as a subquery, or not for this role.
	if e, ok := errors.AsType[*wire.Error](err); ok && slices.Contains([]string{"42", "0A", "22"}, e.Code[:min(2, len(e.Code))]) {
		return refuse("the statement calls the function %s, whose body pgherd cannot analyze as a single SELECT", f.name)
	}
	if err != nil {
		return err
	}
	return a.check(body, immutable || f.volatility == "i")
}

// refusal returns why a function cannot be cached, as far as its declaration shows that.
func (f *function) refusal() error {
	why := ""
	switch builtIn := f.oid < firstInitdbOID; {
	case f.volatility == "v":
		why = "which is volatile"
	case f.result == timeWithZoneType:
		why = "whose time zone offset may depend on the current date"
	case builtIn && (mislabeled[f.name] || (f.volatility != "i" && !reviewedStable[f.name])):
		why = "whose result may change without a commit"
	case builtIn:
		return nil
	case f.kind != "f":
		why = "which is an aggregate or a window function that is not built in"
	case f.language != "sql":
		why = "which is neither built in nor written in SQL"
	case f.special:
		why = "which is SECURITY DEFINER or has a SET or SUPPORT clause"
	default:
		return nil
	}
	return refuse("the statement calls the function %s, %s", f.name, why)
}

// readBody returns the objects that the body of an SQL function names.
func (a *analysis) readBody(f *function) (*uses, error) {
	u := newUses()
	// The server converts the body's result to the declared types. That also rules out polymorphic types.
	if err := a.checkTypes(slices.Concat(f.inputs, f.arguments, []uint32{f.result}), created); err != nil {
		return nil, err
	}
	if f.bodyTree != "" {
		return u, a.addTree(u, f.bodyTree)
	}
	if textMentionsClock([]byte(f.bodyText)) {
		return nil, refuse("the statement may use a constant such as 'now' or 'today'")
	}
	if err := a.addStatement(u, Request{[]byte(f.bodyText), f.inputs}); err != nil {
		return nil, err
	}
	// In a function, the name of a table hides an argument. In bodyText, the argument hides the table.
	// The tree quotes some characters of a name, so the comparison ignores them.
	plain := strings.NewReplacer(`\`, "", " ", "", "\n", "")
	arguments := plain.Replace("/" + f.inputNames + "/")
	for _, alias := range u.aliases {
		if strings.Contains(arguments, plain.Replace("/"+alias+"/")) {
			return nil, refuse("the statement has an argument and a table with the same name")
		}
	}
	return u, nil
}
