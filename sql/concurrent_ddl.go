package sql

import "fmt"

// These queries serve package server/internal/concurrent. None of them needs a privilege. Except for
// AcceptInvalidations, they expect search_path to be pg_catalog.

// AcceptInvalidations makes a backend notice changes of the tables that its transaction has locked. PostgreSQL looks for
// them whenever it resolves the name of a relation, but not when it runs a prepared statement.
const AcceptInvalidations = "SELECT FROM pg_catalog.pg_am LIMIT 0"

// NoTransactionTimeout also works before PostgreSQL 17, which has added that parameter.
const NoTransactionTimeout = "SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'transaction_timeout'"

// HoldSnapshot begins a transaction that has a snapshot and no lock. It returns one row.
const HoldSnapshot = "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY; SELECT 1"

// HoldTables begins a transaction that has no snapshot, and an ACCESS SHARE lock on up to limit tables that have a name, or
// an index of that name. An empty schema stands for any. It returns a row for each table. table_to_xmlschema keeps that lock,
// and unlike LOCK it needs no access to the table or its schema.
func HoldTables(schema, name string, limit int) string {
	return fmt.Sprintf(`BEGIN ISOLATION LEVEL READ COMMITTED, READ ONLY;
SELECT table_to_xmlschema(coalesce(i.indrelid, c.oid), false, false, '') IS NULL
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_index i ON i.indexrelid = c.oid
 WHERE c.relname = %s AND %s IN (n.nspname, '') AND c.relkind IN ('i', 'p') AND c.relpersistence = 'p' LIMIT %d`,
		Literal(name), Literal(schema), limit)
}

// Waiters returns whether a backend waits for the end of this transaction, the array of this transaction's tables that
// such a backend is changing, and whether any backend waits for a lock on one of this transaction's tables.
const Waiters = `WITH locks AS MATERIALIZED (SELECT * FROM pg_locks),
own AS (SELECT * FROM locks WHERE pid = pg_backend_pid()),
on_own AS (SELECT * FROM locks WHERE (database, relation) IN (SELECT database, relation FROM own)),
waiters AS (SELECT pid FROM locks WHERE NOT granted AND virtualxid IN (SELECT virtualxid FROM own))
SELECT EXISTS (TABLE waiters),
       ARRAY(SELECT relation FROM on_own WHERE pid IN (TABLE waiters) AND mode = 'ShareUpdateExclusiveLock'
             UNION SELECT inhparent FROM pg_inherits i
              WHERE inhparent IN (SELECT relation FROM own) AND to_jsonb(i) @> '{"inhdetachpending": true}'),
       EXISTS (SELECT FROM on_own WHERE NOT granted AND mode = 'AccessExclusiveLock')`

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
