package admin

import (
	"context"
	"time"
)

// poolBackendStats has the 14 columns of Pgpool-II 4.7.
func poolBackendStats(d Deps) view {
	v := view{name: "pool_backend_stats", privilege: privilegeNone, style: pgpoolStyle,
		help: "statements and errors of each node"}
	fetch := func(ctx context.Context) ([]nodeRow, error) {
		stats, err := d.Counters.NodeStats(ctx)
		if err != nil {
			return nil, err
		}
		return nodeRows(d, func(n *nodeRow) { n.stats = stats[n.ID] })(ctx)
	}
	return withColumns(v, fetch, []column[nodeRow]{
		nodeIDColumn, hostColumn, portColumn, statusColumn, roleColumn,
		{"select_cnt", typeInt8, "`SELECT` statements.", func(n *nodeRow) any { return n.stats.Selects }},
		{"insert_cnt", typeInt8, "`INSERT` statements.", func(n *nodeRow) any { return n.stats.Inserts }},
		{"update_cnt", typeInt8, "`UPDATE` statements.", func(n *nodeRow) any { return n.stats.Updates }},
		{"delete_cnt", typeInt8, "`DELETE` statements.", func(n *nodeRow) any { return n.stats.Deletes }},
		{"ddl_cnt", typeInt8, "DDL statements.", func(n *nodeRow) any { return n.stats.DDL }},
		{"other_cnt", typeInt8, "Other statements.", func(n *nodeRow) any { return n.stats.Others }},
		{"panic_cnt", typeInt8, "Errors of severity `PANIC`.", func(n *nodeRow) any { return n.stats.Panics }},
		{"fatal_cnt", typeInt8, "Errors of severity `FATAL`.", func(n *nodeRow) any { return n.stats.Fatals }},
		{"error_cnt", typeInt8, "Errors of severity `ERROR`.", func(n *nodeRow) any { return n.stats.Errors }},
	})
}

// poolHealthCheckStats has the 20 columns of Pgpool-II 4.7.
func poolHealthCheckStats(d Deps) view {
	v := view{name: "pool_health_check_stats", privilege: privilegeNone, style: pgpoolStyle,
		help:  "health checks of each node",
		notes: "A check and its retries count as one check."}
	return withColumns(v, nodeRows(d, func(n *nodeRow) { n.health = d.Cluster.Health(n.ID) }), []column[nodeRow]{
		nodeIDColumn, hostColumn, portColumn, statusColumn, roleColumn, statusChangeColumn,
		{"total_count", typeInt8, "All checks.", func(n *nodeRow) any { return n.health.Total }},
		{"success_count", typeInt8, "Successful checks.", func(n *nodeRow) any { return n.health.Success }},
		{"fail_count", typeInt8, "Failed checks.", func(n *nodeRow) any { return n.health.Fail }},
		{"skip_count", typeInt8, "Always 0, because pgherd also checks nodes that are down.", always[nodeRow](0)},
		{"retry_count", typeInt8, "Retries in all checks.", func(n *nodeRow) any { return n.health.Retries }},
		{"average_retry_count", typeDecimal(6), "Retries per check.",
			func(n *nodeRow) any { return mean(float64(n.health.Retries), n.health.Total) }},
		{"max_retry_count", typeInt8, "Most retries in one check.",
			func(n *nodeRow) any { return n.health.MaxRetries }},
		{"max_duration", typeInt8, "Longest check, in milliseconds.",
			func(n *nodeRow) any { return n.health.Longest.Milliseconds() }},
		{"min_duration", typeInt8, "Shortest check, in milliseconds.",
			func(n *nodeRow) any { return n.health.Shortest.Milliseconds() }},
		{"average_duration", typeDecimal(6), "Mean duration, in milliseconds.",
			func(n *nodeRow) any { return mean(milliseconds(n.health.Sum), n.health.Total) }},
		{"last_health_check", typeTime, "Time of the last check.", func(n *nodeRow) any { return n.health.Last }},
		{"last_successful_health_check", typeTime, "Time of the last successful check.",
			func(n *nodeRow) any { return n.health.LastSuccess }},
		{"last_skip_health_check", typeTime, "Always empty.", always[nodeRow](time.Time{})},
		{"last_failed_health_check", typeTime, "Time of the last failed check.",
			func(n *nodeRow) any { return n.health.LastFail }},
	})
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func mean(sum float64, n uint64) float64 {
	if n == 0 {
		return 0
	}
	return sum / float64(n)
}
