-- Generates functions.txt, the names of the built-in functions that only read, and functions_primary.txt,
-- which has all other callable names. Both keep the names that only older versions have. To add those of a new
-- version, connect to a new, empty cluster of that version, and review the differences:
--
--     psql -X -q -A -t -f functions.sql postgres | LC_ALL=C sort -u -o functions.txt - functions.txt
--     psql -X -q -A -t -v others=1 -f functions.sql postgres | LC_ALL=C sort -u -o functions_primary.txt - functions_primary.txt
--
-- A name qualifies when every overload that SQL can call is immutable or stable. The
-- lists refused and reviewed below are manually maintained exceptions.
WITH callable AS (
    SELECT proname, provolatile
      FROM pg_catalog.pg_proc
     WHERE pronamespace = 'pg_catalog'::regnamespace
       AND prokind <> 'p'
       AND NOT 'internal'::regtype = ANY (proargtypes)
       AND prorettype NOT IN ('internal'::regtype, 'trigger'::regtype, 'event_trigger'::regtype,
                              'language_handler'::regtype, 'fdw_handler'::regtype)
), steady AS (
    SELECT proname::text AS name
      FROM callable
     GROUP BY proname
    HAVING bool_and(provolatile IN ('i', 's'))
), refused(name) AS (
    -- These are labeled stable, but assign a transaction ID, describe a node's backup,
    -- or work only in event triggers and DDL.
    VALUES ('txid_current'), ('pg_current_xact_id'), ('pg_backup_start_time'),
           ('pg_event_trigger_ddl_commands'), ('pg_event_trigger_dropped_objects'),
           ('pg_event_trigger_table_rewrite_oid'), ('pg_event_trigger_table_rewrite_reason'),
           ('fmgr_c_validator'), ('fmgr_internal_validator'), ('fmgr_sql_validator')
), reviewed(name) AS (
    -- These are volatile, but neither write nor change session state.
    VALUES ('random'), ('random_normal'), ('array_shuffle'), ('array_sample'),
           ('clock_timestamp'), ('timeofday'), ('gen_random_uuid'), ('uuidv4'), ('uuidv7'),
           ('pg_sleep'), ('pg_sleep_for'), ('pg_sleep_until'), ('current_query'),
           ('pg_is_in_recovery'), ('pg_last_wal_receive_lsn'), ('pg_last_wal_replay_lsn'),
           ('pg_last_xact_replay_timestamp'), ('pg_is_wal_replay_paused'), ('pg_get_wal_replay_pause_state'),
           ('pg_control_checkpoint'), ('pg_control_init'), ('pg_control_recovery'), ('pg_control_system'),
           ('pg_relation_size'), ('pg_table_size'), ('pg_indexes_size'), ('pg_total_relation_size'),
           ('pg_database_size'), ('pg_tablespace_size'), ('pg_partition_tree'), ('pg_partition_ancestors'),
    -- Before version 15, one overload of AT TIME ZONE is volatile, because it reads the clock.
           ('timezone'),
    -- These are syntax from version 17 on, which an older grammar parses as function calls.
           ('json'), ('json_exists'), ('json_query'), ('json_scalar'), ('json_serialize'), ('json_value')
)
, kept(name) AS (
    SELECT name FROM (SELECT name FROM steady EXCEPT SELECT name FROM refused) AS safe
    UNION
    SELECT name FROM reviewed
)
SELECT name FROM kept WHERE NOT :{?others}
UNION
SELECT proname FROM callable WHERE :{?others} AND proname NOT IN (SELECT name FROM kept);

