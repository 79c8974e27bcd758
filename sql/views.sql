-- Creates the console's views in the schema pgherd of a PostgreSQL database, so that they
-- can be joined with PostgreSQL's own views. Run it as a superuser:
--
--   psql -d DATABASE -v host=HOST -v port=9999 -v user=STATS_USER -v grantee=ROLE -f views.sql
--
-- host and port are pgherd's address as seen from the PostgreSQL server, and dbname is the
-- name of the console database (default pgpool). user is one of console.stats_users; if you
-- omit it, create a user mapping for the foreign server pgherd yourself. grantee is a role
-- that may read the views; if you omit it, only the owner may read them.
--
-- The script does not ask for a password. Add the password to the user mapping,
--
--   ALTER USER MAPPING FOR CURRENT_USER SERVER pgherd OPTIONS (ADD password '...');
--
-- or to the password file of the server's operating system user. The views connect as their
-- owner, so readers need no access to the foreign server and cannot see the password.
--
-- To upgrade the views, run DROP SCHEMA pgherd CASCADE and then run this script again. The
-- foreign server and its user mapping are kept.

\set ON_ERROR_STOP on
\if :{?host}
\else
    \set host 127.0.0.1
\endif
\if :{?port}
\else
    \set port 9999
\endif
\if :{?dbname}
\else
    \set dbname pgpool
\endif

BEGIN;

SET LOCAL search_path = pg_catalog, pg_temp;

-- The views call dblink with their owner's rights, so no other user may own its schema.
SELECT NOT EXISTS (SELECT FROM pg_extension WHERE extname = 'dblink') AS no_dblink \gset
\if :no_dblink
CREATE SCHEMA pgherd_dblink;
CREATE EXTENSION dblink SCHEMA pgherd_dblink;
\endif
SELECT n.nspname AS dblink_schema
  FROM pg_catalog.pg_extension AS e JOIN pg_catalog.pg_namespace AS n ON n.oid = e.extnamespace
 WHERE e.extname = 'dblink' \gset

CREATE SERVER IF NOT EXISTS pgherd FOREIGN DATA WRAPPER dblink_fdw
    OPTIONS (host :'host', port :'port', dbname :'dbname', connect_timeout '5');
\if :{?user}
CREATE USER MAPPING IF NOT EXISTS FOR CURRENT_USER SERVER pgherd OPTIONS (user :'user');
\endif

CREATE SCHEMA pgherd;
-- The views of the console; a test of package admin writes them.

CREATE FUNCTION pgherd.read_pool_overview() RETURNS TABLE ("node" integer, "address" text, "role" text, "state" text, "lag_mb" numeric, "read_pct" integer)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "node", "address", "role", "state", "lag_mb", "read_pct" FROM pool_overview'::text)
        AS t ("node" integer, "address" text, "role" text, "state" text, "lag_mb" numeric, "read_pct" integer)
$$;
CREATE VIEW pgherd.pool_overview AS SELECT * FROM pgherd.read_pool_overview();
COMMENT ON VIEW pgherd.pool_overview IS 'the nodes at a glance, in 80 columns';

CREATE FUNCTION pgherd.read_pool_nodes() RETURNS TABLE ("node_id" integer, "hostname" text, "port" integer, "status" text, "pg_status" text, "lb_weight" numeric, "role" text, "pg_role" text, "select_cnt" bigint, "load_balance_node" boolean, "replication_delay" bigint, "replication_state" text, "replication_sync_state" text, "last_status_change" timestamp with time zone)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "node_id", "hostname", "port", "status", "pg_status", "lb_weight", "role", "pg_role", "select_cnt", "load_balance_node", "replication_delay", "replication_state", "replication_sync_state", "last_status_change" FROM pool_nodes'::text)
        AS t ("node_id" integer, "hostname" text, "port" integer, "status" text, "pg_status" text, "lb_weight" numeric, "role" text, "pg_role" text, "select_cnt" bigint, "load_balance_node" boolean, "replication_delay" bigint, "replication_state" text, "replication_sync_state" text, "last_status_change" timestamp with time zone)
$$;
CREATE VIEW pgherd.pool_nodes AS SELECT * FROM pgherd.read_pool_nodes();
COMMENT ON VIEW pgherd.pool_nodes IS 'the nodes, their roles and statuses';

