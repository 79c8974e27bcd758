package livesql

import (
	"fmt"
	"math"
	"strings"
	"time"

	pg "github.com/pganalyze/pg_query_go/v5"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// compileTypeCast compiles CAST(x AS t), x::t and comp 'literal'.
func (comp *compiler) compileTypeCast(s *scope, c *pg.TypeCast) expr {
	e, name := comp.compileExpr(s, c.Arg), nameOf(c.TypeName.Names)
	result := comp.castToNamedType(e, name, c.TypeName)
	result.name, result.weakName = e.name, e.weakName
	if e.name == "" || e.weakName {
		result.name, result.weakName = name, true
		if typ := typeOf(name, 0); typ != Unknown {
			result.name = types[typ].name
		}
	}
	return result
}

func (comp *compiler) castToNamedType(e expr, name string, to *pg.TypeName) expr {
	if strings.HasPrefix(name, "reg") {
		return comp.castToRegType(e, name)
	}
	typ := typeOf(name, 0)
	if typ == Unknown {
		comp.notePosition(to)
		panic(wire.NewError(sqlstate.UndefinedObject, "type %q is not supported in the console", name))
	}
	if len(to.ArrayBounds) > 0 {
		typ = arrayOf(typ)
	}
	e = comp.cast(e, typ)
	comp.notePosition(to)
	return applyTypmod(e, to)
}

// applyTypmod applies a type modifier: the length of a string, the precision of a timestamp or the
// scale of a numeric. The number of digits before the decimal point is not checked.
func applyTypmod(e expr, typ *pg.TypeName) expr {
	var n []int64
	for _, m := range typ.Typmods {
		n = append(n, int64(m.GetAConst().GetIval().GetIval()))
	}
	scale := 0
	e.key += fmt.Sprint(n)
	switch {
	case len(n) == 0:
		return e
	case e.typ == Text && len(n) == 1:
		return e.mapValue(Text, func(v any) any { return left(plain(v).(string), int(n[0])) })
	case e.typ == Numeric && len(n) == 2 && n[1] >= 0 && n[1] <= 9:
		scale = int(n[1])
	case e.typ.isTemporal() && len(n) == 1 && n[0] >= 0 && n[0] <= 6:
		unit := time.Duration(math.Pow10(9 - int(n[0])))
		return e.mapValue(e.typ, func(v any) any { return time.UnixMicro(v.(int64)).Round(unit).UnixMicro() })
	case e.typ != Numeric || len(n) != 1:
		panic(unsupported("this type modifier"))
	}
	e = e.mapValue(Numeric, func(v any) any { return roundTo(asFloat(v), int64(scale)) })
	e.scale = scale
	return e
}

// canCast reports whether there is an explicit cast between two different types.
func canCast(from, to Type) bool {
	switch {
	case from == Text, to == Text:
		return true
	case from == Bool:
		return to == Int4
	case to == Bool:
		return from == Int4
	case from.isNumeric():
		return to.isNumeric()
	case from.isTemporal():
		return to.isTemporal()
	case from.isJSON():
		return to.isJSON()
	}
	return from.isArray() && to.isArray()
}

// cast builds an explicit cast.
func (comp *compiler) cast(e expr, to Type) expr {
	from := e.column()
	switch {
	case e.null || from.Type == Unknown:
		return comp.coerce(e, to)
	case from.Type == to:
		return e
	case !canCast(from.Type, to):
		panic(wire.NewError(sqlstate.CannotCoerce, "cannot cast type %s to %s", from.Type, to))
	}
	converted := e.mapValue(to, func(v any) any { return convert(v, from, to) })
	converted.key, converted.isColumn = to.String()+"("+e.key+")", false
	return converted
}

// convert converts a non-NULL value to another type.
func convert(v any, from Column, to Type) any {
	switch {
	case to == Text:
		return textOf(v, from)
	case from.Type == Text || to.isJSON():
		return parseValue(to, plain(v).(string))
	case to.isArray():
		return parseValue(to, textOf(v, from))
	case to == Date:
		return time.UnixMicro(v.(int64)).UTC().Truncate(24 * time.Hour).UnixMicro()
	case to == Bool:
		return v != int64(0)
	case from.Type == Bool:
		return map[any]int64{true: 1}[v]
	case to == Float8:
		return asFloat(v)
	case to.isInteger():
		return toInteger(v, from.Type, to)
	}
	return v
}

// toInteger converts a number to an integer type. As in PostgreSQL, a double precision value rounds
// half to even, and a numeric rounds half away from zero.
func toInteger(v any, from, to Type) any {
	if f, ok := v.(float64); ok {
		round := math.RoundToEven
		if from == Numeric {
			round = math.Round
		}
		v = round(f)
		if math.Abs(f) < 1<<63 {
			v = int64(round(f))
		}
	}
	return checkValue(v, to)
}

// checkValue rejects a value that is out of range or too long for its type. It also normalizes a jsonb
// value.
func checkValue(v any, typ Type) any {
	n, isInteger := v.(int64)
	f, _ := v.(float64)
	switch text, _ := plain(v).(string); {
	case math.IsNaN(f) || math.IsInf(f, 0):
		panic(wire.NewError(sqlstate.NumericValueOutOfRange, "the value is out of range"))
	case typ.isInteger() && v != nil && !isInteger:
		panic(wire.NewError(sqlstate.NumericValueOutOfRange, "value out of range for type %s", typ))
	case typ == Int4 && n != int64(int32(n)):
		panic(wire.NewError(sqlstate.NumericValueOutOfRange, "value %d is out of range for type integer", n))
	case len(text) > maxValue:
		panic(tooLong())
	case typ == JSONB && v != nil:
		return parseValue(JSONB, text)
	}
	return v
}

// castToRegType builds a cast to regclass, regtype or a similar type. A name literal becomes an OID,
// and an OID becomes a name, so the result has type oid or text.
func (comp *compiler) castToRegType(e expr, name string) expr {
	text, _ := e.constant.(string)
	text = strings.Trim(text[strings.LastIndexByte(text, '.')+1:], `"`)
	typ := typeOf(text, 0)
	switch {
	case e.typ != Unknown:
		return comp.callFunction(name, []expr{e})
	case name == "regclass":
		return constant(int64(comp.catalog.oid(comp.catalog.findTable(&pg.RangeVar{Relname: text}))), OID)
	case strings.HasPrefix(name, "regproc") && strings.Split(text, "(")[0] == arrayInput:
		return constant(arrayInput, Text) // pg_type.typinput has type text in the console.
	case typ == Unknown:
		panic(wire.NewError(sqlstate.UndefinedObject, "type %q is not supported in the console", text))
	}
	return constant(int64(typ.OID()), OID)
}

// compileArray compiles ARRAY[...].
func (comp *compiler) compileArray(s *scope, a *pg.A_ArrayExpr) expr {
	items := comp.compileExprs(s, a.Elements)
	if len(items) == 0 {
		e := constant("{}", Unknown) // A surrounding cast supplies the type.
		e.name = "array"
		return e
	}
	return comp.callFunction("array", items)
}

// compileSubscript compiles array[n].
func (comp *compiler) compileSubscript(s *scope, i *pg.A_Indirection) expr {
	e := comp.compileExpr(s, i.Arg)
	if len(i.Indirection) != 1 || i.Indirection[0].GetAIndices() == nil || i.Indirection[0].GetAIndices().IsSlice {
		panic(unsupported("a field selection, an array slice or more than one subscript"))
	}
	if !e.typ.isArray() {
		panic(wire.NewError(sqlstate.DatatypeMismatch, "cannot subscript type %s because it is not an array", e.typ))
	}
	item := comp.applyOperator("[]", e, comp.compileExpr(s, i.Indirection[0].GetAIndices().Uidx))
	item.name = e.name
	return item
}

func tooLong() *wire.Error {
	return wire.NewError(sqlstate.ProgramLimitExceeded, "requested length too large")
}
