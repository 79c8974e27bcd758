// Package durations parses a duration as it is written in a PostgreSQL parameter or in pgherd's configuration.
package durations

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// durationUnits has the units of PostgreSQL's parameters and of Go, and their names in full.
var durationUnits = map[string]time.Duration{
	"ns": time.Nanosecond, "us": time.Microsecond, "µs": time.Microsecond, "μs": time.Microsecond, "ms": time.Millisecond,
	"s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hour": time.Hour, "hours": time.Hour, "d": 24 * time.Hour, "day": 24 * time.Hour, "days": 24 * time.Hour,
}

// durationTerm matches a number and its unit at the start of a text.
var durationTerm = regexp.MustCompile(`^(\d+\.?\d*|\.\d+) *(\pL+) *`)

// Parse parses a duration such as 30s, 5min, 1 d or 1h30m. unit, a second or a millisecond, applies to a bare
// number. If unit is 0, the only valid bare number is 0.
func Parse(text string, unit time.Duration) (sum time.Duration, _ error) {
	if unit != 0 && text != "" && strings.Trim(text, "0123456789.") == "" {
		text += strings.TrimPrefix(unit.String(), "1")
	}
	if d, err := time.ParseDuration(text); err == nil || text == "" {
		return d, err
	}
	for rest := text; rest != ""; {
		m := durationTerm.FindStringSubmatch(rest)
		if m == nil || durationUnits[m[2]] == 0 {
			return 0, fmt.Errorf("%q is not a duration", text)
		}
		number, _ := strconv.ParseFloat(m[1], 64)
		term := math.Round(number * float64(durationUnits[m[2]]))
		if term+float64(sum) >= math.MaxInt64/2 {
			return 0, fmt.Errorf("the duration %s is too long", text)
		}
		sum, rest = sum+time.Duration(term), rest[len(m[0]):]
	}
	return sum, nil
}
