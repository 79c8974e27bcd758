package config

import (
	"path"
	"reflect"
	"slices"
	"strings"
)

// translateParameter returns pgherd's key for a Pgpool-II or PgBouncer parameter. A Pgpool-II name may
// end with a node number. If the current section has a key of the same name, as each database has its
// own size, that key is returned.
func translateParameter(section, name string, known []string) (string, bool) {
	name = strings.TrimRight(name, "0123456789")
	if section == "" && name == "port" {
		return "listen", true
	}
	key, ok := renamedParameters()[name]
	if !ok {
		key, ok = findKeyByParts(name)
	}
	if last := key[strings.LastIndex(key, ".")+1:]; ok && slices.Contains(known, last) {
		key = joinKey(section, last)
	}
	return key, ok
}

// findKeyByParts returns the key whose parts, joined by underscores, form name. For example,
// tcp_keepidle is tcp.keepidle, and client_tls_key_file is tls.client.key_file.
func findKeyByParts(name string) (string, bool) {
	for _, side := range []string{"client", "server"} {
		if rest, ok := strings.CutPrefix(name, side+"_tls_"); ok {
			name = "tls_" + side + "_" + rest
		}
	}
	all := allLeafKeys(reflect.TypeFor[Config](), "")
	i := slices.IndexFunc(all, func(key string) bool {
		return strings.Contains(key, ".") && strings.ReplaceAll(key, ".", "_") == name
	})
	if i < 0 {
		return "", false
	}
	return all[i], true
}

// renamedParameters maps the parameters whose names cannot be derived from pgherd's keys.
func renamedParameters() map[string]string {
	return map[string]string{
		// Pgpool-II
		"listen_addresses": "listen", "unix_socket_directories": "listen", "logdir": "state_dir", "log_min_messages": "log.level",
		"memory_cache_enabled": "cache.size", "memqcache_total_size": "cache.size",
		"num_init_children": "pool.max_clients", "child_life_time": "pool.server_lifetime",
		"connection_life_time": "pool.server_idle_timeout", "client_idle_limit": "pool.client_idle_timeout",
		"authentication_timeout": "pool.client_login_timeout", "connect_timeout": "pool.server_connect_timeout",
		"backend_hostname": "nodes[].host", "hostname": "nodes[].host", "hostaddr": "nodes[].host", "backend_port": "nodes[].port", "backend_data_directory": "nodes[].data_directory",
		"backend_weight": "nodes[].weight", "backend_application_name": "nodes[].application_name", "backend_flag": "nodes[].flag",
		"health_check_user": "monitor.user", "health_check_password": "monitor.password", "health_check_database": "monitor.database",
		"sr_check_user": "monitor.user", "sr_check_password": "monitor.password", "sr_check_database": "monitor.database",
		"white_function_list": "routing.read_only_function_list", "black_function_list": "routing.write_function_list",
		"black_query_pattern_list": "routing.primary_routing_query_pattern_list", "follow_master_command": "failover.follow_primary_command",
		"allow_clear_text_frontend_auth": "auth.allow_plain_password",
		"enable_pool_hba":                "auth.type", "pool_passwd": "auth.users_file", "reset_query_list": "pool.server_reset_query",
		"unix_socket_permissions": "unix_socket_mode", "ssl": "tls.client.sslmode", "ssl_cert": "tls.client.cert_file", "ssl_key": "tls.client.key_file",
		"ssl_ca_cert": "tls.client.ca_file", "ssl_crl_file": "tls.client.crl_file", "ssl_ciphers": "tls.client.ciphers",
		"log_destination": "log.file", "log_directory": "log.file", "log_filename": "log.file",
		"delegate_ip": "fleet.virtual_ip", "wd_escalation_command": "fleet.on_leader", "wd_de_escalation_command": "fleet.on_follower",
		// PgBouncer
		"listen_addr": "listen", "listen_port": "listen", "unix_socket_dir": "listen", "logfile": "log.file", "verbose": "log.level",
		"auth_file": "auth.users_file", "auth_user": "auth.query_user", "auth_dbname": "auth.database",
		"pool_size": "pool.size", "default_pool_size": "pool.size", "min_pool_size": "pool.min_size",
		"reserve_pool_size": "pool.reserve_size", "reserve_pool_timeout": "pool.reserve_timeout", "max_client_conn": "pool.max_clients",
		"client_tls_protocols": "tls.client.min_version", "server_tls_protocols": "tls.server.min_version",
	}
}

// hasNoEquivalent reports whether name is a Pgpool-II or PgBouncer parameter that has no equivalent in
// pgherd.
func hasNoEquivalent(name string) bool {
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
	return slices.ContainsFunc(strings.Fields(patterns), func(pattern string) bool {
		ok, _ := path.Match(pattern, name)
		return ok
	})
}

// EquivalentKey returns pgherd's key for a PgBouncer or Pgpool-II parameter. For a recognized parameter
// that has no equivalent, key is "" and known is true.
func EquivalentKey(name string) (key string, known bool) {
	if key, ok := translateParameter("", name, nil); ok {
		return key, true
	}
	all := allLeafKeys(reflect.TypeFor[Config](), "")
	if i := slices.IndexFunc(all, func(key string) bool { return key == name || strings.HasSuffix(key, "."+name) }); i >= 0 {
		return all[i], true
	}
	return "", hasNoEquivalent(name)
}

// Default returns the default value of a key.
func Default(key string) any { return valueAt(Defaults(), key) }
