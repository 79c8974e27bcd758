package waldecode

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/pgversion"
	"github.com/pgherd/pgherd/internal/walrecord"
)

const testDatabase = 5

func words(values ...uint32) (b []byte) {
	for _, v := range values {
		b = binary.NativeEndian.AppendUint32(b, v)
	}
	return b
}

func record(manager, info uint8, xid uint32, body []byte) *walrecord.Record {
	return &walrecord.Record{Manager: manager, Info: info, XID: xid, Size: len(body), Body: body}
}

func insert(xid, file uint32) *walrecord.Record {
	return record(managerHeap, 0, xid, append([]byte{0, 0, 0, 0}, words(1663, testDatabase, file, 0)...))
}

// commit returns a commit record whose main data has a time, the flags and the given parts.
func commit(xid, flags uint32, parts ...uint32) *walrecord.Record {
	data := words(append([]uint32{0, 0, flags}, parts...)...)
	return record(managerTransaction, infoHasFlags, xid, slices.Concat([]byte{idDataLong}, words(uint32(len(data))), data))
}

func newDecoder(t testing.TB, major int, onCommit func(*Commit)) *Decoder {
	d, err := New(Server{Major: major, SegmentSize: 1 << 24, PageSize: 8192}, 1<<24, onCommit)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestUnknownWALIsAnError(t *testing.T) {
	truncated := commit(9, 0)
	truncated.Size++
	for want, r := range map[string]*walrecord.Record{
		"extension":            record(128, 0, 0, nil),
		"operation is unknown": record(managerTransaction, 0x70, 9, nil),
		"without naming a tr":  insert(0, 20000),
		"and a table":          record(managerHeap2, heap2MultiInsert, 9, nil),
		"expected layout":      record(managerHeap, 0, 9, []byte{100, 0, 0, 0}),
		"contents do not have": commit(9, 1<<9, 1),
		"names no transaction": commit(0, 0),
		"larger than":          truncated,
	} {
		d := newDecoder(t, 18, func(c *Commit) { t.Errorf("%s: got %+v", want, c) })
		if err := d.visit(r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	for _, s := range []Server{{12, 0, 1 << 24, 8192}, {pgversion.Newest + 1, 0, 1 << 24, 8192}, {18, 0, 1 << 24, 0}} {
		if _, err := New(s, 0, nil); err == nil {
			t.Errorf("%+v was accepted", s)
		}
	}
	d := newDecoder(t, 18, nil)
	if gap := d.Feed(d.Next()+8, nil); gap == nil || d.Feed(d.Next(), nil) != gap {
		t.Errorf("a gap is not a permanent error: %v", gap)
	}
	d = newDecoder(t, 18, nil)
	if err := d.Feed(d.Next(), make([]byte, 100)); err == nil || !strings.Contains(err.Error(), "magic") {
		t.Errorf("a wrong magic number: %v", err)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	var last Commit
	d := newDecoder(t, 18, func(c *Commit) { last = *c })
	visit := func(r *walrecord.Record) {
		if err := d.visit(r); err != nil {
			t.Fatal(err)
		}
	}
	for _, files := range []uint32{MaxFiles, MaxFiles + 1} {
		for i := range files {
			visit(insert(9+i%2, 20000+i))
		}
		visit(commit(9, hasSubtransactions, 1, 10))
		if last.Everything != (files > MaxFiles) || len(last.Files) != MaxFiles || d.open.entries != 0 {
			t.Errorf("%d files: everything is %v, %d are listed, %d entries remain", files, last.Everything, len(last.Files), d.open.entries)
		}
	}
	write, end := insert(9, 20000), commit(9, 0)
	if n := testing.AllocsPerRun(100, func() { visit(write); visit(end) }); n > 0 {
		t.Errorf("a transaction causes %v allocations", n)
	}
	var err error
	for write.XID = 1; write.XID <= maxEntries && err == nil; write.XID++ {
		err = d.visit(write)
	}
	if !errors.Is(err, errTooManyWrites) {
		t.Errorf("open transactions are not limited: %v", err)
	}
}

// FuzzRecord bypasses the checksum, which would reject nearly all input. A record must cause no panic,
// and must not make the Decoder lose an earlier write of a transaction that then commits.
func FuzzRecord(f *testing.F) {
	for _, r := range []*walrecord.Record{
		insert(9, 1259), commit(9, hasDatabase|hasSubtransactions|hasInvalidations, testDatabase, 1663, 1, 10, 1, 0, 0, 0, 0),
		commit(9, hasDroppedFiles|hasDroppedStats|hasTwoPhase|hasGID|hasOrigin, 0, 0, 9, 0x616161, 0, 0, 0, 0),
		record(managerXLOG, xlogFullPageImage, 9, slices.Concat([]byte{0, blockHasImage, 0, 0, 1, 0, 0, 0, 7, 0, 0}, words(1663, 1, 2, 3), []byte{0})),
	} {
		f.Add(uint8(5), r.Manager, r.Info, r.Body)
	}
	f.Fuzz(func(t *testing.T, major, manager, info uint8, body []byte) {
		d := newDecoder(t, pgversion.Oldest+int(major)%(pgversion.Newest-pgversion.Oldest+1), func(c *Commit) {
			if c.XID == 9 && !c.Everything && !slices.Contains(c.Files, 20000) {
				t.Errorf("the write is missing in %+v", c)
			}
		})
		if err := d.visit(insert(9, 20000)); err != nil {
			t.Fatal(err)
		}
		if d.visit(record(manager, info, 9, body)) == nil && manager != managerTransaction {
			if err := d.visit(commit(9, 0)); err != nil || d.open.entries != 0 {
				t.Errorf("error %v, %d entries remain", err, d.open.entries)
			}
		}
	})
}
