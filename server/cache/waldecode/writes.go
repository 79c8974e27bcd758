package waldecode

import (
	"errors"
	"slices"
)

const (
	// MaxFiles is the most files that a Commit lists. A transaction that wrote more changes everything.
	MaxFiles = 1024
	// maxEntries limits the open transactions and subtransactions plus the files that they wrote.
	maxEntries = 1 << 19
	// maxSpare limits the sets that are kept for reuse.
	maxSpare = 256
)

// A catalog's file is named after the catalog's OID until VACUUM FULL rewrites it, and no other file ever
// has such a low number. A rewritten catalog is still detected by its invalidation messages, unless the
// transaction also defines a temporary table; see Commit.Catalog.
const (
	firstUserFile = 16384 // FirstNormalObjectId

	fileSharedDependencies      = 1214 // pg_shdepend
	fileLargeObjects            = 2613 // pg_largeobject
	fileLargeObjectMetadata     = 2995 // pg_largeobject_metadata
	fileStatistics              = 2619 // pg_statistic
	fileStatisticsToast         = 2840
	fileExtendedStatistics      = 3429 // pg_statistic_ext_data
	fileExtendedStatisticsToast = 3430
)

// writeSet is what one transaction or subtransaction has written.
type writeSet struct {
	database uint32
	files    []uint32 // files omits planner statistics.
	// definitions is set if it wrote a catalog that temporary tables are defined in, and schemas has the
	// schemas of the types and constraints among those rows.
	definitions bool
	schemas     []uint32
	catalog     bool // catalog is set if it changed the catalog in any other way.
	everything  bool
}

func (w *writeSet) add(at location) {
	if at.database == 0 {
		// The owners and grantees in pg_shdepend only repeat what a database's own catalog says.
		w.everything = w.everything || at.file != fileSharedDependencies
		return
	}
	w.setDatabase(at.database)
	switch at.file {
	case fileStatistics, fileStatisticsToast, fileExtendedStatistics, fileExtendedStatisticsToast:
	case fileLargeObjects, fileLargeObjectMetadata:
		w.addFile(at.file)
	case fileTypes, fileConstraints, fileSchemas:
		w.definitions = true
		w.addFile(at.file)
	default:
		if at.file < firstUserFile {
			w.definitions, w.catalog = true, w.catalog || !slices.Contains(relationCatalogs, at.file)
		}
		w.addFile(at.file)
	}
}

// setDatabase records the transaction's database. Only CREATE DATABASE writes to a second one.
func (w *writeSet) setDatabase(database uint32) {
	if w.database == 0 {
		w.database = database
	}
	w.everything = w.everything || (database != 0 && database != w.database)
}

func (w *writeSet) addFile(file uint32) {
	switch {
	case w.everything || slices.Contains(w.files, file):
	case len(w.files) == MaxFiles:
		w.everything = true
	default:
		w.files = append(w.files, file)
	}
}

func (w *writeSet) addSchema(oid uint32) {
	const maxSchemas = 2 // A session has one temporary schema, and one for its TOAST tables.
	switch {
	case slices.Contains(w.schemas, oid):
	case len(w.schemas) == maxSchemas:
		w.catalog = true
	default:
		w.schemas = append(w.schemas, oid)
	}
}

func (w *writeSet) merge(other *writeSet) {
	w.setDatabase(other.database)
	w.definitions, w.catalog, w.everything = w.definitions || other.definitions, w.catalog || other.catalog, w.everything || other.everything
	for _, oid := range other.schemas {
		w.addSchema(oid)
	}
	for _, file := range other.files {
		w.addFile(file)
	}
}

func (w *writeSet) reset() { *w = writeSet{files: w.files[:0]} }

// openWrites holds the writes of the transactions and subtransactions that have not ended.
type openWrites struct {
	byXID   map[uint32]*writeSet
	entries int // entries counts the sets in byXID and their files.
	spare   []*writeSet
}

var errTooManyWrites = errors.New("too many subtransactions are open to keep track of their writes")

// add notes the blocks of a record, and returns the writes of its transaction.
func (o *openWrites) add(xid uint32, blocks []block) (*writeSet, error) {
	w := o.byXID[xid]
	if w == nil {
		if last := len(o.spare) - 1; last >= 0 {
			w, o.spare = o.spare[last], o.spare[:last]
		} else {
			w = new(writeSet)
		}
		o.byXID[xid] = w
		o.entries++
	}
	before := len(w.files)
	for i := range blocks {
		w.add(blocks[i].location)
	}
	o.entries += len(w.files) - before
	if o.entries > maxEntries {
		return nil, errTooManyWrites
	}
	return w, nil
}

// moveTo merges the writes of xid into total and forgets them.
func (o *openWrites) moveTo(total *writeSet, xid uint32) {
	w := o.byXID[xid]
	if w == nil {
		return
	}
	total.merge(w)
	delete(o.byXID, xid)
	o.entries -= 1 + len(w.files)
	if len(o.spare) < maxSpare {
		w.reset()
		o.spare = append(o.spare, w)
	}
}
