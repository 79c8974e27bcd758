package livesql

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// number is an int64 or a float64.
type number any

func numberFunctions() map[string]any {
	return map[string]any{
		"+(NUMBER, NUMBER) NUMBER": plus, "-(NUMBER, NUMBER) NUMBER": minus, "*(NUMBER, NUMBER) NUMBER": times,
		"/(INTEGER, INTEGER) INTEGER":     func(x, y int64) int64 { return x / notZero(y) },
		"/(REAL, REAL) REAL":              divide,
		"% mod(INTEGER, INTEGER) INTEGER": func(x, y int64) int64 { return x % notZero(y) },
		"% mod(numeric, numeric) numeric": func(x, y float64) float64 { return math.Mod(x, notZero(y)) },
		"div(numeric, numeric) numeric":   func(x, y float64) float64 { return math.Trunc(divide(x, y)) },
		"+(NUMBER) same":                  func(x number) number { return x },
		"-(NUMBER) same":                  func(x number) number { return minus(int64(0), x) },
		"abs @(NUMBER) same":              absolute,
		"&(INTEGER, INTEGER) INTEGER":     func(x, y int64) int64 { return x & y },
		"|(INTEGER, INTEGER) INTEGER":     func(x, y int64) int64 { return x | y },
		"#(INTEGER, INTEGER) INTEGER":     func(x, y int64) int64 { return x ^ y },
		"<<(INTEGER, int4) INTEGER":       func(x int64, n uint) int64 { return x << n },
		">>(INTEGER, int4) INTEGER":       func(x int64, n uint) int64 { return x >> n },
		"~(INTEGER) INTEGER":              func(x int64) int64 { return ^x },
		"gcd(INTEGER, INTEGER) INTEGER":   gcd,
		"lcm(INTEGER, INTEGER) INTEGER":   func(x, y int64) int64 { return gcd(x/max(gcd(x, y), 1)*y, 0) },

		"^ power pow(REAL, REAL) REAL": math.Pow, "sqrt(REAL) REAL": math.Sqrt, "|/(float8) float8": math.Sqrt, "||/ cbrt(float8) float8": math.Cbrt,
		"exp(REAL) REAL": math.Exp, "ln(REAL) REAL": math.Log, "log log10(REAL) REAL": math.Log10,
		"log(numeric, numeric) numeric": func(base, x float64) float64 { return math.Log(x) / math.Log(base) },
		"sign(REAL) REAL":               func(x float64) int { return compare(x, 0.0) },
		"ceil ceiling(REAL) REAL":       math.Ceil, "floor(REAL) REAL": math.Floor,
		"round(float8) float8": math.RoundToEven, "round(numeric) numeric": math.Round, "round(numeric, digits) numeric": roundTo,
		"trunc(REAL) REAL": math.Trunc, "trunc(numeric, digits) numeric": truncateTo,
		"sin(float8) float8": math.Sin, "cos(float8) float8": math.Cos, "tan(float8) float8": math.Tan,
		"asin(float8) float8": math.Asin, "acos(float8) float8": math.Acos, "atan(float8) float8": math.Atan, "atan2(float8, float8) float8": math.Atan2,
		"degrees(float8) float8": func(x float64) float64 { return x * 180 / math.Pi },
		"radians(float8) float8": func(x float64) float64 { return x / 180 * math.Pi },
		"pi() float8":            math.Pi, "random() float8": rand.Float64,

		"to_hex(int8) text":            func(n uint64) string { return strconv.FormatUint(n, 16) },
		"pg_size_pretty(numeric) text": prettySize, "pg_size_bytes(text) int8": sizeBytes,
		"pg_wal_lsn_diff(text, text) numeric": func(a, b string) int64 { return parseLSN(a) - parseLSN(b) },
	}
}

func plus(x, y number) number {
	return exactOrFloat(x, y, func(a, b int64) int64 { return a + b }, asFloat(x)+asFloat(y))
}

func minus(x, y number) number {
	return exactOrFloat(x, y, func(a, b int64) int64 { return a - b }, asFloat(x)-asFloat(y))
}

func times(x, y number) number {
	return exactOrFloat(x, y, func(a, b int64) int64 { return a * b }, asFloat(x)*asFloat(y))
}

// exactOrFloat applies op if x and y are both integers and the result does not overflow. Otherwise it
// returns approximate, the floating-point result, which checkValue rejects for integer types.
func exactOrFloat(x, y number, op func(a, b int64) int64, approximate float64) number {
	a, xIsInteger := x.(int64)
	b, yIsInteger := y.(int64)
	if result := op(a, b); xIsInteger && yIsInteger && math.Abs(float64(result)-approximate) < 1<<32 {
		return result
	}
	return approximate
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

func divide(x, y float64) float64 { return x / notZero(y) }

func gcd(a, b int64) int64 {
	for b != 0 {
		a, b = b, a%b
	}
	return max(a, -a)
}

func roundTo(x float64, digits int64) float64 {
	factor := powerOfTen(digits)
	return math.Round(x*factor) / factor
}

func powerOfTen(digits int64) float64 { return math.Pow10(int(max(-300, min(300, digits)))) }

func truncateTo(x float64, digits int64) float64 {
	factor := powerOfTen(digits)
	scaled := x * factor
	if math.Abs(scaled) > 1<<52 { // A double of this size has no fractional digits.
		return x
	}
	if near := math.Round(scaled); math.Abs(near-scaled) < 1e-9*math.Abs(scaled) {
		scaled = near // Correct for representation error: 1.29 is stored as slightly less.
	}
	return math.Trunc(scaled) / factor
}

// prettySize implements pg_size_pretty, which switches to the next unit at 10240.
func prettySize(n float64) string {
	for _, unit := range []string{"bytes", "kB", "MB", "GB"} {
		if math.Abs(n) < 10*1024 {
			return fmt.Sprintf("%.0f %s", n, unit)
		}
		n /= 1024
	}
	return fmt.Sprintf("%.0f TB", n)
}

func sizeBytes(text string) int64 {
	text = strings.TrimSpace(text)
	unit := strings.TrimLeft(text, "+-.0123456789")
	n, err := strconv.ParseFloat(text[:len(text)-len(unit)], 64)
	factor, known := map[string]float64{"": 1, "bytes": 1, "b": 1, "kb": 1 << 10, "mb": 1 << 20, "gb": 1 << 30, "tb": 1 << 40,
		"pb": 1 << 50}[strings.ToLower(strings.TrimSpace(unit))]
	if err != nil || !known {
		panic(wire.NewError(sqlstate.InvalidParameterValue, "invalid size: %q", text))
	}
	return int64(math.Round(n * factor))
}

// parseLSN converts a pg_lsn to a number.
func parseLSN(text string) int64 {
	var high, low int64
	if n, err := fmt.Sscanf(text+" ", "%X/%X ", &high, &low); n != 2 || err != nil {
		panic(wire.NewError(sqlstate.InvalidTextRepresentation, "invalid input syntax for type pg_lsn: %q", text))
	}
	return high<<32 + low
}
