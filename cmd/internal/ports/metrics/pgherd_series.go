package metrics

import "slices"

// pgherdSeries returns the series of /metrics. docs/metrics.md has a line for each.
func pgherdSeries() []series {
	return slices.Concat(verdictSeries(), nodeSeries(), replicationSeries(), clientSeries(), trafficSeries(), changeSeries(), cacheSeries(), processSeries())
}

func verdictSeries() (all []series) {
	for _, verdict := range []string{"healthy", "degraded", "down"} {
		all = append(all, series{name: "pgherd_verdict", kind: gauge, view: "pool_health", labels: "verdict='" + verdict + "'", value: "verdict=" + verdict,
			aggregate: aggregateMax, help: "1 for the verdict of SHOW POOL_HEALTH, and 0 for the other two: healthy, degraded or down"})
	}
	return all
}

func cacheSeries() []series {
	const view = "pool_cache_stats"
	return []series{
		{name: "pgherd_cache_active", kind: gauge, view: view, value: "active", help: "1 while the result cache can answer reads"},
		{name: "pgherd_cache_hits_total", kind: counter, view: view, value: "hits", help: "number of reads that the cache has answered"},
		{name: "pgherd_cache_misses_total", kind: counter, view: view, value: "misses", help: "number of cacheable reads that went to a node"},
		{name: "pgherd_cache_saved_seconds_total", kind: counter, view: view, value: "time_saved", help: "time that the nodes would have taken for the hits"},
		{name: "pgherd_cache_used_bytes", kind: gauge, view: view, value: "used_bytes", help: "memory that the cache uses"},
		{name: "pgherd_cache_differences_total", kind: counter, view: view, value: "differences",
			help: "number of verified hits whose answer differed from that of a node"},
	}
}

func nodeSeries() []series {
	const node = "node=node_id"
	checks := func(result, column string) series {
		return series{name: "pgherd_health_checks_total", kind: counter, view: "pool_health_check_stats",
			labels: node + " result='" + result + "'", value: column, help: "number of health checks, by result"}
	}
	return []series{
		{name: "pgherd_node_info", kind: gauge, view: "pool_nodes", labels: node + " host=hostname port role status",
			help: "always 1; the labels have the node's address, role and status"},
		{name: "pgherd_node_in_service", kind: gauge, view: "pool_nodes", labels: node, value: "status=waiting|up",
			help: "1 while statements may be sent to the node"},
		{name: "pgherd_node_postgres_up", kind: gauge, view: "pool_nodes", labels: node, value: "pg_status=up",
			help: "1 while PostgreSQL on the node answers health checks"},
		{name: "pgherd_node_primary", kind: gauge, view: "pool_nodes", labels: node, value: "role=primary",
			help: "1 if the node is the primary"},
		{name: "pgherd_node_status_changed_timestamp_seconds", kind: gauge, view: "pool_nodes", labels: node, value: "last_status_change",
			help: "time of the last change of the node's role or status"},
		checks("success", "success_count"), checks("failure", "fail_count"),
		{name: "pgherd_health_check_retries_total", kind: counter, view: "pool_health_check_stats", labels: node, value: "retry_count",
			help: "number of retries of failed health checks"},
		{name: "pgherd_node_reads_total", kind: counter, view: "pool_load", labels: node, value: "reads", help: "number of reads that the node has finished"},
		{name: "pgherd_node_read_seconds_total", kind: counter, view: "pool_load", labels: node, value: "read_time", help: "time that the node has taken for its reads"},
		{name: "pgherd_node_read_errors_total", kind: counter, view: "pool_load", labels: node, value: "errors",
			help: "number of reads that were canceled or met a fault of the node, even if they were retried"},
		{name: "pgherd_node_avoided", kind: gauge, view: "pool_load", labels: node, value: "balancing=avoided", help: "1 while the standby gets only trial reads"},
		{name: "pgherd_retries_total", kind: counter, view: "pool_retries", labels: node + " reason", value: "retried",
			help: "number of statements that were sent again after failing on the node"},
		{name: "pgherd_retries_given_up_total", kind: counter, view: "pool_retries", labels: node + " reason",
			value: "given_up", help: "number of statements that were refused a further attempt"},
		{name: "pgherd_routed_statements_total", kind: counter, view: "pool_routes", labels: node + " reason", value: "count",
			help: "number of times that a session was assigned a server connection to the node, by routing reason; a transaction counts once per assignment, not per statement"},
	}
}

