package livesql

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// parseValue parses a value in text format.
func parseValue(t Type, text string) any {
	trimmed := strings.TrimSpace(text)
	switch {
	case unknownToText(t) == Text:
		return text
	case len(text) > maxParsed:
		panic(tooLong())
	case t == Numeric:
		return parseDecimal(trimmed)
	case t == Bool:
		return parseBool(trimmed)
	case t.isTemporal():
		return parseTime(t, trimmed)
	case t == Interval:
		return parseInterval(trimmed)
	case t.isArray():
		return parseArray(t, trimmed)
	case t == JSONB:
		return jsonbText(decodeJSON(text))
	case t == JSON:
		decodeJSON(text)
		return text
	}
	n, err := strconv.ParseInt(trimmed, 10, map[Type]int{Int4: 32}[t])
	if err == nil && t != Float8 {
		return checkValue(n, t)
	}
	f := 0.0
	if t == Float8 && !strings.Contains(trimmed, "_") {
		f, err = strconv.ParseFloat(trimmed, 64)
		digits, _, _ := strings.Cut(strings.ToLower(trimmed), "e")
		if err == nil && f == 0 && strings.ContainsAny(digits, "123456789") {
			err = strconv.ErrRange
		}
	}
	if errors.Is(err, strconv.ErrRange) {
		panic(wire.NewError(sqlstate.NumericValueOutOfRange, "value %q is out of range for type %s", text, t))
	}
	if err != nil {
		panic(wire.NewError(sqlstate.InvalidTextRepresentation, "invalid input syntax for type %s: %q", t, text))
	}
	return f
}

// parseBool accepts PostgreSQL's Boolean literals and their unambiguous prefixes.
func parseBool(text string) bool {
	word := strings.ToLower(text)
	begins := func(whole string, least int) bool { return len(word) >= least && strings.HasPrefix(whole, word) }
	is := begins("true", 1) || begins("yes", 1) || word == "on" || word == "1"
	if !is && !begins("false", 1) && !begins("no", 1) && !begins("off", 2) && word != "0" {
		panic(wire.NewError(sqlstate.InvalidTextRepresentation, "invalid input syntax for type boolean: %q", text))
	}
	return is
}

// parseTime accepts ISO 8601 and similar formats. A time without a zone is in UTC.
func parseTime(t Type, text string) int64 {
	now := time.Now().UTC()
	today := midnight(now)
	at, found := map[string]time.Time{"epoch": time.Unix(0, 0), "now": now, "today": today,
		"yesterday": today.AddDate(0, 0, -1), "tomorrow": today.AddDate(0, 0, 1)}[strings.ToLower(text)]
	for _, layout := range []string{
		"2006-01-02 15:04:05.999999999Z07:00", "2006-01-02 15:04:05.999999999Z0700", "2006-01-02 15:04:05.999999999Z07",
		"2006-01-02 15:04:05.999999999", "2006-01-02 15:04:05.999999999 UTC", "2006-01-02 15:04:05.999999999 GMT",
		"2006-01-02 15:04:05.999999999 Z07", "2006-01-02 15:04", "2006-01-02",
		time.RFC3339Nano, "2006-01-02T15:04:05.999999999", "2006-01-02T15:04", "20060102",
	} {
		if read, err := time.Parse(layout, text); err == nil && !found {
			at, found = read, true
		}
	}
	// SHOW prints the name of the local zone. Go would take any other name for UTC.
	named, err := time.Parse(timestampLayout+" MST", text)
	if !found && err == nil && named.Location() == time.Local {
		at, found = named, true
	}
	if !found {
		panic(wire.NewError(sqlstate.InvalidDatetimeFormat, "invalid input syntax for type %s: %q", t, text))
	}
	if t != Timestamptz { // The other types ignore a zone.
		at = withWallClock(at, time.UTC)
	}
	if t == Date {
		at = midnight(at)
	}
	return microsOf(at.Truncate(time.Second)) + int64(math.RoundToEven(float64(at.Nanosecond())/1e9*1e6))
}

// unitNamed returns the length of a unit of time. The name may be singular or plural.
func unitNamed(name string) (interval, bool) {
	name = strings.ToLower(name)
	if len(name) > 2 {
		name = strings.TrimSuffix(name, "s")
	}
	for _, unit := range timeUnits {
		if slices.Contains(unit.names, name) {
			return unit.length, true
		}
	}
	return interval{}, false
}

