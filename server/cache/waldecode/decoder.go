package waldecode

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pgversion"
	"github.com/pgherd/pgherd/internal/walrecord"
)

// These are IDs of resource managers (src/include/access/rmgrlist.h). The other built-in ones change
// no table's rows. They handle indexes, sequences, files and the server's own state.
const (
	managerXLOG        = 0
	managerTransaction = 1
	managerHeap2       = 9
	managerHeap        = 10
	managerGeneric     = 20
	lastBuiltinManager = 21
)

// These are operation codes of the resource managers.
const (
	operationMask = 0x70 // operationMask applies to all of them but XLOG, which uses four bits.

	xlogFullPageImage = 0xB0

	transactionCommit         = 0x00
	transactionPrepare        = 0x10
	transactionAbort          = 0x20
	transactionCommitPrepared = 0x30
	transactionAbortPrepared  = 0x40
	transactionAssignment     = 0x50
	transactionInvalidations  = 0x60

	heapInsert    = 0x00
	heapUpdate    = 0x20 // Only DELETE lies between these two.
	heapHotUpdate = 0x40
	heapTruncate  = 0x30 // heapTruncate only repeats a change of the catalog for logical decoding.
	heapLock      = 0x60
	heapInPlace   = 0x70 // heapInPlace updates counters and horizons in a catalog.

	// heap2MultiInsert is the only operation of Heap2 that changes rows. The others prune, freeze, lock,
	// set the visibility map or serve logical decoding.
	heap2MultiInsert = 0x50
)

// maxBody is the size in bytes of the largest commit or abort record that can be decoded.
const maxBody = 4 << 20

// Commit describes a committed transaction, including its subtransactions that were not rolled back.
type Commit struct {
	XID        uint32
	Start, End cluster.LSN // Start and End locate the commit record.
	Database   uint32      // Database is the database's OID. It may be 0 if Files is empty and Catalog is not set.
	// Files holds the file numbers (relfilenode) of the relations that were written, except for
	// planner statistics.
	Files []uint32
	// Catalog is set if the catalog of Database has changed in more than its planner statistics and its
	// temporary tables. A write to a catalog that VACUUM FULL has rewritten may show only in Files.
	Catalog bool
	// Everything is set if a shared catalog has changed, or if more than MaxFiles files were written.
	// Files and Catalog may then be incomplete.
	Everything bool
}

// Server describes the server that wrote the WAL.
type Server struct {
	Major       int
	SystemID    uint64
	SegmentSize uint64 // SegmentSize is wal_segment_size in bytes.
	PageSize    uint64 // PageSize is wal_block_size in bytes.
}

// Decoder decodes one unbroken stream of WAL. It belongs to one goroutine.
type Decoder struct {
	version  version
	pageSize int
	scanner  *walrecord.Scanner
	next     cluster.LSN
	onCommit func(*Commit)
	err      error

	open        openWrites
	temporaries temporaries
	blocks      []block // blocks, total and commit are reused for each record.
	total       writeSet
	commit      Commit
}

// New returns a Decoder for the WAL from the start of the page that contains from. It calls onCommit
// for each commit, which is valid only during the call. New fails for a version that is not supported.
func New(s Server, from cluster.LSN, onCommit func(*Commit)) (*Decoder, error) {
	v, known := pgversion.WALOf(s.Major)
	if !known {
		return nil, fmt.Errorf("the WAL format of PostgreSQL %d is not supported", s.Major)
	}
	format := walrecord.Format{Magic: v.Magic, SystemID: s.SystemID, SegmentSize: s.SegmentSize, PageSize: s.PageSize}
	if !format.Valid() {
		return nil, fmt.Errorf("WAL cannot have segments of %d bytes with pages of %d bytes", s.SegmentSize, s.PageSize)
	}
	start := format.PageStart(from)
	return &Decoder{version: version(v), pageSize: int(s.PageSize), scanner: walrecord.NewScanner(format, start, maxBody), next: start, onCommit: onCommit,
		open: openWrites{byXID: map[uint32]*writeSet{}}}, nil
}

// Next returns the LSN of the bytes that Feed expects.
func (d *Decoder) Next() cluster.LSN { return d.next }

// Origin returns the LSN after which all records are decoded. It advances once, at the end of a record
// that began before the first page. That record may have been a commit.
func (d *Decoder) Origin() cluster.LSN { return d.scanner.Origin() }

// Decoded returns the end of the last complete record. All commits between Origin and there have been
// reported.
func (d *Decoder) Decoded() cluster.LSN { return d.scanner.End() }

// IsOpen reports whether the Decoder has seen a write of the transaction, but not its end.
func (d *Decoder) IsOpen(xid uint32) bool { return d.open.byXID[xid] != nil }

