// Package walrecord splits PostgreSQL's WAL into records and verifies their checksums. It performs no
// I/O, and knows only the headers of pages and records
// (src/include/access/xlog_internal.h and xlogrecord.h). The servers must have the byte order of this
// host.
package walrecord

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/pgherd/pgherd/internal/cluster"
)

const (
	recordHeaderSize = 24
	checksumOffset   = 20   // checksumOffset locates the CRC in a record header. The CRC covers the bytes before it.
	recordTypeSwitch = 0x40 // recordTypeSwitch is XLOG_SWITCH of resource manager 0. The rest of the segment is empty.
	alignment        = 8
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Record is a WAL record whose checksum is correct.
type Record struct {
	Start cluster.LSN
	// End is where the next record may begin, not counting a page header. It is the replay position of a
	// standby that has replayed the record.
	End     cluster.LSN
	XID     uint32 // XID is the ID of the transaction or subtransaction that wrote the record, or 0.
	Manager uint8  // Manager is the ID of the resource manager.
	Info    uint8  // Info holds the resource manager's operation code in its upper four bits.
	Size    int    // Size is the number of bytes that follow the record header.
	Body    []byte // Body holds the first of those bytes, up to the Scanner's limit.
}

// Scanner finds the records in WAL that it is given piece by piece.
type Scanner struct {
	format    Format
	overwrite uint16 // overwrite is the format's overwriteFlag.
	bodyLimit int
	at        cluster.LSN // at is the LSN of the next byte of input.
	skipTo    cluster.LSN // skipTo is the end of the padding after the last record.
	origin    cluster.LSN
	end       cluster.LSN

	pageHeader [LongPageHeaderSize]byte
	pageFilled int  // pageFilled counts the bytes of a page header that is not complete yet.
	started    bool // started is set once the first page header is complete.

	record    Record
	header    [recordHeaderSize]byte
	filled    int    // filled counts the bytes of header. It is 0 between two records.
	remaining int    // remaining counts the bytes of the record's body that have yet to arrive.
	checksum  uint32 // checksum covers the body so far.
	headless  bool   // headless is set within a record that began before the start.
}

// NewScanner returns a Scanner for the WAL from start, which must be the start of a page. It skips,
// without checking it, the rest of a record that began earlier. It keeps at most bodyLimit bytes of
// each record's body.
func NewScanner(f Format, start cluster.LSN, bodyLimit int) *Scanner {
	return &Scanner{format: f, overwrite: f.overwriteFlag(), bodyLimit: bodyLimit, at: start, origin: start, end: start}
}

// Origin returns the LSN from which no record has been skipped. It is the start, until a record that
// began before the start has ended.
func (s *Scanner) Origin() cluster.LSN { return s.origin }

// End returns the end of the last complete record, or Origin if there is none.
func (s *Scanner) End() cluster.LSN { return s.end }

// Feed consumes the next bytes of WAL and calls visit for each record that they complete. The record is
// valid only during the call. Feed stops at invalid WAL or at an error of visit. The Scanner must not
// be fed again after an error.
func (s *Scanner) Feed(wal []byte, visit func(*Record) error) error {
	for len(wal) > 0 {
		offset := uint64(s.at) & (s.format.PageSize - 1)
		piece := wal[:min(uint64(len(wal)), s.format.PageSize-offset)]
		var n int
		var err error
		switch {
		case s.at < s.skipTo:
			n = int(min(uint64(len(piece)), uint64(s.skipTo-s.at)))
		case offset == 0 || s.pageFilled > 0:
			n, err = s.readPageHeader(piece)
		case s.filled < recordHeaderSize:
			n, err = s.readRecordHeader(piece)
		default:
			n = s.readBody(piece)
		}
		s.at, wal = s.at+cluster.LSN(n), wal[n:]
		if err == nil && s.filled == recordHeaderSize && s.remaining == 0 {
			err = s.finishRecord(visit)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Scanner) readPageHeader(b []byte) (int, error) {
	address := s.at - cluster.LSN(s.pageFilled)
	size := s.format.headerSize(address)
	n := copy(s.pageHeader[s.pageFilled:size], b)
	s.pageFilled += n
	if s.pageFilled < size {
		return n, nil
	}
	s.pageFilled = 0
	if err := s.format.checkPageHeader(s.pageHeader[:size], address); err != nil {
		return n, err
	}
	flags, remaining := binary.NativeEndian.Uint16(s.pageHeader[2:]), Continuation(s.pageHeader[:])
	continues, first := flags&flagContinuation != 0, !s.started
	s.started = true
	switch {
	case flags&s.overwrite != 0: // A crash cut off the current record, and new WAL replaces its rest.
		s.filled, s.headless = 0, false
	case continues && first:
		s.filled, s.remaining, s.headless = recordHeaderSize, remaining, true
	case continues != (s.filled > 0), s.filled == recordHeaderSize && remaining != s.remaining:
		return n, fmt.Errorf("the WAL page at %s does not continue the page before it", address)
	}
	return n, nil
}

func (s *Scanner) readRecordHeader(b []byte) (int, error) {
	if s.filled == 0 {
		s.record.Start = s.at
	}
	n := copy(s.header[s.filled:], b)
	s.filled += n
	if s.filled < recordHeaderSize {
		return n, nil
	}
	r, e := &s.record, binary.NativeEndian
	r.Size, r.XID, r.Info, r.Manager = int(e.Uint32(s.header[:]))-recordHeaderSize, e.Uint32(s.header[4:]), s.header[16], s.header[17]
	if r.Size < 0 {
		return n, fmt.Errorf("the WAL record at %s has an invalid length", r.Start)
	}
	r.Body, s.remaining, s.checksum = r.Body[:0], r.Size, 0
	return n, nil
}

func (s *Scanner) readBody(b []byte) int {
	b = b[:min(len(b), s.remaining)]
	s.remaining -= len(b)
	s.checksum = crc32.Update(s.checksum, castagnoli, b)
	s.record.Body = append(s.record.Body, b[:min(len(b), s.bodyLimit-len(s.record.Body))]...)
	return len(b)
}

func (s *Scanner) finishRecord(visit func(*Record) error) error {
	s.filled, s.skipTo = 0, roundUp(s.at, alignment)
	if s.headless {
		s.headless, s.origin, s.end = false, s.skipTo, s.skipTo
		return nil
	}
	r := &s.record
	if crc32.Update(s.checksum, castagnoli, s.header[:checksumOffset]) != binary.NativeEndian.Uint32(s.header[checksumOffset:]) {
		return fmt.Errorf("the WAL record at %s has an incorrect checksum", r.Start)
	}
	if r.Manager == 0 && r.Info&0xF0 == recordTypeSwitch {
		s.skipTo = roundUp(s.at, s.format.SegmentSize)
	}
	r.End = s.skipTo
	if err := visit(r); err != nil {
		return err
	}
	s.end = r.End
	return nil
}

// roundUp returns the first multiple of size, a power of two, that is not below at.
func roundUp(at cluster.LSN, size uint64) cluster.LSN {
	return (at + cluster.LSN(size-1)) &^ cluster.LSN(size-1)
}
