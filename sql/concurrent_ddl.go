package sql

import "fmt"

// These queries serve package server/internal/concurrent. None of them needs a privilege. Except for
// AcceptInvalidations, they expect search_path to be pg_catalog.

// AcceptInvalidations makes a backend notice changes of the tables that its transaction has locked. PostgreSQL looks for
// them whenever it resolves the name of a relation, but not when it runs a prepared statement.
const AcceptInvalidations = "SELECT FROM pg_catalog.pg_am LIMIT 0"

// NoIdleTimeouts also works in the versions of PostgreSQL that lack those parameters.
const NoIdleTimeouts = "SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('transaction_timeout', 'idle_session_timeout')"

// HoldSnapshot begins a transaction that has a snapshot and no lock on a table.
const HoldSnapshot = "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY; SELECT 1"

// HoldNothing begins a transaction that keeps no snapshot.
const HoldNothing = "BEGIN ISOLATION LEVEL READ COMMITTED, READ ONLY"

// LockCommands returns the OID of a table, and the commands that take an ACCESS SHARE lock on it. It does the same for
// each table that a backend is changing concurrently. Either argument may be 0.
//
// ddlUnderWay says that the DDL may be past its first wait for a table's lockers. The query then omits the tables at
// which it will not wait again: partitioned ones, because DETACH waits only once, and those with a dead index, because
// that is the last step.
//
// Unlike LOCK, PREPARE needs no access to the table, and accepts a materialized view. A role without access to the schema
// cannot name the table at all, and the only function that keeps a lock for it needs libxml.
func LockCommands(table, backend uint32, ddlUnderWay bool) string {
	return fmt.Sprintf(`SELECT oid, CASE WHEN has_schema_privilege(relnamespace, 'USAGE')
       THEN format('PREPARE hold AS SELECT FROM ONLY %%s; DEALLOCATE hold', oid::regclass)
       ELSE format('SELECT table_to_xmlschema(%%s, false, false, %%L) IS NULL', oid, '') END
  FROM pg_class c WHERE relkind IN ('r', 'p', 'm') AND oid = ANY (%d::oid || ARRAY(
       SELECT relation FROM pg_locks WHERE %[2]d <> 0 AND pid = %[2]d AND granted AND mode = 'ShareUpdateExclusiveLock'))
   AND NOT (%t AND (relkind = 'p' OR EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND NOT indislive)))`,
		table, backend, ddlUnderWay)
}

// ShowsSnapshot returns a row if a backend has a snapshot.
func ShowsSnapshot(backend uint32) string {
	return fmt.Sprintf("SELECT pid FROM pg_stat_get_activity(%d) WHERE backend_xmin IS NOT NULL", backend)
}

// Blocks returns a row if the backend waiter waits for the backend holder. It is much cheaper than Waits.
func Blocks(holder, waiter uint32) string {
	return fmt.Sprintf("SELECT 1 WHERE %d = ANY (pg_blocking_pids(%d))", holder, waiter)
}

// ShowsLock returns a row if a backend has a lock on a table, or is in the queue for one.
func ShowsLock(backend, table uint32) string {
	return fmt.Sprintf("SELECT pid FROM pg_locks WHERE pid = %d AND relation = %d LIMIT 1", backend, table)
}

// Waits describes the locks around the transaction of the backend holder, and the DDL of the backend ddl, which may be
// 0. All columns come from one reading of pg_locks. They say whether:
//
//   - ddl_waits: the DDL waits for the end of that transaction
//   - other_waits: another backend does
//   - blocks_others: the transaction is in the way of a request for an ACCESS EXCLUSIVE lock. Another backend's request
//     does not count if the DDL has locked the table too, because it would wait anyway.
//   - holder_queued: the transaction waits for a lock
//   - ddl_queued: the DDL waits for the lock on its table, and so has not begun
func Waits(holder, ddl uint32) string {
	return fmt.Sprintf(`WITH locks AS MATERIALIZED (SELECT * FROM pg_locks),
own AS (SELECT * FROM locks WHERE pid = %[1]d),
waiters AS (SELECT pid FROM locks WHERE NOT granted AND virtualxid IN (SELECT virtualxid FROM own WHERE granted)),
only_own AS (SELECT database, relation FROM own WHERE granted
             EXCEPT SELECT database, relation FROM locks WHERE pid = %[2]d AND granted)
SELECT EXISTS (SELECT FROM waiters WHERE pid = %[2]d) AS ddl_waits,
       EXISTS (SELECT FROM waiters WHERE pid <> %[2]d) AS other_waits,
       EXISTS (SELECT FROM locks WHERE NOT granted AND mode = 'AccessExclusiveLock'
                  AND ((database, relation) IN (TABLE only_own) OR (pid = %[2]d AND relation IN (SELECT relation FROM own))))
           AS blocks_others,
       EXISTS (SELECT FROM own WHERE NOT granted) AS holder_queued,
       EXISTS (SELECT FROM locks WHERE pid = %[2]d AND NOT granted AND mode = 'ShareUpdateExclusiveLock') AS ddl_queued`,
		holder, ddl)
}

// TablesVersion returns a value that changes with each step of concurrent DDL on the tables in an array of OIDs.
func TablesVersion(tables string) string {
	return fmt.Sprintf(`SELECT coalesce(sum(hashtext(part)), 0) FROM (
SELECT (indexrelid, indisvalid, indislive)::text FROM pg_index WHERE indrelid = ANY (%[1]s::oid[])
UNION ALL SELECT i::text FROM pg_inherits i WHERE inhparent = ANY (%[1]s::oid[])) parts (part)`, Literal(tables))
}

// Holders returns the process ID of each backend in the database, whether it has a snapshot, whether it has locked one
// of the tables in an array of OIDs, and whether it waits for a lock.
func Holders(tables string) string {
	return `WITH locks AS MATERIALIZED (SELECT * FROM pg_locks WHERE pid IS NOT NULL)
SELECT pid, backend_xmin IS NOT NULL,
       pid IN (SELECT pid FROM locks WHERE relation = ANY (` + Literal(tables) + `::oid[])),
       pid IN (SELECT pid FROM locks WHERE NOT granted)
  FROM pg_stat_activity WHERE datname = current_database()`
}

// ConcurrentDDLDatabases returns the databases in which concurrent DDL may be running. The brackets keep the
// pattern from matching this query. If a backend's statement is hidden or truncated, its locks decide.
const ConcurrentDDLDatabases = `SELECT DISTINCT datname::text FROM pg_stat_activity
 WHERE usesysid IS NOT NULL AND datname IS NOT NULL AND CASE
       WHEN state LIKE 'idle%' THEN false
       WHEN query ~* '[[:<:]](index|reindex|detach|repack)[[:>:]].*[[:<:]](concurrentl[y]|finaliz[e])[[:>:]]' THEN true
       WHEN state = 'active' AND octet_length(query) < pg_size_bytes(current_setting('track_activity_query_size')) - 4
       THEN false
       ELSE pid IN (SELECT pid FROM pg_locks WHERE mode = 'ShareUpdateExclusiveLock')
        AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum UNION ALL SELECT pid FROM pg_stat_progress_analyze) END`
