package livesql

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// These are lengths in microseconds.
const (
	second = int64(1e6)
	minute = 60 * second
	hour   = 60 * minute
	day    = 24 * hour
)

// interval is an SQL interval. As in PostgreSQL, its three parts are independent.
type interval struct{ months, days, micros int64 }

// maxIntervalDays limits each part of an interval, so that the sum of all three fits into an int64.
const maxIntervalDays = 30_000_000

func newInterval(months, days, micros int64) interval {
	for _, n := range []int64{30 * months, days, micros / day} {
		if max(n, -n) > maxIntervalDays {
			panic(outOfRange(Interval))
		}
	}
	return interval{months, days, micros}
}

// elapsed returns the interval between two timestamps that are micros apart.
func elapsed(micros int64) interval { return interval{days: micros / day, micros: micros % day} }

// totalMicros returns the length of the interval. It counts a month as 30 days, as PostgreSQL does in
// comparisons.
func (i interval) totalMicros() int64 { return (i.months*30+i.days)*day + i.micros }

func (i interval) negated() interval         { return interval{-i.months, -i.days, -i.micros} }
func (i interval) minus(j interval) interval { return i.plus(j.negated()) }

func (i interval) plus(j interval) interval {
	return newInterval(i.months+j.months, i.days+j.days, i.micros+j.micros)
}

func (i interval) times(factor float64) interval      { return i.scaled(factor, 1) }
func (i interval) dividedBy(divisor float64) interval { return i.scaled(1, notZero(divisor)) }

// scaled scales each part. A fraction of a month becomes days, and a fraction of a day becomes time.
func (i interval) scaled(factor, divisor float64) interval {
	scale := func(n, unit int64) float64 {
		x := float64(n) * factor / divisor
		if math.IsNaN(x) || math.Abs(x)*float64(unit) > float64(maxIntervalDays*day) {
			panic(outOfRange(Interval))
		}
		return x
	}
	months, monthRest := math.Modf(scale(i.months, 30*day))
	days, dayRest := math.Modf(scale(i.days, day))
	moreDays, moreRest := math.Modf(math.RoundToEven(monthRest*30*1e6) / 1e6)
	rest := elapsed(int64(math.RoundToEven((dayRest + moreRest) * float64(day))))
	micros := math.RoundToEven(scale(i.micros, 1) + float64(rest.micros))
	return newInterval(int64(months), int64(days+moreDays)+rest.days, int64(micros))
}

func (i interval) justifyHours() interval {
	return elapsed(i.days*day + i.micros).plus(interval{months: i.months})
}

func (i interval) justifyDays() interval {
	days := 30*i.months + i.days
	return newInterval(days/30, days%30, i.micros)
}

func (i interval) justify() interval { return elapsed(i.totalMicros()).justifyDays() }

// age subtracts timestamps field by field. A borrowed month has the length of the earlier timestamp's month.
func age(a, b time.Time) interval {
	if a.Before(b) {
		return age(b, a).negated()
	}
	i := interval{int64(12*(a.Year()-b.Year()) + int(a.Month()-b.Month())), int64(a.Day() - b.Day()),
		(a.Sub(midnight(a)) - b.Sub(midnight(b))).Microseconds()}
	if i.micros < 0 {
		i.days, i.micros = i.days-1, i.micros+day
	}
	if i.days < 0 {
		i.months, i.days = i.months-1, i.days+int64(time.Date(b.Year(), b.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day())
	}
	return i
}

// makeInterval implements make_interval. The parts are years, months, weeks, days, hours, minutes and
// seconds.
func makeInterval(parts ...float64) (total interval) {
	units := []interval{{months: 12}, {months: 1}, {days: 7}, {days: 1}, {micros: hour}, {micros: minute},
		{micros: second}}
	for i, n := range parts {
		total = total.plus(units[i].times(n))
	}
	return total
}

func truncateInterval(unit string, i interval) interval {
	of, ok := unitNamed(unit)
	switch {
	case !ok || of.days > 1:
		panic(unknownUnit(unit, "interval"))
	case of.months > 0:
		return interval{months: i.months / of.months * of.months}
	case of.days > 0:
		return interval{months: i.months, days: i.days}
	}
	return interval{i.months, i.days, i.micros / of.micros * of.micros}
}

func partOfInterval(unit string, i interval) any {
	const restOfYear = 5*day + 6*hour // A year has 365.25 days here, and not 360.
	part, ok := map[string]any{
		"epoch": shifted(i.totalMicros()+i.months/12*restOfYear, 6), "year": i.months / 12, "month": i.months % 12,
		"day": i.days, "hour": i.micros / hour, "minute": i.micros % hour / minute,
		"second": shifted(i.micros%minute, 6), "millisecond": shifted(i.micros%minute, 3),
		"microsecond": i.micros % minute,
	}[singular(unit)]
	if !ok {
		panic(unknownUnit(unit, "interval"))
	}
	return part
}

// String returns the interval in the format of IntervalStyle postgres.
func (i interval) String() string {
	var parts []string
	afterNegative := false
	add := func(n int64, text string) {
		switch {
		case n < 0:
			text = "-" + text
		case afterNegative:
			text = "+" + text
		}
		parts, afterNegative = append(parts, text), n < 0
	}
	for unit, n := range []int64{i.months / 12, i.months % 12, i.days} {
		if name := []string{"year", "mon", "day"}[unit]; n == 1 {
			add(n, "1 "+name)
		} else if n != 0 {
			add(n, fmt.Sprintf("%d %ss", max(n, -n), name))
		}
	}
	if clock := max(i.micros, -i.micros); clock != 0 || len(parts) == 0 {
		add(i.micros, fmt.Sprintf("%02d:%s", clock/hour, time.UnixMicro(clock).UTC().Format("04:05.999999")))
	}
	return strings.Join(parts, " ")
}
