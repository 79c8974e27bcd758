package livesql

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
)

// A value is nil for NULL, or a bool, int64, float64, decimal, string, position, interval or []any. An []any is an
// array or a row. A timestamp is stored as microseconds since 1970, so that comparisons need no conversion.

// NormalizeRow converts a row of a Table to the values that AppendText and AppendBinary accept.
func NormalizeRow(row []any) []any {
	return mapSlice(row, NormalizeValue)
}

func mapSlice[T, U any](list []T, f func(T) U) []U {
	result := make([]U, len(list))
	for i, v := range list {
		result[i] = f(v)
	}
	return result
}

// NormalizeValue is like NormalizeRow, for a single value.
func NormalizeValue(v any) any {
	switch v := v.(type) {
	case nil, bool, string, position, int64, float64, decimal, interval, []any:
		return v
	case pgtype.Interval:
		return newInterval(int64(v.Months), int64(v.Days), v.Microseconds)
	case pgtype.Numeric:
		text, _ := v.Value()
		return parseDecimal(fmt.Sprint(text))
	case time.Duration:
		return elapsed(v.Microseconds())
	case time.Time:
		if v.IsZero() {
			return nil
		}
		return v.UnixMicro()
	}
	switch n := reflect.ValueOf(v); {
	case n.CanInt():
		return n.Int()
	case n.CanUint():
		return int64(n.Uint())
	case n.CanFloat():
		return n.Float()
	}
	return fmt.Sprint(v)
}

func asFloat(v any) float64 {
	switch v := v.(type) {
	case int64:
		return float64(v)
	case float64:
		return v
	case decimal:
		f, _ := v.value.Float64()
		return inRange(f, v.value.Sign() == 0)
	}
	return 0
}

// asNumber converts a bool or an interval to a number that sorts the same way. It returns other values
// unchanged.
func asNumber(v any) any {
	switch v := v.(type) {
	case bool:
		return map[bool]int64{true: 1}[v]
	case interval:
		return v.totalMicros()
	}
	return v
}

// compare orders two non-NULL values of compatible types.
func compare(a, b any) int {
	a, b = asNumber(a), asNumber(b)
	switch x := a.(type) {
	case string, position:
		return compareText(a, b)
	case []any:
		return slices.CompareFunc(x, b.([]any), func(a, b any) int { return compareNulls(a, b, false) })
	case int64:
		if y, ok := b.(int64); ok {
			return cmp.Compare(x, y)
		}
	case decimal:
		return x.value.Cmp(asDecimal(b).value)
	}
	return cmp.Compare(-asFloat(b), -asFloat(a)) // The signs make NaN the greatest value.
}

// compareNulls is like compare, but accepts NULLs. They sort last unless nullsFirst is true.
func compareNulls(a, b any, nullsFirst bool) int {
	first := map[bool]int{true: -1, false: 1}[nullsFirst]
	switch {
	case a == nil && b == nil:
		return 0
	case a == nil:
		return first
	case b == nil:
		return -first
	}
	return compare(a, b)
}

// keyOf returns a hash key that is the same for lists of equal values.
func keyOf(values []any) string {
	var b []byte
	for _, v := range values {
		v = asNumber(plain(v))
		if d, ok := v.(decimal); ok {
			v = d.value.RatString()
			if n, ok := d.integer(); ok {
				v = n
			}
		}
		if f, ok := v.(float64); ok && f == math.Trunc(f) && math.Abs(f) < 1<<62 {
			v = int64(f)
		}
		switch v := v.(type) {
		case nil:
			b = append(b, 'n')
		case int64:
			b = binary.AppendVarint(append(b, 'i'), v)
		case float64:
			b = binary.BigEndian.AppendUint64(append(b, 'f'), math.Float64bits(v))
		case []any:
			b = appendText(b, keyOf(v))
		case string:
			b = appendText(b, v)
		}
	}
	return string(b)
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendVarint(append(b, 's'), int64(len(text))), text...)
}

// sizeOf estimates the memory that a value uses, in bytes.
func sizeOf(v any) int {
	switch v := v.(type) {
	case string:
		return 32 + len(v)
	case decimal:
		return 128 + v.value.Num().BitLen()/3 + v.scale
	case []any:
		size := 24
		for _, item := range v {
			size += sizeOf(item)
		}
		return size
	}
	return 24
}
