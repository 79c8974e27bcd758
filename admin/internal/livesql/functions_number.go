package livesql

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// number is an int64, a float64 or a decimal.
type number any

func numberFunctions() map[string]any {
	return map[string]any{
		"+(NUMBER, NUMBER) NUMBER": plus, "-(NUMBER, NUMBER) NUMBER": minus, "*(NUMBER, NUMBER) NUMBER": times,
		"/(INTEGER, INTEGER) INTEGER":     divideIntegers,
		"/(float8, float8) float8":        func(x, y float64) float64 { return inRange(x/notZero(y), x == 0) },
		"/(numeric, numeric) numeric":     decimal.dividedBy,
		"% mod(INTEGER, INTEGER) INTEGER": func(x, y int64) int64 { return x % notZero(y) },
		"% mod(numeric, numeric) numeric": decimal.remainder,
		"div(numeric, numeric) numeric":   decimal.wholeQuotient,
		"+(NUMBER) same":                  func(x number) number { return x },
		"-(NUMBER) same":                  func(x number) number { return times(x, int64(-1)) },
		"abs @(EXACT) same":               absolute,
		"abs @(float8) same":              math.Abs,
		"&(INTEGER, INTEGER) INTEGER":     func(x, y int64) int64 { return x & y },
		"|(INTEGER, INTEGER) INTEGER":     func(x, y int64) int64 { return x | y },
		"#(INTEGER, INTEGER) INTEGER":     func(x, y int64) int64 { return x ^ y },
		"<<(int4, int4) same":             func(x, n int32) int32 { return x << (n & 31) },
		"<<(int8, int4) same":             func(x, n int64) int64 { return x << (n & 63) },
		">>(int4, int4) same":             func(x, n int32) int32 { return x >> (n & 31) },
		">>(int8, int4) same":             func(x, n int64) int64 { return x >> (n & 63) },
		"~(INTEGER) INTEGER":              func(x int64) int64 { return ^x },
		"gcd(INTEGER, INTEGER) INTEGER":   func(x, y int64) number { return absolute(gcd(x, y)) },
		"lcm(INTEGER, INTEGER) INTEGER":   func(x, y int64) number { return absolute(times(x/cmp.Or(gcd(x, y), 1), y)) },

		"^ power pow(float8, float8) float8":    power,
		"^ power pow(numeric, numeric) numeric": decimal.power,
		"sqrt |/(float8) float8":                math.Sqrt, "sqrt(numeric) numeric": decimal.sqrt,
		"||/ cbrt(float8) float8": math.Cbrt,
		"exp(float8) float8":      func(x float64) float64 { return inRange(math.Exp(x), false) },
		"exp(numeric) numeric":    func(x float64) decimal { return approximate(inRange(math.Exp(x), false)) },
		"ln(REAL) REAL":           logarithm, "log log10(REAL) REAL": log10,
		"log(numeric, numeric) numeric": func(base, x number) float64 { return logarithm(x) / logarithm(base) },

		"sign(REAL) REAL":             func(x float64) int { return cmp.Compare(finite(x), 0) },
		"ceil ceiling(float8) float8": math.Ceil, "floor(float8) float8": math.Floor,
		"round(float8) float8": math.RoundToEven, "trunc(float8) float8": math.Trunc,
		"ceil ceiling(numeric) numeric": func(d decimal) decimal { return d.negated().floor().negated() },
		"floor(numeric) numeric":        decimal.floor,
		"round(numeric, int4?) numeric": func(d decimal, digits ...int) decimal { return d.round(first(digits)) },
		"trunc(numeric, int4?) numeric": func(d decimal, digits ...int) decimal { return d.truncate(first(digits)) },

		"sin(float8) float8": math.Sin, "cos(float8) float8": math.Cos, "tan(float8) float8": math.Tan,
		"asin(float8) float8": math.Asin, "acos(float8) float8": math.Acos, "atan(float8) float8": math.Atan, "atan2(float8, float8) float8": math.Atan2,
		"degrees(float8) float8": func(x float64) float64 { return x / (math.Pi / 180) },
		"radians(float8) float8": func(x float64) float64 { return x * (math.Pi / 180) },
		"pi() float8":            math.Pi, "random() float8": rand.Float64,

		"to_hex(int4) text":            func(n uint32) string { return fmt.Sprintf("%x", n) },
		"to_hex(int8) text":            func(n uint64) string { return strconv.FormatUint(n, 16) },
		"pg_size_pretty(numeric) text": prettySize, "pg_size_bytes(text) int8": sizeBytes,
		"pg_wal_lsn_diff(text, text) numeric": func(a, b string) decimal { return parseLSN(a).minus(parseLSN(b)) },
	}
}

