-- Transactions that have an ID and have not ended, including those whose commit record is already in
-- the WAL. The query returns no row in recovery.
SELECT ARRAY(SELECT backend_xid::text::int8 FROM pg_stat_get_activity(NULL) WHERE backend_xid IS NOT NULL
             UNION ALL
             SELECT transaction::text::int8 FROM pg_prepared_xact()) AS running
 WHERE NOT pg_is_in_recovery()
