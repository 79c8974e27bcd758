package livesql

import (
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// All times are in UTC, which is the console's time zone.

func timeFunctions() map[string]any {
	now := func(r *run) time.Time { return r.now }
	return map[string]any{
		"now transaction_timestamp statement_timestamp current_timestamp() timestamptz": now,
		"localtimestamp() timestamp": now, "clock_timestamp() timestamptz": time.Now,
		"current_date() date":                                                func(r *run) time.Time { return midnight(r.now) },
		"date(timestamptz) date":                                             midnight,
		"to_timestamp(float8) timestamptz":                                   fromEpoch,
		"to_timestamp(text, text) timestamptz":                               toTime,
		"to_date(text, text) date":                                           func(text, format string) time.Time { return midnight(toTime(text, format)) },
		"make_date(int4, int4, int4) date":                                   func(y, m, d int) time.Time { return makeTime(y, m, d, 0, 0, 0) },
		"make_timestamp(int4, int4, int4, int4, int4, float8) timestamp":     makeTime,
		"make_timestamptz(int4, int4, int4, int4, int4, float8) timestamptz": makeTime,

		"make_interval(int4?, int4?, int4?, int4?, int4?, int4?, float8?) interval": makeInterval,

		"+(INSTANT, interval) INSTANT": timePlusInterval, "+(date, interval) timestamp": timePlusInterval,
		"+(interval, INSTANT) INSTANT": intervalPlusTime, "+(interval, date) timestamp": intervalPlusTime,
		"-(INSTANT, interval) INSTANT": timeMinusInterval, "-(date, interval) timestamp": timeMinusInterval,
		"age(INSTANT, INSTANT) interval": age,
		"-(INSTANT, INSTANT) interval": func(a, b time.Time) interval {
			return elapsed(a.UnixMicro() - b.UnixMicro())
		},
		"-(date, date) int4":             func(a, b time.Time) int64 { return (a.UnixMicro() - b.UnixMicro()) / day },
		"+(date, int4) date":             func(t time.Time, days int) time.Time { return t.AddDate(0, 0, days) },
		"+(int4, date) date":             func(days int, t time.Time) time.Time { return t.AddDate(0, 0, days) },
		"-(date, int4) date":             func(t time.Time, days int) time.Time { return t.AddDate(0, 0, -days) },
		"+(interval, interval) interval": interval.plus,
		"-(interval, interval) interval": interval.minus,
		"-(interval) interval":           interval.negated,
		"*(interval, float8) interval":   interval.times,
		"*(float8, interval) interval":   func(by float64, i interval) interval { return i.times(by) },
		"/(interval, float8) interval":   interval.dividedBy,

		"justify_hours(interval) interval":    interval.justifyHours,
		"justify_days(interval) interval":     interval.justifyDays,
		"justify_interval(interval) interval": interval.justify,

		"extract(text, date) numeric":      partOfDate,
		"extract(text, timestamp) numeric": partOfTime, "date_part(text, timestamp) float8": partOfTime,
		"extract(text, timestamptz) numeric": partOfInstant, "date_part(text, timestamptz) float8": partOfInstant,
		"extract(text, interval) numeric": partOfInterval, "date_part(text, interval) float8": partOfInterval,
		"date_trunc(text, INSTANT) INSTANT": truncate, "date_trunc(text, interval) interval": truncateInterval,
		"date_trunc(text, timestamptz, text) timestamptz": func(unit string, t time.Time, zone string) time.Time {
			return truncate(unit, t.In(zoneNamed(zone)))
		},
		"date_bin(interval, INSTANT, INSTANT) INSTANT":              dateBin,
		"timezone(text, timestamptz) timestamp":                     atZone,
		"timezone(text, timestamp) timestamptz":                     fromZone,
		"generate_series(INSTANT, INSTANT, interval) setof INSTANT": timeSeries,
	}
}

// timePlusInterval adds the months of i first, and then the rest. If the resulting month is too short
// for the day, it uses the last day of that month.
func timePlusInterval(t time.Time, i interval) time.Time {
	moved := t.AddDate(0, int(i.months), 0)
	if moved.Day() != t.Day() {
		moved = moved.AddDate(0, 0, -moved.Day())
	}
	return time.UnixMicro(microsOf(moved) + i.days*day + i.micros).UTC()
}

func intervalPlusTime(i interval, t time.Time) time.Time { return timePlusInterval(t, i) }

func timeMinusInterval(t time.Time, i interval) time.Time {
	return timePlusInterval(t, i.negated())
}

func timeSeries(r *run, from, to time.Time, step interval) []any {
	sign := compare(step, interval{})
	var all []any
	for t := from; sign*t.Compare(to) <= 0; t = timePlusInterval(t, step) {
		all = append(all, t.UnixMicro())
		r.checkSeries(sign, len(all))
	}
	return all
}

// checkSeries rejects a series that would be endless or too long.
func (r *run) checkSeries(step, rows int) {
	r.step()
	switch {
	case step == 0:
		panic(wire.NewError(sqlstate.InvalidParameterValue, "step size cannot equal zero"))
	case rows > maxRows:
		panic(wire.NewError(sqlstate.ProgramLimitExceeded, "the series would have more than %d rows", maxRows))
	}
}

// microsOf converts a time to a value. It refuses years that the console could not print or parse.
func microsOf(t time.Time) int64 {
	if year := t.UTC().Year(); year < 1 || year > 9999 {
		panic(wire.NewError(sqlstate.DatetimeFieldOverflow, "timestamp out of range").
			WithHint("the console supports the years 1 to 9999"))
	}
	return t.UnixMicro()
}

// year2000 is the timestamp from which PostgreSQL counts, and so rounds.
const year2000 = 10957 * day

func fromEpoch(seconds float64) time.Time {
	return time.UnixMicro(year2000 + interval{micros: second}.times(seconds-float64(year2000/second)).micros)
}

func midnight(t time.Time) time.Time { return t.UTC().Truncate(24 * time.Hour) }

func unknownUnit(unit, of string) *wire.Error {
	return wire.NewError(sqlstate.InvalidParameterValue, "unit %q is not recognized for type %s", unit, of)
}

// singular converts the name of a field to lower case and removes a plural s.
func singular(unit string) string {
	unit = strings.ToLower(unit)
	if len(unit) > 3 {
		unit = strings.TrimSuffix(unit, "s")
	}
	return unit
}

// truncate implements date_trunc in the time zone of t.
func truncate(unit string, t time.Time) time.Time {
	year, month, date := t.Date()
	unit = singular(unit)
	switch unit {
	case "microsecond":
		return t
	case "millisecond", "second":
		return t.Truncate(map[string]time.Duration{"millisecond": time.Millisecond, "second": time.Second}[unit])
	case "minute", "hour":
		past := map[string]int{"minute": 0, "hour": t.Minute()}[unit]*60 + t.Second()
		return t.Truncate(time.Second).Add(-time.Duration(past) * time.Second)
	case "day":
	case "week":
		date += 1 - isoWeekday(t)
	case "month":
		date = 1
	case "quarter":
		month, date = month-(month-1)%3, 1
	case "year":
		month, date = 1, 1
	default:
		panic(unknownUnit(unit, "timestamp with time zone"))
	}
	return withWallClock(time.Date(year, month, date, 0, 0, 0, 0, time.UTC), t.Location())
}

// isoWeekday returns 1 for Monday through 7 for Sunday.
func isoWeekday(t time.Time) int { return (int(t.Weekday())+6)%7 + 1 }

// dateBin implements date_bin. It returns the start of the stride that contains t, counted from origin.
func dateBin(stride interval, t, origin time.Time) time.Time {
	if stride.totalMicros() <= 0 {
		panic(wire.NewError(sqlstate.InvalidParameterValue, "stride must be greater than zero"))
	}
	if stride.months != 0 {
		panic(unsupported("a stride with months or years"))
	}
	length := stride.totalMicros()
	return time.UnixMicro(t.UnixMicro() - ((t.UnixMicro()-origin.UnixMicro())%length+length)%length)
}

func partOfDate(unit string, t time.Time) any {
	if of, _ := unitNamed(unit); of.micros > 0 {
		panic(unknownUnit(unit, "date"))
	}
	return asDecimal(NormalizeValue(partOfTime(unit, t))).truncate(0)
}

func partOfInstant(unit string, t time.Time) any {
	if strings.EqualFold(unit, "timezone") {
		return 0
	}
	return partOfTime(unit, t)
}

func partOfTime(unit string, t time.Time) any {
	micros := t.Sub(t.Truncate(time.Minute)).Microseconds()
	isoYear, isoWeek := t.ISOWeek()
	part, ok := map[string]any{
		"epoch": shifted(t.UnixMicro(), 6), "year": t.Year(), "decade": t.Year() / 10, "century": (t.Year() + 99) / 100,
		"millennium": (t.Year() + 999) / 1000, "quarter": (int(t.Month()) + 2) / 3, "month": int(t.Month()),
		"week": isoWeek, "isoyear": isoYear, "day": t.Day(), "doy": t.YearDay(), "dow": int(t.Weekday()), "isodow": isoWeekday(t),
		"hour": t.Hour(), "minute": t.Minute(), "second": shifted(micros, 6), "millisecond": shifted(micros, 3),
		"microsecond": micros,
	}[singular(unit)]
	if !ok {
		panic(unknownUnit(unit, "timestamp with time zone"))
	}
	return part
}

func zoneNamed(name string) *time.Location {
	// PostgreSQL reads these names as abbreviations, without daylight saving time.
	if hours, ok := map[string]int{"UTC": 0, "WET": 0, "CET": 1, "MET": 1, "EET": 2, "EST": -5, "MST": -7,
		"HST": -10}[strings.ToUpper(name)]; ok {
		return time.FixedZone(name, hours*3600)
	}
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" || name == "" {
		panic(wire.NewError(sqlstate.InvalidParameterValue, "time zone %q not recognized", name))
	}
	return zone
}

