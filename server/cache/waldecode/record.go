package waldecode

import (
	"encoding/binary"
	"errors"

	"github.com/pgherd/pgherd/internal/walrecord"
)

// These are the IDs and flags of the headers in a record's body (src/include/access/xlogrecord.h).
const (
	maxBlockID    = 32
	idTopLevelXID = 252
	idOrigin      = 253
	idDataLong    = 254
	idDataShort   = 255

	blockForkMask     = 0x0F // The main fork is 0.
	blockHasImage     = 0x10
	blockSameRelation = 0x80
	imageHasHole      = 0x01
)

var errMalformed = errors.New("its contents do not have the expected layout")

// location identifies a relation file, apart from its tablespace.
type location struct {
	database uint32 // database is 0 for a shared catalog.
	file     uint32
}

// block is a record's reference to a block of a main fork.
type block struct {
	location
	number              uint32
	offset              int // offset is where the block's image starts in the record's body. Its data follows.
	imageSize, dataSize int
	compressed          bool // compressed is set if the image is compressed.
}

// cursor reads numbers from a record. Once it has run out of bytes, it is short and returns zeros.
type cursor struct {
	rest  []byte
	short bool
}

func (c *cursor) take(n int) []byte {
	if n > len(c.rest) {
		c.rest, c.short = nil, true
		return nil
	}
	b := c.rest[:n]
	c.rest = c.rest[n:]
	return b
}

func (c *cursor) uint8() uint8 {
	if b := c.take(1); !c.short {
		return b[0]
	}
	return 0
}

func (c *cursor) uint16() uint16 {
	if b := c.take(2); !c.short {
		return binary.NativeEndian.Uint16(b)
	}
	return 0
}

func (c *cursor) uint32() uint32 {
	if b := c.take(4); !c.short {
		return binary.NativeEndian.Uint32(b)
	}
	return 0
}

// array reads a count and returns that many items of the given size.
func (c *cursor) array(size int) []byte { return c.take(int(c.uint32()) * size) }

// parseHeaders reads the headers at the start of a record's body. It appends each block of a
// main fork to blocks, which must be empty, and returns the size of the main data, with which the record ends.
func (v version) parseHeaders(r *walrecord.Record, blocks []block) (_ []block, mainSize int, err error) {
	c := cursor{rest: r.Body}
	unread := func() int { return r.Size - len(r.Body) + len(c.rest) }
	var at location
	payload, lastID := 0, -1
	for unread() > payload && mainSize == 0 && !c.short {
		switch id := int(c.uint8()); {
		case id == idDataShort:
			mainSize = int(c.uint8())
		case id == idDataLong:
			mainSize = int(c.uint32())
		case id == idOrigin:
			c.take(2)
		case id == idTopLevelXID:
			c.take(4)
		case id > maxBlockID || id <= lastID:
			return nil, 0, errMalformed
		default:
			flags := c.uint8()
			b := block{offset: payload, dataSize: int(c.uint16())}
			if flags&blockHasImage != 0 {
				b.imageSize, b.compressed = v.parseImageHeader(&c)
			}
			payload += b.imageSize + b.dataSize
			if flags&blockSameRelation == 0 {
				c.take(4) // This is the tablespace.
				at = location{database: c.uint32(), file: c.uint32()}
			}
			b.location, b.number = at, c.uint32()
			if at.file == 0 {
				return nil, 0, errMalformed
			}
			lastID = id
			if flags&blockForkMask == 0 {
				blocks = append(blocks, b)
			}
		}
	}
	if c.short || unread() != payload+mainSize {
		return nil, 0, errMalformed
	}
	for i := range blocks {
		blocks[i].offset += r.Size - unread()
	}
	return blocks, mainSize, nil
}

// parseImageHeader reads the header of a full-page image.
func (v version) parseImageHeader(c *cursor) (size int, compressed bool) {
	size = int(c.uint16())
	c.take(2) // This is the offset of the hole.
	flags := c.uint8()
	compressed = flags&v.Compressed != 0
	if compressed && flags&imageHasHole != 0 {
		c.take(2) // This is the length of the hole.
	}
	return size, compressed
}