CREATE FUNCTION pgherd.read_pool_version() RETURNS TABLE ("pool_version" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "pool_version" FROM pool_version'::text)
        AS t ("pool_version" text)
$$;
CREATE VIEW pgherd.pool_version AS SELECT * FROM pgherd.read_pool_version();
COMMENT ON VIEW pgherd.pool_version IS 'the version of pgherd';

CREATE FUNCTION pgherd.read_pool_processes() RETURNS TABLE ("pool_pid" bigint, "start_time" timestamp with time zone, "client_connection_count" bigint, "database" text, "username" text, "backend_connection_time" timestamp with time zone, "pool_counter" bigint, "status" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "pool_pid", "start_time", "client_connection_count", "database", "username", "backend_connection_time", "pool_counter", "status" FROM pool_processes'::text)
        AS t ("pool_pid" bigint, "start_time" timestamp with time zone, "client_connection_count" bigint, "database" text, "username" text, "backend_connection_time" timestamp with time zone, "pool_counter" bigint, "status" text)
$$;
CREATE VIEW pgherd.pool_processes AS SELECT * FROM pgherd.read_pool_processes();
COMMENT ON VIEW pgherd.pool_processes IS 'client sessions, in the format of Pgpool-II''s processes';

CREATE FUNCTION pgherd.read_pool_pools() RETURNS TABLE ("pool_pid" bigint, "start_time" timestamp with time zone, "client_connection_count" bigint, "pool_id" integer, "backend_id" integer, "database" text, "username" text, "backend_connection_time" timestamp with time zone, "client_connection_time" timestamp with time zone, "client_disconnection_time" timestamp with time zone, "client_idle_duration" bigint, "majorversion" integer, "minorversion" integer, "pool_counter" bigint, "pool_backendpid" bigint, "pool_connected" integer, "status" text, "load_balance_node" integer, "client_host" text, "client_port" text, "statement" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "pool_pid", "start_time", "client_connection_count", "pool_id", "backend_id", "database", "username", "backend_connection_time", "client_connection_time", "client_disconnection_time", "client_idle_duration", "majorversion", "minorversion", "pool_counter", "pool_backendpid", "pool_connected", "status", "load_balance_node", "client_host", "client_port", "statement" FROM pool_pools'::text)
        AS t ("pool_pid" bigint, "start_time" timestamp with time zone, "client_connection_count" bigint, "pool_id" integer, "backend_id" integer, "database" text, "username" text, "backend_connection_time" timestamp with time zone, "client_connection_time" timestamp with time zone, "client_disconnection_time" timestamp with time zone, "client_idle_duration" bigint, "majorversion" integer, "minorversion" integer, "pool_counter" bigint, "pool_backendpid" bigint, "pool_connected" integer, "status" text, "load_balance_node" integer, "client_host" text, "client_port" text, "statement" text)
$$;
CREATE VIEW pgherd.pool_pools AS SELECT * FROM pgherd.read_pool_pools();
COMMENT ON VIEW pgherd.pool_pools IS 'server connections, in the format of Pgpool-II''s pools';

CREATE FUNCTION pgherd.read_pool_cache() RETURNS TABLE ("num_cache_hits" bigint, "num_selects" bigint, "cache_hit_ratio" numeric, "num_hash_entries" bigint, "used_hash_entries" bigint, "num_cache_entries" bigint, "used_cache_entries_size" bigint, "free_cache_entries_size" bigint, "fragment_cache_entries_size" bigint)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "num_cache_hits", "num_selects", "cache_hit_ratio", "num_hash_entries", "used_hash_entries", "num_cache_entries", "used_cache_entries_size", "free_cache_entries_size", "fragment_cache_entries_size" FROM pool_cache'::text)
        AS t ("num_cache_hits" bigint, "num_selects" bigint, "cache_hit_ratio" numeric, "num_hash_entries" bigint, "used_hash_entries" bigint, "num_cache_entries" bigint, "used_cache_entries_size" bigint, "free_cache_entries_size" bigint, "fragment_cache_entries_size" bigint)
$$;
CREATE VIEW pgherd.pool_cache AS SELECT * FROM pgherd.read_pool_cache();
COMMENT ON VIEW pgherd.pool_cache IS 'the result cache, as in Pgpool-II';

CREATE FUNCTION pgherd.read_pool_status() RETURNS TABLE ("item" text, "value" text, "description" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "item", "value", "description" FROM pool_status'::text)
        AS t ("item" text, "value" text, "description" text)
$$;
CREATE VIEW pgherd.pool_status AS SELECT * FROM pgherd.read_pool_status();
COMMENT ON VIEW pgherd.pool_status IS 'configuration parameters, by Pgpool-II''s names';

CREATE FUNCTION pgherd.read_pool_health_check_stats() RETURNS TABLE ("node_id" integer, "hostname" text, "port" integer, "status" text, "role" text, "last_status_change" timestamp with time zone, "total_count" bigint, "success_count" bigint, "fail_count" bigint, "skip_count" bigint, "retry_count" bigint, "average_retry_count" numeric, "max_retry_count" bigint, "max_duration" bigint, "min_duration" bigint, "average_duration" numeric, "last_health_check" timestamp with time zone, "last_successful_health_check" timestamp with time zone, "last_skip_health_check" timestamp with time zone, "last_failed_health_check" timestamp with time zone)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "node_id", "hostname", "port", "status", "role", "last_status_change", "total_count", "success_count", "fail_count", "skip_count", "retry_count", "average_retry_count", "max_retry_count", "max_duration", "min_duration", "average_duration", "last_health_check", "last_successful_health_check", "last_skip_health_check", "last_failed_health_check" FROM pool_health_check_stats'::text)
        AS t ("node_id" integer, "hostname" text, "port" integer, "status" text, "role" text, "last_status_change" timestamp with time zone, "total_count" bigint, "success_count" bigint, "fail_count" bigint, "skip_count" bigint, "retry_count" bigint, "average_retry_count" numeric, "max_retry_count" bigint, "max_duration" bigint, "min_duration" bigint, "average_duration" numeric, "last_health_check" timestamp with time zone, "last_successful_health_check" timestamp with time zone, "last_skip_health_check" timestamp with time zone, "last_failed_health_check" timestamp with time zone)
$$;
CREATE VIEW pgherd.pool_health_check_stats AS SELECT * FROM pgherd.read_pool_health_check_stats();
COMMENT ON VIEW pgherd.pool_health_check_stats IS 'health checks of each node';

CREATE FUNCTION pgherd.read_pool_backend_stats() RETURNS TABLE ("node_id" integer, "hostname" text, "port" integer, "status" text, "role" text, "select_cnt" bigint, "insert_cnt" bigint, "update_cnt" bigint, "delete_cnt" bigint, "ddl_cnt" bigint, "other_cnt" bigint, "panic_cnt" bigint, "fatal_cnt" bigint, "error_cnt" bigint)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "node_id", "hostname", "port", "status", "role", "select_cnt", "insert_cnt", "update_cnt", "delete_cnt", "ddl_cnt", "other_cnt", "panic_cnt", "fatal_cnt", "error_cnt" FROM pool_backend_stats'::text)
        AS t ("node_id" integer, "hostname" text, "port" integer, "status" text, "role" text, "select_cnt" bigint, "insert_cnt" bigint, "update_cnt" bigint, "delete_cnt" bigint, "ddl_cnt" bigint, "other_cnt" bigint, "panic_cnt" bigint, "fatal_cnt" bigint, "error_cnt" bigint)
$$;
CREATE VIEW pgherd.pool_backend_stats AS SELECT * FROM pgherd.read_pool_backend_stats();
COMMENT ON VIEW pgherd.pool_backend_stats IS 'statements and errors of each node';

CREATE FUNCTION pgherd.read_pool_health() RETURNS TABLE ("verdict" text, "severity" text, "subject" text, "finding" text, "hint" text, "command" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "verdict", "severity", "subject", "finding", "hint", "command" FROM pool_health'::text)
        AS t ("verdict" text, "severity" text, "subject" text, "finding" text, "hint" text, "command" text)
$$;
CREATE VIEW pgherd.pool_health AS SELECT * FROM pgherd.read_pool_health();
COMMENT ON VIEW pgherd.pool_health IS 'whether the cluster is healthy, degraded or down, with the reasons and next steps';

CREATE FUNCTION pgherd.read_pool_node_states() RETURNS TABLE ("node_id" integer, "hostname" text, "port" integer, "role" text, "status" text, "reason" text, "since" timestamp with time zone, "timeline" bigint, "upstream" integer, "replication_state" text, "replication_sync_state" text, "behind_bytes" bigint, "behind" interval, "zone" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "node_id", "hostname", "port", "role", "status", "reason", "since", "timeline", "upstream", "replication_state", "replication_sync_state", "behind_bytes", "behind", "zone" FROM pool_node_states'::text)
        AS t ("node_id" integer, "hostname" text, "port" integer, "role" text, "status" text, "reason" text, "since" timestamp with time zone, "timeline" bigint, "upstream" integer, "replication_state" text, "replication_sync_state" text, "behind_bytes" bigint, "behind" interval, "zone" text)
$$;
CREATE VIEW pgherd.pool_node_states AS SELECT * FROM pgherd.read_pool_node_states();
COMMENT ON VIEW pgherd.pool_node_states IS 'the nodes, with their lag and the reason for their status';

CREATE FUNCTION pgherd.read_pool_node_settings() RETURNS TABLE ("node_id" integer, "name" text, "setting" text, "source" text, "differs" boolean, "pending_restart" boolean, "pending_setting" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "node_id", "name", "setting", "source", "differs", "pending_restart", "pending_setting" FROM pool_node_settings'::text)
        AS t ("node_id" integer, "name" text, "setting" text, "source" text, "differs" boolean, "pending_restart" boolean, "pending_setting" text)
$$;
CREATE VIEW pgherd.pool_node_settings AS SELECT * FROM pgherd.read_pool_node_settings();
COMMENT ON VIEW pgherd.pool_node_settings IS 'PostgreSQL''s parameters on each node, and whether they differ or await a restart';

CREATE FUNCTION pgherd.read_pool_saturation() RETURNS TABLE ("node_id" integer, "database" text, "username" text, "size" integer, "active" integer, "idle" integer, "waiting" integer, "saturation" numeric)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "node_id", "database", "username", "size", "active", "idle", "waiting", "saturation" FROM pool_saturation'::text)
        AS t ("node_id" integer, "database" text, "username" text, "size" integer, "active" integer, "idle" integer, "waiting" integer, "saturation" numeric)
$$;
CREATE VIEW pgherd.pool_saturation AS SELECT * FROM pgherd.read_pool_saturation();
COMMENT ON VIEW pgherd.pool_saturation IS 'how full each pool is, fullest first';

CREATE FUNCTION pgherd.read_pool_replication() RETURNS TABLE ("node_id" integer, "hostname" text, "port" integer, "role" text, "epoch" bigint, "timeline" bigint, "lsn" text, "polled" timestamp with time zone, "behind_bytes" bigint, "behind" interval, "replication_state" text, "replication_sync_state" text, "application_name" text, "upstream" integer)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "node_id", "hostname", "port", "role", "epoch", "timeline", "lsn", "polled", "behind_bytes", "behind", "replication_state", "replication_sync_state", "application_name", "upstream" FROM pool_replication'::text)
        AS t ("node_id" integer, "hostname" text, "port" integer, "role" text, "epoch" bigint, "timeline" bigint, "lsn" text, "polled" timestamp with time zone, "behind_bytes" bigint, "behind" interval, "replication_state" text, "replication_sync_state" text, "application_name" text, "upstream" integer)
$$;
CREATE VIEW pgherd.pool_replication AS SELECT * FROM pgherd.read_pool_replication();
COMMENT ON VIEW pgherd.pool_replication IS 'WAL positions and replication lag';

CREATE FUNCTION pgherd.read_pool_senders() RETURNS TABLE ("pid" integer, "usesysid" bigint, "usename" text, "application_name" text, "client_addr" text, "client_hostname" text, "client_port" integer, "backend_start" timestamp with time zone, "backend_xmin" bigint, "state" text, "sent_lsn" text, "write_lsn" text, "flush_lsn" text, "replay_lsn" text, "write_lag" interval, "flush_lag" interval, "replay_lag" interval, "sync_priority" integer, "sync_state" text, "reply_time" timestamp with time zone)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "pid", "usesysid", "usename", "application_name", "client_addr", "client_hostname", "client_port", "backend_start", "backend_xmin", "state", "sent_lsn", "write_lsn", "flush_lsn", "replay_lsn", "write_lag", "flush_lag", "replay_lag", "sync_priority", "sync_state", "reply_time" FROM pool_senders'::text)
        AS t ("pid" integer, "usesysid" bigint, "usename" text, "application_name" text, "client_addr" text, "client_hostname" text, "client_port" integer, "backend_start" timestamp with time zone, "backend_xmin" bigint, "state" text, "sent_lsn" text, "write_lsn" text, "flush_lsn" text, "replay_lsn" text, "write_lag" interval, "flush_lag" interval, "replay_lag" interval, "sync_priority" integer, "sync_state" text, "reply_time" timestamp with time zone)
$$;
CREATE VIEW pgherd.pool_senders AS SELECT * FROM pgherd.read_pool_senders();
COMMENT ON VIEW pgherd.pool_senders IS 'clients that stream from pgherd''s WAL store, in the format of pg_stat_replication';

CREATE FUNCTION pgherd.read_pool_settings() RETURNS TABLE ("name" text, "setting" text, "default" text, "reloadable" boolean, "pending_restart" boolean)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "name", "setting", "default", "reloadable", "pending_restart" FROM pool_settings'::text)
        AS t ("name" text, "setting" text, "default" text, "reloadable" boolean, "pending_restart" boolean)
$$;
CREATE VIEW pgherd.pool_settings AS SELECT * FROM pgherd.read_pool_settings();
COMMENT ON VIEW pgherd.pool_settings IS 'the current configuration, by pgherd''s keys';

CREATE FUNCTION pgherd.read_pool_events() RETURNS TABLE ("id" bigint, "at" timestamp with time zone, "node_id" integer, "kind" text, "event" text, "member" text, "client" text, "value" text, "outcome" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "id", "at", "node_id", "kind", "event", "member", "client", "value", "outcome" FROM pool_events'::text)
        AS t ("id" bigint, "at" timestamp with time zone, "node_id" integer, "kind" text, "event" text, "member" text, "client" text, "value" text, "outcome" text)
$$;
CREATE VIEW pgherd.pool_events AS SELECT * FROM pgherd.read_pool_events();
COMMENT ON VIEW pgherd.pool_events IS 'recent cluster events, with their times and reasons';

CREATE FUNCTION pgherd.read_pool_failover() RETURNS TABLE ("epoch" bigint, "state" text, "kind" text, "from_node" integer, "to_node" integer, "phase" text, "since" timestamp with time zone, "end_lsn" text, "lossless" boolean, "loss" text, "lost_since" timestamp with time zone, "lost_until" timestamp with time zone, "lost_bytes" bigint, "lost_commits" bigint, "lost_copy" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "epoch", "state", "kind", "from_node", "to_node", "phase", "since", "end_lsn", "lossless", "loss", "lost_since", "lost_until", "lost_bytes", "lost_commits", "lost_copy" FROM pool_failover'::text)
        AS t ("epoch" bigint, "state" text, "kind" text, "from_node" integer, "to_node" integer, "phase" text, "since" timestamp with time zone, "end_lsn" text, "lossless" boolean, "loss" text, "lost_since" timestamp with time zone, "lost_until" timestamp with time zone, "lost_bytes" bigint, "lost_commits" bigint, "lost_copy" text)
$$;
CREATE VIEW pgherd.pool_failover AS SELECT * FROM pgherd.read_pool_failover();
COMMENT ON VIEW pgherd.pool_failover IS 'changes of primary, completed and in progress';

CREATE FUNCTION pgherd.read_pool_routes() RETURNS TABLE ("node_id" integer, "hostname" text, "port" integer, "reason" text, "count" bigint)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "node_id", "hostname", "port", "reason", "count" FROM pool_routes'::text)
        AS t ("node_id" integer, "hostname" text, "port" integer, "reason" text, "count" bigint)
$$;
CREATE VIEW pgherd.pool_routes AS SELECT * FROM pgherd.read_pool_routes();
COMMENT ON VIEW pgherd.pool_routes IS 'number of statements sent to each node, by routing reason';

CREATE FUNCTION pgherd.read_pool_retries() RETURNS TABLE ("node_id" integer, "reason" text, "retried" bigint, "given_up" bigint)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "node_id", "reason", "retried", "given_up" FROM pool_retries'::text)
        AS t ("node_id" integer, "reason" text, "retried" bigint, "given_up" bigint)
$$;
CREATE VIEW pgherd.pool_retries AS SELECT * FROM pgherd.read_pool_retries();
COMMENT ON VIEW pgherd.pool_retries IS 'number of statements retried or given up, by node and reason';

CREATE FUNCTION pgherd.read_pool_load() RETURNS TABLE ("node_id" integer, "role" text, "balancing" text, "effective_weight" numeric, "reads" bigint, "errors" bigint, "read_time" interval, "running" integer, "reads_per_second" numeric, "p50" interval, "p99" interval, "reason" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "node_id", "role", "balancing", "effective_weight", "reads", "errors", "read_time", "running", "reads_per_second", "p50", "p99", "reason" FROM pool_load'::text)
        AS t ("node_id" integer, "role" text, "balancing" text, "effective_weight" numeric, "reads" bigint, "errors" bigint, "read_time" interval, "running" integer, "reads_per_second" numeric, "p50" interval, "p99" interval, "reason" text)
$$;
CREATE VIEW pgherd.pool_load AS SELECT * FROM pgherd.read_pool_load();
COMMENT ON VIEW pgherd.pool_load IS 'reads, latency and errors of each node, and whether load balancing avoids it';

CREATE FUNCTION pgherd.read_pool_sessions() RETURNS TABLE ("id" bigint, "database" text, "username" text, "application_name" text, "client_addr" text, "state" text, "node_id" integer, "pin" text, "request_time" timestamp with time zone, "waiting" interval, "consistency" text, "token" text, "token_pending" boolean, "activity" text, "backend_pid" bigint, "wait_event_type" text, "wait_event" text, "blocked_by" text, "query" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "id", "database", "username", "application_name", "client_addr", "state", "node_id", "pin", "request_time", "waiting", "consistency", "token", "token_pending", "activity", "backend_pid", "wait_event_type", "wait_event", "blocked_by", "query" FROM pool_sessions'::text)
        AS t ("id" bigint, "database" text, "username" text, "application_name" text, "client_addr" text, "state" text, "node_id" integer, "pin" text, "request_time" timestamp with time zone, "waiting" interval, "consistency" text, "token" text, "token_pending" boolean, "activity" text, "backend_pid" bigint, "wait_event_type" text, "wait_event" text, "blocked_by" text, "query" text)
$$;
CREATE VIEW pgherd.pool_sessions AS SELECT * FROM pgherd.read_pool_sessions();
COMMENT ON VIEW pgherd.pool_sessions IS 'client sessions, with their node, pin reason, read consistency and current statement';

CREATE FUNCTION pgherd.read_pool_recovery() RETURNS TABLE ("node_id" integer, "source" integer, "procedure" text, "step" text, "since" timestamp with time zone, "ended" timestamp with time zone, "bytes" bigint, "total" bigint, "rate" bigint, "lag" bigint, "lost" text, "message" text, "error" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "node_id", "source", "procedure", "step", "since", "ended", "bytes", "total", "rate", "lag", "lost", "message", "error" FROM pool_recovery'::text)
        AS t ("node_id" integer, "source" integer, "procedure" text, "step" text, "since" timestamp with time zone, "ended" timestamp with time zone, "bytes" bigint, "total" bigint, "rate" bigint, "lag" bigint, "lost" text, "message" text, "error" text)
$$;
CREATE VIEW pgherd.pool_recovery AS SELECT * FROM pgherd.read_pool_recovery();
COMMENT ON VIEW pgherd.pool_recovery IS 'node recoveries, running and finished';

CREATE FUNCTION pgherd.read_pool_jobs() RETURNS TABLE ("id" integer, "command" text, "state" text, "username" text, "member" text, "since" timestamp with time zone, "ended" timestamp with time zone, "message" text, "error" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "id", "command", "state", "username", "member", "since", "ended", "message", "error" FROM pool_jobs'::text)
        AS t ("id" integer, "command" text, "state" text, "username" text, "member" text, "since" timestamp with time zone, "ended" timestamp with time zone, "message" text, "error" text)
$$;
CREATE VIEW pgherd.pool_jobs AS SELECT * FROM pgherd.read_pool_jobs();
COMMENT ON VIEW pgherd.pool_jobs IS 'commands in the background, running and finished';

CREATE FUNCTION pgherd.read_pool_fleet() RETURNS TABLE ("name" text, "role" text, "host" text, "port" integer, "pid" integer, "since" timestamp with time zone, "reachable" boolean, "behind" bigint, "version" text, "clients" integer, "address" text, "asks_primary" boolean, "asks_because" text, "quiet_reads" bigint)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "name", "role", "host", "port", "pid", "since", "reachable", "behind", "version", "clients", "address", "asks_primary", "asks_because", "quiet_reads" FROM pool_fleet'::text)
        AS t ("name" text, "role" text, "host" text, "port" integer, "pid" integer, "since" timestamp with time zone, "reachable" boolean, "behind" bigint, "version" text, "clients" integer, "address" text, "asks_primary" boolean, "asks_because" text, "quiet_reads" bigint)
$$;
CREATE VIEW pgherd.pool_fleet AS SELECT * FROM pgherd.read_pool_fleet();
COMMENT ON VIEW pgherd.pool_fleet IS 'members of the fleet (several pgherd instances that act as one)';

CREATE FUNCTION pgherd.read_pool_clusters() RETURNS TABLE ("name" text, "managed" boolean, "nodes" integer, "primary_node" integer, "nodes_in_service" integer, "databases" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "name", "managed", "nodes", "primary_node", "nodes_in_service", "databases" FROM pool_clusters'::text)
        AS t ("name" text, "managed" boolean, "nodes" integer, "primary_node" integer, "nodes_in_service" integer, "databases" text)
$$;
CREATE VIEW pgherd.pool_clusters AS SELECT * FROM pgherd.read_pool_clusters();
COMMENT ON VIEW pgherd.pool_clusters IS 'the PostgreSQL clusters; SET pgherd.cluster selects one';

CREATE FUNCTION pgherd.read_pool_clients() RETURNS TABLE ("database" text, "username" text, "state" text, "count" bigint, "longest_wait" interval)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "database", "username", "state", "count", "longest_wait" FROM pool_clients'::text)
        AS t ("database" text, "username" text, "state" text, "count" bigint, "longest_wait" interval)
$$;
CREATE VIEW pgherd.pool_clients AS SELECT * FROM pgherd.read_pool_clients();
COMMENT ON VIEW pgherd.pool_clients IS 'number of clients by database, user and state';

CREATE FUNCTION pgherd.read_pool_errors() RETURNS TABLE ("sqlstate" text, "class" text, "count" bigint)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "sqlstate", "class", "count" FROM pool_errors'::text)
        AS t ("sqlstate" text, "class" text, "count" bigint)
$$;
CREATE VIEW pgherd.pool_errors AS SELECT * FROM pgherd.read_pool_errors();
COMMENT ON VIEW pgherd.pool_errors IS 'number of errors sent to clients, by SQLSTATE';

CREATE FUNCTION pgherd.read_pool_loops() RETURNS TABLE ("loop" integer, "clients" bigint, "delay" interval)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "loop", "clients", "delay" FROM pool_loops'::text)
        AS t ("loop" integer, "clients" bigint, "delay" interval)
$$;
CREATE VIEW pgherd.pool_loops AS SELECT * FROM pgherd.read_pool_loops();
COMMENT ON VIEW pgherd.pool_loops IS 'event loops, with their number of clients and their delay';

CREATE FUNCTION pgherd.read_pool_statements() RETURNS TABLE ("database" text, "username" text, "query" text, "calls" bigint, "errors" bigint, "rows" bigint, "total" interval, "mean" interval, "p50" interval, "p95" interval, "p99" interval, "max" interval, "queued" interval, "sent_bytes" bigint, "standby_share" numeric, "id" text, "route" text, "running" integer, "running_for" interval)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "database", "username", "query", "calls", "errors", "rows", "total", "mean", "p50", "p95", "p99", "max", "queued", "sent_bytes", "standby_share", "id", "route", "running", "running_for" FROM pool_statements'::text)
        AS t ("database" text, "username" text, "query" text, "calls" bigint, "errors" bigint, "rows" bigint, "total" interval, "mean" interval, "p50" interval, "p95" interval, "p99" interval, "max" interval, "queued" interval, "sent_bytes" bigint, "standby_share" numeric, "id" text, "route" text, "running" integer, "running_for" interval)
$$;
CREATE VIEW pgherd.pool_statements AS SELECT * FROM pgherd.read_pool_statements();
COMMENT ON VIEW pgherd.pool_statements IS 'statistics by normalized statement, highest total time first';

CREATE FUNCTION pgherd.read_pool_cache_stats() RETURNS TABLE ("active" boolean, "hits" bigint, "misses" bigint, "hit_ratio" numeric, "time_saved" interval, "entries" bigint, "used_bytes" bigint, "size_bytes" bigint, "verified" bigint, "differences" bigint)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "active", "hits", "misses", "hit_ratio", "time_saved", "entries", "used_bytes", "size_bytes", "verified", "differences" FROM pool_cache_stats'::text)
        AS t ("active" boolean, "hits" bigint, "misses" bigint, "hit_ratio" numeric, "time_saved" interval, "entries" bigint, "used_bytes" bigint, "size_bytes" bigint, "verified" bigint, "differences" bigint)
$$;
CREATE VIEW pgherd.pool_cache_stats AS SELECT * FROM pgherd.read_pool_cache_stats();
COMMENT ON VIEW pgherd.pool_cache_stats IS 'hits of the result cache, and the time that they saved';

CREATE FUNCTION pgherd.read_pool_rules() RETURNS TABLE ("id" text, "action" text, "max_running" integer, "running" integer, "waiting" integer, "delayed" bigint, "refused" bigint, "created" timestamp with time zone, "expires" timestamp with time zone, "query" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "id", "action", "max_running", "running", "waiting", "delayed", "refused", "created", "expires", "query" FROM pool_rules'::text)
        AS t ("id" text, "action" text, "max_running" integer, "running" integer, "waiting" integer, "delayed" bigint, "refused" bigint, "created" timestamp with time zone, "expires" timestamp with time zone, "query" text)
$$;
CREATE VIEW pgherd.pool_rules AS SELECT * FROM pgherd.read_pool_rules();
COMMENT ON VIEW pgherd.pool_rules IS 'blocked and limited statements';

CREATE FUNCTION pgherd.read_pool_history() RETURNS TABLE ("at" timestamp with time zone, "on_primary" numeric, "on_standbys" numeric, "transactions" numeric, "errors" numeric, "p50" interval, "p99" interval, "clients" integer, "waiting" integer, "active" integer, "saturation" numeric, "behind_bytes" bigint, "behind" interval, "has_primary" boolean, "standby_share" numeric)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "at", "on_primary", "on_standbys", "transactions", "errors", "p50", "p99", "clients", "waiting", "active", "saturation", "behind_bytes", "behind", "has_primary", "standby_share" FROM pool_history'::text)
        AS t ("at" timestamp with time zone, "on_primary" numeric, "on_standbys" numeric, "transactions" numeric, "errors" numeric, "p50" interval, "p99" interval, "clients" integer, "waiting" integer, "active" integer, "saturation" numeric, "behind_bytes" bigint, "behind" interval, "has_primary" boolean, "standby_share" numeric)
$$;
CREATE VIEW pgherd.pool_history AS SELECT * FROM pgherd.read_pool_history();
COMMENT ON VIEW pgherd.pool_history IS 'requests and errors per second, latencies and clients over the last hour';

CREATE FUNCTION pgherd.read_pool_fleet_clients() RETURNS TABLE ("member" text, "type" text, "user" text, "database" text, "replication" text, "state" text, "addr" text, "port" integer, "local_addr" text, "local_port" integer, "connect_time" timestamp with time zone, "request_time" timestamp with time zone, "wait" integer, "wait_us" integer, "close_needed" integer, "ptr" text, "link" text, "remote_pid" integer, "tls" text, "application_name" text, "prepared_statements" integer, "id" bigint, "error" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "member", "type", "user", "database", "replication", "state", "addr", "port", "local_addr", "local_port", "connect_time", "request_time", "wait", "wait_us", "close_needed", "ptr", "link", "remote_pid", "tls", "application_name", "prepared_statements", "id", "error" FROM pool_fleet_clients'::text)
        AS t ("member" text, "type" text, "user" text, "database" text, "replication" text, "state" text, "addr" text, "port" integer, "local_addr" text, "local_port" integer, "connect_time" timestamp with time zone, "request_time" timestamp with time zone, "wait" integer, "wait_us" integer, "close_needed" integer, "ptr" text, "link" text, "remote_pid" integer, "tls" text, "application_name" text, "prepared_statements" integer, "id" bigint, "error" text)
$$;
CREATE VIEW pgherd.pool_fleet_clients AS SELECT * FROM pgherd.read_pool_fleet_clients();
COMMENT ON VIEW pgherd.pool_fleet_clients IS 'the rows of CLIENTS on all members of the fleet';

CREATE FUNCTION pgherd.read_pool_fleet_sessions() RETURNS TABLE ("member" text, "id" bigint, "database" text, "username" text, "application_name" text, "client_addr" text, "state" text, "node_id" integer, "pin" text, "request_time" timestamp with time zone, "waiting" interval, "consistency" text, "token" text, "token_pending" boolean, "activity" text, "backend_pid" bigint, "wait_event_type" text, "wait_event" text, "blocked_by" text, "query" text, "error" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "member", "id", "database", "username", "application_name", "client_addr", "state", "node_id", "pin", "request_time", "waiting", "consistency", "token", "token_pending", "activity", "backend_pid", "wait_event_type", "wait_event", "blocked_by", "query", "error" FROM pool_fleet_sessions'::text)
        AS t ("member" text, "id" bigint, "database" text, "username" text, "application_name" text, "client_addr" text, "state" text, "node_id" integer, "pin" text, "request_time" timestamp with time zone, "waiting" interval, "consistency" text, "token" text, "token_pending" boolean, "activity" text, "backend_pid" bigint, "wait_event_type" text, "wait_event" text, "blocked_by" text, "query" text, "error" text)
$$;
CREATE VIEW pgherd.pool_fleet_sessions AS SELECT * FROM pgherd.read_pool_fleet_sessions();
COMMENT ON VIEW pgherd.pool_fleet_sessions IS 'the rows of POOL_SESSIONS on all members of the fleet';

CREATE FUNCTION pgherd.read_pool_fleet_pools() RETURNS TABLE ("member" text, "database" text, "user" text, "cl_active" integer, "cl_waiting" integer, "cl_active_cancel_req" integer, "cl_waiting_cancel_req" integer, "sv_active" integer, "sv_active_cancel" integer, "sv_being_canceled" integer, "sv_idle" integer, "sv_used" integer, "sv_tested" integer, "sv_login" integer, "maxwait" integer, "maxwait_us" integer, "pool_mode" text, "load_balance_hosts" text, "error" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "member", "database", "user", "cl_active", "cl_waiting", "cl_active_cancel_req", "cl_waiting_cancel_req", "sv_active", "sv_active_cancel", "sv_being_canceled", "sv_idle", "sv_used", "sv_tested", "sv_login", "maxwait", "maxwait_us", "pool_mode", "load_balance_hosts", "error" FROM pool_fleet_pools'::text)
        AS t ("member" text, "database" text, "user" text, "cl_active" integer, "cl_waiting" integer, "cl_active_cancel_req" integer, "cl_waiting_cancel_req" integer, "sv_active" integer, "sv_active_cancel" integer, "sv_being_canceled" integer, "sv_idle" integer, "sv_used" integer, "sv_tested" integer, "sv_login" integer, "maxwait" integer, "maxwait_us" integer, "pool_mode" text, "load_balance_hosts" text, "error" text)
$$;
CREATE VIEW pgherd.pool_fleet_pools AS SELECT * FROM pgherd.read_pool_fleet_pools();
COMMENT ON VIEW pgherd.pool_fleet_pools IS 'the rows of POOLS on all members of the fleet';

CREATE FUNCTION pgherd.read_databases() RETURNS TABLE ("name" text, "host" text, "port" integer, "database" text, "force_user" text, "pool_size" integer, "min_pool_size" integer, "reserve_pool_size" integer, "server_lifetime" integer, "pool_mode" text, "load_balance_hosts" text, "max_connections" integer, "current_connections" integer, "max_client_connections" integer, "current_client_connections" integer, "paused" integer, "disabled" integer)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "name", "host", "port", "database", "force_user", "pool_size", "min_pool_size", "reserve_pool_size", "server_lifetime", "pool_mode", "load_balance_hosts", "max_connections", "current_connections", "max_client_connections", "current_client_connections", "paused", "disabled" FROM databases'::text)
        AS t ("name" text, "host" text, "port" integer, "database" text, "force_user" text, "pool_size" integer, "min_pool_size" integer, "reserve_pool_size" integer, "server_lifetime" integer, "pool_mode" text, "load_balance_hosts" text, "max_connections" integer, "current_connections" integer, "max_client_connections" integer, "current_client_connections" integer, "paused" integer, "disabled" integer)
$$;
CREATE VIEW pgherd.databases AS SELECT * FROM pgherd.read_databases();
COMMENT ON VIEW pgherd.databases IS 'databases, configured or in use';

CREATE FUNCTION pgherd.read_pools() RETURNS TABLE ("database" text, "user" text, "cl_active" integer, "cl_waiting" integer, "cl_active_cancel_req" integer, "cl_waiting_cancel_req" integer, "sv_active" integer, "sv_active_cancel" integer, "sv_being_canceled" integer, "sv_idle" integer, "sv_used" integer, "sv_tested" integer, "sv_login" integer, "maxwait" integer, "maxwait_us" integer, "pool_mode" text, "load_balance_hosts" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "database", "user", "cl_active", "cl_waiting", "cl_active_cancel_req", "cl_waiting_cancel_req", "sv_active", "sv_active_cancel", "sv_being_canceled", "sv_idle", "sv_used", "sv_tested", "sv_login", "maxwait", "maxwait_us", "pool_mode", "load_balance_hosts" FROM pools'::text)
        AS t ("database" text, "user" text, "cl_active" integer, "cl_waiting" integer, "cl_active_cancel_req" integer, "cl_waiting_cancel_req" integer, "sv_active" integer, "sv_active_cancel" integer, "sv_being_canceled" integer, "sv_idle" integer, "sv_used" integer, "sv_tested" integer, "sv_login" integer, "maxwait" integer, "maxwait_us" integer, "pool_mode" text, "load_balance_hosts" text)
$$;
CREATE VIEW pgherd.pools AS SELECT * FROM pgherd.read_pools();
COMMENT ON VIEW pgherd.pools IS 'client and server connections by database and user';

CREATE FUNCTION pgherd.read_clients() RETURNS TABLE ("type" text, "user" text, "database" text, "replication" text, "state" text, "addr" text, "port" integer, "local_addr" text, "local_port" integer, "connect_time" timestamp with time zone, "request_time" timestamp with time zone, "wait" integer, "wait_us" integer, "close_needed" integer, "ptr" text, "link" text, "remote_pid" integer, "tls" text, "application_name" text, "prepared_statements" integer, "id" bigint)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "type", "user", "database", "replication", "state", "addr", "port", "local_addr", "local_port", "connect_time", "request_time", "wait", "wait_us", "close_needed", "ptr", "link", "remote_pid", "tls", "application_name", "prepared_statements", "id" FROM clients'::text)
        AS t ("type" text, "user" text, "database" text, "replication" text, "state" text, "addr" text, "port" integer, "local_addr" text, "local_port" integer, "connect_time" timestamp with time zone, "request_time" timestamp with time zone, "wait" integer, "wait_us" integer, "close_needed" integer, "ptr" text, "link" text, "remote_pid" integer, "tls" text, "application_name" text, "prepared_statements" integer, "id" bigint)
$$;
CREATE VIEW pgherd.clients AS SELECT * FROM pgherd.read_clients();
COMMENT ON VIEW pgherd.clients IS 'client connections';

CREATE FUNCTION pgherd.read_servers() RETURNS TABLE ("type" text, "user" text, "database" text, "replication" text, "state" text, "addr" text, "port" integer, "local_addr" text, "local_port" integer, "connect_time" timestamp with time zone, "request_time" timestamp with time zone, "wait" integer, "wait_us" integer, "close_needed" integer, "ptr" text, "link" text, "remote_pid" integer, "tls" text, "application_name" text, "prepared_statements" integer, "id" bigint)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "type", "user", "database", "replication", "state", "addr", "port", "local_addr", "local_port", "connect_time", "request_time", "wait", "wait_us", "close_needed", "ptr", "link", "remote_pid", "tls", "application_name", "prepared_statements", "id" FROM servers'::text)
        AS t ("type" text, "user" text, "database" text, "replication" text, "state" text, "addr" text, "port" integer, "local_addr" text, "local_port" integer, "connect_time" timestamp with time zone, "request_time" timestamp with time zone, "wait" integer, "wait_us" integer, "close_needed" integer, "ptr" text, "link" text, "remote_pid" integer, "tls" text, "application_name" text, "prepared_statements" integer, "id" bigint)
$$;
CREATE VIEW pgherd.servers AS SELECT * FROM pgherd.read_servers();
COMMENT ON VIEW pgherd.servers IS 'server connections to the nodes';

CREATE FUNCTION pgherd.read_sockets() RETURNS TABLE ("type" text, "user" text, "database" text, "replication" text, "state" text, "addr" text, "port" integer, "local_addr" text, "local_port" integer, "connect_time" timestamp with time zone, "request_time" timestamp with time zone, "wait" integer, "wait_us" integer, "close_needed" integer, "ptr" text, "link" text, "remote_pid" integer, "tls" text, "application_name" text, "prepared_statements" integer, "id" bigint, "recv_pos" integer, "pkt_pos" integer, "pkt_remain" integer, "send_pos" integer, "send_remain" integer, "pkt_avail" integer, "send_avail" integer)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "type", "user", "database", "replication", "state", "addr", "port", "local_addr", "local_port", "connect_time", "request_time", "wait", "wait_us", "close_needed", "ptr", "link", "remote_pid", "tls", "application_name", "prepared_statements", "id", "recv_pos", "pkt_pos", "pkt_remain", "send_pos", "send_remain", "pkt_avail", "send_avail" FROM sockets'::text)
        AS t ("type" text, "user" text, "database" text, "replication" text, "state" text, "addr" text, "port" integer, "local_addr" text, "local_port" integer, "connect_time" timestamp with time zone, "request_time" timestamp with time zone, "wait" integer, "wait_us" integer, "close_needed" integer, "ptr" text, "link" text, "remote_pid" integer, "tls" text, "application_name" text, "prepared_statements" integer, "id" bigint, "recv_pos" integer, "pkt_pos" integer, "pkt_remain" integer, "send_pos" integer, "send_remain" integer, "pkt_avail" integer, "send_avail" integer)
$$;
CREATE VIEW pgherd.sockets AS SELECT * FROM pgherd.read_sockets();
COMMENT ON VIEW pgherd.sockets IS 'client and server connections';

CREATE FUNCTION pgherd.read_active_sockets() RETURNS TABLE ("type" text, "user" text, "database" text, "replication" text, "state" text, "addr" text, "port" integer, "local_addr" text, "local_port" integer, "connect_time" timestamp with time zone, "request_time" timestamp with time zone, "wait" integer, "wait_us" integer, "close_needed" integer, "ptr" text, "link" text, "remote_pid" integer, "tls" text, "application_name" text, "prepared_statements" integer, "id" bigint, "recv_pos" integer, "pkt_pos" integer, "pkt_remain" integer, "send_pos" integer, "send_remain" integer, "pkt_avail" integer, "send_avail" integer)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "type", "user", "database", "replication", "state", "addr", "port", "local_addr", "local_port", "connect_time", "request_time", "wait", "wait_us", "close_needed", "ptr", "link", "remote_pid", "tls", "application_name", "prepared_statements", "id", "recv_pos", "pkt_pos", "pkt_remain", "send_pos", "send_remain", "pkt_avail", "send_avail" FROM active_sockets'::text)
        AS t ("type" text, "user" text, "database" text, "replication" text, "state" text, "addr" text, "port" integer, "local_addr" text, "local_port" integer, "connect_time" timestamp with time zone, "request_time" timestamp with time zone, "wait" integer, "wait_us" integer, "close_needed" integer, "ptr" text, "link" text, "remote_pid" integer, "tls" text, "application_name" text, "prepared_statements" integer, "id" bigint, "recv_pos" integer, "pkt_pos" integer, "pkt_remain" integer, "send_pos" integer, "send_remain" integer, "pkt_avail" integer, "send_avail" integer)
$$;
CREATE VIEW pgherd.active_sockets AS SELECT * FROM pgherd.read_active_sockets();
COMMENT ON VIEW pgherd.active_sockets IS 'client and server connections that are not idle';

CREATE FUNCTION pgherd.read_users() RETURNS TABLE ("name" text, "pool_size" integer, "reserve_pool_size" integer, "pool_mode" text, "max_user_connections" integer, "current_connections" integer, "max_user_client_connections" integer, "current_client_connections" integer)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "name", "pool_size", "reserve_pool_size", "pool_mode", "max_user_connections", "current_connections", "max_user_client_connections", "current_client_connections" FROM users'::text)
        AS t ("name" text, "pool_size" integer, "reserve_pool_size" integer, "pool_mode" text, "max_user_connections" integer, "current_connections" integer, "max_user_client_connections" integer, "current_client_connections" integer)
$$;
CREATE VIEW pgherd.users AS SELECT * FROM pgherd.read_users();
COMMENT ON VIEW pgherd.users IS 'users, configured or connected';

CREATE FUNCTION pgherd.read_lists() RETURNS TABLE ("list" text, "items" integer)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "list", "items" FROM lists'::text)
        AS t ("list" text, "items" integer)
$$;
CREATE VIEW pgherd.lists AS SELECT * FROM pgherd.read_lists();
COMMENT ON VIEW pgherd.lists IS 'number of databases, users, pools, clients and server connections';

CREATE FUNCTION pgherd.read_stats() RETURNS TABLE ("database" text, "total_server_assignment_count" numeric, "total_xact_count" numeric, "total_query_count" numeric, "total_received" numeric, "total_sent" numeric, "total_xact_time" numeric, "total_query_time" numeric, "total_wait_time" numeric, "total_client_parse_count" numeric, "total_server_parse_count" numeric, "total_bind_count" numeric, "avg_server_assignment_count" numeric, "avg_xact_count" numeric, "avg_query_count" numeric, "avg_recv" numeric, "avg_sent" numeric, "avg_xact_time" numeric, "avg_query_time" numeric, "avg_wait_time" numeric, "avg_client_parse_count" numeric, "avg_server_parse_count" numeric, "avg_bind_count" numeric)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "database", "total_server_assignment_count", "total_xact_count", "total_query_count", "total_received", "total_sent", "total_xact_time", "total_query_time", "total_wait_time", "total_client_parse_count", "total_server_parse_count", "total_bind_count", "avg_server_assignment_count", "avg_xact_count", "avg_query_count", "avg_recv", "avg_sent", "avg_xact_time", "avg_query_time", "avg_wait_time", "avg_client_parse_count", "avg_server_parse_count", "avg_bind_count" FROM stats'::text)
        AS t ("database" text, "total_server_assignment_count" numeric, "total_xact_count" numeric, "total_query_count" numeric, "total_received" numeric, "total_sent" numeric, "total_xact_time" numeric, "total_query_time" numeric, "total_wait_time" numeric, "total_client_parse_count" numeric, "total_server_parse_count" numeric, "total_bind_count" numeric, "avg_server_assignment_count" numeric, "avg_xact_count" numeric, "avg_query_count" numeric, "avg_recv" numeric, "avg_sent" numeric, "avg_xact_time" numeric, "avg_query_time" numeric, "avg_wait_time" numeric, "avg_client_parse_count" numeric, "avg_server_parse_count" numeric, "avg_bind_count" numeric)
$$;
CREATE VIEW pgherd.stats AS SELECT * FROM pgherd.read_stats();
COMMENT ON VIEW pgherd.stats IS 'totals and averages of each database';

CREATE FUNCTION pgherd.read_stats_totals() RETURNS TABLE ("database" text, "server_assignment_count" numeric, "xact_count" numeric, "query_count" numeric, "bytes_received" numeric, "bytes_sent" numeric, "xact_time" numeric, "query_time" numeric, "wait_time" numeric, "client_parse_count" numeric, "server_parse_count" numeric, "bind_count" numeric)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "database", "server_assignment_count", "xact_count", "query_count", "bytes_received", "bytes_sent", "xact_time", "query_time", "wait_time", "client_parse_count", "server_parse_count", "bind_count" FROM stats_totals'::text)
        AS t ("database" text, "server_assignment_count" numeric, "xact_count" numeric, "query_count" numeric, "bytes_received" numeric, "bytes_sent" numeric, "xact_time" numeric, "query_time" numeric, "wait_time" numeric, "client_parse_count" numeric, "server_parse_count" numeric, "bind_count" numeric)
$$;
CREATE VIEW pgherd.stats_totals AS SELECT * FROM pgherd.read_stats_totals();
COMMENT ON VIEW pgherd.stats_totals IS 'totals of each database';

CREATE FUNCTION pgherd.read_stats_averages() RETURNS TABLE ("database" text, "server_assignment_count" numeric, "xact_count" numeric, "query_count" numeric, "bytes_received" numeric, "bytes_sent" numeric, "xact_time" numeric, "query_time" numeric, "wait_time" numeric, "avg_client_parse_count" numeric, "avg_server_parse_count" numeric, "avg_bind_count" numeric)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "database", "server_assignment_count", "xact_count", "query_count", "bytes_received", "bytes_sent", "xact_time", "query_time", "wait_time", "avg_client_parse_count", "avg_server_parse_count", "avg_bind_count" FROM stats_averages'::text)
        AS t ("database" text, "server_assignment_count" numeric, "xact_count" numeric, "query_count" numeric, "bytes_received" numeric, "bytes_sent" numeric, "xact_time" numeric, "query_time" numeric, "wait_time" numeric, "avg_client_parse_count" numeric, "avg_server_parse_count" numeric, "avg_bind_count" numeric)
$$;
CREATE VIEW pgherd.stats_averages AS SELECT * FROM pgherd.read_stats_averages();
COMMENT ON VIEW pgherd.stats_averages IS 'averages of each database in the last minute';

CREATE FUNCTION pgherd.read_totals() RETURNS TABLE ("name" text, "value" numeric)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "name", "value" FROM totals'::text)
        AS t ("name" text, "value" numeric)
$$;
CREATE VIEW pgherd.totals AS SELECT * FROM pgherd.read_totals();
COMMENT ON VIEW pgherd.totals IS 'totals and averages of all databases';

CREATE FUNCTION pgherd.read_config() RETURNS TABLE ("key" text, "value" text, "default" text, "changeable" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "key", "value", "default", "changeable" FROM config'::text)
        AS t ("key" text, "value" text, "default" text, "changeable" text)
$$;
CREATE VIEW pgherd.config AS SELECT * FROM pgherd.read_config();
COMMENT ON VIEW pgherd.config IS 'configuration parameters, by PgBouncer''s names';

CREATE FUNCTION pgherd.read_mem() RETURNS TABLE ("name" text, "size" bigint, "used" bigint, "free" bigint, "memtotal" bigint)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "name", "size", "used", "free", "memtotal" FROM mem'::text)
        AS t ("name" text, "size" bigint, "used" bigint, "free" bigint, "memtotal" bigint)
$$;
CREATE VIEW pgherd.mem AS SELECT * FROM pgherd.read_mem();
COMMENT ON VIEW pgherd.mem IS 'memory in use, in bytes';

CREATE FUNCTION pgherd.read_state() RETURNS TABLE ("key" text, "value" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "key", "value" FROM state'::text)
        AS t ("key" text, "value" text)
$$;
CREATE VIEW pgherd.state AS SELECT * FROM pgherd.read_state();
COMMENT ON VIEW pgherd.state IS 'whether pgherd is active';

CREATE FUNCTION pgherd.read_version() RETURNS TABLE ("version" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "version" FROM version'::text)
        AS t ("version" text)
$$;
CREATE VIEW pgherd.version AS SELECT * FROM pgherd.read_version();
COMMENT ON VIEW pgherd.version IS 'the version of pgherd';

CREATE FUNCTION pgherd.read_peers() RETURNS TABLE ("peer_id" integer, "host" text, "port" integer, "pool_size" integer)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "peer_id", "host", "port", "pool_size" FROM peers'::text)
        AS t ("peer_id" integer, "host" text, "port" integer, "pool_size" integer)
$$;
CREATE VIEW pgherd.peers AS SELECT * FROM pgherd.read_peers();
COMMENT ON VIEW pgherd.peers IS 'no rows: see SHOW POOL_FLEET';

CREATE FUNCTION pgherd.read_peer_pools() RETURNS TABLE ("peer_id" integer, "cl_active_cancel_req" integer, "cl_waiting_cancel_req" integer, "sv_active_cancel" integer, "sv_login" integer)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "peer_id", "cl_active_cancel_req", "cl_waiting_cancel_req", "sv_active_cancel", "sv_login" FROM peer_pools'::text)
        AS t ("peer_id" integer, "cl_active_cancel_req" integer, "cl_waiting_cancel_req" integer, "sv_active_cancel" integer, "sv_login" integer)
$$;
CREATE VIEW pgherd.peer_pools AS SELECT * FROM pgherd.read_peer_pools();
COMMENT ON VIEW pgherd.peer_pools IS 'no rows: see SHOW POOL_FLEET';

CREATE FUNCTION pgherd.read_dns_hosts() RETURNS TABLE ("hostname" text, "ttl" bigint, "addrs" text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "hostname", "ttl", "addrs" FROM dns_hosts'::text)
        AS t ("hostname" text, "ttl" bigint, "addrs" text)
$$;
CREATE VIEW pgherd.dns_hosts AS SELECT * FROM pgherd.read_dns_hosts();
COMMENT ON VIEW pgherd.dns_hosts IS 'no rows: pgherd uses the system''s resolver';

CREATE FUNCTION pgherd.read_dns_zones() RETURNS TABLE ("zonename" text, "serial" bigint, "count" integer)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, :"dblink_schema", pg_temp
AS $$
    SELECT t.* FROM dblink('pgherd'::text, 'SELECT "zonename", "serial", "count" FROM dns_zones'::text)
        AS t ("zonename" text, "serial" bigint, "count" integer)
$$;
CREATE VIEW pgherd.dns_zones AS SELECT * FROM pgherd.read_dns_zones();
COMMENT ON VIEW pgherd.dns_zones IS 'no rows: pgherd uses the system''s resolver';
-- The end of the views.

REVOKE ALL ON FOREIGN SERVER pgherd FROM PUBLIC;
REVOKE ALL ON SCHEMA pgherd FROM PUBLIC;
REVOKE ALL ON ALL TABLES IN SCHEMA pgherd FROM PUBLIC;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA pgherd FROM PUBLIC;
\if :{?grantee}
GRANT USAGE ON SCHEMA pgherd TO :"grantee";
GRANT SELECT ON ALL TABLES IN SCHEMA pgherd TO :"grantee";
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA pgherd TO :"grantee";
\endif

COMMIT;
