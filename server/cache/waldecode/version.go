package waldecode

// version holds what differs between the WAL formats of major versions.
type version struct {
	magic uint16 // magic is XLOG_PAGE_MAGIC.
	// compressed has the flags of a block image that mean that it is compressed.
	compressed uint8
	// droppedStatSize is the size of xl_xact_stats_item, or 0 if commit records have no such items.
	droppedStatSize int
	// persistenceOffset is the offset of relpersistence in a row of pg_class.
	persistenceOffset int
}

// versions lists the major versions that have passed TestAgainstWaldump. Before you add one, also
// compare its rmgrlist.h, xlogrecord.h, heapam_xlog.h, xact.h and pg_class.h with the constants of this package.
var versions = map[int]version{
	13: {magic: 0xD106, compressed: 0x02, persistenceOffset: 114},
	14: {magic: 0xD10D, compressed: 0x02, persistenceOffset: 114},
	15: {magic: 0xD110, compressed: 0x1C, droppedStatSize: 12, persistenceOffset: 114},
	16: {magic: 0xD113, compressed: 0x1C, droppedStatSize: 12, persistenceOffset: 114},
	17: {magic: 0xD116, compressed: 0x1C, droppedStatSize: 12, persistenceOffset: 114},
	18: {magic: 0xD118, compressed: 0x1C, droppedStatSize: 16, persistenceOffset: 118},
}

// Supports reports whether the WAL of a major version of PostgreSQL can be decoded.
func Supports(major int) bool { return versions[major].magic != 0 }
