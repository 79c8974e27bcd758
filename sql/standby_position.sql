-- How far a standby has replayed, and whether it can advance. The columns from pg_stat_wal_receiver
-- describe the current stream.
SELECT coalesce(pg_last_wal_replay_lsn(), '0/0')::text AS position,
       pg_is_in_recovery() AND pg_is_wal_replay_paused() AS paused,
       extract(epoch FROM current_setting('recovery_min_apply_delay')::interval)::float8 AS delay,
       coalesce(w.status, '') AS receiver_status,
       coalesce(w.pid, 0)::int8 AS receiver_pid,
       coalesce(w.receive_start_lsn, '0/0')::text AS receiver_start,
       coalesce(w.received_tli, 0)::int8 AS timeline,
       NOT current_setting('hot_standby_feedback')::bool AND current_setting('max_standby_streaming_delay') <> '-1' AS cancels_reads
  FROM (SELECT) AS here LEFT JOIN pg_stat_wal_receiver AS w ON true
