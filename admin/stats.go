package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/report"
)

// statistic is a counter of PgBouncer 1.25, which four views show under slightly different names.
type statistic struct {
	name string
	// If set, these replace name in the averages of stats, in stats_totals and stats_averages, and in totals.
	inAverages, alone, inTotals string
	prepared                    bool // prepared marks the counters of prepared statements, which some views prefix.

	meaning string
	count   func(*report.Counts) uint64
	per     string                      // per names what divisor counts.
	divisor func(*report.Counts) uint64 // divisor is nil if the average is a rate per second.
}

func statistics() []statistic {
	return []statistic{
		{name: "server_assignment_count", meaning: "Assignments of a server connection",
			count: func(c *report.Counts) uint64 { return c.Assignments }},
		{name: "xact_count", meaning: "Transactions",
			count: func(c *report.Counts) uint64 { return c.Transactions }},
		{name: "query_count", meaning: "Queries",
			count: func(c *report.Counts) uint64 { return c.Queries }},
		{name: "received", inAverages: "recv", alone: "bytes_received", inTotals: "client_bytes",
			meaning: "Bytes from clients",
			count:   func(c *report.Counts) uint64 { return c.Received }},
		{name: "sent", alone: "bytes_sent", inTotals: "server_bytes", meaning: "Bytes to clients",
			count: func(c *report.Counts) uint64 { return c.Sent }},
		{name: "xact_time", meaning: "Microseconds in transactions",
			count: func(c *report.Counts) uint64 { return uint64(c.InTransaction.Microseconds()) },
			per:   "transaction", divisor: func(c *report.Counts) uint64 { return c.Transactions }},
		{name: "query_time", meaning: "Microseconds in queries",
			count: func(c *report.Counts) uint64 { return uint64(c.InQuery.Microseconds()) },
			per:   "query", divisor: func(c *report.Counts) uint64 { return c.Queries }},
		{name: "wait_time", meaning: "Microseconds of waiting for a server connection",
			count: func(c *report.Counts) uint64 { return uint64(c.Waiting.Microseconds()) },
			per:   "assignment", divisor: func(c *report.Counts) uint64 { return c.Assignments }},
		{name: "client_parse_count", prepared: true, meaning: "Parse messages from clients",
			count: func(c *report.Counts) uint64 { return c.ClientParses }},
		{name: "server_parse_count", prepared: true, meaning: "Parse messages to nodes",
			count: func(c *report.Counts) uint64 { return c.ServerParses }},
		{name: "bind_count", prepared: true, meaning: "Bind messages",
			count: func(c *report.Counts) uint64 { return c.Binds }},
	}
}

func (s statistic) total(name string) column[report.Traffic] {
	return column[report.Traffic]{name, typeNumeric, s.meaning + ".",
		func(t *report.Traffic) any { return s.count(&t.Total) }}
}

func (s statistic) average(name string) column[report.Traffic] {
	meaning := s.meaning + " per " + cmp.Or(s.per, "second") + ", in the last complete minute."
	return column[report.Traffic]{name, typeNumeric, meaning, func(t *report.Traffic) any {
		if s.divisor != nil {
			return divide(s.count(&t.Period), s.divisor(&t.Period))
		}
		return divide(s.count(&t.Period), uint64(t.Length/time.Second))
	}}
}

func (s statistic) ifPrepared(prefix string) string {
	if s.prepared {
		return prefix
	}
	return ""
}

func divide(n, divisor uint64) uint64 {
	if divisor == 0 {
		return 0
	}
	return n / divisor
}

// statsView returns a view with a row for each database. Each of the groups makes a column of every statistic.
func statsView(d Deps, name, help string, groups ...func(statistic) column[report.Traffic]) view {
	fetch := func(ctx context.Context) ([]report.Traffic, error) {
		all, err := d.Traffic.Traffic(ctx)
		return slices.DeleteFunc(all, func(t report.Traffic) bool { return t.Database == "" }), err
	}
	columns := []column[report.Traffic]{
		{"database", typeText, "Name of the database.", func(t *report.Traffic) any { return t.Database }},
	}
	for _, group := range groups {
		for _, s := range statistics() {
			columns = append(columns, group(s))
		}
	}
	return withColumns(view{name: name, help: help, privilege: privilegeStats, style: pgbouncerStyle}, fetch, columns)
}

func stats(d Deps) view {
	v := statsView(d, "stats", "totals and averages of each database",
		func(s statistic) column[report.Traffic] { return s.total("total_" + s.name) },
		func(s statistic) column[report.Traffic] { return s.average("avg_" + cmp.Or(s.inAverages, s.name)) })
	v.legacyColumns = map[string]string{"total_requests": "total_query_count"}
	return v
}

func statsTotals(d Deps) view {
	return statsView(d, "stats_totals", "totals of each database",
		func(s statistic) column[report.Traffic] { return s.total(cmp.Or(s.alone, s.name)) })
}

func statsAverages(d Deps) view {
	return statsView(d, "stats_averages", "averages of each database in the last minute",
		func(s statistic) column[report.Traffic] {
			return s.average(s.ifPrepared("avg_") + cmp.Or(s.alone, s.name))
		})
}

// totals shows the sums over all databases, with one row for each statistic.
func totals(d Deps) view {
	v := view{name: "totals", privilege: privilegeStats, style: pgbouncerStyle,
		help: "totals and averages of all databases"}
	fetch := func(ctx context.Context) ([]namedValue, error) {
		all, err := d.Traffic.Traffic(ctx)
		var sum report.Traffic
		for _, t := range all {
			sum.Total.Add(t.Total)
			sum.Period.Add(t.Period)
			sum.Length = max(sum.Length, t.Length)
		}
		var sums, averages []namedValue
		for _, s := range statistics() {
			name := s.ifPrepared("ps_") + cmp.Or(s.inTotals, s.name)
			sums = append(sums, namedValue{"total_" + name, s.total(name).value(&sum)})
			averages = append(averages, namedValue{"avg_" + name, s.average(name).value(&sum)})
		}
		return append(sums, averages...), err
	}
	return withColumns(v, fetch, []column[namedValue]{
		{"name", typeText, "Name of the statistic.", func(r *namedValue) any { return r.name }},
		{"value", typeNumeric, "Its value, in the units of `stats`.", func(r *namedValue) any { return r.value }},
	})
}
