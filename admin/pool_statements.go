package admin

import (
	"context"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// poolStatements shows statistics by normalized query, which is the SQL without its constants.
func poolStatements(d Deps) view {
	v := view{name: "pool_statements", privilege: privilegeStats, costly: true,
		help: "statistics by normalized statement, highest total time first",
		notes: "It has one row for each statement, user and database. Each event loop keeps the 1000 statements " +
			"that are called most often. The percentiles may be up to 9% too high."}
	fetch := func(ctx context.Context) ([]report.Statement, error) {
		all, err := d.Traffic.Statements(ctx)
		for i := range all {
			if s := &all[i]; s.Errors > 0 && s.Errors == s.Times.Count {
				s.Text = visibleStatement(ctx, s.Text)
			}
		}
		return all, err
	}
	return withColumns(v, fetch, []column[report.Statement]{
		{"database", typeText, "Name of the database.", func(s *report.Statement) any { return s.Database }},
		{"username", typeText, "Name of the user.", func(s *report.Statement) any { return s.User }},
		{"query", typeText, "The statement without its constants, or null if pgherd cannot parse it.",
			func(s *report.Statement) any { return nullIfZero(s.Text) }},
		{"calls", typeInt8, "Finished executions.", func(s *report.Statement) any { return s.Times.Count }},
		{"errors", typeInt8, "Executions that failed.", func(s *report.Statement) any { return s.Errors }},
		{"rows", typeInt8, "Rows of all executions.", func(s *report.Statement) any { return s.Rows }},
		{"total", typeInterval, "Total time from each request to the end of its response.",
			func(s *report.Statement) any { return s.Times.Sum }},
		{"mean", typeInterval, "Mean time.", func(s *report.Statement) any { return s.Times.Mean() }},
		{"p50", typeInterval, "Median time.",
			func(s *report.Statement) any { return min(s.Times.Quantile(0.5), s.Longest) }},
		{"p95", typeInterval, "95th percentile of the time.",
			func(s *report.Statement) any { return min(s.Times.Quantile(0.95), s.Longest) }},
		{"p99", typeInterval, "99th percentile of the time.",
			func(s *report.Statement) any { return min(s.Times.Quantile(0.99), s.Longest) }},
		{"max", typeInterval, "Longest time.", func(s *report.Statement) any { return s.Longest }},
		{"queued", typeInterval, "Part of `total` that was spent waiting for a server connection.",
			func(s *report.Statement) any { return s.Queued }},
		{"sent_bytes", typeInt8, "Size of the responses.", func(s *report.Statement) any { return s.Sent }},
		{"standby_share", typeDecimal(2), "Fraction of the executions that ran on standbys.",
			func(s *report.Statement) any { return mean(float64(s.Standby), s.Times.Count) }},
		{"id", typeText, "ID for [rules](guards.md), or null if pgherd cannot parse the statement.",
			func(s *report.Statement) any { return nullIfZero(s.ID) }},
		{"route", typeText, "The most frequent [route reason](routing.md#route-reasons).",
			func(s *report.Statement) any { return nullIfZero(s.Route) }},
		{"running", typeInt4, "Executions in progress.", func(s *report.Statement) any { return s.Running }},
		{"running_for", typeInterval, "Age of the oldest of them.",
			func(s *report.Statement) any { return nullUnless(s.Running > 0, s.RunningFor) }},
	})
}

func resetStatements(d Deps) command {
	return command{
		words: []string{"RESET", "STATEMENTS"},
		help:  "reset the statistics that SHOW POOL_STATEMENTS shows",
		tag:   "RESET",
		parse: noArgs(func(ctx context.Context, _ func(string)) ([][]any, error) {
			return nil, d.Traffic.ResetStatements(ctx)
		}),
	}
}

// poolRoutes counts statements by node and routing reason.
func poolRoutes(d Deps) view {
	v := view{name: "pool_routes", privilege: privilegeStats,
		help: "number of statements sent to each node, by routing reason"}
	fetch := listed(func() []report.Route { return d.Counters.RouteCounts() })
	return withColumns(v, fetch, []column[report.Route]{
		{"node_id", typeInt4, "Number of the node.", func(r *report.Route) any { return r.Node }},
		{"hostname", typeText, "Host of the node.",
			func(r *report.Route) any { return d.Topology.Current().At(cluster.NodeID(r.Node)).Host }},
		{"port", typeInt4, "Port of the node.",
			func(r *report.Route) any { return d.Topology.Current().At(cluster.NodeID(r.Node)).Port }},
		{"reason", typeText, "The [route reason](routing.md#route-reasons).",
			func(r *report.Route) any { return r.Reason }},
		{"count", typeInt8, "Number of [routing decisions](routing.md#routing-counters).",
			func(r *report.Route) any { return r.Count }},
	})
}

// poolRetries counts failed attempts by node and reason.
func poolRetries(d Deps) view {
	v := view{name: "pool_retries", privilege: privilegeStats,
		help: "number of statements retried or given up, by node and reason"}
	fetch := listed(func() []report.Retries { return d.Counters.RetryCounts() })
	return withColumns(v, fetch, []column[report.Retries]{
		{"node_id", typeInt4, "Node on which the statements failed.", func(r *report.Retries) any { return r.Node }},
		{"reason", typeText, "Why they failed.", func(r *report.Retries) any { return r.Reason }},
		{"retried", typeInt8, "Statements that pgherd [sent again](routing.md#retries).",
			func(r *report.Retries) any { return r.Retried }},
		{"given_up", typeInt8, "Statements whose error the client received.",
			func(r *report.Retries) any { return r.GivenUp }},
	})
}
