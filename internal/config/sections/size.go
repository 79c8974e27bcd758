package sections

import (
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// Size is a number of bytes. Units are PostgreSQL's: B, kB, MB, GB, TB, each
// 1024 times the one before.
type Size int64

type unit struct {
	name  string
	bytes Size
}

// units returns the units from largest to smallest. B must be last, because every other name ends in B.
func units() []unit {
	return []unit{{"TB", 1 << 40}, {"GB", 1 << 30}, {"MB", 1 << 20}, {"kB", 1 << 10}, {"B", 1}}
}

// String formats the size in the largest unit that divides it. Zero has no unit.
func (s Size) String() string {
	if s == 0 {
		return "0"
	}
	for _, u := range units() {
		if s%u.bytes == 0 {
			return strconv.FormatInt(int64(s/u.bytes), 10) + u.name
		}
	}
	return "" // This is unreachable, because the last unit divides every size.
}

// ParseSize parses a size such as 16MB or 1.5GB, ignoring case. Only 0 may omit the unit.
func ParseSize(text string) (Size, error) {
	if text == "0" {
		return 0, nil
	}
	for _, u := range units() {
		if digits, ok := cutSuffixFold(text, u.name); ok {
			return multiply(strings.TrimSpace(digits), u.bytes)
		}
	}
	return 0, errors.New("the size has no unit")
}

// multiply returns a decimal number times by, rounded up to whole bytes.
func multiply(number string, by Size) (Size, error) {
	// Some countries write a thousand as 1.000, so exactly three decimals are ambiguous.
	if !regexp.MustCompile(`^\d+(\.(\d{1,2}|\d{4,}))?$`).MatchString(number) {
		return 0, errors.New("the size does not start with a number such as 16 or 1.5")
	}
	n, _ := strconv.ParseFloat(number, 64)
	n *= float64(by)
	if n >= math.MaxInt64 {
		return 0, errors.New("the size is too large")
	}
	return Size(math.Ceil(n)), nil
}

func cutSuffixFold(text, suffix string) (string, bool) {
	cut := len(text) - len(suffix)
	if cut < 0 || !strings.EqualFold(text[cut:], suffix) {
		return text, false
	}
	return text[:cut], true
}
