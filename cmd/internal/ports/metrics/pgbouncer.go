package metrics

import (
	"slices"
	"strings"
)

// pgbouncerSeries returns the series that PgBouncer's exporters derive from the same views, with their
// names, labels and units. The totals appear twice, because some exporters call them pgbouncer_stats_*
// and others pgbouncer_stats_totals_*.
func pgbouncerSeries() []series {
	return slices.Concat(pgbouncerGlobals(), pgbouncerLists(), pgbouncerPools(), pgbouncerStats("stats_"), pgbouncerStats("stats_totals_"))
}

func pgbouncerGlobals() []series {
	return []series{
		{name: "pgbouncer_up", kind: gauge, view: "version", help: "always 1 while pgherd answers"},
		{name: "pgbouncer_version_info", kind: gauge, view: "version", labels: "version", help: "always 1; the label has the version of pgherd"},
		{name: "pgbouncer_config_max_client_connections", kind: gauge, view: "config", value: "value", where: "key=max_client_conn",
			help: "maximum number of clients"},
		{name: "pgbouncer_config_max_user_connections", kind: gauge, view: "config", value: "value", where: "key=max_user_connections",
			help: "maximum number of a user's server connections to a node"},
	}
}

func pgbouncerLists() (all []series) {
	for word := range strings.FieldsSeq("databases users pools free_clients used_clients login_clients free_servers used_servers " +
		"cached_dns_names=dns_names cached_dns_zones=dns_zones in_flight_dns_queries=dns_queries") {
		name, list, renamed := strings.Cut(word, "=")
		if !renamed {
			list = name
		}
		all = append(all, series{name: "pgbouncer_" + name, kind: gauge, view: "lists", value: "items", where: "list=" + list,
			help: list + " of SHOW LISTS"})
	}
	return all
}

func pgbouncerPools() []series {
	return slices.Concat(
		seriesForColumns(series{kind: gauge, view: "databases", labels: "name host port database force_user pool_mode"}, "databases_",
			"pool_size=pool_size reserve_pool=reserve_pool_size max_connections=max_connections current_connections=current_connections "+
				"paused=paused disabled=disabled"),
		seriesForColumns(series{kind: gauge, view: "pools", labels: "database user"}, "pools_",
			"client_active_connections=cl_active client_active_cancel_connections=cl_active_cancel_req "+
				"client_waiting_connections=cl_waiting client_waiting_cancel_connections=cl_waiting_cancel_req "+
				"server_active_connections=sv_active server_active_cancel_connections=sv_active_cancel "+
				"server_being_canceled_connections=sv_being_canceled server_idle_connections=sv_idle server_used_connections=sv_used "+
				"server_testing_connections=sv_tested server_login_connections=sv_login client_maxwait_seconds=maxwait"))
}

func pgbouncerStats(prefix string) []series {
	totals := series{kind: counter, view: "stats_totals", labels: "database"}
	seconds := totals
	seconds.scale = micro
	return slices.Concat(
		seriesForColumns(totals, prefix, "queries_pooled_total=query_count received_bytes_total=bytes_received sent_bytes_total=bytes_sent "+
			"sql_transactions_pooled_total=xact_count client_parses_total=client_parse_count server_parses_total=server_parse_count "+
			"binds_total=bind_count server_assignments_total=server_assignment_count"),
		seriesForColumns(seconds, prefix, "queries_duration_seconds_total=query_time client_wait_seconds_total=wait_time "+
			"server_in_transaction_seconds_total=xact_time"))
}

// seriesForColumns returns a copy of s for each "name=column" in columns.
func seriesForColumns(s series, prefix, columns string) (all []series) {
	for pair := range strings.FieldsSeq(columns) {
		name, column, _ := strings.Cut(pair, "=")
		s.name, s.value, s.help = "pgbouncer_"+prefix+name, column, column+" of SHOW "+strings.ToUpper(s.view)
		all = append(all, s)
	}
	return all
}
