package metrics

import "slices"

// own is the series of /metrics. docs/metrics.md has a line for each.
func own() []series {
	return slices.Concat(nodes(), replication(), clients(), traffic(), changes(), process())
}

func nodes() []series {
	const node = "node=node_id"
	checks := func(result, column string) series {
		return series{name: "pgherd_health_checks_total", kind: counter, view: "pool_health_check_stats",
			labels: node + " result='" + result + "'", value: column, help: "health checks"}
	}
	return []series{
		{name: "pgherd_node_info", kind: gauge, view: "pool_nodes", labels: node + " host=hostname port role status",
			help: "1 for the node's address, its present role and status"},
		{name: "pgherd_node_in_service", kind: gauge, view: "pool_nodes", labels: node, value: "status=waiting|up",
			help: "1 while statements may go to the node"},
		{name: "pgherd_node_postgres_up", kind: gauge, view: "pool_nodes", labels: node, value: "pg_status=up",
			help: "1 while PostgreSQL answers there"},
		{name: "pgherd_node_primary", kind: gauge, view: "pool_nodes", labels: node, value: "role=primary",
			help: "1 for the primary"},
		{name: "pgherd_node_status_changed_timestamp_seconds", kind: gauge, view: "pool_nodes", labels: node, value: "last_status_change",
			help: "when its role or status last changed"},
		checks("success", "success_count"), checks("failure", "fail_count"),
		{name: "pgherd_health_check_retries_total", kind: counter, view: "pool_health_check_stats", labels: node, value: "retry_count",
			help: "repetitions of health checks that had failed"},
		{name: "pgherd_routed_statements_total", kind: counter, view: "pool_routes", labels: node + " reason", value: "count",
			help: "statements that went to the node, and why there"},
	}
}

func replication() []series {
	const node = "node=node_id"
	of := func(name, value, help string) series {
		return series{name: name, kind: gauge, view: "pool_replication", labels: node, where: "node_id", value: value, help: help}
	}
	return []series{
		of("pgherd_node_streaming", "replication_state=streaming", "1 while a standby streams its log from another node"),
		of("pgherd_node_wal_position_bytes", "lsn", "position in the log: written by the primary, replayed by a standby"),
		of("pgherd_node_replay_lag_bytes", "behind_bytes", "log that the node has yet to replay; absent while its position is not known"),
		of("pgherd_node_replay_lag_seconds", "behind", "for how long the node has been behind the primary; absent while it is not"),
		of("pgherd_node_timeline", "timeline", "its timeline"),
		{name: "pgherd_receiver_lag_bytes", kind: gauge, view: "pool_replication", labels: "receiver=application_name", value: "behind_bytes",
			where: "role=receiver", rows: most, help: "log that a receiver which is no node has yet to write"},
	}
}

func clients() []series {
	const pair = "database user"
	servers := func(state, column string) series {
		return series{name: "pgherd_servers", kind: gauge, view: "pools", labels: pair + " state='" + state + "'", value: column,
			help: "connections to nodes"}
	}
	return []series{
		{name: "pgherd_clients", kind: gauge, view: "pool_clients", labels: "database user=username state", value: "count",
			help: "clients that log in, are idle, active (with a server) or waiting (for one)"},
		{name: "pgherd_client_longest_wait_seconds", kind: gauge, view: "pool_clients", labels: "database user=username", value: "longest_wait", rows: most,
			help: "for how long the first client in line has waited for a server; absent while nobody waits"},
		{name: "pgherd_clients_limit", kind: gauge, view: "config", value: "value", where: "key=max_client_conn",
			help: "pool.max_clients"},
		servers("idle", "sv_idle"), servers("active", "sv_active"), servers("login", "sv_login"), servers("being_canceled", "sv_being_canceled"),
		{name: "pgherd_pool_size", kind: gauge, view: "databases", labels: "database=name", value: "pool_size",
			help: "connections that each user of the database may have to each node"},
		{name: "pgherd_database_paused", kind: gauge, view: "databases", labels: "database=name", value: "paused", rows: most,
			help: "1 after PAUSE"},
		{name: "pgherd_database_disabled", kind: gauge, view: "databases", labels: "database=name", value: "disabled", rows: most,
			help: "1 after DISABLE"},
	}
}

