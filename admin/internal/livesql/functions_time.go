package livesql

import (
	"math"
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
		"to_timestamp(float8) timestamptz":                                   func(seconds float64) int64 { return int64(seconds * 1e6) },
		"to_timestamp(text, text) timestamptz":                               toTime,
		"to_date(text, text) date":                                           func(text, format string) time.Time { return midnight(toTime(text, format)) },
		"make_date(int4, int4, int4) date":                                   func(y, m, d int) time.Time { return makeTime(y, m, d, 0, 0, 0) },
		"make_timestamp(int4, int4, int4, int4, int4, float8) timestamp":     makeTime,
		"make_timestamptz(int4, int4, int4, int4, int4, float8) timestamptz": makeTime,
		"make_interval(float8?...) interval":                                 makeInterval,

		"+(INSTANT, interval) INSTANT": timePlusInterval, "+(date, interval) timestamp": timePlusInterval,
		"+(interval, INSTANT) INSTANT": intervalPlusTime, "+(interval, date) timestamp": intervalPlusTime,
		"-(INSTANT, interval) INSTANT": timeMinusInterval, "-(date, interval) timestamp": timeMinusInterval,
		"- age(INSTANT, INSTANT) interval": func(a, b time.Time) interval { return interval{micros: a.UnixMicro() - b.UnixMicro()} },
		"-(date, date) int4":               func(a, b time.Time) int64 { return (a.UnixMicro() - b.UnixMicro()) / day },
		"+(date, int4) date":               func(t time.Time, days int) time.Time { return t.AddDate(0, 0, days) },
		"+(int4, date) date":               func(days int, t time.Time) time.Time { return t.AddDate(0, 0, days) },
		"-(date, int4) date":               func(t time.Time, days int) time.Time { return t.AddDate(0, 0, -days) },
		"+(interval, interval) interval":   addIntervals,
		"-(interval, interval) interval":   func(a, b interval) interval { return addIntervals(a, scaleInterval(b, -1)) },
		"-(interval) interval":             func(i interval) interval { return scaleInterval(i, -1) },
		"*(interval, float8) interval":     scaleInterval,
		"*(float8, interval) interval":     func(by float64, i interval) interval { return scaleInterval(i, by) },
		"/(interval, float8) interval":     func(i interval, by float64) interval { return scaleInterval(i, 1/notZero(by)) },
		"+ justify_hours justify_days justify_interval(interval) interval": func(i interval) interval { return i },

		"extract(text, INSTANT) numeric": partOfTime, "date_part(text, INSTANT) float8": partOfTime,
		"extract(text, interval) numeric": partOfInterval, "date_part(text, interval) float8": partOfInterval,
		"date_trunc(text, INSTANT) INSTANT": truncate, "date_trunc(text, interval) interval": truncateInterval,
		"date_trunc(text, timestamptz, text) timestamptz":           func(unit string, t time.Time, zone string) time.Time { return truncate(unit, t.In(zoneNamed(zone))) },
		"date_bin(interval, INSTANT, INSTANT) INSTANT":              dateBin,
		"timezone(text, timestamptz) timestamp":                     atZone,
		"timezone(text, timestamp) timestamptz":                     fromZone,
		"generate_series(INSTANT, INSTANT, interval) setof INSTANT": timeSeries,
	}
}

// timePlusInterval adds the months of i first, and then the rest. If the resulting month is too short
// for the day, it uses the last day of that month.
func timePlusInterval(t time.Time, i interval) time.Time {
	moved := t.AddDate(0, int(max(-120000, min(120000, i.months))), 0)
	if moved.Day() != t.Day() {
		moved = moved.AddDate(0, 0, -moved.Day())
	}
	return time.UnixMicro(moved.UnixMicro() + i.micros).UTC()
}

func intervalPlusTime(i interval, t time.Time) time.Time { return timePlusInterval(t, i) }

func timeMinusInterval(t time.Time, i interval) time.Time {
	return timePlusInterval(t, scaleInterval(i, -1))
}

func addIntervals(a, b interval) interval { return interval{a.months + b.months, a.micros + b.micros} }

