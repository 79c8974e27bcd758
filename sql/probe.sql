-- A node's role and WAL positions; sql.Probe describes the columns. pg_current_wal_insert_lsn() raises
-- an error in recovery, hence the CASE expressions. They are evaluated lazily, and the functions are
-- volatile, so the planner does not evaluate any branch. The query calls functions instead of reading
-- views, because functions need no locks, which a busy server may be slow to grant.
SELECT r.in_recovery,
       s.system_identifier::text AS system_identifier,
       CASE WHEN r.in_recovery
            THEN greatest(k.timeline_id, w.received_tli)::int8
            ELSE ('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::int8 END AS timeline,
       coalesce(CASE WHEN r.in_recovery
                     THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
                     ELSE pg_current_wal_insert_lsn() END, '0/0')::text AS received,
       coalesce(CASE WHEN r.in_recovery
                     THEN pg_last_wal_replay_lsn()
                     ELSE pg_current_wal_insert_lsn() END, '0/0')::text AS replayed,
       coalesce(w.status, '') AS receiver_status,
       coalesce(w.sender_host, '') AS sender_host,
       coalesce(w.sender_port, 0) AS sender_port,
       current_setting('server_version_num')::int4 AS version_num,
       CASE WHEN r.in_recovery THEN pg_is_wal_replay_paused() ELSE false END AS replay_paused,
       (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::int8 AS started,
       CASE WHEN r.in_recovery AND pg_last_wal_receive_lsn() IS NULL
            THEN NOT EXISTS (SELECT FROM pg_stat_get_activity(NULL)
                              WHERE backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval')
            ELSE false END AS open,
       -- A shutdown checkpoint record takes less than 192 bytes, even across a page boundary.
       CASE WHEN r.in_recovery THEN 0
            ELSE coalesce(pg_last_wal_replay_lsn() - '0/0', k.checkpoint_lsn - '0/0' + 192) END::int8 AS resumed,
       CASE WHEN r.in_recovery THEN 0 ELSE pg_current_wal_flush_lsn() - '0/0' END::int8 AS flushed,
       current_setting('wal_block_size')::int8 AS wal_block_size,
       pg_size_bytes(current_setting('wal_segment_size')) AS wal_segment_size,
       NOT r.in_recovery AND pg_last_wal_replay_lsn() IS NULL AS clean_start,
       clock_timestamp() - pg_postmaster_start_time() AS uptime,
       pg_snapshot_xmax(pg_current_snapshot())::text::int8 AS xmax,
       (SELECT count(*) FROM pg_snapshot_xip(pg_current_snapshot())) AS running
  FROM (SELECT pg_is_in_recovery() AS in_recovery) AS r
 CROSS JOIN pg_control_system() AS s
 CROSS JOIN pg_control_checkpoint() AS k
  LEFT JOIN pg_stat_get_wal_receiver() AS w ON w.pid IS NOT NULL
