-- The state of a standby's WAL receiver, or no row if there is none. Ages are measured with the
-- standby's own clock, so clock skew does not matter. sql.Receiver describes the columns.
SELECT coalesce(w.status, '') AS status,
       w.pid::int8 AS pid,
       coalesce(w.receive_start_lsn, '0/0')::text AS start,
       coalesce(extract(epoch FROM clock_timestamp() - a.backend_start), 0)::float8 AS age,
       coalesce(w.slot_name, '') AS slot,
       coalesce(w.conninfo, '') AS conninfo,
       coalesce(w.sender_host, '') AS sender_host,
       coalesce(w.sender_port, 0) AS sender_port,
       coalesce(extract(epoch FROM clock_timestamp() - w.last_msg_receipt_time), 1e9)::float8 AS silence,
       coalesce(extract(epoch FROM a.backend_start), 0)::float8 AS start_stamp,
       coalesce(extract(epoch FROM w.last_msg_receipt_time), 0)::float8 AS message_stamp
  FROM pg_stat_get_wal_receiver() AS w
  LEFT JOIN pg_stat_get_activity(w.pid) AS a ON true
 WHERE w.pid IS NOT NULL