// scaleInterval multiplies an interval by a factor. A fractional month is converted at 30 days per
// month.
func scaleInterval(i interval, by float64) interval {
	months := float64(i.months) * by
	rest := months - math.Trunc(months)
	return interval{int64(months), int64(math.Round(float64(i.micros)*by + rest*30*float64(day)))}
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

func midnight(t time.Time) time.Time { return t.UTC().Truncate(24 * time.Hour) }

func unknownUnit(unit, of string) *wire.Error {
	return wire.NewError(sqlstate.InvalidParameterValue, "unit %q is not recognized for type %s", unit, of)
}

// singular converts the name of a field to lower case and removes a plural s.
func singular(unit string) string {
	if unit = strings.ToLower(unit); len(unit) > 3 {
		unit = strings.TrimSuffix(unit, "s")
	}
	return unit
}

// truncate implements date_trunc in the time zone of t.
func truncate(unit string, t time.Time) time.Time {
	year, month, date := t.Date()
	switch unit = singular(unit); unit {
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
	return time.Date(year, month, date, 0, 0, 0, 0, t.Location())
}

// isoWeekday returns 1 for Monday through 7 for Sunday.
func isoWeekday(t time.Time) int { return (int(t.Weekday())+6)%7 + 1 }

func truncateInterval(unit string, i interval) interval {
	of, ok := unitNamed(unit)
	switch {
	case !ok:
		panic(unknownUnit(unit, "interval"))
	case of.months > 0:
		return interval{months: i.months / of.months * of.months}
	}
	return interval{i.months, i.micros / of.micros * of.micros}
}

// dateBin implements date_bin. It returns the start of the stride that contains t, counted from origin.
func dateBin(stride interval, t, origin time.Time) time.Time {
	if stride.totalMicros() <= 0 {
		panic(wire.NewError(sqlstate.InvalidParameterValue, "stride must be greater than zero"))
	}
	n := math.Floor(float64(t.UnixMicro()-origin.UnixMicro()) / float64(stride.totalMicros()))
	return time.UnixMicro(origin.UnixMicro() + int64(n)*stride.totalMicros())
}

func partOfTime(unit string, t time.Time) any {
	seconds := float64(t.Second()) + float64(t.Nanosecond())/1e9
	isoYear, isoWeek := t.ISOWeek()
	part, ok := map[string]any{
		"epoch": float64(t.UnixMicro()) / 1e6, "year": t.Year(), "decade": t.Year() / 10, "century": (t.Year() + 99) / 100,
		"millennium": (t.Year() + 999) / 1000, "quarter": (int(t.Month()) + 2) / 3, "month": int(t.Month()),
		"week": isoWeek, "isoyear": isoYear, "day": t.Day(), "doy": t.YearDay(), "dow": int(t.Weekday()), "isodow": isoWeekday(t),
		"hour": t.Hour(), "minute": t.Minute(), "second": seconds, "millisecond": seconds * 1e3,
		"microsecond": math.Round(seconds * 1e6), "timezone": 0,
	}[singular(unit)]
	if !ok {
		panic(unknownUnit(unit, "timestamp with time zone"))
	}
	return part
}

func partOfInterval(unit string, i interval) any {
	seconds := float64(i.micros%60e6) / 1e6
	part, ok := map[string]any{
		"epoch": float64(i.months/12)*365.25*86400 + float64(i.months%12)*30*86400 + float64(i.micros)/1e6,
		"year":  i.months / 12, "month": i.months % 12, "day": i.micros / day, "hour": i.micros % day / 3600e6, "minute": i.micros % 3600e6 / 60e6,
		"second": seconds, "millisecond": seconds * 1e3, "microsecond": math.Round(seconds * 1e6),
	}[singular(unit)]
	if !ok {
		panic(unknownUnit(unit, "interval"))
	}
	return part
}

func zoneNamed(name string) *time.Location {
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" {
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

func withWallClock(t time.Time, zone *time.Location) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), zone)
}

func makeTime(year, month, date, hour, minute int, seconds float64) time.Time {
	t := time.Date(year, time.Month(month), date, hour, minute, 0, 0, time.UTC)
	carriedOver := int(t.Month()) != month || t.Day() != date || t.Hour() != hour || t.Minute() != minute
	if carriedOver || seconds < 0 || seconds > 60 {
		panic(wire.NewError(sqlstate.DatetimeFieldOverflow, "date field value out of range"))
	}
	return t.Add(time.Duration(math.Round(seconds*1e6)) * time.Microsecond)
}

// makeInterval implements make_interval. The parts are years, months, weeks, days, hours, minutes and
// seconds.
func makeInterval(parts ...float64) (total interval) {
	for i, n := range parts {
		unit, ok := unitNamed(first([]string{"year", "month", "week", "day", "hour", "minute", "second"}[min(i, 6):]))
		if !ok || i > 6 {
			panic(wire.NewError(sqlstate.UndefinedFunction, "function make_interval takes at most 7 arguments"))
		}
		total = addIntervals(total, scaleInterval(unit, n))
	}
	return total
}

// toTime implements to_timestamp(text, format). It supports only numeric fields and month names.
func toTime(text, format string) time.Time {
	layout := strings.NewReplacer("YYYY", "2006", "MM", "01", "DD", "02", "HH24", "15", "MI", "04", "SS", "05", "MS", "000", "US", "000000",
		"Month", "January", "Mon", "Jan").Replace(format)
	t, err := time.Parse(layout, text)
	if err != nil {
		panic(wire.NewError(sqlstate.InvalidDatetimeFormat, "%q does not match the format %q", text, format))
	}
	return t
}