// Feed decodes wal, which begins at the LSN at and may end anywhere. Once Feed has failed, it always
// returns the same error.
func (d *Decoder) Feed(at cluster.LSN, wal []byte) error {
	if d.err == nil && at != d.next {
		d.err = fmt.Errorf("the WAL continues at %s instead of %s", at, d.next)
	}
	if d.err == nil {
		d.next += cluster.LSN(len(wal))
		d.err = d.scanner.Feed(wal, d.visit)
	}
	return d.err
}

func (d *Decoder) visit(r *walrecord.Record) error {
	if err := d.decode(r); err != nil {
		return fmt.Errorf("could not decode the WAL record at %s (resource manager %d, info 0x%02X): %w", r.Start, r.Manager, r.Info, err)
	}
	return nil
}

func (d *Decoder) decode(r *walrecord.Record) error {
	operation := r.Info & operationMask
	switch {
	case r.Manager == managerTransaction:
		return d.decodeTransaction(r)
	case r.Manager == managerHeap && operation != heapTruncate && operation != heapLock && operation != heapInPlace,
		r.Manager == managerHeap2 && operation == heap2MultiInsert:
		if err := d.noteWrites(r); err != nil {
			return err
		}
		if r.XID == 0 || len(d.blocks) == 0 {
			return errors.New("it changes rows without naming a transaction and a table")
		}
	case r.Manager == managerXLOG && r.Info&0xF0 == xlogFullPageImage, r.Manager == managerGeneric:
		return d.noteWrites(r) // Bulk loads and extensions write whole pages.
	case r.Manager > lastBuiltinManager:
		return errors.New("its resource manager belongs to an extension")
	}
	return nil
}

// noteWrites adds the files that a record changes to the writes of its transaction, if it has one.
func (d *Decoder) noteWrites(r *walrecord.Record) (err error) {
	var mainSize int
	d.blocks, mainSize, err = d.version.parseHeaders(r, d.blocks[:0])
	if err != nil || r.XID == 0 {
		return err
	}
	w, err := d.open.add(r.XID, d.blocks)
	if err == nil && len(d.blocks) > 0 && d.blocks[0].file < firstUserFile {
		d.noteCatalogRecord(w, r, d.blocks, mainSize)
	}
	return err
}

func (d *Decoder) decodeTransaction(r *walrecord.Record) error {
	switch r.Info & operationMask {
	case transactionCommit, transactionCommitPrepared:
		return d.decodeCommit(r)
	case transactionAbort, transactionAbortPrepared:
		_, _, err := d.endTransaction(r)
		return err
	case transactionPrepare, transactionAssignment, transactionInvalidations:
		return nil // The commit record repeats the subtransactions and the invalidation messages.
	}
	return errors.New("its operation is unknown")
}

func (d *Decoder) decodeCommit(r *walrecord.Record) error {
	xid, o, err := d.endTransaction(r)
	if err != nil {
		return err
	}
	w := &d.total
	w.setDatabase(o.database)
	catalog := d.temporaries.changesCatalog(w, o.invalidations)
	d.commit = Commit{XID: xid, Start: r.Start, End: r.End, Database: w.database, Files: w.files,
		Catalog: catalog, Everything: w.everything || (catalog && w.database == 0)}
	if d.commit.Everything { // A database may have been replaced.
		d.temporaries = temporaries{}
	}
	d.onCommit(&d.commit)
	return nil
}

// endTransaction parses a commit or abort record, and moves the writes that it ends to d.total.
func (d *Decoder) endTransaction(r *walrecord.Record) (xid uint32, o outcome, err error) {
	if len(r.Body) < r.Size {
		return 0, o, fmt.Errorf("it is larger than %d bytes", maxBody)
	}
	_, size, err := d.version.parseHeaders(r, d.blocks[:0])
	if err != nil {
		return 0, o, err
	}
	if o, err = d.version.parseOutcome(r.Info, r.Body[r.Size-size:]); err != nil {
		return 0, o, err
	}
	xid = r.XID
	if operation := r.Info & operationMask; operation == transactionCommitPrepared || operation == transactionAbortPrepared {
		xid = o.preparedXID
	}
	if xid == 0 {
		return 0, o, errors.New("it names no transaction")
	}
	d.total.reset()
	d.open.moveTo(&d.total, xid)
	for rest := o.subtransactions; len(rest) > 0; rest = rest[4:] {
		d.open.moveTo(&d.total, binary.NativeEndian.Uint32(rest))
	}
	return xid, o, nil
}

// version is the WAL format of a major version.
type version pgversion.WAL

// Supports reports whether the WAL of a major version of PostgreSQL can be decoded.
func Supports(major int) bool {
	_, known := pgversion.WALOf(major)
	return known
}
