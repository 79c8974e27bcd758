-- Returns an array with the backends for which WAL replay waits, and whether that is a guess. pg_locks shows who holds
-- a lock. For a conflict with a snapshot or a buffer pin, PostgreSQL names no backend, so the query returns those that
-- have one of the $1 oldest snapshots in the database $2, or in any if that is 0. A parallel worker ends with its leader.
-- The third column counts the databases that have snapshots.
WITH replay AS (
    SELECT pid, wait_event LIKE 'RecoveryConflict%' OR wait_event IN ('BufferPin', 'BufferCleanup') AS guess
      FROM pg_stat_activity WHERE backend_type = 'startup'
), clients AS (
    SELECT pid, datid, backend_xmin, dense_rank() OVER (ORDER BY age(backend_xmin) DESC NULLS LAST) AS rank
      FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid() AND $2::oid IN (0, datid)
)
SELECT ARRAY(SELECT clients.pid::int8 FROM clients, replay
              WHERE CASE WHEN guess THEN backend_xmin IS NOT NULL AND rank <= $1
                    ELSE clients.pid IN (SELECT held.pid FROM pg_locks AS wanted JOIN pg_locks AS held USING (database, relation)
                                          WHERE wanted.pid = replay.pid AND NOT wanted.granted AND held.granted) END
              ORDER BY 1),
       EXISTS (SELECT FROM replay WHERE guess),
       (SELECT count(DISTINCT datid) FROM clients WHERE backend_xmin IS NOT NULL)
