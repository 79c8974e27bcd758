-- The node's WAL senders; sql.Replication describes the columns. The query calls functions instead of
-- reading views, because functions need no locks, which a busy server may be slow to grant. It
-- omits the streams of package changes, which store nothing and must not be mistaken for standbys.
SELECT coalesce(a.application_name, '') AS application_name,
       coalesce(r.state, '') AS state,
       coalesce(r.sync_state, '') AS sync_state,
       coalesce(r.sent_lsn, '0/0')::text AS sent,
       coalesce(r.write_lsn, '0/0')::text AS write,
       coalesce(r.flush_lsn, '0/0')::text AS flush,
       coalesce(r.replay_lsn, '0/0')::text AS replay,
       r.pid::int8 AS pid,
       coalesce(extract(epoch FROM clock_timestamp() - a.backend_start), 0)::float8 AS age,
       coalesce(s.slot_name, '')::text AS slot,
       coalesce(pg_get_userbyid(a.usesysid), '')::text AS username,
       coalesce(host(a.client_addr), '') AS client_addr,
       coalesce(extract(epoch FROM a.backend_start), 0)::float8 AS start_stamp
  FROM pg_stat_get_wal_senders() AS r
  JOIN pg_stat_get_activity(r.pid) AS a ON true
  LEFT JOIN pg_get_replication_slots() AS s ON s.active_pid = r.pid
 WHERE a.application_name IS DISTINCT FROM 'pgherd_cache' OR r.flush_lsn IS NOT NULL
 ORDER BY a.application_name, r.pid