var timeUnits = []struct {
	names  []string
	length interval
}{
	{[]string{"microsecond", "usec", "us"}, interval{micros: 1}},
	{[]string{"millisecond", "msec", "ms"}, interval{micros: 1000}},
	{[]string{"second", "sec", "s"}, interval{micros: second}},
	{[]string{"minute", "min", "m"}, interval{micros: minute}},
	{[]string{"hour", "hr", "h"}, interval{micros: hour}},
	{[]string{"day", "d"}, interval{days: 1}},
	{[]string{"week", "w"}, interval{days: 7}},
	{[]string{"month", "mon"}, interval{months: 1}},
	{[]string{"year", "yr", "y"}, interval{months: 12}},
}

// parseInterval accepts "1 hour 30 minutes", "1:30:00" and combinations of both, optionally followed by
// "ago".
func parseInterval(text string) (total interval) {
	words := strings.Fields(regexp.MustCompile(`(\d)([a-zA-Z])`).ReplaceAllString(text, "$1 $2"))
	add := interval.plus
	if n := len(words); n > 1 && strings.EqualFold(words[n-1], "ago") {
		add, words = interval.minus, words[:n-1]
	}
	var seen []interval
	for more := true; more; more = len(words) > 0 {
		part, units, used := intervalPart(words)
		if used == 0 || slices.ContainsFunc(units, func(unit interval) bool { return slices.Contains(seen, unit) }) {
			panic(wire.NewError(sqlstate.InvalidDatetimeFormat, "invalid input syntax for type interval: %q", text))
		}
		total, words, seen = add(total, part), words[used:], append(seen, units...)
	}
	return total
}

// intervalPart parses one part of an interval: a time such as 1:30:00, or a number with an optional
// unit. It returns the units that the part gives, and the number of its words, which is 0 after an error.
func intervalPart(words []string) (part interval, units []interval, used int) {
	if micros, ok := parseClock(first(words)); ok {
		return interval{micros: micros}, []interval{{micros: hour}, {micros: minute}, {micros: second}}, 1
	}
	n, err := strconv.ParseFloat(first(words), 64)
	if err != nil || strings.Trim(words[0], "+-.0123456789") != "" {
		return part, nil, 0
	}
	unit, named := unitNamed(first(words[1:]))
	switch {
	case unit.months == 12: // A fraction of a year becomes whole months.
		return interval{months: 1}.times(math.RoundToEven(12 * n)), []interval{unit}, 2
	case named:
		used = 2
	case len(words) == 1:
		unit, used = interval{micros: second}, 1
	case strings.Contains(words[1], ":"):
		unit, used = interval{days: 1}, 1
	}
	return unit.times(n), []interval{unit}, used
}

// parseClock parses [-]h:mm[:ss[.fraction]] and returns microseconds.
func parseClock(text string) (int64, bool) {
	hours, rest, _ := strings.Cut(text, ":")
	minutes, seconds, _ := strings.Cut(rest, ":")
	d, err := time.ParseDuration(hours + "h" + minutes + "m" + cmp.Or(seconds, "0") + "s")
	return d.Round(time.Microsecond).Microseconds(), err == nil && clockSyntax.MatchString(text)
}

var clockSyntax = regexp.MustCompile(`^[+-]?\d+:[0-5]?\d(:[0-5]?\d(\.\d*)?)?$`)

// parseArray parses a one-dimensional array.
func parseArray(t Type, text string) []any {
	if !arraySyntax.MatchString(text) {
		panic(wire.NewError(sqlstate.InvalidTextRepresentation, "malformed array literal: %q", text))
	}
	return mapSlice(arrayItem.FindAllString(text, -1), func(item string) any {
		switch {
		case strings.EqualFold(item, "null"):
			return nil
		case item[0] == '"':
			item = escapedCharacter.ReplaceAllString(item[1:len(item)-1], "$1")
		}
		return parseValue(types[t].element, item)
	})
}

var (
	arrayItem        = regexp.MustCompile(`(?s:"(?:[^"\\]|\\.)*"|[^\s{}",\\]+(?:\s+[^\s{}",\\]+)*)`)
	arraySyntax      = regexp.MustCompile(fmt.Sprintf(`^\s*\{\s*(?:%s\s*(?:,\s*%[1]s\s*)*)?\}\s*$`, arrayItem))
	escapedCharacter = regexp.MustCompile(`(?s)\\(.)`)
)