// atZone converts an instant to the wall-clock time in zone.
func atZone(zone string, t time.Time) time.Time {
	return withWallClock(t.In(zoneNamed(zone)), time.UTC)
}

// fromZone converts a wall-clock time in zone to an instant.
func fromZone(zone string, t time.Time) time.Time { return withWallClock(t, zoneNamed(zone)) }

// withWallClock returns the instant at which the clocks in zone show the date and time of t. As in PostgreSQL, a
// repeated time has the later offset, and a skipped time the earlier one.
func withWallClock(t time.Time, zone *time.Location) time.Time {
	offset := func(at time.Time) time.Duration {
		_, seconds := at.Zone()
		return time.Duration(seconds) * time.Second
	}
	clock := t.Add(offset(t)).In(zone)
	if later := offset(clock.Add(24 * time.Hour)); offset(clock.Add(-later)) == later {
		return clock.Add(-later)
	}
	return clock.Add(-offset(clock.Add(-24 * time.Hour)))
}

func makeTime(year, month, date, hour, minute int, seconds float64) time.Time {
	t := time.Date(year, time.Month(month), date, hour, minute, 0, 0, time.UTC)
	carriedOver := int(t.Month()) != month || t.Day() != date || t.Hour() != hour || t.Minute() != minute
	if carriedOver || math.IsNaN(seconds) || seconds < 0 || seconds > 60 {
		panic(wire.NewError(sqlstate.DatetimeFieldOverflow, "date field value out of range"))
	}
	return t.Add(time.Duration(math.RoundToEven(seconds*1e6)) * time.Microsecond)
}

// toTime implements to_timestamp(text, format). It supports only numeric fields and month names.
func toTime(text, format string) time.Time {
	if !parsedFormat.MatchString(format) {
		panic(unsupported("this format"))
	}
	layout := strings.NewReplacer(`"`, "", "YYYY", "2006", "MM", "01", "DD", "02", "HH24", "15", "MI", "04",
		"SS", "05", "MS", "000", "US", "000000", "Month", "January", "Mon", "Jan").Replace(format)
	t, err := time.Parse(layout, text)
	hasFraction := strings.Contains(layout, ".000")
	if err != nil || (t.Nanosecond() != 0 && !hasFraction) {
		panic(wire.NewError(sqlstate.InvalidDatetimeFormat, "%q does not match the format %q", text, format))
	}
	return t
}

var parsedFormat = regexp.MustCompile(`^(YYYY|MM|DD|HH24|MI|SS|\.[MU]S|Month|Mon|"T"|[-/:., ])*$`)
