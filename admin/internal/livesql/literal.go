package livesql

import (
	"cmp"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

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
		return n
	}
	f := 0.0
	if !t.isInteger() {
		f, err = strconv.ParseFloat(trimmed, 64)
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
		"2006-01-02 15:04:05.999999999", "2006-01-02 15:04:05.999999999 MST", "2006-01-02 15:04", "2006-01-02",
		time.RFC3339Nano, "2006-01-02T15:04:05.999999999", "2006-01-02T15:04", "20060102",
	} {
		if read, err := time.Parse(layout, text); err == nil && !found {
			at, found = read, true
		}
	}
	if !found {
		panic(wire.NewError(sqlstate.InvalidDatetimeFormat, "invalid input syntax for type %s: %q", t, text))
	}
	if t == Date {
		at = midnight(at)
	}
	return at.UnixMicro()
}

// unitNamed returns the length of a unit of time. The name may be singular or plural.
func unitNamed(name string) (interval, bool) {
	name = strings.ToLower(name)
	if len(name) > 2 {
		name = strings.TrimSuffix(name, "s")
	}
	const second = 1e6
	unit, ok := map[string]interval{
		"microsecond": {0, 1}, "usec": {0, 1}, "us": {0, 1}, "millisecond": {0, 1e3}, "msec": {0, 1e3}, "ms": {0, 1e3},
		"second": {0, second}, "sec": {0, second}, "s": {0, second}, "minute": {0, 60 * second}, "min": {0, 60 * second}, "m": {0, 60 * second},
		"hour": {0, day / 24}, "hr": {0, day / 24}, "h": {0, day / 24}, "day": {0, day}, "d": {0, day}, "week": {0, 7 * day}, "w": {0, 7 * day},
		"month": {1, 0}, "mon": {1, 0}, "year": {12, 0}, "yr": {12, 0}, "y": {12, 0},
	}[name]
	return unit, ok
}

// parseInterval accepts "1 hour 30 minutes", "1:30:00" and combinations of both, optionally followed by
// "ago".
func parseInterval(text string) (total interval) {
	words := strings.Fields(regexp.MustCompile(`(\d)([a-zA-Z])`).ReplaceAllString(text, "$1 $2"))
	sign := 1.0
	if n := len(words); n > 1 && strings.EqualFold(words[n-1], "ago") {
		sign, words = -1, words[:n-1]
	}
	for more := true; more; more = len(words) > 0 {
		part, used, ok := intervalPart(words)
		if !ok {
			panic(wire.NewError(sqlstate.InvalidDatetimeFormat, "invalid input syntax for type interval: %q", text))
		}
		total, words = addIntervals(total, part), words[used:]
	}
	return scaleInterval(total, sign)
}

// intervalPart parses one part of an interval: a time such as 1:30:00, or a number with an optional
// unit.
func intervalPart(words []string) (part interval, used int, ok bool) {
	switch {
	case len(words) == 0:
		return part, 0, false
	case strings.Contains(words[0], ":"):
		micros, ok := parseClock(words[0])
		return interval{micros: micros}, 1, ok
	}
	n, err := strconv.ParseFloat(words[0], 64)
	if len(words) == 1 || strings.Contains(words[1], ":") {
		return interval{micros: int64(n * 1e6)}, 1, err == nil
	}
	unit, ok := unitNamed(words[1])
	return scaleInterval(unit, n), 2, ok && err == nil
}

// parseClock parses [-]h:mm[:ss[.fraction]] and returns microseconds.
func parseClock(text string) (int64, bool) {
	hours, rest, _ := strings.Cut(text, ":")
	minutes, seconds, _ := strings.Cut(rest, ":")
	d, err := time.ParseDuration(hours + "h" + minutes + "m" + cmp.Or(seconds, "0") + "s")
	return d.Microseconds(), err == nil
}

// parseArray parses a one-dimensional array.
func parseArray(t Type, text string) []any {
	var items []*string
	if err := pgtype.NewMap().Scan(TextArray.OID(), pgtype.TextFormatCode, []byte(text), &items); err != nil {
		panic(wire.NewError(sqlstate.InvalidTextRepresentation, "malformed array literal: %q", text))
	}
	return mapSlice(items, func(item *string) any {
		if item == nil {
			return nil
		}
		return parseValue(types[t].element, *item)
	})
}
