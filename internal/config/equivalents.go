package config

import (
	"path"
	"slices"
	"strings"
)

// translateParameter returns pgherd's key for a Pgpool-II or PgBouncer parameter. A Pgpool-II name may
// end with a node number. If the current section has a key of the same name, as each database has its
// own size, that key is returned.
func translateParameter(section, name string, known []string) (string, bool) {
	name = strings.TrimRight(name, "0123456789")
	p, ok := FindParameter(name, PgBouncer, Pgpool)
	key := p.Key
	switch {
	case name == "port" && section != "", strings.HasSuffix("."+key, "."+name):
		return "", false // The name is pgherd's too, so it is probably in the wrong section.
	case !ok:
		key, ok = findKeyByParts(name)
	}
	if last := key[strings.LastIndex(key, ".")+1:]; ok && slices.Contains(known, last) {
		key = joinKey(section, last)
	}
	return key, ok
}

// findKeyByParts returns the key whose parts, joined by underscores, form name, as pool.size does for pool_size.
func findKeyByParts(name string) (string, bool) {
	for _, key := range leafKeys() {
		if strings.Contains(key, ".") && strings.ReplaceAll(key, ".", "_") == name {
			return key, true
		}
	}
	return "", false
}

// HasNoEquivalent reports whether name is a Pgpool-II or PgBouncer parameter that has no equivalent in
// pgherd.
func HasNoEquivalent(name string) bool {
	const patterns = `wd_* use_watchdog heartbeat_* arping_* if_*_cmd if_cmd_path trusted_server* ping_path failover_when_quorum_exists
		failover_require_consensus allow_multiple_failover_* enable_consensus_* fail_over_on_backend_error clear_memqcache_* pgpool_port health_check_test
		failover_on_backend_* *_affected_tuples_mismatch search_primary_node_timeout sr_check_period pcp_*
		memqcache_m* memqcache_expire memqcache_auto_* memqcache_cache_* memqcache_oiddir cache_*safe_memqcache_table_list relcache_size relcache_query_target enable_shared_relcache track_*
		backend_clustering_mode replicat* insert_lock lobj_lock_table check_temp_table dml_adaptive_object_relationship_list
		process_management_* *_spare_children child_max_connections reserved_connections connection_cache max_pool serialize_accept listen_backlog*
		ignore_leading_white_space client_min_messages logging_collector log_hostname log_line_prefix log_*statement log_client_messages log_backend_messages
		log_error_verbosity log_pcp_processes log_standby_delay log_rotation_* log_truncate_on_rotation log_file_mode notice_per_node_statement
		syslog* pid_file_name work_dir unix_socket_group ssl_dh_params_file ssl_ecdh_curve ssl_prefer_server_ciphers ssl_passphrase_command ssl_ca_cert_dir
		ignore_startup_parameters server_round_robin load_balance_hosts peer_id so_reuseport dns_* resolv_conf pidfile conffile service_name job_name
		pkt_buf max_packet_size sbuf_loopcnt stats_period log_stats log_pooler_errors autodb_idle_timeout pool_idle_timeout
		cancel_wait_timeout login_notify_message server_fast_close disable_pqexec tcp_defer_accept tcp_socket_buffer *_tls_dheparams
		*_tls_ecdhcurve *_tls13_ciphers auth_ldap_options`
	_, found := FindParameter(name, PgBouncer, Pgpool)
	return !found && slices.ContainsFunc(strings.Fields(patterns), func(pattern string) bool {
		ok, _ := path.Match(pattern, name)
		return ok
	})
}
