package sql

import "strings"

// These statements query or act on a node, whatever its role.
const (
	// InRecovery returns whether the node is in recovery.
	InRecovery = "SELECT pg_is_in_recovery()"

	// Overview returns the version as text, the major version, the role, the WAL position and the data
	// directory.
	Overview = `SELECT current_setting('server_version'),
		current_setting('server_version_num')::integer / 10000,
		CASE WHEN pg_is_in_recovery() THEN 'standby' ELSE 'primary' END,
		coalesce(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END::text, 'unknown'),
		coalesce((SELECT setting FROM pg_settings WHERE name = 'data_directory'), '')`

	// SystemIdentifier returns the system identifier as text.
	SystemIdentifier = "SELECT system_identifier::text FROM pg_control_system()"

	// MajorVersionNumber returns server_version_num.
	MajorVersionNumber = "SELECT current_setting('server_version_num')::int4"

	// BackendPID returns the process ID of the connection.
	BackendPID = "SELECT pg_backend_pid()"

	// StartMicroseconds returns when the server started, in microseconds since 1970.
	StartMicroseconds = "SELECT (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::int8"

	// Clock returns the node's current time.
	Clock = "SELECT clock_timestamp()"

	// Checkpoint writes a checkpoint, or a restartpoint on a standby.
	Checkpoint = "CHECKPOINT"

	// ReloadConfig makes the server read its configuration files again.
	ReloadConfig = "SELECT pg_reload_conf()"

	// InsertLSN returns a primary's WAL insert position as text.
	InsertLSN = "SELECT pg_current_wal_insert_lsn()::text"

	// FlushLSN returns a primary's WAL flush position as text.
	FlushLSN = "SELECT pg_current_wal_flush_lsn()::text"

	// FlushWAL commits a transaction that changes no data, so that a primary flushes all its WAL. It does
	// not wait for synchronous standbys.
	FlushWAL = "SET LOCAL synchronous_commit = local; SELECT pg_logical_emit_message(true, 'pgherd', '')"

	// DiskWaits returns whether a process is writing WAL, and whether one is writing to any file.
	DiskWaits = `SELECT coalesce(bool_or(lower(wait_event) IN ('walwrite', 'walsync', 'walinitwrite', 'walinitsync')), false),
		coalesce(bool_or(wait_event !~ '(Read|Prefetch)$'), false) FROM pg_stat_get_activity(NULL) WHERE wait_event_type = 'IO'`

	// CommandLineSettings returns an array with those parameters of the array $1 that the server's command line sets.
	CommandLineSettings = `SELECT array(SELECT name FROM pg_settings WHERE source = 'command line' AND name = ANY($1) ORDER BY 1)`

	// ConfigurationErrors returns an array with the errors that make the server ignore a reload altogether.
	ConfigurationErrors = `SELECT array(SELECT concat_ws(', ', sourcefile, 'line ' || sourceline) || ': ' || error FROM pg_file_settings
		WHERE error IS NOT NULL AND (name IS NULL AND error NOT LIKE 'parameter % cannot be changed%' OR error LIKE 'unrecognized%') ORDER BY seqno)`

	// ConnectableDatabases returns an array with the databases that the current user may connect to.
	ConnectableDatabases = `SELECT array(SELECT datname::text FROM pg_database
		WHERE datallowconn AND NOT datistemplate AND has_database_privilege(oid, 'CONNECT') ORDER BY 1)`

	// CheckDatabase fails with invalid_catalog_name if the database $1 does not exist. It needs no privilege.
	CheckDatabase = `SELECT pg_catalog.has_database_privilege($1::pg_catalog.text, 'CONNECT')`

	// UnloggedTables returns an array with the first ten unlogged tables of the current database.
	UnloggedTables = `SELECT array(SELECT oid::regclass::text FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r' ORDER BY 1 LIMIT 10)`

	// DatabasesAndNextXID returns an array with all databases that accept connections, and the first transaction
	// ID after those that have finished.
	DatabasesAndNextXID = `SELECT array(SELECT datname::text FROM pg_database WHERE datallowconn ORDER BY 1),
		pg_snapshot_xmax(pg_current_snapshot())::text::bigint`

	// TablesWithData returns an array with the OIDs of the users' logged tables and materialized views that have
	// data, and one with their names.
	TablesWithData = `SELECT coalesce(array_agg(oid ORDER BY oid), '{}'), coalesce(array_agg(oid::regclass::text ORDER BY oid), '{}')
		FROM pg_class WHERE CASE WHEN oid >= 16384 AND relkind IN ('r', 'm') AND relpersistence = 'p' THEN pg_relation_size(oid) > 0 END
		AND relnamespace <> to_regnamespace('information_schema') IS NOT FALSE`

	// TablesWithoutData takes the results of TablesWithData, and returns an array with the names of the tables
	// that are missing or have no data.
	TablesWithoutData = `SELECT array(SELECT t.name FROM unnest($1::oid[], $2::text[]) t(id, name) LEFT JOIN pg_class c ON c.oid = t.id
		WHERE c.relkind IN ('r', 'm') IS NOT TRUE OR coalesce(pg_relation_size(c.oid), 0) = 0)`

	// ShutdownCheckpoint returns the LSN of the last checkpoint if a shutdown wrote it, and otherwise 0/0.
	ShutdownCheckpoint = `SELECT CASE WHEN checkpoint_lsn = redo_lsn THEN checkpoint_lsn ELSE '0/0' END::text
		FROM pg_control_checkpoint()`

	// CheckpointOnTimeline returns whether the last checkpoint is on timeline $1.
	CheckpointOnTimeline = "SELECT timeline_id = $1 FROM pg_control_checkpoint()"

	// ShortKeepalives makes the server notice within seconds that pgherd has vanished, and release its locks.
	ShortKeepalives = "SET tcp_keepalives_idle = 3; SET tcp_keepalives_interval = 1; SET tcp_keepalives_count = 3"

	// TryLock takes the advisory lock $1 if it is free, and returns whether it did.
	TryLock = "SELECT pg_try_advisory_lock($1)"

	// Unlock releases all advisory locks of the connection.
	Unlock = "SELECT pg_advisory_unlock_all()"

	// PasswordExpiry returns whether the current user's password expires within two weeks, and when.
	PasswordExpiry = `SELECT coalesce(rolvaliduntil < now() + interval '14 days', false), coalesce(rolvaliduntil::text, '')
		FROM pg_roles WHERE rolname = current_user`

	// RemoteApply returns an array of the scopes (server, role or database) in which synchronous_commit
	// is remote_apply.
	RemoteApply = `SELECT array(
		SELECT 'the server' WHERE current_setting('synchronous_commit') = 'remote_apply'
		UNION ALL
		SELECT concat_ws(' in ', 'role ' || quote_ident(r.rolname), 'database ' || quote_ident(d.datname))
		  FROM pg_db_role_setting s LEFT JOIN pg_roles r ON r.oid = s.setrole LEFT JOIN pg_database d ON d.oid = s.setdatabase
		 WHERE 'synchronous_commit=remote_apply' = ANY (s.setconfig) AND (r.oid IS NOT NULL OR d.oid IS NOT NULL) ORDER BY 1)`

	// OrdinaryConnections returns how many connections users other than superusers may have.
	OrdinaryConnections = "SELECT current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int"

	// ArchiverFailure returns whether the last attempt to archive failed, and for which WAL file.
	ArchiverFailure = `SELECT coalesce(last_failed_time > coalesce(last_archived_time, '-infinity'), false), coalesce(last_failed_wal, '')
		FROM pg_stat_get_archiver()`

	// DatabaseOwners returns the owner and the name of some databases that belong to ordinary users.
	DatabaseOwners = `SELECT rolname::text, datname::text FROM pg_database d JOIN pg_roles r ON r.oid = datdba
		WHERE datallowconn AND NOT datistemplate AND rolcanlogin AND NOT rolsuper ORDER BY d.oid LIMIT 10`

	// ArchiveBacklog returns the number of files that wait for the archiver, or 0 if it has nothing to run.
	ArchiveBacklog = `SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready' AND current_setting('archive_mode') <> 'off'
		AND concat(current_setting('archive_command'), current_setting('archive_library', true)) <> ''`

	// ArchiverActivity returns whether the archiver is working on a file, and the last file that it archived.
	// PostgreSQL shows the archiver from version 14 on.
	ArchiverActivity = `SELECT EXISTS (SELECT FROM pg_stat_get_activity(NULL) WHERE backend_type = 'archiver'
	AND wait_event IS DISTINCT FROM 'ArchiverMain'), coalesce((SELECT last_archived_wal FROM pg_stat_get_archiver()), '')`

	// OtherManagers returns an array with the names of other failover tools that are connected.
	OtherManagers = `SELECT array(SELECT DISTINCT split_part(application_name, ' ', 1) FROM pg_stat_get_activity(NULL)
		WHERE application_name ~ '^(Patroni|repmgr)( |$)' ORDER BY 1)`

	// HotStandbyLimits returns name and value of the settings that must be at least as high on a standby as on
	// its primary.
	HotStandbyLimits = `
SELECT name, setting::int4 FROM pg_settings
 WHERE name IN ('max_connections', 'max_worker_processes', 'max_wal_senders', 'max_prepared_transactions', 'max_locks_per_transaction')`

	// SettingInNewSession returns whether parameter $1 has the value $2, and the start time of the
	// connection.
	SettingInNewSession = "SELECT current_setting($1) = $2, backend_start FROM pg_stat_activity WHERE pid = pg_backend_pid()"

	// SetByAlterSystem returns whether postgresql.auto.conf sets parameter $1.
	SetByAlterSystem = `SELECT EXISTS (SELECT FROM pg_file_settings
		WHERE name = $1 AND sourcefile LIKE '%postgresql.auto.conf')`

	// TerminateClients ends the client backends that began before $1, except pgherd's own, and returns how many
	// it found.
	TerminateClients = `SELECT count(CASE WHEN ` + isProtectedBackend + ` THEN false ELSE pg_terminate_backend(pid) END) FROM pg_stat_activity a
			WHERE backend_type = 'client backend' AND backend_start < $1
			AND NOT (usename = current_user AND application_name = 'pgherd')`

	// ProtectedUsers returns an array with the superusers whose backends are $1 seconds old and cannot be ended
	// by the current user.
	ProtectedUsers = `SELECT array(SELECT DISTINCT a.usename::text FROM pg_stat_activity a
		WHERE a.backend_type = 'client backend' AND a.backend_start <= now() - $1 * interval '1 s' AND ` + isProtectedBackend + ` AND NOT ` + isSlotSyncBackend + `
		ORDER BY 1)`

	// HasProtectedBackends returns whether there are client backends that the current user cannot end.
	HasProtectedBackends = "SELECT EXISTS (SELECT FROM pg_stat_activity a WHERE a.backend_type = 'client backend' AND " + isProtectedBackend + ")"

	// Terminate ends the backend with the process ID $1.
	Terminate = "SELECT pg_terminate_backend($1::int4)"

	// StopLogging keeps the following statements, which may contain a password, out of the server's log.
	StopLogging = "SET log_statement = 'none'; SET log_min_duration_statement = -1; SET log_min_error_statement = 'panic'"

	// ResumeLoggingAndReload undoes StopLogging and reloads the configuration.
	ResumeLoggingAndReload = "RESET log_statement; RESET log_min_duration_statement; RESET log_min_error_statement; SELECT pg_reload_conf()"
)

