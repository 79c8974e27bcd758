package sql

// These statements control a standby and its promotion.
const (
	// Promote asks a standby to leave recovery, and does not wait.
	Promote = "SELECT pg_promote(false)"

	// PromotedState returns a primary's current WAL file name.
	PromotedState = "SELECT pg_walfile_name(pg_current_wal_insert_lsn())"

	// BlockedByReplay returns the process IDs of a standby's backends that wait for a table. Only replay can lock them out.
	BlockedByReplay = "SELECT ARRAY(SELECT pid::int8 FROM pg_stat_get_activity(NULL) WHERE backend_type = 'client backend' AND wait_event = 'relation')"

	// CancelsReads returns the column cancels_reads of StandbyPosition.
	CancelsReads = "SELECT NOT current_setting('hot_standby_feedback')::bool AND current_setting('max_standby_streaming_delay') <> '-1'"

	// IfInRecovery returns $1 on a standby, and an empty string on a primary.
	IfInRecovery = "SELECT CASE WHEN pg_is_in_recovery() THEN $1 ELSE '' END"

	// PrimaryConninfo returns primary_conninfo.
	PrimaryConninfo = "SELECT current_setting('primary_conninfo')"

	// PrimarySlotName returns primary_slot_name.
	PrimarySlotName = "SELECT current_setting('primary_slot_name')"

	// ClientAddress returns the address at which the node sees pgherd.
	ClientAddress = `SELECT coalesce(host(inet_client_addr()), '127.0.0.1')`

	// FrozenReceiver returns whether primary_conninfo is empty, and the process ID of the WAL receiver, or 0.
	FrozenReceiver = `SELECT current_setting('primary_conninfo') = '', (SELECT coalesce(max(pid), 0) FROM pg_stat_wal_receiver)`

	// Uptime returns the seconds since the server started.
	Uptime = "SELECT extract(epoch FROM clock_timestamp() - pg_postmaster_start_time())::float8"

	// ReceivedLSN returns the end of a standby's WAL as text.
	ReceivedLSN = `SELECT greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn(), '0/0')::text`

	// ApplyDelay returns recovery_min_apply_delay in seconds.
	ApplyDelay = "SELECT extract(epoch FROM current_setting('recovery_min_apply_delay')::interval)::float8"

	// KnownTimelines returns the timeline that recovery must reach, and the newest timeline in pg_wal.
	KnownTimelines = `SELECT coalesce(min_recovery_end_timeline, 0)::int8,
		(SELECT coalesce(max(('x' || left(name, 8))::bit(32)::int8), 0) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{8}([0-9A-F]{16}|[.]history$)')
		FROM pg_control_recovery()`

	// ReplayPausedOrDelayed returns whether replay is paused, and whether it is delayed.
	ReplayPausedOrDelayed = `SELECT pg_is_wal_replay_paused(),
		current_setting('recovery_min_apply_delay')::interval > interval '0'`

	// ResumeReplay ends a pause of WAL replay.
	ResumeReplay = "SELECT pg_wal_replay_resume()"

	// ReplayProgress returns the replay position as text, and the wait event of the startup process.
	ReplayProgress = `SELECT coalesce(pg_last_wal_replay_lsn(), '0/0')::text,
		coalesce((SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'), '')`

	// RestoreCommand returns restore_command.
	RestoreCommand = "SELECT current_setting('restore_command')"

	// RestoreCommandSource returns restore_command and the file that sets it.
	RestoreCommandSource = "SELECT setting, coalesce(sourcefile, '') FROM pg_settings WHERE name = 'restore_command'"

	// RestoreCommandAwaitsRestart returns whether the configuration has a restore_command that only a restart applies.
	RestoreCommandAwaitsRestart = "SELECT pending_restart FROM pg_settings WHERE name = 'restore_command'"

	// SyncsSlots returns whether the standby runs a slot synchronization worker.
	SyncsSlots = "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'slotsync worker')"
)

// StandbyProgress returns whether the node is in recovery, its receiver's status, the received and
// replayed positions as numbers, and whether replay waits for recovery_min_apply_delay.
var StandbyProgress = `SELECT in_recovery, receiver_status, received::pg_lsn - '0/0', replayed::pg_lsn - '0/0',
	EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event = 'RecoveryApplyDelay') FROM (` + Probe + ") AS p"
