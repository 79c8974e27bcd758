package livesql

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// AppendText appends a value of column c in PostgreSQL's text format. The value must come from
// NormalizeRow or Run, and must not be nil. Times are shown in UTC.
func AppendText(b []byte, v any, c Column) []byte {
	switch v := plain(v).(type) {
	case bool:
		return append(b, map[bool]byte{true: 't', false: 'f'}[v])
	case string:
		return append(b, v...)
	case []any:
		return appendArray(b, v)
	case float64:
		return appendFloat(b, v, c)
	case int64:
		switch {
		case c.Type.isTemporal():
			return time.UnixMicro(v).UTC().AppendFormat(b, [...]string{Date: time.DateOnly, Timestamp: timestampLayout, Timestamptz: timestampLayout + "+00"}[c.Type])
		case c.Scale > 0:
			return strconv.AppendFloat(b, float64(v), 'f', c.Scale, 64)
		}
		return strconv.AppendInt(b, v, 10)
	}
	return fmt.Append(b, v)
}

const timestampLayout = "2006-01-02 15:04:05.999999"

// textOf returns the result of casting a value to text.
func textOf(v any, c Column) string {
	if b, ok := v.(bool); ok {
		return strconv.FormatBool(b)
	}
	return string(AppendText(nil, v, c))
}

func appendFloat(b []byte, v float64, c Column) []byte {
	if v == 0 && c.Type == Numeric {
		v = 0 // A numeric has no negative zero.
	}
	switch {
	case math.IsInf(v, 0):
		return append(b, strings.TrimPrefix(fmt.Sprintf("%+finity", v), "+")...)
	case c.Scale > 0:
		return strconv.AppendFloat(b, v, 'f', c.Scale, 64)
	case c.Type == Numeric: // A double has only 15 reliable significant digits.
		short, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'g', 15, 64), 64)
		return strconv.AppendFloat(b, short, 'f', -1, 64)
	case math.Abs(v) < 1e15 && math.Abs(v) >= 1e-4, v == 0:
		return strconv.AppendFloat(b, v, 'f', -1, 64)
	}
	return strconv.AppendFloat(b, v, 'e', -1, 64)
}

func appendArray(b []byte, items []any) []byte {
	return append(b, "{"+strings.Join(mapSlice(items, quoteItem), ",")+"}"...)
}

// quoteItem returns an array element in text format.
func quoteItem(v any) string {
	if v == nil {
		return "NULL"
	}
	text := textOf(v, Column{})
	if text == "" || strings.EqualFold(text, "null") || strings.ContainsAny(text, "{}\",\\ \t\n\r\v\f") {
		return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text) + `"`
	}
	return text
}

// AppendBinary is like AppendText, but uses PostgreSQL's binary format.
func AppendBinary(b []byte, v any, c Column) ([]byte, error) {
	switch c.Type {
	case Timestamptz, Timestamp, Date:
		v = time.UnixMicro(v.(int64)).UTC()
	case Interval:
		i := v.(interval)
		v = pgtype.Interval{Months: int32(i.months), Days: int32(i.days), Microseconds: i.micros, Valid: true}
	case Float8:
		v = asFloat(v)
	case Numeric:
		var n pgtype.Numeric
		if err := n.Scan(string(AppendText(nil, v, c))); err != nil {
			return nil, fmt.Errorf("could not encode numeric value %v: %w", v, err)
		}
		v = n
	case JSONB:
		return AppendText(append(b, 1), v, c), nil // The first byte is the version of the jsonb format.
	case Text, JSON, Unknown, singleByte:
		return AppendText(b, v, c), nil
	}
	return pgtype.NewMap().Encode(c.Type.OID(), pgtype.BinaryFormatCode, v, b)
}

// DecodeParam converts a bind parameter to the form that Run expects. data must not be nil.
func DecodeParam(oid uint32, format int16, data []byte) (v any, err error) {
	defer recoverError(&err)
	t := unknownToText(TypeOf(oid))
	if t == JSONB && format == pgtype.BinaryFormatCode {
		data = bytes.TrimPrefix(data, []byte{1}) // The first byte is the version of the jsonb format.
	}
	if t == Text || t.isJSON() || format == pgtype.TextFormatCode {
		return parseValue(t, string(data)), nil
	}
	m := pgtype.NewMap()
	known, _ := m.TypeForOID(oid)
	if v, err = known.Codec.DecodeValue(m, oid, format, data); err != nil {
		return nil, wire.NewError(sqlstate.InvalidBinaryRepresentation, "incorrect binary data format in a parameter of type %s", t)
	}
	if items, ok := v.([]any); ok {
		return NormalizeRow(items), nil
	}
	if _, infinite := v.(pgtype.InfinityModifier); infinite {
		return nil, outOfRange(t)
	}
	return fromGo(v), nil
}
