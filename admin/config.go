package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/config"
)

// poolSettings lists every key of the configuration file.
func poolSettings(d Deps) view {
	v := view{name: "pool_settings", privilege: privilegeStats,
		help: "the current configuration, by pgherd's keys"}
	type row struct {
		config.Setting
		visible string
		pending bool
	}
	fetch := func(ctx context.Context) (rows []row, _ error) {
		pending := d.Process.PendingRestart()
		for _, s := range d.Config().Settings() {
			rows = append(rows, row{s, visibleValue(ctx, s), slices.Contains(pending, s.Key)})
		}
		return rows, nil
	}
	return withColumns(v, fetch, []column[row]{
		{"name", typeText, "The [key](configuration.md).", func(s *row) any { return s.Key }},
		{"setting", typeText, "Value that is in effect.", func(s *row) any { return s.visible }},
		{"default", typeText, "Default value.", func(s *row) any { return s.Default }},
		{"reloadable", typeBool, "Whether it can change without a restart.", func(s *row) any { return s.Changeable }},
		{"pending_restart", typeBool, "Whether a changed value awaits a restart.",
			func(s *row) any { return s.pending }},
	})
}

// poolStatus has the 3 columns of Pgpool-II 4.7. It lists the parameters that pgherd shares with
// Pgpool-II, under Pgpool-II's names.
func poolStatus(d Deps) view {
	v := view{name: "pool_status", privilege: privilegeNone, style: pgpoolStyle,
		help: "configuration parameters, by Pgpool-II's names"}
	fetch := listed(func() []parameter { return pgpoolParameters(d) })
	return withColumns(v, fetch, []column[parameter]{
		{"item", typeText, "Name of the parameter.", func(p *parameter) any { return p.name }},
		{"value", typeText, "Value that is in effect.", func(p *parameter) any { return p.value }},
		{"description", typeText, "What it means.", func(p *parameter) any { return p.description }},
	})
}

type parameter struct{ name, value, description string }

// pgpoolParameters returns the Pgpool-II parameters that have the same meaning in pgherd.
func pgpoolParameters(d Deps) []parameter {
	c := d.Config()
	list := []parameter{
		{"backend_clustering_mode", "1", "streaming replication"},
		{"listen_addresses", strings.Join(c.Listen, ","), "addresses and ports that clients connect to"},
		{"num_init_children", strconv.Itoa(c.Pool.MaxClients), "maximum number of clients (pool.max_clients)"},
		{"max_pool", strconv.Itoa(c.Pool.Size), "maximum server connections per user, database and node (pool.size)"},
		{"authentication_timeout", seconds(c.Pool.ClientLoginTimeout), "time allowed for a client login, in seconds"},
		{"allow_clear_text_frontend_auth", onOff(c.Auth.AllowPlainPassword), "allow clear-text passwords without TLS"},
		{"connection_life_time", seconds(c.Pool.ServerIdleTimeout), "idle time after which a server connection is closed, in seconds"},
		{"client_idle_limit", seconds(c.Pool.ClientIdleTimeout), "idle time after which a client is disconnected, in seconds"},
		{"load_balance_mode", onOff(c.Routing.LoadBalanceMode), "send reads to standbys"},
		{"connect_timeout", strconv.FormatInt(c.Pool.ServerConnectTimeout.Milliseconds(), 10), "timeout for connecting to a node, in milliseconds"},
		{"health_check_period", seconds(c.HealthCheck.Period), "interval between health checks of a node, in seconds"},
		{"health_check_timeout", seconds(c.HealthCheck.Timeout), "timeout of a health check, in seconds"},
		{"health_check_user", c.Monitor.User, "user that health checks log in as"},
		{"health_check_database", c.Monitor.Database, "database that health checks connect to"},
		{"health_check_max_retries", strconv.Itoa(c.HealthCheck.MaxRetries), "number of times that a failed health check is retried"},
		{"health_check_retry_delay", seconds(c.HealthCheck.RetryDelay), "delay between health check retries, in seconds"},
		{"recovery_timeout", seconds(c.Recovery.Timeout), "time allowed for a recovered node to start, in seconds"},
		{"recovery_user", c.Recovery.User, "user that runs the recovery scripts"},
		{"recovery_database", c.Recovery.Database, "database in which the recovery scripts are run"},
		{"recovery_1st_stage_command", c.Recovery.FirstStage, "script for the first stage of recovery"},
		{"recovery_2nd_stage_command", c.Recovery.SecondStage, "script for the second stage of recovery"},
		{"client_idle_limit_in_recovery", strconv.Itoa(c.Recovery.ClientIdleLimit), "idle limit for clients in the second " +
			"stage of recovery, in seconds"},
	}
	snap := d.Topology.Current()
	total := totalWeight(snap.ConfiguredNodes())
	for _, n := range snap.ConfiguredNodes() {
		id := strconv.Itoa(int(n.ID))
		list = append(list,
			parameter{"backend_hostname" + id, n.Host, "hostname of node " + id},
			parameter{"backend_port" + id, strconv.Itoa(n.Port), "port of node " + id},
			parameter{"backend_weight" + id, fmt.Sprintf("%f", weightShare(n.Weight, total)), "weight of node " + id},
			parameter{"backend_data_directory" + id, n.DataDirectory, "data directory of node " + id},
			parameter{"backend_status" + id, n.Status.String(), "status of node " + id},
			parameter{"standby_delay" + id, strconv.FormatUint(replicationDelay(d.Topology, snap.Primary, n.ID), 10), "replication delay of node " + id},
			parameter{"backend_application_name" + id, n.Name, "application_name of node " + id})
	}
	return list
}

