-- A transaction is left out only if the server shows that its commit does not wait for a standby. A
-- prepared transaction has no backend of its own, so any waiting backend may be committing it.
WITH backend AS (SELECT backend_xid::text::int8 AS xid, wait_event = 'SyncRep' OR backend_type IS NULL AS may_wait
                   FROM pg_stat_get_activity(NULL))
SELECT ARRAY(SELECT id FROM unnest($1::int8[]) AS id
              WHERE EXISTS (SELECT FROM backend WHERE may_wait AND
                              (xid = id % 4294967296 OR id % 4294967296 NOT IN (SELECT xid FROM backend WHERE xid IS NOT NULL)))) AS committing
