package migration

import (
	"regexp"
	"strings"

	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/config/sections"
)

// convertPooling converts the limits of Pgpool-II's child processes, each of which serves one client.
func (p *pgpoolConverter) convertPooling() {
	children, reserved := p.number(p.params, "num_init_children", 32), p.number(p.params, "reserved_connections", 0)
	clients := children - reserved
	if reserved == 0 { // Further clients then wait in the kernel's queue, whereas pgherd would refuse them.
		clients += children * p.number(p.params, "listen_backlog_multiplier", 2)
	}
	if p.isOn(p.params, "load_balance_mode") && len(p.addresses) > 1 {
		p.set("pool.mode", "transaction", "session mode would send all reads to the primary")
		p.set("routing.primary_reads", "weight", "as in Pgpool-II, the primary serves its share of the reads")
		p.warn("clients now share server connections between transactions, because pgherd balances reads only in transaction mode; " +
			"it keeps each session's settings and state, with the exceptions that docs/sessions.md lists")
		p.noteTransactionMode()
		p.note("a read runs on a standby only if the standby has all earlier writes; consistency: eventual allows stale reads, as Pgpool-II did")
	} else {
		p.set("pool.mode", "session", "as in Pgpool-II, each client keeps a server connection")
	}
	p.set("pool.size", children-reserved, "num_init_children")
	p.set("pool.max_clients", clients, "num_init_children, plus the clients that Pgpool-II would queue")
	p.set("pool.query_wait_timeout", "0s", "as in Pgpool-II, a queued client waits without a limit")
	p.set("pool.query_wait_notify", "0s", "")
	p.note("pool.size applies to each combination of user and database, whereas num_init_children applied to all together")
	if !p.isOn(p.params, "connection_cache") {
		p.params["reset_query_list"] = setting{name: "reset_query_list"} // Without a reset query, a session's connection is closed.
	}
	if _, ok := p.params["relcache_expire"]; !ok {
		p.note("pgherd reads the catalog again after routing.relcache_expire, 5 minutes; Pgpool-II's default is never")
	}
}

var (
	// convertedElsewhere matches the parameters that are converted together with others.
	convertedElsewhere = regexp.MustCompile(`^(backend_(hostname|port|weight|data_directory|application_name|flag)\d+|backend_clustering_mode|` +
		`master_slave_(sub_)?mode|replication_mode|listen_addresses|port|socket_dir|unix_socket_directories|pcp_(listen_addresses|port|socket_dir)|` +
		`sr_check_(user|password|database)|health_check_.*|enable_pool_hba|pool_passwd|allow_clear_text_frontend_auth|` +
		`ssl(_cert|_key|_ca_cert|_ca_cert_dir|_crl_file|_ciphers|_passphrase_command)?|` +
		`memqcache_total_size|num_init_children|reserved_connections|listen_backlog_multiplier|connection_cache|` +
		`(failover|failback|follow_primary|follow_master)_command|failover_on_backend_error|auto_failback(_interval)?|detach_false_primary|` +
		`use_watchdog|(hostname|wd_port|other_pgpool_hostname|other_wd_port)\d+|wd_(hostname|port|escalation_command|de_escalation_command)|delegate_ip|if_up_cmd)$`)

	// notNeeded matches parameters without a counterpart that package config does not know as such.
	notNeeded = regexp.MustCompile(`^((log|logging|syslog|heartbeat|other|replication|memqcache|query_cache|statement_cache)_.*|debug_level|` +
		`pgpool_port\d+|(white|black)_memqcache_table_list|use_syslog|print_timestamp|parallel_mode|system_db_.*|pgpool2_hostname|pcp_timeout)$`)

	// leftToUser matches the parameters whose values are rarely right for their counterparts in pgherd.
	leftToUser = regexp.MustCompile(`^(logdir|log_destination|recovery_(timeout|user|password|database)|client_idle_limit_in_recovery)$`)
)

// convertCache turns the result cache on, with the memory of Pgpool-II's query cache.
func (p *pgpoolConverter) convertCache(enabled setting) {
	total := "64MB"
	if s, ok := p.params["memqcache_total_size"]; ok {
		total = s.value
	}
	if strings.Trim(total, "0123456789") == "" {
		total += "B"
	}
	size, err := sections.ParseSize(total)
	if err != nil {
		p.refuse("%s: memqcache_total_size: %v", enabled.location, err)
		return
	}
	p.set("cache.size", max(size, 1<<20).String(), "memory_cache_enabled and memqcache_total_size")
	p.warn("%s: the result cache works only with pool.mode: transaction, and if the monitor role may open a replication "+
		"connection; it never returns outdated rows, so expiry times and table lists were not imported (docs/cache.md)", enabled.location)
}

// convertParameter converts a parameter that does not depend on others.
func (p *pgpoolConverter) convertParameter(s setting) {
	switch s.name {
	case "log_connections", "log_disconnections", "log_min_messages": // notNeeded matches these too.
		p.convertGeneric(s)
	case "read_only_function_list", "white_function_list":
		p.convertGeneric(s)
		if s.value != "" {
			p.warn("%s: Pgpool-II sent all functions that %s does not name to the primary; pgherd also lets a standby run those that are STABLE or IMMUTABLE", s.location, s.name)
		}
	case "delay_threshold_by_time":
		p.convertGeneric(s)
		if strings.Trim(s.value, "0123456789") == "" && !isZero(s.value) {
			p.warn("%s: %s was read as milliseconds, but Pgpool-II 4.4 reads it as seconds", s.location, s.name)
		}
	case "memory_cache_enabled":
		if p.isOn(p.params, s.name) {
			p.convertCache(s)
		}
	case "unix_socket_group":
		if s.value != "" {
			p.warn("%s: unix_socket_group was not imported; the socket belongs to the group of pgherd's process", s.location)
		}
	case "recovery_1st_stage_command", "recovery_2nd_stage_command":
		if s.value != "" {
			p.warn("%s: %s was not imported; RECOVER NODE and pcp_recovery_node need nodes[].access, or the scripts as "+
				"docs/migrating.md#recovery-scripts describes", s.location, s.name)
		}
	default:
		p.convertOtherParameter(s)
	}
}

func (p *pgpoolConverter) convertOtherParameter(s setting) {
	switch {
	case convertedElsewhere.MatchString(s.name):
	case leftToUser.MatchString(s.name):
		counterpart, _ := config.FindParameter(s.name, config.Pgpool)
		p.note("%s: %s was not imported; its counterpart is %s", s.location, s.name, counterpart.Key)
	case notNeeded.MatchString(s.name), strings.Contains(s.name, "recovery"):
		p.noEquivalent(s.name)
	case strings.HasPrefix(s.name, "connect_timeout") && s.name != "connect_timeout":
		p.note("%s: %s was not imported, because pool.server_connect_timeout applies to all nodes", s.location, s.name)
	default:
		p.convertGeneric(s)
	}
}