func plus(x, y number) number {
	return arithmetic(x, y, func(a, b int64) int64 { return a + b }, func(a, b float64) float64 { return a + b },
		decimal.plus)
}

func minus(x, y number) number {
	return arithmetic(x, y, func(a, b int64) int64 { return a - b }, func(a, b float64) float64 { return a - b },
		decimal.minus)
}

func times(x, y number) number {
	return arithmetic(x, y, func(a, b int64) int64 { return a * b },
		func(a, b float64) float64 { return inRange(a*b, a == 0 || b == 0) }, decimal.times)
}

// arithmetic applies the form of an operation that suits x. If integers overflow, the result is a decimal, which
// checkValue rejects for the integer types.
func arithmetic(x, y number, integers func(a, b int64) int64, doubles func(a, b float64) float64,
	decimals func(a, b decimal) decimal) number {
	switch a := x.(type) {
	case float64:
		return doubles(a, asFloat(y))
	case int64:
		b, isInteger := y.(int64)
		if result := integers(a, b); isInteger && math.Abs(float64(result)-doubles(float64(a), float64(b))) < 1<<32 {
			return result
		}
	}
	return decimals(asDecimal(x), asDecimal(y))
}

func divideIntegers(x, y int64) number {
	if y == -1 { // Only this division can overflow.
		return times(x, y)
	}
	return x / notZero(y)
}

// finite rejects NaN and the infinities.
func finite(x float64) float64 { return inRange(x, true) }

// inRange is like finite, and also rejects an underflow to zero.
func inRange(x float64, mayBeZero bool) float64 {
	if math.IsNaN(x) || math.IsInf(x, 0) || (x == 0 && !mayBeZero) {
		panic(wire.NewError(sqlstate.NumericValueOutOfRange, "the value is out of range"))
	}
	return x
}

func power(x, y float64) float64 { return inRange(math.Pow(x, y), x == 0) }

// logarithm does not round a decimal near 1 to a double, which would lose the digits that matter.
func logarithm(x number) float64 {
	if offset := asFloat(minus(x, int64(1))); math.Abs(offset) < 0.5 {
		return math.Log1p(offset)
	}
	return finite(math.Log(asFloat(x)))
}

// log10 is exact for the powers of ten, unlike math.Log10.
func log10(x number) float64 {
	result := logarithm(x) / math.Ln10
	if whole := math.Round(result); whole != 0 && math.Pow10(int(whole)) == asFloat(x) {
		return whole
	}
	return result
}

func absolute(x number) number {
	if compare(x, int64(0)) < 0 {
		return minus(int64(0), x)
	}
	return x
}

func notZero[T int64 | float64](divisor T) T {
	if divisor == 0 {
		panic(wire.NewError(sqlstate.DivisionByZero, "division by zero"))
	}
	return divisor
}

// gcd returns the greatest common divisor, with either sign.
func gcd(a, b int64) int64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// prettySize implements pg_size_pretty, which switches to the next unit at 10240.
func prettySize(bytes decimal) string {
	n, units := bytes, []string{"bytes", "kB", "MB", "GB", "TB", "PB"}
	for size := int64(1024); len(units) > 1 && compare(n.abs(), int64(10240)) >= 0; size *= 1024 {
		n, units = bytes.ratio(asDecimal(size)).round(0), units[1:]
	}
	return n.String() + " " + units[0]
}

func sizeBytes(text string) any {
	text = strings.TrimSpace(text)
	unit := strings.TrimLeft(text, "+-.0123456789")
	factor, known := map[string]int64{"": 1, "bytes": 1, "b": 1, "kb": 1 << 10, "mb": 1 << 20, "gb": 1 << 30,
		"tb": 1 << 40, "pb": 1 << 50}[strings.ToLower(strings.TrimSpace(unit))]
	if !known || unit == text {
		panic(wire.NewError(sqlstate.InvalidParameterValue, "invalid size: %q", text))
	}
	return toInteger(parseDecimal(strings.TrimSuffix(text, unit)).times(asDecimal(factor)), Int8)
}

// parseLSN converts a pg_lsn to a number.
func parseLSN(text string) decimal {
	at, err := cluster.ParseLSN(text)
	if err != nil {
		panic(wire.NewError(sqlstate.InvalidTextRepresentation, "invalid input syntax for type pg_lsn: %q", text))
	}
	return decimal{value: new(big.Rat).SetUint64(uint64(at))}
}
