package admin

import (
	"context"
	"strings"
	"time"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/report"
)

// This file has the statistics views of PgBouncer 1.25. Times are in microseconds. The avg_ columns
// cover the last complete minute. They are rates per second, except for the times, which are averages
// per transaction, query or server assignment.

// numericColumns returns a column of type numeric for each of the space-separated names, with prefix
// prepended.
func numericColumns(prefix, names string) []livesql.Column {
	var list []livesql.Column
	for _, name := range strings.Fields(names) {
		list = append(list, livesql.Column{Name: prefix + name, Type: livesql.Numeric})
	}
	return list
}

func statsView(d Deps, name, help string, list []livesql.Column, values func(report.Traffic) []any) view {
	return view{name: name, help: help, privilege: privilegeStats, style: pgbouncerStyle,
		columns: append(columns("database:s"), list...),
		rows: func(ctx context.Context) ([][]any, error) {
			all, err := d.Traffic.Traffic(ctx)
			var rows [][]any
			for _, t := range all {
				if t.Database != "" {
					rows = append(rows, append([]any{t.Database}, values(t)...))
				}
			}
			return rows, err
		}}
}

func stats(d Deps) view {
	list := append(numericColumns("total_", "server_assignment_count xact_count query_count received sent xact_time query_time wait_time "+
		"client_parse_count server_parse_count bind_count"),
		numericColumns("avg_", "server_assignment_count xact_count query_count recv sent xact_time query_time wait_time "+
			"client_parse_count server_parse_count bind_count")...)
	v := statsView(d, "stats", "totals and averages of each database", list,
		func(t report.Traffic) []any { return append(totalValues(t.Total), averageValues(t)...) })
	v.legacyColumns = map[string]string{"total_requests": "total_query_count"}
	return v
}

func statsTotals(d Deps) view {
	return statsView(d, "stats_totals", "totals of each database", numericColumns("", "server_assignment_count xact_count query_count "+
		"bytes_received bytes_sent xact_time query_time wait_time client_parse_count server_parse_count bind_count"),
		func(t report.Traffic) []any { return totalValues(t.Total) })
}

func statsAverages(d Deps) view {
	return statsView(d, "stats_averages", "averages of each database in the last minute", append(numericColumns("",
		"server_assignment_count xact_count query_count bytes_received bytes_sent xact_time query_time wait_time"),
		numericColumns("avg_", "client_parse_count server_parse_count bind_count")...), averageValues)
}

func totalValues(c report.Counts) []any {
	return []any{c.Assignments, c.Transactions, c.Queries, c.Received, c.Sent, c.InTransaction.Microseconds(), c.InQuery.Microseconds(),
		c.Waiting.Microseconds(), c.ClientParses, c.ServerParses, c.Binds}
}

func averageValues(t report.Traffic) []any {
	c, seconds := t.Period, uint64(t.Length/time.Second)
	return []any{divide(c.Assignments, seconds), divide(c.Transactions, seconds), divide(c.Queries, seconds), divide(c.Received, seconds),
		divide(c.Sent, seconds), divide(uint64(c.InTransaction.Microseconds()), c.Transactions), divide(uint64(c.InQuery.Microseconds()), c.Queries),
		divide(uint64(c.Waiting.Microseconds()), c.Assignments), divide(c.ClientParses, seconds), divide(c.ServerParses, seconds), divide(c.Binds, seconds)}
}

func divide(n, divisor uint64) uint64 {
	if divisor == 0 {
		return 0
	}
	return n / divisor
}

// totals shows the sums over all databases, with one row for each statistic.
func totals(d Deps) view {
	names := strings.Fields("server_assignment_count xact_count query_count client_bytes server_bytes xact_time query_time wait_time " +
		"ps_client_parse_count ps_server_parse_count ps_bind_count")
	return view{name: "totals", help: "totals and averages of all databases", privilege: privilegeStats, style: pgbouncerStyle,
		columns: columns("name:s value:n"),
		rows: func(ctx context.Context) ([][]any, error) {
			all, err := d.Traffic.Traffic(ctx)
			var sum report.Traffic
			for _, t := range all {
				sum.Total.Add(t.Total)
				sum.Period.Add(t.Period)
				sum.Length = max(sum.Length, t.Length)
			}
			var rows [][]any
			for i, v := range totalValues(sum.Total) {
				rows = append(rows, []any{"total_" + names[i], v})
			}
			for i, v := range averageValues(sum) {
				rows = append(rows, []any{"avg_" + names[i], v})
			}
			return rows, err
		}}
}
