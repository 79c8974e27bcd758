package livesql

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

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
	if (e.typ == Bool && name == "name") || (name == "int2" && (e.typ == Bool || e.typ == OID)) {
		panic(wire.NewError(sqlstate.CannotCoerce, "cannot cast type %s to %s", e.typ, name))
	}
	e = comp.cast(e, typ)
	e.null = false // This NULL no longer adapts to any type.
	comp.notePosition(to)
	return applyTypmod(narrow(e, name), to)
}

// narrow limits a value to the range of one of the substituteTypes.
func narrow(e expr, name string) expr {
	limit := map[string]func(v any) any{
		"int2": func(v any) any {
			if n := v.(int64); n != int64(int16(n)) {
				panic(wire.NewError(sqlstate.NumericValueOutOfRange, "value %d is out of range for type smallint", n))
			}
			return v
		},
		"float4": func(v any) any {
			single := inRange(float64(float32(asFloat(v))), v == 0.0)
			return parseValue(Float8, strconv.FormatFloat(single, 'g', -1, 32))
		},
		"char": func(v any) any { return left(plain(v).(string), 1) },
		"name": func(v any) any {
			text := plain(v).(string)
			return strings.ToValidUTF8(text[:min(len(text), 63)], "")
		},
	}[name]
	if limit == nil || e.typ.isArray() {
		return e
	}
	e.key, e.isColumn = name+"("+e.key+")", false
	return e.mapValue(e.typ, limit)
}

// applyTypmod applies a type modifier: the length of a string, or the precision of a timestamp or a numeric.
func applyTypmod(e expr, typ *pg.TypeName) expr {
	n := mapSlice(typ.Typmods, func(m *pg.Node) int { return int(m.GetAConst().GetIval().GetIval()) })
	if len(n) == 0 {
		return e
	}
	e.key, e.isColumn = e.key+fmt.Sprint(n), false
	switch name := nameOf(typ.Names); {
	case e.typ == Text && len(n) == 1 && n[0] > 0:
		return e.mapValue(Text, func(v any) any {
			text := left(plain(v).(string), n[0])
			if name == "bpchar" && utf8.RuneCountInString(strings.TrimRight(text, " ")) < n[0] {
				panic(unsupported("a value of type character that is padded with spaces").WithHint("use rpad"))
			}
			return text
		})
	case e.typ == Numeric && len(n) <= 2 && max(n[0], first(n[1:]), -slices.Min(n)) <= maxDigits:
		scale := first(n[1:])
		bound := powerOfTen(n[0] - scale)
		return e.mapValue(Numeric, func(v any) any {
			d := asDecimal(v).round(scale)
			if d.abs().value.Cmp(bound) >= 0 {
				panic(wire.NewError(sqlstate.NumericValueOutOfRange, "numeric field overflow"))
			}
			return d
		})
	case e.typ.isTemporal() && len(n) == 1 && n[0] >= 0:
		return roundTimestamp(e, n[0])
	}
	panic(unsupported("this type modifier"))
}

// roundTimestamp rounds the seconds. PostgreSQL rounds halves away from the year 2000.
func roundTimestamp(e expr, digits int) expr {
	return e.mapValue(e.typ, func(v any) any {
		micros, _ := asDecimal(v.(int64) - year2000).round(min(digits, 6) - 6).integer()
		return micros + year2000
	})
}

// canCast reports whether there is an explicit cast between two different types.
func canCast(from, to Type) bool {
	switch {
	case from == Record:
		return false
	case from == Text, to == Text:
		return true
	case from == Bool:
		return to == Int4
	case to == Bool:
		return from == Int4
	case from == OID, to == OID:
		return from.isInteger() && to.isInteger()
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
		return toInteger(v, to)
	case to == Numeric:
		return asDecimal(v)
	}
	return v
}

// toInteger converts a number to an integer type. As in PostgreSQL, a double precision value rounds
// half to even, and a numeric rounds half away from zero.
func toInteger(v any, to Type) any {
	switch n := v.(type) {
	case float64:
		if math.Abs(n) < 1<<63 {
			v = int64(math.RoundToEven(n))
		}
	case decimal:
		if rounded, ok := n.round(0).integer(); ok {
			v = rounded
		}
	}
	return checkValue(v, to)
}

// checkValue rejects a value that is out of range or too long for its type. It also gives a number or a
// jsonb value the representation of its type.
func checkValue(v any, typ Type) any {
	n, isInteger := v.(int64)
	switch text, _ := plain(v).(string); {
	case v == nil:
	case typ == Float8:
		return finite(asFloat(v))
	case typ == Numeric:
		return asDecimal(v)
	case typ.isInteger() && !isInteger, typ == OID && n != int64(uint32(n)):
		panic(outOfRange(typ))
	case typ == Int4 && n != int64(int32(n)):
		panic(wire.NewError(sqlstate.NumericValueOutOfRange, "value %d is out of range for type integer", n))
	case len(text) > maxValue:
		panic(tooLong())
	case typ == JSONB:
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
