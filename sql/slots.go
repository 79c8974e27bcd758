package sql

// These statements read and change replication slots.
const (
	// Slots lists the permanent slots with the fields of cluster.Slot.
	Slots = `SELECT slot_name::text, slot_type = 'logical', active, coalesce(wal_status = 'lost', false),
		coalesce(restart_lsn - '0/0', 0)::int8, ` + isSyncedSlot + ` FROM pg_get_replication_slots() AS s WHERE NOT temporary ORDER BY 1`

	// CreateSlot creates the physical slot $1 unless it exists.
	CreateSlot = `SELECT pg_create_physical_replication_slot($1, true)
		WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1)`

	// DropSlot drops slot $1 if it is inactive. If $2 is true, it does so only on a standby.
	DropSlot = `SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
		WHERE slot_name = $1 AND NOT active AND (pg_is_in_recovery() OR NOT $2)`

	// UnusedSlots returns an array with the inactive slots that retain more than two WAL segments. $1 says
	// whether pgherd limits and drops cluster.RewindSlot and cluster.RetentionSlot, which are then left out.
	UnusedSlots = `SELECT array(SELECT slot_name::text FROM ` + unsyncedSlots + ` AND NOT active AND restart_lsn IS NOT NULL
		AND NOT ($1 AND slot_name IN ('pgherd_rewind', 'pgherd_retain'))
		AND pg_wal_lsn_diff(` + walEnd + `, restart_lsn)
		    > 2 * pg_size_bytes(current_setting('wal_segment_size')) ORDER BY 1)`

	// SlotExceedsLimit returns whether slot $1 of a primary retains more WAL than max_slot_wal_keep_size, or than
	// max_wal_size if that sets no limit.
	SlotExceedsLimit = `SELECT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = $1 AND (wal_status = 'lost'
		OR pg_current_wal_lsn() - restart_lsn > ` + slotLimit + `))`

	// RetentionLimits returns the earliest position that is within that limit, and whether slot $1 exists or would
	// leave $2 slots free.
	RetentionLimits = `SELECT greatest(` + walEnd + ` - '0/0' - ` + slotLimit + `, 0)::int8,
		count(*) FILTER (WHERE slot_name = $1) > 0 OR count(*) + $2 < current_setting('max_replication_slots')::int
		FROM pg_replication_slots`

	// AdvanceSlotTo moves slot $1 forward to the position $2, or as far as the node has replayed.
	AdvanceSlotTo = `SELECT pg_replication_slot_advance(slot_name, $2::text::pg_lsn) FROM pg_replication_slots
		WHERE slot_name = $1 AND NOT active AND restart_lsn < least($2::text::pg_lsn, ` + walEnd + `)`

	// WALKeptAfterPromotion returns where a standby's WAL would begin after a checkpoint, as a number.
	WALKeptAfterPromotion = `SELECT greatest((` + OldestWAL + `), kept - kept % pg_size_bytes(current_setting('wal_segment_size')))
		FROM (SELECT least(min(restart_lsn - '0/0'), ` + walEnd + ` - '0/0' - pg_size_bytes(current_setting('wal_keep_size')))::int8 AS kept
			FROM pg_replication_slots) AS s`

	// ShutdownMayRemoveUnsentWAL returns whether the node is a primary that archives its WAL, and retains none for
	// one of its replication clients.
	ShutdownMayRemoveUnsentWAL = `SELECT NOT pg_is_in_recovery() AND current_setting('archive_mode') <> 'off'
		AND current_setting('wal_keep_size') = '0' AND EXISTS (SELECT FROM pg_stat_replication r
			WHERE NOT EXISTS (SELECT FROM pg_replication_slots s WHERE s.active_pid = r.pid))`

	// LostLogicalSlots returns an array with the logical slots whose WAL has been removed.
	LostLogicalSlots = `SELECT array(SELECT slot_name::text FROM ` + unsyncedSlots + ` AND slot_type = 'logical' AND wal_status = 'lost' ORDER BY 1)`

	// SynchronizedStandbySlots returns synchronized_standby_slots, or an empty string before PostgreSQL 17.
	SynchronizedStandbySlots = "SELECT coalesce(current_setting('synchronized_standby_slots', true), '')"

	// HasFailoverSlots returns whether a logical slot waits for synchronized_standby_slots.
	HasFailoverSlots = `SELECT EXISTS (SELECT FROM pg_get_replication_slots() AS s
		WHERE slot_type = 'logical' AND to_jsonb(s)->>'failover' = 'true')`

	// TerminateSlotUser ends the WAL sender that uses slot $1.
	TerminateSlotUser = "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1 AND active"

	// AdvanceSlot moves the inactive slot $1 up to what the WAL sender named $2 has delivered, once it is 16 MB
	// behind.
	// A base backup does not use the slot itself. It would then count as a synchronous standby, and
	// commits that only it had acknowledged would be lost with the primary.
	AdvanceSlot = `
SELECT pg_replication_slot_advance(s.slot_name, r.write_lsn)
  FROM pg_replication_slots s, pg_stat_replication r
 WHERE s.slot_name = $1 AND NOT s.active AND r.application_name = $2 AND r.state = 'streaming'
   AND r.write_lsn - s.restart_lsn > 16777216`
)

// walEnd is the position from which a node measures what its slots retain.
const walEnd = `CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END`

// slotLimit is how many bytes pgherd's own slots may retain.
const slotLimit = `pg_size_bytes(coalesce(nullif(current_setting('max_slot_wal_keep_size'), '-1'), current_setting('max_wal_size')))`

// isSyncedSlot is true for a slot (alias s) that a standby synchronizes with the primary's slot of the
// same name (sync_replication_slots, PostgreSQL 17).
const isSyncedSlot = `(pg_is_in_recovery() AND coalesce(to_jsonb(s)->>'synced', 'false') = 'true')`

// unsyncedSlots is a FROM and WHERE clause for the slots that are not synchronized from the primary.
const unsyncedSlots = `pg_get_replication_slots() AS s WHERE NOT ` + isSyncedSlot