// isProtectedBackend is true for a backend (alias a) that the current user cannot signal, because
// pg_signal_backend does not apply to superusers.
const isProtectedBackend = `EXISTS (SELECT FROM pg_roles WHERE oid = a.usesysid AND rolsuper)
	AND NOT EXISTS (SELECT FROM pg_roles WHERE rolname = current_user AND rolsuper)`

// isSlotSyncBackend is true for a backend (alias a) that looks like a standby's connection for slot
// synchronization (sync_replication_slots, PostgreSQL 17).
const isSlotSyncBackend = `EXISTS (SELECT FROM pg_stat_replication s
	WHERE s.usesysid = a.usesysid AND s.client_addr IS NOT DISTINCT FROM a.client_addr
	AND (a.application_name = s.application_name OR a.application_name LIKE '%slotsync worker'))`

// NodeSettings returns the settings that a failover depends on. The last column is an array with the
// values of the given integer parameters. The second is true if a commit does not wait until a standby has
// flushed it, so that a failover cannot prove that the commit survives.
func NodeSettings(integers []string) string {
	var values []string
	for _, name := range integers {
		values = append(values, "current_setting("+Literal(name)+")::int")
	}
	return `SELECT current_setting('synchronous_standby_names'), current_setting('synchronous_commit') IN ('off', 'local', 'remote_write'),
		current_setting('cluster_name'), current_setting('primary_slot_name'), current_setting('recovery_target_timeline'),
		current_setting('default_transaction_read_only')::bool, current_setting('restore_command'),
		extract(epoch FROM current_setting('recovery_min_apply_delay')::interval)::float8, ARRAY[` + strings.Join(values, ", ") + "]"
}

