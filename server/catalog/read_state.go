package catalog

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sql"
)

// bucketBatchSize is the number of buckets that one query reads.
const bucketBatchSize = 100

// ReadState caches what has been read of a database's catalog, so that the next read fetches only what has changed.
// A read that fails keeps what it has fetched.
type ReadState struct {
	position     cluster.Token // position is the primary's WAL position at the end of the last read.
	systemID     string        // systemID identifies the cluster of the last read.
	database     string        // database identifies the database of the last read, by its OID.
	sessionCalls string        // sessionCalls is the result of sql.CatalogSessionCalls.

	buckets     buckets
	functions   map[int64]*cachedFunction // functions is keyed by the function's OID.
	views       map[int64]*cachedView     // views is keyed by the OID of the view's rule.
	unreadViews int                       // unreadViews is the number of views that remain to be read.
	analysis    analysis

	watch watch

	built     *routing.Catalog // built is nil if anything has changed since it was built.
	builtWith buildSettings

	// helperSlots holds one element for each extra connection that reads views, in any database. If it
	// is nil, no extra connections are used.
	helperSlots chan struct{}
	idle        idleConn // idle is nil if no connection is to be kept.
}

// beginRead is called before a read, and recordPosition after it. beginRead clears the cache if the name
// now stands for another database, or if a failover may have lost what was read. The same row version may
// then belong to a different row.
func (s *ReadState) beginRead(snap *cluster.Snapshot, database string) {
	_, survives := snap.TranslateToken(s.position, false)
	if !survives || s.systemID != snap.SystemID || s.database != database {
		*s = ReadState{systemID: snap.SystemID, database: database, buckets: buckets{},
			helperSlots: s.helperSlots, idle: s.idle}
	}
	s.position = cluster.Token{Epoch: snap.Epoch, LSN: cluster.MaxLSN}
	if s.partial() {
		s.built = nil
	}
	s.analysis.begin()
}

// recordPosition stores the primary's current WAL position, which covers everything that s has cached.
func (s *ReadState) recordPosition(ctx context.Context, conn *pgconn.PgConn) error {
	position, err := queryValue[string](ctx, conn, sql.Position)
	if err != nil {
		return err
	}
	s.position.LSN, err = cluster.ParseLSN(position)
	return err
}

// partial reports whether views or functions remain to be read.
func (s *ReadState) partial() bool { return s.unreadViews > 0 || s.analysis.deferred }

// update reads what differs from a summary.
func (s *ReadState) update(ctx context.Context, c *keptConn, found summary) error {
	for id := range s.buckets {
		if _, exists := found.buckets[id]; !exists {
			delete(s.buckets, id)
			s.built = nil
		}
	}
	// A renamed object makes further buckets outdated.
	for ids := s.buckets.outdated(found); len(ids) > 0; ids = s.buckets.outdated(found) {
		s.built = nil
		for batch := range slices.Chunk(ids, bucketBatchSize) {
			if err := s.readBuckets(ctx, c.conn, batch, found); err != nil {
				return err
			}
		}
	}
	if s.built != nil {
		return nil
	}
	var views []viewRow
	for b := range s.buckets.inOrder {
		views = append(views, b.views...)
	}
	if err := s.readViews(ctx, c.conn, c.connect, views); err != nil {
		return err
	}
	functions, _ := s.buckets.userFunctions()
	if err := s.readSources(ctx, c.conn, functions); err != nil {
		return err
	}
	return s.readCurrvalCalls(ctx, c.conn)
}

func (s *ReadState) readBuckets(ctx context.Context, conn *pgconn.PgConn, ids []bucketID, found summary) (err error) {
	if s.sessionCalls == "" {
		if s.sessionCalls, err = queryValue[string](ctx, conn, sql.CatalogSessionCalls); err != nil {
			return err
		}
	}
	r := bucketReader{conn: conn, into: buckets{}, ranges: rangesOf(ids),
		sessionCalls: s.sessionCalls, analysis: &s.analysis}
	for _, id := range ids {
		r.into[id] = &bucket{sum: found.buckets[id], readAt: time.Now()}
	}
	if err := r.read(ctx); err != nil {
		return err
	}
	renamed := map[objectID]bool{}
	for _, b := range r.into {
		for _, o := range b.objects {
			before := s.buckets.find(o.id)
			if before != nil && o.id.class != transitionClass && (before.name != o.name || before.schema != o.schema) {
				renamed[o.id] = true
			}
		}
	}
	if len(renamed) > 0 {
		s.forgetNames(renamed)
	}
	maps.Copy(s.buckets, r.into)
	return nil
}

// forgetNames discards what has the old names of objects: the analyses of the views, expressions and SQL-standard
// function bodies that use them, and the targets of casts.
func (s *ReadState) forgetNames(renamed map[objectID]bool) {
	s.buckets[0].sum = bucketSum{}
	for _, b := range s.buckets {
		for _, d := range b.dependencies {
			used := s.buckets.find(d.used.id)
			if used == nil || (!renamed[used.id] && !renamed[objectID{used.schema, schemaClass}]) {
				continue
			}
			if len(b.expressions) > 0 {
				b.sum = bucketSum{}
			}
			if d.user.id.class == functionClass {
				delete(s.functions, int64(d.user.id.oid))
			} else if i := slices.IndexFunc(b.views, func(v viewRow) bool { return v.oid == d.user.id.oid }); i >= 0 {
				delete(s.views, b.views[i].rule)
			}
		}
	}
}

// readCurrvalCalls searches all code for currval and lastval. That is slow, and matters only with cached sequences.
func (s *ReadState) readCurrvalCalls(ctx context.Context, conn *pgconn.PgConn) error {
	if !s.buckets.cacheSequences() {
		return nil
	}
	ids := slices.Sorted(maps.Keys(s.buckets))
	ids = slices.DeleteFunc(ids, func(id bucketID) bool { return s.buckets[id].currvalKnown })
	for batch := range slices.Chunk(ids, bucketBatchSize) {
		var oid uint32
		record := func() { s.buckets[bucketOf(oid)].callsCurrval = true }
		if err := eachRow(ctx, conn, sql.CatalogSequences, rangesOf(batch), []any{&oid}, record); err != nil {
			return err
		}
		for _, id := range batch {
			s.buckets[id].currvalKnown = true
		}
	}
	return nil
}

// catalog returns the snapshot for routing, which stays the same for as long as nothing changes.
func (s *ReadState) catalog(settings buildSettings) *routing.Catalog {
	if s.built == nil || s.builtWith != settings {
		s.built, s.builtWith = routing.NewCatalog(s.describe(settings)), settings
	}
	return s.built
}
