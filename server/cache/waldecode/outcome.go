package waldecode

import "bytes"

// These flags say which parts a commit or abort record has (src/include/access/xact.h).
const (
	infoHasFlags = 0x80 // infoHasFlags is in the record header. The others are in the record's xinfo.

	hasDatabase        = 1 << 0
	hasSubtransactions = 1 << 1
	hasDroppedFiles    = 1 << 2
	hasInvalidations   = 1 << 3
	hasTwoPhase        = 1 << 4
	hasOrigin          = 1 << 5
	hasGID             = 1 << 7
	hasDroppedStats    = 1 << 8
)

// outcome holds the parts of a commit or abort record that the Decoder needs.
type outcome struct {
	database        uint32 // database is 0 if the record does not name it.
	subtransactions []byte // subtransactions holds the IDs of those that end with the transaction.
	preparedXID     uint32 // preparedXID is the ID of the prepared transaction that ends, or 0.
	invalidations   []byte // invalidations holds the invalidation messages that the transaction sent.
}

// parseOutcome parses the main data of a commit or abort record. It fails unless it can account for
// every byte.
func (v version) parseOutcome(info uint8, data []byte) (o outcome, err error) {
	c := cursor{rest: data}
	c.take(8) // This is the time.
	var flags uint32
	if info&infoHasFlags != 0 {
		flags = c.uint32()
	}
	if flags&hasDatabase != 0 {
		o.database = c.uint32()
		c.take(4) // This is the tablespace.
	}
	if flags&hasSubtransactions != 0 {
		o.subtransactions = c.array(4)
	}
	if flags&hasDroppedFiles != 0 {
		c.array(12)
	}
	if flags&hasDroppedStats != 0 {
		c.array(v.DroppedStatSize)
	}
	if flags&hasInvalidations != 0 {
		o.invalidations = c.array(invalidationSize)
	}
	if flags&hasTwoPhase != 0 {
		o.preparedXID = c.uint32()
	}
	if flags&hasGID != 0 {
		c.take(bytes.IndexByte(c.rest, 0) + 1)
	}
	if flags&hasOrigin != 0 {
		c.take(16)
	}
	if c.short || len(c.rest) > 0 {
		return outcome{}, errMalformed
	}
	return o, nil
}