// AlterSystem sets a parameter in postgresql.auto.conf. It must be the only statement of its query.
func AlterSystem(name, value string) string {
	return "ALTER SYSTEM SET " + parameterName(name) + " = " + Literal(value)
}

// AlterSystemReset removes a parameter from postgresql.auto.conf.
func AlterSystemReset(name string) string { return "ALTER SYSTEM RESET " + parameterName(name) }

// RoleProbe returns whether the node is in recovery, server_version_num, and when the server started,
// in microseconds since 1970. It replaces Probe on a node that refuses the WAL position functions.
const RoleProbe = `SELECT pg_is_in_recovery(), current_setting('server_version_num')::int4,
	(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::int8`

// RoleOverview returns the first three columns of Overview, which need no WAL position.
const RoleOverview = `SELECT current_setting('server_version'), current_setting('server_version_num')::integer / 10000,
	CASE WHEN pg_is_in_recovery() THEN 'standby' ELSE 'primary' END`

// ReplicationState returns in one row what a health check reads about replication, so that it costs a node
// one query. It has the columns of NodeSettings, followed by arrays with the rows of Replication and Slots.
// A standby then has an array with the row of Receiver, if there is one. A primary has the columns of
// ArchiverActivity and DiskWaits instead.
func ReplicationState(standby bool, integerSettings []string) string {
	rowsOf := func(query string) string { return "ARRAY(SELECT each FROM (" + query + ") AS each)" }
	common := "SELECT settings.*, " + rowsOf(Replication) + ", " + rowsOf(Slots)
	from := " FROM (" + NodeSettings(integerSettings) + ") AS settings"
	if standby {
		return common + ", " + rowsOf(Receiver) + from
	}
	return common + ", archiver.*, disk.*, (" + SynchronizedStandbySlots + "), (" + HasFailoverSlots + ")" +
		from + ", (" + ArchiverActivity + ") AS archiver, (" + DiskWaits + ") AS disk"
}

// ServerIdentity returns the system identifier, the start time in seconds as text, and whether the
// server is in recovery. It needs no privileges.
const ServerIdentity = `SELECT system_identifier::pg_catalog.text,
	pg_catalog.date_part('epoch', pg_catalog.pg_postmaster_start_time())::pg_catalog.text,
	pg_catalog.pg_is_in_recovery() FROM pg_catalog.pg_control_system()`

const (
	// DatabasesFingerprint returns a text that changes when a database is created, renamed or dropped.
	DatabasesFingerprint = "SELECT pg_catalog.sum(pg_catalog.hashnameextended(datname, oid::pg_catalog.int8))::pg_catalog.text FROM pg_catalog.pg_database"

	// Databases returns the name and OID of each database, and DatabasesFingerprint.
	Databases = "SELECT datname::pg_catalog.text, oid, (" + DatabasesFingerprint + ") FROM pg_catalog.pg_database"
)
