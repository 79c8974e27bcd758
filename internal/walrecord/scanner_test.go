package walrecord

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// tiny has small pages and segments, so that a few records cross every kind of boundary.
var tiny = Format{Magic: 0xD110, SystemID: 7, SegmentSize: 1024, PageSize: 128}

// builder writes WAL from LSN 0 as PostgreSQL does.
type builder struct {
	wal       []byte
	records   []Record
	overwrite bool // overwrite marks the next page as replacing the rest of a record.
}

func (b *builder) lsn() cluster.LSN { return cluster.LSN(len(b.wal)) }

func (b *builder) startPageIfFull(continuation int) {
	if b.lsn() != tiny.PageStart(b.lsn()) {
		return
	}
	e, h := binary.NativeEndian, make([]byte, LongPageHeaderSize)
	var flags uint16
	if continuation > 0 {
		flags |= flagContinuation
	}
	if b.overwrite {
		flags, b.overwrite = flags|tiny.overwriteFlag(), false
	}
	size := tiny.headerSize(b.lsn())
	if size == LongPageHeaderSize {
		flags |= flagLongHeader
	}
	e.PutUint16(h, tiny.Magic)
	e.PutUint16(h[2:], flags)
	e.PutUint64(h[8:], uint64(b.lsn()))
	e.PutUint32(h[16:], uint32(continuation))
	e.PutUint64(h[24:], tiny.SystemID)
	e.PutUint32(h[32:], uint32(tiny.SegmentSize))
	e.PutUint32(h[36:], uint32(tiny.PageSize))
	b.wal = append(b.wal, h[:size]...)
}

func (b *builder) add(manager, info uint8, size int) {
	b.startPageIfFull(0)
	r := Record{Start: b.lsn(), XID: uint32(len(b.records)), Manager: manager, Info: info, Size: size, Body: bytes.Repeat([]byte{byte(size)}, size)}
	e, h := binary.NativeEndian, make([]byte, recordHeaderSize)
	e.PutUint32(h, uint32(recordHeaderSize+size))
	e.PutUint32(h[4:], r.XID)
	h[16], h[17] = info, manager
	e.PutUint32(h[checksumOffset:], crc32.Checksum(slices.Concat(r.Body, h[:checksumOffset]), castagnoli))
	all := append(h, r.Body...)
	for i, x := range all {
		b.startPageIfFull(len(all) - i)
		b.wal = append(b.wal, x)
	}
	r.End = roundUp(b.lsn(), alignment)
	if manager == 0 && info == recordTypeSwitch {
		r.End = roundUp(b.lsn(), tiny.SegmentSize)
	}
	b.wal = append(b.wal, make([]byte, r.End-b.lsn())...)
	b.records = append(b.records, r)
}

const testBodyLimit = 100

// scan feeds wal from start in pieces of the given size.
func scan(wal []byte, start cluster.LSN, piece int) (s *Scanner, found []Record, err error) {
	s = NewScanner(tiny, start, testBodyLimit)
	for b := range slices.Chunk(wal[start:], piece) {
		if err := s.Feed(b, func(r *Record) error {
			found = append(found, *r)
			found[len(found)-1].Body = append([]byte{}, r.Body...)
			return nil
		}); err != nil {
			return s, found, err
		}
	}
	return s, found, nil
}

func (b *builder) check(t *testing.T, start cluster.LSN, piece int) {
	t.Helper()
	var want []Record
	origin := start
	for _, r := range b.records {
		if r.Start >= start {
			r.Body = r.Body[:min(r.Size, testBodyLimit)]
			want = append(want, r)
		} else {
			origin = max(origin, r.End)
		}
	}
	s, found, err := scan(b.wal, start, piece)
	if err != nil || !reflect.DeepEqual(found, want) || s.Origin() != origin || s.End() != b.lsn() {
		t.Fatalf("from %s in pieces of %d: error %v, origin %s (want %s), end %s (want %s)\nfound %v\nwant  %v",
			start, piece, err, s.Origin(), origin, s.End(), b.lsn(), found, want)
	}
}

// FuzzValidWAL checks that all records are found from every page, however the WAL is cut into pieces.
func FuzzValidWAL(f *testing.F) {
	for _, piece := range []uint8{0, 6, 127, 255} {
		f.Add([]byte{32, 0, 1, 40, 28, 255, 3, 36, 32, 255, 255, 8, 9, 10, 11, 12}, piece)
	}
	f.Fuzz(func(t *testing.T, sizes []byte, piece uint8) {
		var b builder
		for _, size := range sizes[:min(len(sizes), 30)] {
			b.add(10, 0, 2*int(size)+int(size)%2)
		}
		for start := cluster.LSN(0); start < b.lsn(); start += cluster.LSN(tiny.PageSize) {
			b.check(t, start, 1+int(piece))
		}
	})
}

// FuzzAnyBytes checks that arbitrary input causes no panic and yields only records in order.
func FuzzAnyBytes(f *testing.F) {
	var b builder
	b.add(10, 0, 300)
	b.add(0, recordTypeSwitch, 0)
	b.add(1, 0, 10)
	f.Add(b.wal, uint8(9))
	f.Fuzz(func(t *testing.T, wal []byte, piece uint8) {
		_, found, _ := scan(wal, 0, 1+int(piece))
		var end cluster.LSN
		for _, r := range found {
			if r.Start < end || r.End <= r.Start || len(r.Body) != min(r.Size, testBodyLimit) {
				t.Fatalf("after %s: %+v", end, r)
			}
			end = r.End
		}
	})
}

func TestSwitchAndOverwrite(t *testing.T) {
	var b builder
	b.add(10, 0, 10)
	b.add(0, recordTypeSwitch, 0)
	b.add(10, 0, 5)
	b.add(10, 0, 500) // A crash cuts this record off.
	cut := tiny.PageStart(b.records[3].Start) + 2*cluster.LSN(tiny.PageSize)
	b.wal, b.records, b.overwrite = b.wal[:cut], b.records[:3], true
	b.add(1, 0, 20)
	for _, piece := range []int{1, 50, 5000} {
		b.check(t, 0, piece)
	}
}

func TestDamageIsReported(t *testing.T) {
	var b builder
	b.add(10, 0, 2000)
	for offset, want := range map[int]string{
		128: "magic number", 128 + 2: "does not continue", 128 + 8: "has the address", 128 + 16: "does not continue",
		1024 + 24: "another cluster", 40 + 4: "checksum", 200: "checksum",
	} {
		wal := slices.Clone(b.wal)
		wal[offset] ^= 1
		if _, found, err := scan(wal, 0, 64); err == nil || !strings.Contains(err.Error(), want) || len(found) > 0 {
			t.Errorf("byte %d: got %d records and error %v, want %q", offset, len(found), err, want)
		}
	}
	if _, _, err := scan(append(b.wal, make([]byte, 200)...), 0, 64); err == nil {
		t.Error("zeros were accepted as WAL")
	}
}
