package walrecord

import (
	"encoding/binary"

	"github.com/pgherd/pgherd/internal/pgversion"
)

// DatabaseBodyLimit is how many bytes of a record's body Database needs.
const DatabaseBodyLimit = 32

// Database returns the OID of the database whose page a record changes first. It returns 0 if the record refers to no
// page, or to one of a shared catalog.
func (f Format) Database(r *Record) uint32 {
	const maxBlockID, hasImage, imageHasHole = 32, 0x10, 0x01
	var b [DatabaseBodyLimit]byte
	known := copy(b[:], r.Body)
	at := 4 // The block's ID, its flags and the length of its data come first.
	if b[1]&hasImage != 0 {
		flags := b[at+4]
		at += 5
		if flags&imageHasHole != 0 && flags&pgversion.ClosestWAL(f.Magic).Compressed != 0 {
			at += 2
		}
	}
	at += 4 // This is the tablespace.
	if b[0] > maxBlockID || at+4 > known {
		return 0
	}
	return binary.NativeEndian.Uint32(b[at:])
}