func replicationSeries() []series {
	const node = "node=node_id"
	nodeGauge := func(name, value, help string) series {
		return series{name: name, kind: gauge, view: "pool_replication", labels: node, where: "node_id", value: value, help: help}
	}
	return []series{
		nodeGauge("pgherd_node_streaming", "replication_state=streaming", "1 while a standby streams WAL from another node"),
		nodeGauge("pgherd_node_wal_position_bytes", "lsn", "WAL position: the insert LSN of the primary, or the replay LSN of a standby"),
		nodeGauge("pgherd_node_replay_lag_bytes", "behind_bytes", "WAL that the node has yet to replay; absent while its position is unknown"),
		nodeGauge("pgherd_node_replay_lag_seconds", "behind", "how long the node has been behind the primary; absent while it is caught up"),
		nodeGauge("pgherd_node_timeline", "timeline", "timeline of the node"),
		{name: "pgherd_receiver_lag_bytes", kind: gauge, view: "pool_replication", labels: "receiver=application_name", value: "behind_bytes",
			where: "role=receiver", aggregate: aggregateMax, help: "WAL that a receiver other than a node has yet to write"},
	}
}

func clientSeries() []series {
	const pair = "database user"
	servers := func(state, column string) series {
		return series{name: "pgherd_servers", kind: gauge, view: "pools", labels: pair + " state='" + state + "'", value: column,
			help: "number of server connections, by state"}
	}
	return []series{
		{name: "pgherd_clients", kind: gauge, view: "pool_clients", labels: "database user=username state", value: "count",
			help: "number of clients, by state: login, idle, active (holding a server connection) or waiting (for one)"},
		{name: "pgherd_client_longest_wait_seconds", kind: gauge, view: "pool_clients", labels: "database user=username", value: "longest_wait", aggregate: aggregateMax,
			help: "how long the first queued client has waited for a server connection; absent while no client waits"},
		{name: "pgherd_clients_limit", kind: gauge, view: "config", value: "value", where: "key=max_client_conn",
			help: "maximum number of clients (pool.max_clients)"},
		servers("idle", "sv_idle"), servers("active", "sv_active"), servers("login", "sv_login"), servers("being_canceled", "sv_being_canceled"),
		{name: "pgherd_pool_size", kind: gauge, view: "databases", labels: "database=name", value: "pool_size",
			help: "maximum number of server connections per user and node for the database"},
		{name: "pgherd_database_paused", kind: gauge, view: "databases", labels: "database=name", value: "paused", aggregate: aggregateMax,
			help: "1 while the database is paused by PAUSE"},
		{name: "pgherd_database_disabled", kind: gauge, view: "databases", labels: "database=name", value: "disabled", aggregate: aggregateMax,
			help: "1 while the database is disabled by DISABLE"},
	}
}

