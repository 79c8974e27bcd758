// Package pgversion says which major versions of PostgreSQL pgherd supports, and holds the tables of what
// differs between them. EXTENDING.md lists what else a new version needs.
package pgversion

import (
	"fmt"
	"strings"
)

// Oldest and Newest are the first and the last major version that pgherd supports.
const (
	Oldest = 13
	Newest = 19
)

// WAL holds what differs between the WAL formats of major versions.
type WAL struct {
	Major int
	Magic uint16 // Magic is XLOG_PAGE_MAGIC.
	// Overwrite is the page flag XLP_FIRST_IS_OVERWRITE_CONTRECORD.
	Overwrite uint16
	// Compressed has the flags of a block image that mean that it is compressed.
	Compressed uint8
	// DroppedStatSize is the size of xl_xact_stats_item, or 0 if commit records have no such items.
	DroppedStatSize int
	// PersistenceOffset is the offset of relpersistence in a row of pg_class.
	PersistenceOffset int
}

// walFormats has the versions that have passed TestAgainstWaldump, in ascending order. Before you add one, also
// compare its xlog_internal.h, rmgrlist.h, xlogrecord.h, heapam_xlog.h, xact.h, sinval.h and pg_class.h with the
// constants of the packages walrecord and waldecode.
var walFormats = [...]WAL{
	{Major: 13, Magic: 0xD106, Overwrite: 8, Compressed: 0x02, PersistenceOffset: 114},
	{Major: 14, Magic: 0xD10D, Overwrite: 8, Compressed: 0x02, PersistenceOffset: 114},
	{Major: 15, Magic: 0xD110, Overwrite: 8, Compressed: 0x1C, DroppedStatSize: 12, PersistenceOffset: 114},
	{Major: 16, Magic: 0xD113, Overwrite: 8, Compressed: 0x1C, DroppedStatSize: 12, PersistenceOffset: 114},
	{Major: 17, Magic: 0xD116, Overwrite: 8, Compressed: 0x1C, DroppedStatSize: 12, PersistenceOffset: 114},
	{Major: 18, Magic: 0xD118, Overwrite: 8, Compressed: 0x1C, DroppedStatSize: 16, PersistenceOffset: 118},
	{Major: 19, Magic: 0xD122, Overwrite: 4, Compressed: 0x1C, DroppedStatSize: 16, PersistenceOffset: 118},
}

// WALOf returns the WAL format of a major version, if it is known.
func WALOf(major int) (w WAL, known bool) {
	for _, w := range walFormats {
		if w.Major == major {
			return w, true
		}
	}
	return WAL{}, false
}

// ClosestWAL returns the format whose pages have a magic number. For an unknown number, it returns the last
// format before it, or else the oldest. That is a guess, so the caller must not decode the contents of records.
func ClosestWAL(magic uint16) WAL {
	closest := walFormats[0]
	for _, w := range walFormats {
		if w.Magic <= magic {
			closest = w
		}
	}
	return closest
}

// droppedIn has the major version that has dropped each parameter.
var droppedIn = map[string]int{
	"operator_precedence_warning": 14, "vacuum_cleanup_index_scale_factor": 14, "stats_temp_directory": 15,
	"force_parallel_mode": 16, "promote_trigger_file": 16, "vacuum_defer_cleanup_age": 16,
	"db_user_namespace": 17, "old_snapshot_threshold": 17, "trace_recovery_messages": 17,
	"escape_string_warning": 19, "io_workers": 19,
}

// RefusedSince returns the first major version that refuses a setting which earlier ones accept, or 0 if there is
// none. The parameter's name must be in lower case.
func RefusedSince(name, value string) int {
	switch name {
	case "standard_conforming_strings":
		if isFalse(value) {
			return 19
		}
	case "client_encoding":
		if len(value) >= 4 && strings.EqualFold(value[:4], "mule") {
			return 19
		}
	}
	return droppedIn[name]
}

// RefusesInPipeline reports whether a server, given its server_version, refuses a statement that cannot run in a
// transaction block after another statement of the same pipeline. Earlier minor releases commit the other statement.
func RefusesInPipeline(version string) bool {
	var major, minor int
	_, _ = fmt.Sscanf(version, "%d.%d", &major, &minor) // A beta release has no minor number.
	since, isOld := map[int]int{13: 10, 14: 7, 15: 2}[major]
	return major > 15 || (isOld && minor >= since)
}

// isFalse reports whether a valid value of a boolean parameter means off.
func isFalse(value string) bool {
	return value != "" && (strings.ContainsAny(value[:1], "fFnN0") || strings.HasPrefix(strings.ToLower(value), "of"))
}
