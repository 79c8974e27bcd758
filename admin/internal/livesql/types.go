package livesql

import "slices"

// Type is a column's PostgreSQL type.
type Type int

const (
	Unknown Type = iota // Unknown is the type of a literal or parameter whose type is not determined yet.
	Text
	OID
	Int4
	Int8
	Numeric
	Float8
	Date // A Date is stored as the timestamp of its midnight.
	Timestamp
	Timestamptz
	Bool
	Interval
	TextArray
	Int4Array
	Int8Array
	JSON // A JSON value is stored as its text.
	JSONB
	Record
	singleByte // singleByte is "char". Only the result of prepareArrayLookup has it.
)

// typeInfo holds the pg_type attributes of a type.
type typeInfo struct {
	name    string // name is the name in pg_type.
	alias   string // alias is the SQL name, which format_type shows.
	oid     uint32
	size    int16
	element Type // element is the element type of an array.
}

var types = [...]typeInfo{
	Unknown:     {"unknown", "unknown", 705, -2, 0},
	Text:        {"text", "text", 25, -1, 0},
	OID:         {"oid", "oid", 26, 4, 0},
	Int4:        {"int4", "integer", 23, 4, 0},
	Int8:        {"int8", "bigint", 20, 8, 0},
	Numeric:     {"numeric", "numeric", 1700, -1, 0},
	Float8:      {"float8", "double precision", 701, 8, 0},
	Date:        {"date", "date", 1082, 4, 0},
	Timestamp:   {"timestamp", "timestamp without time zone", 1114, 8, 0},
	Timestamptz: {"timestamptz", "timestamp with time zone", 1184, 8, 0},
	Bool:        {"bool", "boolean", 16, 1, 0},
	Interval:    {"interval", "interval", 1186, 16, 0},
	TextArray:   {"_text", "text[]", 1009, -1, Text},
	Int4Array:   {"_int4", "integer[]", 1007, -1, Int4},
	Int8Array:   {"_int8", "bigint[]", 1016, -1, Int8},
	JSON:        {"json", "json", 114, -1, 0},
	JSONB:       {"jsonb", "jsonb", 3802, -1, 0},
	Record:      {"record", "record", 2249, -1, 0},
	singleByte:  {"char", `"char"`, 18, 1, 0},
}

const oidArrayOID = 1028 // oidArrayOID is the OID of oid[].

// substituteTypes lists types that no column has, each with the closest supported type.
var substituteTypes = []struct {
	name string
	oid  uint32
	Type
}{{"varchar", 1043, Text}, {"bpchar", 1042, Text}, {"name", 19, Text}, {"char", 18, Text}, {"unknown", 705, Text}, {"int2", 21, Int4}, {"float4", 700, Float8},
	{"_varchar", 1015, TextArray}, {"_bpchar", 1014, TextArray}, {"_name", 1003, TextArray}, {"_int2", 1005, Int4Array}, {"_oid", oidArrayOID, Int8Array}}

// typeOf looks up a type by its SQL name, its pg_type name or its OID.
func typeOf(name string, oid uint32) Type {
	for t, f := range types {
		if t := Type(t); t != Unknown && t < Record && (name == f.name || name == f.alias || oid == f.oid) {
			return t
		}
	}
	for _, s := range substituteTypes {
		if name == s.name || oid == s.oid {
			return s.Type
		}
	}
	return Unknown
}

// TypeOf returns the type with the given OID, or Unknown if that type is not supported.
func TypeOf(oid uint32) Type { return typeOf("-", oid) }

// String returns the type name as PostgreSQL shows it.
func (t Type) String() string { return types[t].alias }

// OID returns the type's OID in pg_type. Unknown is reported as text.
func (t Type) OID() uint32 { return types[unknownToText(t)].oid }

// Size returns pg_type.typlen.
func (t Type) Size() int16 { return types[unknownToText(t)].size }

// unknownToText returns Text if t is Unknown, and otherwise t.
func unknownToText(t Type) Type {
	if t == Unknown {
		return Text
	}
	return t
}

func (t Type) isNumeric() bool  { return t >= OID && t <= Float8 }
func (t Type) isInteger() bool  { return t >= OID && t <= Int8 }
func (t Type) isTemporal() bool { return t >= Date && t <= Timestamptz }
func (t Type) isJSON() bool     { return t == JSON || t == JSONB }
func (t Type) isArray() bool    { return t >= 0 && types[t].element != Unknown }

// widens reports whether from converts implicitly to the wider type to. It relies on the numeric types
// and the date and time types being declared from narrowest to widest.
func widens(from, to Type) bool {
	return from < to && ((from.isNumeric() && to.isNumeric()) || (from.isTemporal() && to.isTemporal()))
}

// arrayOf returns the array type for an element type, and panics if there is none.
func arrayOf(element Type) Type {
	i := slices.IndexFunc(types[:], func(f typeInfo) bool { return f.element == unknownToText(element) })
	if i < 0 {
		e := unsupported("an array of " + element.String())
		e.Hint = "cast its elements to text"
		panic(e)
	}
	return Type(i)
}