func trafficSeries() []series {
	total := func(name, column, help string, scale float64) series {
		return series{name: name, kind: counter, view: "stats_totals", labels: "database", value: column, scale: scale, help: help}
	}
	perNode := func(name, label, value, help string) series {
		return series{name: name, kind: counter, view: "pool_backend_stats", labels: "node=node_id " + label + "='" + value + "'",
			value: value + "_cnt", help: help}
	}
	statements := func(kind string) series {
		return perNode("pgherd_node_statements_total", "kind", kind, "number of statements sent to the node, by kind")
	}
	errors := func(severity string) series {
		return perNode("pgherd_node_errors_total", "severity", severity, "number of errors that the node returned, by severity")
	}
	return []series{
		total("pgherd_queries_total", "query_count", "number of requests answered", 0),
		total("pgherd_transactions_total", "xact_count", "number of transactions ended", 0),
		total("pgherd_received_bytes_total", "bytes_received", "bytes received from clients", 0),
		total("pgherd_sent_bytes_total", "bytes_sent", "bytes sent to clients", 0),
		total("pgherd_query_seconds_total", "query_time", "time from each request to the end of its response", micro),
		total("pgherd_transaction_seconds_total", "xact_time", "time that clients held server connections", micro),
		total("pgherd_wait_seconds_total", "wait_time", "time that clients waited for server connections", micro),
		total("pgherd_server_assignments_total", "server_assignment_count", "number of times a client was assigned a server connection", 0),
		total("pgherd_client_parses_total", "client_parse_count", "number of statements that clients prepared", 0),
		total("pgherd_server_parses_total", "server_parse_count", "number of statements prepared on nodes on behalf of clients", 0),
		total("pgherd_binds_total", "bind_count", "number of executions of prepared statements", 0),
		statements("select"), statements("insert"), statements("update"), statements("delete"), statements("ddl"), statements("other"),
		errors("error"), errors("fatal"), errors("panic"),
		{name: "pgherd_errors_total", kind: counter, view: "pool_errors", labels: "class", value: "count",
			help: "number of errors sent to clients, by SQLSTATE class (its first two characters)"},
	}
}

func changeSeries() []series {
	recovery := func(name, value, where, help string) series {
		return series{name: name, kind: gauge, view: "pool_recovery", labels: "node=node_id", value: value, where: where, aggregate: aggregateMax, help: help}
	}
	return []series{
		{name: "pgherd_epoch", kind: gauge, view: "pool_replication", value: "epoch", aggregate: aggregateMax,
			help: "current epoch, which counts the decisions about which node is the primary"},
		{name: "pgherd_primary_changed_timestamp_seconds", kind: gauge, view: "pool_failover", labels: "kind", value: "since", where: "state=done", aggregate: aggregateMax,
			help: "time of the last change of primary, by kind: promote, failover, upgrade or outside (not performed by pgherd)"},
		{name: "pgherd_known_loss_timestamp_seconds", kind: gauge, view: "pool_failover", value: "since", where: "loss=known", aggregate: aggregateMax,
			help: "time of the last change of primary with a known loss"},
		{name: "pgherd_known_loss_bytes", kind: gauge, view: "pool_failover", value: "lost_bytes", where: "loss=known",
			help: "WAL that the recorded changes of primary are known to have lost"},
		{name: "pgherd_primary_change_running", kind: gauge, view: "pool_failover", labels: "kind phase", where: "state=running",
			help: "1 while a change of primary is in progress; the labels have its kind and phase"},
		{name: "pgherd_recovery_running", kind: gauge, view: "pool_recovery", labels: "node=node_id procedure step", where: "!ended",
			help: "1 while a recovery is in progress; the labels have its procedure and step"},
		recovery("pgherd_recovery_done_bytes", "bytes", "!ended", "bytes that the current step of the recovery has processed"),
		recovery("pgherd_recovery_size_bytes", "total", "!ended", "total bytes that the current step of the recovery has to process"),
		recovery("pgherd_recovery_ended_timestamp_seconds", "ended", "ended", "time at which the node's last recovery ended"),
		recovery("pgherd_recovery_failed_timestamp_seconds", "ended", "error", "time at which a recovery of the node last failed"),
		{name: "pgherd_events_total", kind: counter, view: "pool_events", value: "id", aggregate: aggregateMax,
			help: "number of events recorded for SHOW POOL_EVENTS"},
	}
}

func processSeries() []series {
	return []series{
		{name: "pgherd_build_info", kind: gauge, view: "pool_version", labels: "version=pool_version",
			help: "always 1; the label has the version of pgherd, with the time and ID of its commit"},
		{name: "pgherd_fleet_member_reachable", kind: gauge, view: "pool_fleet", labels: "member=name", value: "reachable",
			help: "1 while the fleet's leader can reach the member"},
		{name: "pgherd_loop_clients", kind: gauge, view: "pool_loops", labels: "loop", value: "clients",
			help: "number of clients on the event loop"},
		{name: "pgherd_loop_delay_seconds", kind: gauge, view: "pool_loops", labels: "loop", value: "delay",
			help: "time that the scrape waited for the event loop, which is what a client waits too"},
	}
}
