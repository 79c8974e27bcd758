package catalog

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sql"
)

// largeCatalog is the number of hashed rows above which a check takes too long for a client's server connection.
// An empty database has about 600, and a table has 3 to 10.
const largeCatalog = 4000

// bucketID is the first OID of a bucket. Bucket 0 has all built-in objects, and the operators and casts.
type bucketID uint32

func bucketOf(oid uint32) bucketID {
	if oid < sql.FirstUserOID {
		return 0
	}
	return bucketID(oid - oid%sql.CatalogBucketSize)
}

// bucketSum changes when one of a bucket's objects does.
type bucketSum struct{ hash, rows int64 }

// summary is the result of sql.CatalogBuckets.
type summary struct {
	database string // database is the result of sql.CatalogIdentity.
	buckets  map[bucketID]bucketSum
	parts    [4]int64 // parts holds the sums of the parts 1 to 3.
	rows     int64
}

// readSummary begins the transaction of a read.
func readSummary(ctx context.Context, conn *pgconn.PgConn) (s summary, err error) {
	if err = conn.Exec(ctx, sql.CatalogBegin).Close(); err != nil {
		return s, err
	}
	if s.database, err = queryValue[string](ctx, conn, sql.CatalogIdentity); err != nil {
		return s, err
	}
	s.buckets = map[bucketID]bucketSum{}
	var key, hash, rows int64
	err = eachRow(ctx, conn, sql.CatalogBuckets, nil, []any{&key, &hash, &rows}, func() {
		id := bucketOf(uint32(key))
		s.buckets[id] = bucketSum{s.buckets[id].hash + hash, s.buckets[id].rows + rows}
		s.parts[key&3] += hash
		s.rows += rows
	})
	if err != nil {
		return s, err
	}
	return s, conn.Exec(ctx, sql.CatalogPlanLookups).Close()
}

func (s *summary) fingerprint() Fingerprint {
	return Fingerprint{Code: fmt.Sprint(s.database, " ", s.parts[1], " ", s.parts[2]), Relations: fmt.Sprint(s.parts[3])}
}

// class says in which catalog an OID is unique. The values are those of sql.CatalogObjects.
type class = byte

const (
	relationClass   class = 'r'
	typeClass       class = 't'
	schemaClass     class = 'n'
	functionClass   class = 'f'
	transitionClass class = 'x' // The OID of a transition table is that of its trigger's table.
	arrayClass      class = 'a' // The OID of an array type is that of its element type.
)

type objectID struct {
	oid   uint32
	class class
}

// object is a row of sql.CatalogObjects, or a function, whose name then includes its argument types.
type object struct {
	id                      objectID
	name                    string
	schema                  uint32
	relkind                 byte
	unlogged, local, caches bool
}

func (o object) compare(id objectID) int {
	return cmp.Or(cmp.Compare(o.id.oid, id.oid), cmp.Compare(o.id.class, id.class))
}

// bucket has what the catalog says about the objects in one range of OIDs. It refers to other objects by their OIDs, so
// it stays valid when they change.
type bucket struct {
	sum    bucketSum // sum is zero if the bucket must be read again.
	readAt time.Time

	objects      []object // objects is sorted by ID.
	functions    []functionRow
	views        []viewRow
	dependencies []dependency
	expressions  []expression
	keys         []uniqueKey
	recordsSQL   bool // recordsSQL is set if an object calls current_query.
	// callsCurrval is set if an object calls currval or lastval. It is valid only if currvalKnown is set.
	callsCurrval, currvalKnown bool
}

// reference is a use of an object. Its ID has no class if it is not in a bucket, and name is then its name.
type reference struct {
	kind routing.ObjectKind
	id   objectID
	name string
}

type dependency struct {
	user, used reference
	passes     routing.Passes
	child      bool // child is set if the used relation is a partition or a child of the user.
}

type expression struct {
	owner reference
	code  *routing.Code
}

type uniqueKey struct {
	table   uint32
	columns string // columns has the sorted names, separated by NUL.
}

// buckets is pgherd's copy of a catalog.
type buckets map[bucketID]*bucket

// find returns nil for an object that does not exist, is temporary, or is of no interest, as an index is.
func (all buckets) find(id objectID) *object {
	b := all[bucketOf(id.oid)]
	if b == nil {
		return nil
	}
	if i, found := slices.BinarySearchFunc(b.objects, id, object.compare); found {
		return &b.objects[i]
	}
	return nil
}

// inOrder iterates over the buckets in the order of their OIDs.
func (all buckets) inOrder(yield func(*bucket) bool) {
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if !yield(all[id]) {
			return
		}
	}
}

// outdated returns the buckets that differ from a summary, in order.
func (all buckets) outdated(found summary) (list []bucketID) {
	for id, sum := range found.buckets {
		if b := all[id]; b == nil || b.sum != sum {
			list = append(list, id)
		}
	}
	slices.Sort(list)
	return list
}

// expire marks the buckets that have reached an age as outdated, unless that is 0. It stops at the size of a small
// catalog, so that no read takes long, and then returns true.
func (all buckets) expire(now time.Time, age time.Duration) (more bool) {
	var rows int64
	for _, b := range all {
		if age == 0 || now.Sub(b.readAt) < age {
			continue
		}
		if rows > largeCatalog {
			return true
		}
		rows, b.sum = rows+b.sum.rows, bucketSum{}
	}
	return false
}

// rangesOf returns the arguments of a query for sorted buckets. They exclude the OID 0, which stands for no object.
func rangesOf(ids []bucketID) []string {
	var lows, highs []string
	for i, id := range ids {
		high := strconv.FormatUint(max(uint64(id)+sql.CatalogBucketSize, sql.FirstUserOID)-1, 10)
		if i > 0 && ids[i-1] == id-sql.CatalogBucketSize {
			highs[len(highs)-1] = high
		} else {
			lows, highs = append(lows, strconv.FormatUint(max(1, uint64(id)), 10)), append(highs, high)
		}
	}
	return []string{arrayLiteral(lows), arrayLiteral(highs)}
}
