package waldecode

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/pgherd/pgherd/internal/walrecord"
)

// This file recognizes the commits that change the catalog only for temporary tables, which no other session
// can read. It proves that from the rows that they insert. Whatever it cannot read counts as permanent, such
// as a row in a compressed page image, or one that is older than the stream.

// These are the files of the catalogs whose rows are read.
const (
	fileTypes       = 1247 // pg_type
	fileRelations   = 1259 // pg_class
	fileConstraints = 2606 // pg_constraint
	fileSchemas     = 2615 // pg_namespace
)

// relationCatalogs are the catalogs that affect a SELECT only through a relation, which the commit then names
// in an invalidation message: pg_attribute, pg_class, pg_sequence, pg_attrdef, pg_depend, pg_description,
// pg_index, pg_rewrite and its TOAST table, and pg_trigger.
var relationCatalogs = []uint32{1249, fileRelations, 2224, 2604, 2608, 2609, 2610, 2618, 2838, 2620}

// The rows of the four catalogs start with an OID and a name. In all but pg_namespace, the schema follows.
const nameOffset, schemaOffset = 4, 68

// These are the kinds of invalidation messages (src/include/storage/sinval.h). Those of the catalog caches
// are not negative.
const (
	invalidateRelation = -2
	invalidateFile     = -3
	invalidateSnapshot = -5
	invalidationSize   = 16
)

// maxRemembered limits each map of temporaries. A map that is full starts empty again.
const maxRemembered = 1 << 16

// object identifies a relation or a schema.
type object struct{ database, oid uint32 }

// row is the place of a row in a catalog.
type row struct {
	location
	block uint32
	item  uint16
}

// temporaries holds what the stream has shown about temporary objects.
type temporaries struct {
	relations, schemas map[object]bool
	// rowSchemas has the schemas of the rows of pg_type and pg_constraint. The record of a deletion or an
	// update says only where the old row is.
	rowSchemas map[row]uint32
}

func remember[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil || len(*m) >= maxRemembered {
		*m = map[K]V{}
	}
	(*m)[key] = value
}

// noteCatalogRecord examines a record that writes to the given blocks of a catalog, and notes in w what must be
// temporary for the change not to matter.
func (d *Decoder) noteCatalogRecord(w *writeSet, r *walrecord.Record, blocks []block, mainSize int) {
	t, b, operation := &d.temporaries, &blocks[0], r.Info&operationMask
	if r.Manager != managerHeap || len(r.Body) < r.Size || (operation > heapUpdate && operation != heapHotUpdate) {
		if slices.Contains([]uint32{fileTypes, fileRelations, fileConstraints, fileSchemas}, b.file) {
			*t, w.catalog = temporaries{}, true
		}
		return
	}
	main := cursor{rest: r.Body[r.Size-mainSize:]}
	if operation != heapInsert {
		main.take(4) // This is the old row's xmax.
	}
	at := row{b.location, blocks[len(blocks)-1].number, main.uint16()} // An update names the old block last.
	var inserted []byte
	if operation == heapInsert {
		inserted = b.insertedRow(r.Body[b.offset:], at.item, d.pageSize)
	}
	oid, schema := uint32At(inserted, 0), uint32At(inserted, schemaOffset)
	switch {
	case b.file == fileSchemas && len(inserted) >= schemaOffset && isTemporarySchema(inserted[nameOffset:]):
		remember(&t.schemas, object{b.database, oid}, true)
	case b.file == fileSchemas: // The OID of a temporary schema may be in use again.
		t.schemas, w.catalog = nil, true
	case b.file == fileRelations && operation == heapInsert:
		if !d.version.isTemporaryRelation(inserted) {
			w.catalog = true
			return
		}
		remember(&t.relations, object{b.database, oid}, true)
		remember(&t.schemas, object{b.database, schema}, true)
	case b.file == fileTypes, b.file == fileConstraints:
		if operation != heapInsert { // No object can move into or out of a temporary schema.
			schema = t.rowSchemas[at]
		}
		if operation == heapUpdate || operation == heapHotUpdate {
			main.take(6) // These are flags and the new row's xmax.
			at = row{b.location, b.number, main.uint16()}
		}
		remember(&t.rowSchemas, at, schema)
		w.addSchema(schema)
	}
}

// uint32At returns 0 if data is too short.
func uint32At(data []byte, offset int) uint32 {
	c := cursor{rest: data}
	c.take(offset)
	return c.uint32()
}

// isTemporarySchema checks the name of a schema. Users cannot choose one that starts with pg_.
func isTemporarySchema(name []byte) bool {
	return bytes.HasPrefix(name, []byte("pg_temp_")) || bytes.HasPrefix(name, []byte("pg_toast_temp_"))
}

// isTemporaryRelation checks a row of pg_class.
func (v version) isTemporaryRelation(row []byte) bool {
	return len(row) > v.PersistenceOffset && row[v.PersistenceOffset] == 't'
}

// insertedRow returns the columns of the row that a record inserts into b, or nil if they
// cannot be read. payload starts with the block's image or data.
func (b *block) insertedRow(payload []byte, item uint16, pageSize int) []byte {
	const (
		pageHeaderSize, linePointerSize = 24, 4
		rowHeaderSize                   = 23 // The last byte of this header is the offset of the columns.
		loggedHeaderSize                = 5  // A record has only the end of that header.
	)
	c, headerSize := cursor{rest: payload[b.imageSize : b.imageSize+b.dataSize]}, loggedHeaderSize
	if b.dataSize == 0 {
		if littleEndian := binary.NativeEndian.Uint16([]byte{1, 0}) == 1; b.compressed || !littleEndian || item == 0 {
			return nil
		}
		// The image lacks the free space between the line pointers and the rows.
		image := payload[:b.imageSize]
		start := int(uint32At(image, pageHeaderSize+linePointerSize*int(item-1))&0x7FFF) - (pageSize - len(image))
		if start < pageHeaderSize || start > len(image) {
			return nil
		}
		c, headerSize = cursor{rest: image[start:]}, rowHeaderSize
	}
	c.take(headerSize - 1)
	if offset := int(c.uint8()); offset >= rowHeaderSize {
		c.take(offset - rowHeaderSize)
		return c.rest
	}
	return nil
}

// changesCatalog reports whether a commit may have changed the catalog for other sessions.
func (t *temporaries) changesCatalog(w *writeSet, invalidations []byte) bool {
	changed := w.catalog || slices.ContainsFunc(w.schemas, func(oid uint32) bool { return !t.schemas[object{w.database, oid}] })
	// ANALYZE and VACUUM send messages although they write no rows, apart from statistics.
	if !changed && (len(w.files) == 0 || len(invalidations) == 0) {
		return false
	}
	changed = changed || !w.definitions // The messages come from a catalog that VACUUM FULL has rewritten.
	for m := range slices.Chunk(invalidations, invalidationSize) {
		switch kind := int8(m[0]); {
		case kind == invalidateRelation:
			changed = changed || !t.relations[object{uint32At(m, 4), uint32At(m, 8)}]
		case kind < 0 && kind != invalidateFile && kind != invalidateSnapshot:
			changed = true
		}
	}
	if w.catalog { // A permanent relation may have been given the OID of a temporary one.
		for m := range slices.Chunk(invalidations, invalidationSize) {
			if int8(m[0]) == invalidateRelation {
				delete(t.relations, object{uint32At(m, 4), uint32At(m, 8)})
			}
		}
	}
	return changed
}
