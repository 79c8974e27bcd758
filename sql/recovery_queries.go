package sql

// These statements run on the node from which another node is recovered.
const (
	// TerminateSenders ends the WAL senders with the application name $1.
	TerminateSenders = `SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE application_name = $1`

	// TerminateSender ends process $1 if it is a WAL sender.
	TerminateSender = `SELECT pg_terminate_backend(pid) FROM pg_stat_replication WHERE pid = $1`

	// BackupPhase returns the phase of the newest base backup with the application name $1.
	BackupPhase = `
SELECT p.phase FROM pg_stat_progress_basebackup p JOIN pg_stat_replication r USING (pid)
 WHERE r.application_name = $1 ORDER BY r.backend_start DESC LIMIT 1`

	// writtenSince is true if a catalog row may have been written by transaction $1 or a later one. A frozen row
	// keeps its xmin, whose age is then any number, so this is true of some old rows too.
	writtenSince = `age(xmin) BETWEEN 0 AND age($1::text::xid)`

	// DatabaseAges lists the databases that allow connections, each with whether it is certain to be older than
	// transaction $1.
	DatabaseAges = `SELECT datname::text, NOT ` + writtenSince + ` FROM pg_database WHERE datallowconn ORDER BY datname`

	// RelationFiles lists the files of the permanent relations, each with whether it is certain to be older
	// than transaction $1.
	RelationFiles = `
SELECT * FROM (SELECT pg_relation_filepath(oid) AS path, NOT ` + writtenSince + ` FROM pg_class
                WHERE relkind IN ('r', 'i', 'S', 't', 'm') AND relpersistence = 'p' AND relfilenode <> 0) AS f
 WHERE path IS NOT NULL ORDER BY path`

	// CatalogFile returns the file of the database's pg_class.
	CatalogFile = `SELECT pg_relation_filepath('pg_catalog.pg_class')`

	// OldestWAL returns the LSN at which the oldest file in pg_wal begins, as a number.
	OldestWAL = `
SELECT coalesce(min(('x' || substr(name, 9, 8))::bit(32)::int8 * 4294967296
                  + ('x' || substr(name, 17, 8))::bit(32)::int8 * pg_size_bytes(current_setting('wal_segment_size'))), 0)
  FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'`

	// PageHeaders returns each file of the array $1 with the eight bytes at its offset in the array $2, if the
	// file is long enough.
	// It takes no lock on any relation.
	PageHeaders = `
SELECT path, head FROM (SELECT path, pg_read_binary_file(path, at, 8, true) AS head
                          FROM unnest($1::text[], $2::int8[]) AS u(path, at)) AS f
 WHERE length(head) = 8`

	// socketInDataDirectory is true if the server has a Unix-domain socket in its data directory.
	socketInDataDirectory = `EXISTS (SELECT FROM pg_settings u, pg_settings d, regexp_split_to_table(u.setting, '\s*,\s*') AS at
                WHERE u.name = 'unix_socket_directories' AND d.name = 'data_directory' AND at <> ''
                  AND (left(at, 1) NOT IN ('/', '@') OR starts_with(at || '/', d.setting || '/')))`

	// RewindSettings returns whether changes of hint bits are logged, full_page_writes, and whether the data
	// directory has a socket.
	RewindSettings = `SELECT current_setting('data_checksums') <> 'off' OR current_setting('wal_log_hints')::bool,
		current_setting('full_page_writes')::bool, ` + socketInDataDirectory

	// RewindLacksWAL returns whether the node could be rewound but neither retains nor restores old WAL, and
	// max_wal_size.
	RewindLacksWAL = `SELECT (current_setting('data_checksums') <> 'off' OR current_setting('wal_log_hints')::bool)
		AND current_setting('wal_keep_size') = '0' AND current_setting('restore_command') = '', current_setting('max_wal_size')`

	// SourceFacts returns what a recovery needs to know about its source; $1 is the slot of the node to
	// recover.
	// It reads pg_settings, because current_setting raises an error for a parameter that the role may not see.
	SourceFacts = `
SELECT pg_is_in_recovery(),
       current_setting('server_version_num')::int / 10000,
       (SELECT coalesce(sum(pg_database_size(oid)), 0)::int8 FROM pg_database),
       current_setting('max_wal_senders')::int - (SELECT count(*)::int FROM pg_stat_replication),
       current_setting('max_replication_slots')::int - (SELECT count(*)::int FROM pg_replication_slots),
       EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1),
       current_setting('synchronous_standby_names'),
       current_setting('data_checksums') <> 'off',
       ` + socketInDataDirectory + `,
       ARRAY(SELECT f.name FROM pg_settings f, pg_settings d
              WHERE (f.name IN ('config_file', 'hba_file', 'ident_file') OR (f.name = 'hosts_file' AND ` + usesHostsFile + `))
                AND d.name = 'data_directory'
                AND NOT starts_with(f.setting, d.setting || '/') ORDER BY 1)`

	// Tablespaces lists the tablespaces outside the data directory: OID, name, location and size.
	Tablespaces = `
SELECT oid, spcname::text, pg_tablespace_location(oid),
       CASE WHEN pg_has_role('pg_read_all_stats', 'USAGE') OR has_tablespace_privilege(oid, 'CREATE')
            THEN pg_tablespace_size(oid) ELSE 0 END
  FROM pg_tablespace WHERE pg_tablespace_location(oid) LIKE '/%' ORDER BY spcname`
)