func traffic() []series {
	total := func(name, column, help string, scale float64) series {
		return series{name: name, kind: counter, view: "stats_totals", labels: "database", value: column, scale: scale, help: help}
	}
	perNode := func(name, label, value, help string) series {
		return series{name: name, kind: counter, view: "pool_backend_stats", labels: "node=node_id " + label + "='" + value + "'",
			value: value + "_cnt", help: help}
	}
	statements := func(kind string) series {
		return perNode("pgherd_node_statements_total", "kind", kind, "statements that the node was given")
	}
	errors := func(severity string) series {
		return perNode("pgherd_node_errors_total", "severity", severity, "errors that the node has told")
	}
	return []series{
		total("pgherd_queries_total", "query_count", "requests that were answered", 0),
		total("pgherd_transactions_total", "xact_count", "transactions that have ended", 0),
		total("pgherd_received_bytes_total", "bytes_received", "bytes from clients", 0),
		total("pgherd_sent_bytes_total", "bytes_sent", "bytes to clients", 0),
		total("pgherd_query_seconds_total", "query_time", "time from requests to the ends of their answers", micro),
		total("pgherd_transaction_seconds_total", "xact_time", "time that clients had a server", micro),
		total("pgherd_wait_seconds_total", "wait_time", "time that clients have waited for a server", micro),
		total("pgherd_server_assignments_total", "server_assignment_count", "how often a client was given a server", 0),
		total("pgherd_client_parses_total", "client_parse_count", "statements that clients have prepared", 0),
		total("pgherd_server_parses_total", "server_parse_count", "statements that nodes had to prepare for them", 0),
		total("pgherd_binds_total", "bind_count", "executions of prepared statements", 0),
		statements("select"), statements("insert"), statements("update"), statements("delete"), statements("ddl"), statements("other"),
		errors("error"), errors("fatal"), errors("panic"),
		{name: "pgherd_errors_total", kind: counter, view: "pool_errors", labels: "class", value: "count",
			help: "errors that clients were told, by the first two characters of SQLSTATE"},
	}
}

func changes() []series {
	recovery := func(name, value, where, help string) series {
		return series{name: name, kind: gauge, view: "pool_recovery", labels: "node=node_id", value: value, where: where, rows: most, help: help}
	}
	return []series{
		{name: "pgherd_epoch", kind: gauge, view: "pool_replication", value: "epoch", rows: most,
			help: "counts the decisions about who is primary"},
		{name: "pgherd_primary_changed_timestamp_seconds", kind: gauge, view: "pool_failover", labels: "kind", value: "since", where: "state=done", rows: most,
			help: "when the primary last changed by promote, failover, or outside (by somebody else)"},
		{name: "pgherd_primary_change_running", kind: gauge, view: "pool_failover", labels: "kind phase", where: "state=running",
			help: "1 for the change under way and the phase that it is in"},
		{name: "pgherd_recovery_running", kind: gauge, view: "pool_recovery", labels: "node=node_id procedure step", where: "!ended",
			help: "1 for a recovery under way and the step that it is in"},
		recovery("pgherd_recovery_done_bytes", "bytes", "!ended", "what the present step of the recovery has done"),
		recovery("pgherd_recovery_size_bytes", "total", "!ended", "what that step has to do"),
		recovery("pgherd_recovery_ended_timestamp_seconds", "ended", "ended", "when the last recovery of the node ended"),
		recovery("pgherd_recovery_failed_timestamp_seconds", "ended", "error", "when a recovery of the node last failed"),
		{name: "pgherd_events_total", kind: counter, view: "pool_events", value: "id", rows: most,
			help: "events of SHOW POOL_EVENTS"},
	}
}

func process() []series {
	return []series{
		{name: "pgherd_build_info", kind: gauge, view: "pool_version", labels: "version=pool_version",
			help: "1; the label has the version of pgherd, with the time and ID of its commit"},
		{name: "pgherd_fleet_member_reachable", kind: gauge, view: "pool_fleet", labels: "member=name", value: "reachable",
			help: "1 while the fleet's leader hears from the member"},
		{name: "pgherd_loop_clients", kind: gauge, view: "pool_loops", labels: "loop", value: "clients",
			help: "clients of an event loop"},
		{name: "pgherd_loop_delay_seconds", kind: gauge, view: "pool_loops", labels: "loop", value: "delay",
			help: "how long the event loop let the scrape wait: as long as any client"},
	}
}
