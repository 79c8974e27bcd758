package walrecord

import (
	"encoding/binary"
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pgversion"
)

const (
	PageHeaderSize     = 24 // PageHeaderSize is the padded size of XLogPageHeaderData.
	LongPageHeaderSize = 40 // LongPageHeaderSize applies to the first page of a segment.

	flagContinuation = 1 // XLP_FIRST_IS_CONTRECORD
	flagLongHeader   = 2 // XLP_LONG_HEADER
)

// Format holds the values from the header of a segment's first page.
type Format struct {
	Magic       uint16 // Magic identifies the major version.
	SystemID    uint64
	SegmentSize uint64 // SegmentSize is in bytes.
	PageSize    uint64 // PageSize is in bytes.
}

// ParseFormat parses the first LongPageHeaderSize bytes of a segment, and reports whether they are a
// valid header.
func ParseFormat(b []byte) (f Format, ok bool) {
	e := binary.NativeEndian
	f = Format{e.Uint16(b), e.Uint64(b[24:]), uint64(e.Uint32(b[32:])), uint64(e.Uint32(b[36:]))}
	return f, e.Uint16(b[2:])&flagLongHeader != 0 && f.Valid()
}

// Valid reports whether WAL can have the sizes of f. A Scanner needs a valid Format.
func (f Format) Valid() bool {
	powersOfTwo := f.SegmentSize&(f.SegmentSize-1) == 0 && f.PageSize&(f.PageSize-1) == 0
	return powersOfTwo && f.PageSize > LongPageHeaderSize && f.SegmentSize >= f.PageSize
}

// PageStart returns the start of the page that contains at.
func (f Format) PageStart(at cluster.LSN) cluster.LSN { return at &^ cluster.LSN(f.PageSize-1) }

// Continuation returns how many bytes of an earlier record follow a page header, on that page and on
// later ones.
func Continuation(pageHeader []byte) int { return int(binary.NativeEndian.Uint32(pageHeader[16:])) }

// overwriteFlag returns XLP_FIRST_IS_OVERWRITE_CONTRECORD. Its value in newer versions means something else in older ones.
func (f Format) overwriteFlag() uint16 { return pgversion.ClosestWAL(f.Magic).Overwrite }

func (f Format) headerSize(page cluster.LSN) int {
	if uint64(page)&(f.SegmentSize-1) == 0 {
		return LongPageHeaderSize
	}
	return PageHeaderSize
}

func (f Format) checkPageHeader(b []byte, page cluster.LSN) error {
	if magic := binary.NativeEndian.Uint16(b); magic != f.Magic {
		return fmt.Errorf("the WAL page at %s has the magic number %04X instead of %04X", page, magic, f.Magic)
	}
	if address := cluster.LSN(binary.NativeEndian.Uint64(b[8:])); address != page {
		return fmt.Errorf("the WAL page at %s has the address %s", page, address)
	}
	if len(b) == LongPageHeaderSize {
		if found, ok := ParseFormat(b); !ok || found != f {
			return fmt.Errorf("the WAL segment at %s belongs to another cluster", page)
		}
	}
	return nil
}