// seconds formats d as a number of seconds, without a unit.
func seconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }

func onOff(b bool) string { return map[bool]string{true: "on", false: "off"}[b] }

// configView has the 4 columns of PgBouncer 1.25. It lists the parameters that pgherd shares with
// PgBouncer, under PgBouncer's names.
func configView(d Deps) view {
	v := view{name: "config", privilege: privilegeStats, style: pgbouncerStyle,
		help: "configuration parameters, by PgBouncer's names"}
	type row struct {
		key, value, initial string
		changeable          bool
	}
	fetch := listed(func() (rows []row) {
		names := pgbouncerNames()
		for _, s := range d.Config().Settings() {
			r := row{names[s.Key], pgbouncerValue(s.Value), pgbouncerValue(s.Default), s.Changeable}
			if s.Items != nil {
				r.value, r.initial = strings.Join(s.Items, ", "), strings.Join(s.DefaultItems, ", ")
			}
			if r.key != "" {
				rows = append(rows, r)
			}
		}
		// check_postgres recognizes PgBouncer by this parameter.
		return append(rows, row{key: "log_pooler_errors", value: "1", initial: "1"})
	})
	return withColumns(v, fetch, []column[row]{
		{"key", typeText, "Name of the parameter.", func(r *row) any { return r.key }},
		{"value", typeText, "Value that is in effect. Durations are in seconds.", func(r *row) any { return r.value }},
		{"default", typeText, "Default value.", func(r *row) any { return r.initial }},
		{"changeable", typeText, "`yes` if it can change without a restart.",
			func(r *row) any { return yesNo(r.changeable) }},
	})
}

func yesNo(b bool) string { return map[bool]string{true: "yes", false: "no"}[b] }

// pgbouncerValue formats a setting as PgBouncer does: a duration in seconds, and a boolean as 0 or 1.
// Other values are unchanged.
func pgbouncerValue(value string) string {
	if d, err := time.ParseDuration(value); err == nil {
		return seconds(d)
	}
	switch value {
	case "true", "false":
		return strconv.Itoa(bit(value == "true"))
	}
	return value
}

// pgbouncerNames maps pgherd's configuration keys to PgBouncer's parameter names.
func pgbouncerNames() map[string]string {
	names := map[string]string{
		"listen": "listen_addr", "unix_socket_mode": "unix_socket_mode", "auth.type": "auth_type", "auth.users_file": "auth_file",
		"auth.hba_file": "auth_hba_file", "auth.ident_file": "auth_ident_file", "auth.query_user": "auth_user", "auth.query": "auth_query",
		"auth.database": "auth_dbname", "console.admin_users": "admin_users", "console.stats_users": "stats_users",
		"pool.mode": "pool_mode", "pool.size": "default_pool_size", "pool.min_size": "min_pool_size", "pool.reserve_size": "reserve_pool_size",
		"pool.reserve_timeout": "reserve_pool_timeout", "pool.max_clients": "max_client_conn",
		"tls.client.sslmode": "client_tls_sslmode", "tls.server.sslmode": "server_tls_sslmode",
		"tcp.keepalive": "tcp_keepalive", "tcp.keepidle": "tcp_keepidle", "tcp.keepintvl": "tcp_keepintvl", "tcp.keepcnt": "tcp_keepcnt",
		"tcp.user_timeout": "tcp_user_timeout", "log.file": "logfile",
		"log.connections": "log_connections", "log.disconnections": "log_disconnections",
	}
	for _, same := range []string{"max_db_connections", "max_db_client_connections", "max_user_connections", "max_user_client_connections",
		"query_wait_timeout", "query_wait_notify", "query_timeout", "transaction_timeout", "idle_transaction_timeout",
		"client_idle_timeout", "client_login_timeout", "suspend_timeout", "server_lifetime", "server_idle_timeout", "server_connect_timeout",
		"server_login_retry", "max_prepared_statements", "application_name_add_host"} {
		names["pool."+same] = same
	}
	names["auth.scram_iterations"] = "scram_iterations"
	return names
}
