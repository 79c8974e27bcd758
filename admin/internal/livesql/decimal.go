package livesql

import (
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// decimal is a value of type numeric. It is exact, and is never modified.
type decimal struct {
	value *big.Rat
	scale int // scale is the number of digits after the decimal point. value has no more than these.
}

// maxDigits limits the digits on each side of the decimal point, and so the time that an operation takes.
const maxDigits = 1000

func newDecimal(value *big.Rat, scale int) decimal {
	if scale > maxDigits || value.Num().BitLen()-value.Denom().BitLen() > maxDigits*10/3 {
		panic(outOfRange(Numeric))
	}
	return decimal{value, max(scale, 0)}
}

var decimalSyntax = regexp.MustCompile(`^[+-]?\d*\.?(\d*)(?:[eE]([+-]?\d{1,3}))?$`)

func parseDecimal(text string) decimal {
	if parts := decimalSyntax.FindStringSubmatch(text); parts != nil && len(text) <= 2*maxDigits {
		if value, ok := new(big.Rat).SetString(text); ok {
			exponent, _ := strconv.Atoi(parts[2]) // It is 0 if there is none.
			return newDecimal(value, len(parts[1])-exponent)
		}
	}
	panic(wire.NewError(sqlstate.InvalidTextRepresentation, "invalid input syntax for type numeric: %q", text))
}

// asDecimal converts a number. As in PostgreSQL, a double keeps 15 significant digits.
func asDecimal(n number) decimal {
	switch n := n.(type) {
	case int64:
		return decimal{value: new(big.Rat).SetInt64(n)}
	case float64:
		return parseDecimal(strconv.FormatFloat(finite(n), 'g', 15, 64))
	}
	return n.(decimal)
}

// shifted returns n with its last digits after the decimal point.
func shifted(n int64, digits int) decimal {
	return asDecimal(n).times(decimal{powerOfTen(-digits), digits})
}

func powerOfTen(n int) *big.Rat {
	power := new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(n, -n))), nil))
	if n < 0 {
		return power.Inv(power)
	}
	return power
}

func (d decimal) String() string { return d.value.FloatString(d.scale) }

// GoString makes equal constants have equal expression keys.
func (d decimal) GoString() string { return d.String() }

func (d decimal) integer() (n int64, ok bool) {
	return d.value.Num().Int64(), d.value.IsInt() && d.value.Num().IsInt64()
}
func (d decimal) negated() decimal        { return decimal{new(big.Rat).Neg(d.value), d.scale} }
func (d decimal) abs() decimal            { return decimal{new(big.Rat).Abs(d.value), d.scale} }
func (d decimal) minus(e decimal) decimal { return d.plus(e.negated()) }

func (d decimal) plus(e decimal) decimal {
	return newDecimal(new(big.Rat).Add(d.value, e.value), max(d.scale, e.scale))
}

func (d decimal) times(e decimal) decimal {
	return newDecimal(new(big.Rat).Mul(d.value, e.value), d.scale+e.scale)
}

// ratio returns the exact quotient, which the caller must round or truncate.
func (d decimal) ratio(e decimal) decimal {
	notZero(int64(e.value.Sign()))
	return decimal{value: new(big.Rat).Quo(d.value, e.value)}
}

// dividedBy gives the quotient as many digits as PostgreSQL does: at least 16 significant ones, by an estimate
// in groups of four.
func (d decimal) dividedBy(e decimal) decimal {
	place, lead := d.leadingGroup()
	divisorPlace, divisorLead := e.leadingGroup()
	if lead <= divisorLead {
		place--
	}
	return d.ratio(e).round(max(16-4*(place-divisorPlace), d.scale, e.scale))
}

// leadingGroup returns the first group of four digits that is not zero, and its power of 10000.
func (d decimal) leadingGroup() (place, group int) {
	fractionGroups := (d.scale + 3) / 4
	digits := strings.TrimLeft(strings.Replace(d.value.FloatString(4*fractionGroups), ".", "", 1), "-0")
	if digits == "" {
		return 0, 0
	}
	following := (len(digits) - 1) / 4
	group, _ = strconv.Atoi(digits[:len(digits)-4*following])
	return following - fractionGroups, group
}

func (d decimal) wholeQuotient(e decimal) decimal { return d.ratio(e).truncate(0) }
func (d decimal) remainder(e decimal) decimal     { return d.minus(d.wholeQuotient(e).times(e)) }

// round rounds halves away from zero.
func (d decimal) round(digits int) decimal {
	return d.cut(digits, big.NewRat(int64(d.value.Sign()), 2))
}
func (d decimal) truncate(digits int) decimal { return d.cut(digits, new(big.Rat)) }

// cut adds bias units of the last digit to keep, and then drops the digits after it.
func (d decimal) cut(digits int, bias *big.Rat) decimal {
	if max(digits, -digits) > maxDigits {
		panic(outOfRange(Numeric))
	}
	factor := powerOfTen(digits)
	x := new(big.Rat).Mul(d.value, factor)
	x.Add(x, bias)
	x.SetInt(new(big.Int).Quo(x.Num(), x.Denom()))
	return newDecimal(x.Quo(x, factor), digits)
}

func (d decimal) floor() decimal {
	return decimal{value: new(big.Rat).SetInt(new(big.Int).Div(d.value.Num(), d.value.Denom()))}
}

// root returns the square root, with the given number of digits after the decimal point.
func (d decimal) root(digits int) decimal {
	if d.value.Sign() < 0 {
		panic(outOfRange(Numeric))
	}
	square := new(big.Rat).Mul(d.value, powerOfTen(2*digits+2))
	root := new(big.Rat).SetInt(new(big.Int).Sqrt(decimal{value: square}.floor().value.Num()))
	return decimal{value: root.Quo(root, powerOfTen(digits+1))}.round(digits)
}

func (d decimal) sqrt() decimal {
	place, _ := d.leadingGroup()
	return d.root(max(15-2*place, d.scale))
}

// power is exact for a small whole exponent, up to the rounding to 16 significant digits.
func (d decimal) power(exponent decimal) decimal {
	n, whole := exponent.integer()
	y, bits := asFloat(exponent), d.value.Num().BitLen()+d.value.Denom().BitLen()
	switch {
	case d.value.Sign() == 0:
		return approximate(power(0, y))
	case !whole || math.Abs(y)*float64(bits) > 32*maxDigits:
		return approximate(inRange(math.Exp(y*logarithm(d)), false))
	}
	raise := func(x *big.Int) *big.Int { return new(big.Int).Exp(x, big.NewInt(max(n, -n)), nil) }
	exact := new(big.Rat).SetFrac(raise(d.value.Num()), raise(d.value.Denom()))
	if n < 0 {
		exact.Inv(exact)
	}
	return decimal{value: exact}.round(max(16-int(y*log10(d.abs())), d.scale, exponent.scale))
}

// approximate converts the result of a function that is computed with doubles. It refuses a result whose digits
// before the decimal point are not all reliable.
func approximate(x float64) decimal {
	if math.Abs(x) >= 1e15 {
		panic(outOfRange(Numeric).WithHint("cast the arguments to double precision"))
	}
	return asDecimal(x)
}
