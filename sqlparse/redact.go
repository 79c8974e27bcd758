package sqlparse

import (
	"errors"
	"slices"
	"sort"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v5"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Redacted is a SELECT without its values. PostgreSQL resolves its names to the same relations, functions,
// operators and types as those of the original.
type Redacted struct {
	// SQL has no comments, and a fixed placeholder of the same type for each constant. It keeps only the
	// constants that are part of the syntax: column numbers as in ORDER BY 1, type modifiers as in
	// varchar(20), and the name in current_setting('name'). Lists after IN and ARRAY are shortened.
	SQL   string
	Types []uint32 // Types has the type OIDs of the parameters of SQL, or 0 where the server infers the type.
	Names []string // Names has, in sorted order, every word that may name an object.
}

// ErrNotSelect is the error of Redact for anything but a single SELECT.
var ErrNotSelect = errors.New("the query is not a single SELECT")

// errCycleMark is returned because the grammar allows only the form type 'value' there, and no value suits all types.
var errCycleMark = errors.New("a CYCLE clause has a constant with a type")

// Redact removes the values from a SELECT whose parameters have the given types. It assumes that
// standard_conforming_strings is on. An error may quote the query.
func Redact(sql string, types []uint32) (Redacted, error) {
	tree, err := parseChecked(sql)
	if err != nil {
		return Redacted{}, err
	}
	if len(tree.Stmts) != 1 || tree.Stmts[0].Stmt.GetSelectStmt() == nil {
		return Redacted{}, ErrNotSelect
	}
	r := redactor{types: types, kept: map[*pg.A_Const]bool{}}
	if err := r.tokenize(withoutComments(sql)); err != nil {
		return Redacted{}, err
	}
	r.walk(tree.ProtoReflect())
	if r.hasCycleMark {
		return Redacted{}, errCycleMark
	}
	r.shortenLists()
	return r.result(), nil
}

// redactor holds the state of one call of Redact.
type redactor struct {
	types  []uint32
	tokens []token
	names  []string
	kept   map[*pg.A_Const]bool // kept has the integers that are part of the syntax.

	hasCycleMark bool // hasCycleMark is set for CYCLE ... TO type 'value'.
}

// token is a token of a query.
type token struct {
	kind      pg.Token
	start     int32
	original  string
	text      string // text takes the place of the token. It may be empty.
	parameter int    // parameter is the number of a parameter, or 0.
}

// tokenize splits a query without comments into tokens. It replaces all strings, so that one which the
// walk does not reach is removed too.
func (r *redactor) tokenize(sql string) error {
	scanned, err := pg.Scan(sql)
	if err != nil {
		return err
	}
	for i, t := range scanned.Tokens {
		end := len(sql)
		if i+1 < len(scanned.Tokens) {
			end = int(scanned.Tokens[i+1].Start)
		}
		text := strings.TrimRight(sql[t.Start:end], " \t\n\r\f\v")
		next := token{kind: t.Token, start: t.Start, original: text, text: text}
		switch {
		case t.Token == pg.Token_SCONST && i >= 2 && r.tokens[i-1].kind == pg.Token_UESCAPE && r.tokens[i-2].kind == pg.Token_UIDENT:
		case t.Token == pg.Token_SCONST && i >= 2 && r.tokens[i-1].kind == pg.Token_UESCAPE && r.tokens[i-2].kind == pg.Token_USCONST:
			r.tokens[i-1].text, next.text = "", ""
		case t.Token == pg.Token_SCONST, t.Token == pg.Token_USCONST: // Like a string, NULL takes its type from the context.
			next.text = "NULL"
		case t.Token == pg.Token_BCONST, t.Token == pg.Token_XCONST:
			next.text = "B'1'"
		case t.Token == pg.Token_PARAM:
			next.parameter, _ = strconv.Atoi(text[1:])
		case t.Token == pg.Token_NCHAR: // This may be the N of N'...'.
			next.text = "nchar"
		case t.KeywordKind != pg.KeywordKind_NO_KEYWORD: // Another version of PostgreSQL may take it for a name.
			r.names = append(r.names, strings.ToLower(text))
		}
		r.tokens = append(r.tokens, next)
	}
	return nil
}

// from returns the tokens from a location on. A constant that the grammar has added has no location.
func (r *redactor) from(location int32) []token {
	if location < 0 {
		return nil
	}
	return r.tokens[sort.Search(len(r.tokens), func(i int) bool { return r.tokens[i].start >= location }):]
}

// stringOf returns the token of a string constant, or nil if n is none.
func (r *redactor) stringOf(n *pg.Node) *token {
	if c := n.GetAConst(); c.GetSval() != nil {
		if t := r.from(c.Location); len(t) > 0 && (t[0].kind == pg.Token_SCONST || t[0].kind == pg.Token_USCONST) {
			return &t[0]
		}
	}
	return nil
}

func (r *redactor) walk(m protoreflect.Message) {
	switch n := m.Interface().(type) {
	case *pg.A_Const:
		r.replaceConstant(n)
		return
	case *pg.String:
		r.names = append(r.names, n.Sval)
	case *pg.RangeVar:
		r.names = append(r.names, n.Schemaname, n.Relname)
	case *pg.TypeName:
		r.keepIntegers(n.Typmods)
	case *pg.SelectStmt:
		r.keepIntegers(slices.Concat(n.SortClause, n.GroupClause, n.DistinctClause))
	case *pg.TypeCast:
		// The form type 'value' does not allow NULL.
		if value := r.stringOf(n.Arg); value != nil && 0 <= n.TypeName.Location && n.TypeName.Location < value.start {
			name := &r.from(n.TypeName.Location)[0]
			name.text, value.text = "NULL::"+name.text, ""
		}
	case *pg.CTECycleClause:
		r.hasCycleMark = r.hasCycleMark || n.CycleMarkValue.GetTypeCast() != nil || n.CycleMarkDefault.GetTypeCast() != nil
	case *pg.A_Expr:
		if n.Kind == pg.A_Expr_Kind_AEXPR_DISTINCT || n.Kind == pg.A_Expr_Kind_AEXPR_NOT_DISTINCT {
			for _, value := range []*token{r.stringOf(n.Lexpr), r.stringOf(n.Rexpr)} {
				if value != nil { // With a bare NULL, the server would not look for an operator.
					value.text = "NULL::pg_catalog.unknown"
				}
			}
		}
	case *pg.FuncCall:
		r.visitCall(n)
	}
	eachChild(m, func(_ protoreflect.Name, child protoreflect.Message) { r.walk(child) })
}

// keepIntegers keeps the integers that are type modifiers or column numbers.
func (r *redactor) keepIntegers(list []*pg.Node) {
	for _, n := range list {
		switch {
		case n.GetAConst().GetIval() != nil:
			r.kept[n.GetAConst()] = true
		case n.GetSortBy() != nil && n.GetSortBy().Node.GetRowExpr() == nil:
			r.keepIntegers([]*pg.Node{n.GetSortBy().Node})
		case n.GetGroupingSet() != nil:
			r.keepIntegers(n.GetGroupingSet().Content)
		case n.GetRowExpr().GetRowFormat() == pg.CoercionForm_COERCE_IMPLICIT_CAST: // GROUP BY (1, 2)
			r.keepIntegers(n.GetRowExpr().Args)
		}
	}
}

func (r *redactor) visitCall(n *pg.FuncCall) {
	if len(n.Args) == 0 {
		return
	}
	first := n.Args[0]
	for first.GetTypeCast().GetLocation() > 0 {
		first = first.GetTypeCast().Arg
	}
	switch value, name := r.stringOf(first), n.Funcname[len(n.Funcname)-1].GetString_().GetSval(); {
	case value == nil:
	case name == currentSetting && value.kind == pg.Token_SCONST:
		value.text = value.original
	case name == "extract" && n.Funcformat == pg.CoercionForm_COERCE_SQL_SYNTAX:
		value.text = "epoch"
	}
}

// replaceConstant replaces a number or a Boolean. The location of a negative number is that of its sign.
func (r *redactor) replaceConstant(c *pg.A_Const) {
	tokens := r.from(c.Location)
	for len(tokens) > 0 && (tokens[0].original == "-" || tokens[0].original == "(") {
		tokens = tokens[1:]
	}
	if r.kept[c] || len(tokens) == 0 {
		return
	}
	switch t := &tokens[0]; t.kind {
	case pg.Token_FALSE_P, pg.Token_TRUE_P:
		t.text = "true"
	case pg.Token_ICONST:
		t.text = "1"
	case pg.Token_FCONST:
		t.text = placeholderForNumber(c.GetFval().GetFval())
	}
}

// placeholderForNumber returns a number with the type of the given one: int4, int8 or numeric.
func placeholderForNumber(number string) string {
	base := 10
	if strings.ContainsAny(number, "xXoObB") {
		base = 0
	}
	switch n, err := strconv.ParseInt(strings.ReplaceAll(number, "_", ""), base, 64); {
	case err != nil:
		return "1.1"
	case int64(int32(n)) != n:
		return "11111111111"
	}
	return "1"
}

func (r *redactor) typeOf(parameter int) uint32 {
	if parameter <= len(r.types) {
		return r.types[parameter-1]
	}
	return 0
}

// shortenLists removes those elements of the lists after IN and ARRAY that repeat the first two. It keeps
// two, because the server treats a list of one differently.
func (r *redactor) shortenLists() {
	uses := map[int]int{}
	for _, t := range r.tokens {
		uses[t.parameter]++
	}
	usedOnce := func(t token) bool { return t.parameter > 0 && uses[t.parameter] == 1 }
	alike := func(a, b token) bool {
		return a.text == b.text || (usedOnce(a) && usedOnce(b) && r.typeOf(a.parameter) == r.typeOf(b.parameter))
	}
	var out []token
	var open [][]int // open has, for each open bracket, where its elements start in out. It is nil unless they are a list.
	for i, t := range r.tokens {
		closes := t.original == ")" || t.original == "]"
		if last := len(open) - 1; last >= 0 && open[last] != nil && (closes || t.original == ",") {
			starts := open[last]
			if n := len(starts) - 1; n >= 2 && slices.EqualFunc(out[starts[n]:], out[starts[0]:starts[1]-1], alike) &&
				slices.EqualFunc(out[starts[n]:], out[starts[1]:starts[2]-1], alike) {
				out, starts = out[:starts[n]-1], starts[:n]
			}
			open[last] = append(starts, len(out)+1)
		}
		out = append(out, t)
		switch {
		case closes:
			open = open[:len(open)-1]
		case t.original != "(" && t.original != "[":
		case i >= 2 && (r.tokens[i-1].kind == pg.Token_IN_P || r.tokens[i-1].kind == pg.Token_ARRAY) && r.tokens[i-2].original != ".":
			open = append(open, []int{len(out)})
		default:
			open = append(open, nil)
		}
	}
	r.tokens = out
}

// result joins the tokens, and numbers the remaining parameters without gaps.
func (r *redactor) result() (result Redacted) {
	var words []string
	numbers := map[int]int{}
	for _, t := range r.tokens {
		if t.parameter > 0 {
			if numbers[t.parameter] == 0 {
				result.Types = append(result.Types, r.typeOf(t.parameter))
				numbers[t.parameter] = len(result.Types)
			}
			t.text = "$" + strconv.Itoa(numbers[t.parameter])
		}
		if t.text != "" {
			words = append(words, t.text)
		}
	}
	slices.Sort(r.names)
	result.SQL, result.Names = strings.Join(words, " "), slices.Compact(r.names)
	return result
}
