package admin

import (
	"context"
	"slices"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/cluster"
)

// poolStatements shows statistics by normalized query, which is the SQL without its constants.
// Percentiles are overestimated by at most 9%.
func poolStatements(d Deps) view {
	return view{name: "pool_statements", help: "statistics by normalized statement, highest total time first", privilege: privilegeStats, costly: true,
		columns: slices.Concat(columns("database:s username:s query:s calls:q errors:q rows:q total:v mean:v p50:v p95:v p99:v max:v queued:v sent_bytes:q"),
			[]livesql.Column{{Name: "standby_share", Type: livesql.Numeric, Scale: 2}}, columns("id:s route:s running:i running_for:v")),
		rows: func(ctx context.Context) ([][]any, error) {
			all, err := d.Traffic.Statements(ctx)
			var rows [][]any
			for i := range all {
				s := &all[i]
				quantile := func(q float64) any { return min(s.Times.Quantile(q), s.Longest) }
				var runningFor any
				if s.Running > 0 {
					runningFor = s.RunningFor
				}
				rows = append(rows, []any{s.Database, s.User, nullIfZero(s.Text), s.Times.Count, s.Errors, s.Rows, s.Times.Sum,
					s.Times.Mean(), quantile(0.5), quantile(0.95), quantile(0.99), s.Longest, s.Queued, s.Sent,
					mean(float64(s.Standby), s.Times.Count), nullIfZero(s.ID), nullIfZero(s.Route), s.Running, runningFor})
			}
			return rows, err
		}}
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
	return view{name: "pool_routes", help: "number of statements sent to each node, by routing reason", privilege: privilegeStats,
		columns: columns("node_id:i hostname:s port:i reason:s count:q"),
		rows: func(context.Context) ([][]any, error) {
			var rows [][]any
			snap := d.Topology.Current()
			for _, r := range d.Counters.RouteCounts() {
				n := snap.At(cluster.NodeID(r.Node))
				rows = append(rows, []any{r.Node, n.Host, n.Port, r.Reason, r.Count})
			}
			return rows, nil
		}}
}

// poolRetries counts failed attempts by node and reason.
func poolRetries(d Deps) view {
	return view{name: "pool_retries", help: "number of statements retried or given up, by node and reason",
		privilege: privilegeStats, columns: columns("node_id:i reason:s retried:q given_up:q"),
		rows: func(context.Context) (rows [][]any, err error) {
			for _, r := range d.Counters.RetryCounts() {
				rows = append(rows, []any{r.Node, r.Reason, r.Retried, r.GivenUp})
			}
			return rows, nil
		}}
}
