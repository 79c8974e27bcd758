package server

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

const (
	catalogTimeout  = 10 * time.Second // of each query
	catalogRetry    = 10 * time.Second // after a failure
	catalogPatience = time.Minute      // with the reading of one database's
	catalogReaders  = 4                // databases are read at a time
	catalogHelpers  = 2                // more connections, for all that have many views
	catalogGrace    = 2 * time.Second  // that a statement has for the first reading
)

// catalogs are the pictures of the databases' catalogs. One goroutine, readCatalogs, has
// them renewed: each that is in use when it is older than relcache_expire, and each that
// DDL of a client has outdated; until that is done, it is pending.
type catalogs struct {
	pending *routing.Catalog
	wake    chan struct{} // one slot
	places  chan struct{} // one for each that is being read
	helpers chan struct{} // see Seen

	mu   sync.Mutex // guards all
	all  map[string]*databaseCatalog
	list []*databaseCatalog // the same
}

// databaseCatalog is that of one database.
type databaseCatalog struct {
	database string
	in       *catalogs
	current  atomic.Pointer[routing.Catalog]
	used     atomic.Bool // since it was read

	mu       sync.Mutex        // guards what follows, and current against outdate
	outdated bool              // since reading began
	by       sqlparse.Leavings // see outdate

	reading atomic.Bool // what follows is its reader's, and else readCatalogs'
	due     time.Time   // when to read again
	failed  bool        // the last time
	seen    Seen
}

func newCatalogs() *catalogs {
	return &catalogs{pending: routing.PendingCatalog(), wake: make(chan struct{}, 1), all: map[string]*databaseCatalog{},
		places: make(chan struct{}, catalogReaders), helpers: make(chan struct{}, catalogHelpers)}
}

// of is the catalog of a database, which is read when it is used first.
func (c *catalogs) of(database string) *databaseCatalog {
	c.mu.Lock()
	defer c.mu.Unlock()
	one := c.all[database]
	if one == nil {
		one = &databaseCatalog{database: database, in: c, seen: Seen{helpers: c.helpers}}
		one.current.Store(c.pending)
		c.all[database] = one
		c.list = append(c.list, one)
	}
	return one
}

// get is the present picture; nil when there is none to be had.
func (c *databaseCatalog) get() *routing.Catalog {
	if !c.used.Load() {
		c.used.Store(true)
		c.in.rouse()
	}
	return c.current.Load()
}

// outdate is called when DDL has been committed that may make the picture untrue; by is what
// the functions may leave that it defines.
func (c *databaseCatalog) outdate(by sqlparse.Leavings) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outdated = true
	c.by.Join(by)
	if now := c.current.Load(); now != nil && now != c.in.pending {
		c.current.Store(now.Outdated(c.by))
	}
	c.in.rouse()
}

func (c *catalogs) rouse() {
	select {
	case c.wake <- struct{}{}:
	default: // readCatalogs has yet to come to it
	}
}

// read runs until ctx ends.
func (s catalogReading) read(ctx context.Context) {
	var readers sync.WaitGroup
	defer readers.Wait()
	for ctx.Err() == nil {
		timer := time.NewTimer(s.renew(ctx, &readers, time.Now()))
		select {
		case <-ctx.Done():
		case <-s.catalogs.wake:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// renew begins to read those that are due, and returns how long it is until the next
// one is, if none has been read by then.
func (s catalogReading) renew(ctx context.Context, readers *sync.WaitGroup, now time.Time) time.Duration {
	s.catalogs.mu.Lock()
	list := s.catalogs.list
	s.catalogs.mu.Unlock()
	wait := time.Hour
	for _, c := range list {
		switch {
		case c.reading.Load():
		case c.wanted(now):
			s.catalogs.places <- struct{}{}
			c.reading.Store(true)
			readers.Go(func() {
				s.readOne(ctx, c)
				c.reading.Store(false)
				<-s.catalogs.places
				s.catalogs.rouse()
			})
		case (c.used.Load() || c.seen.missing > 0) && !c.due.IsZero():
			wait = min(wait, max(time.Until(c.due), 0))
		}
	}
	return wait
}

// wanted says whether to read now: what nobody uses can wait until somebody does.
func (c *databaseCatalog) wanted(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	lapsed := c.outdated && !c.failed || !now.Before(c.due)
	return lapsed && (c.used.Load() || c.seen.missing > 0)
}

func (s catalogReading) readOne(ctx context.Context, c *databaseCatalog) {
	config := s.config()
	c.begin()
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, catalogPatience)
	defer cancel()
	next, err := config.Catalogs.ReadCatalog(limited, c.database, &c.seen)
	c.finish(next, err)
	switch {
	case err != nil && !c.failed && ctx.Err() == nil:
		s.log.Warn("cannot read a database's catalog: its functions count as writing", "database", c.database, "error", err)
	case err == nil && c.failed:
		s.log.Info("read a database's catalog again", "database", c.database)
	}
	c.failed = err != nil
	switch {
	case err != nil:
		c.due = time.Now().Add(catalogRetry)
	case c.seen.missing > 0: // the primary has other work, too
		c.due = time.Now().Add(time.Since(began))
	default:
		c.due = time.Now().Add(config.relcacheExpire())
	}
}

func (c *databaseCatalog) begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outdated = false
	c.used.Store(false)
}

// finish publishes what was read, unless DDL has overtaken it.
func (c *databaseCatalog) finish(next *routing.Catalog, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil && !c.outdated:
		c.current.Store(next)
		c.by = sqlparse.Leavings{}
	case err != nil && c.current.Load().Pending():
		c.current.Store(nil) // else all its reads would be the primary's
	}
}

// judged are the facts of a statement as the configuration and the session's
// database have them.
func (s catalogUser) judged(f *sqlparse.Facts) *sqlparse.Facts {
	if f == nil || s.worker.srv.nodes() == 1 {
		return f
	}
	standby := s.route.WantsStandby(hinted(f.Hint, s.worker.srv.nodes()))
	return s.worker.srv.config().Judge.Facts(f, s.catalog(), standby)
}

// leavings are what a statement may leave in the session by way of the database's own
// functions. Which there are takes some milliseconds to find out when the database is used
// for the first time; and nobody is to keep a server only because a function might need it.
func (s catalogUser) leavings(f *sqlparse.Facts) sqlparse.Leavings {
	if s.keepsServer() || s.worker.srv.config().Catalogs == nil {
		return sqlparse.Leavings{}
	}
	return s.askCatalog(func(c *routing.Catalog) sqlparse.Leavings { return c.Leavings(f) })
}

// leavingsOf are those of a text that is not understood.
func (s catalogUser) leavingsOf(text []byte) sqlparse.Leavings {
	if s.keepsServer() || s.worker.srv.config().Catalogs == nil {
		return sqlparse.Leavings{}
	}
	return s.askCatalog(func(c *routing.Catalog) sqlparse.Leavings { return c.LeavingsOfText(string(text)) })
}

// askCatalog asks again when the catalog is read, if that may tell more.
func (s catalogUser) askCatalog(leavings func(*routing.Catalog) sqlparse.Leavings) sqlparse.Leavings {
	c := s.catalog()
	l := leavings(c)
	if c.Pending() && l.State != 0 && (c == s.worker.srv.catalogs.pending || l.State.Has(sqlparse.StateHidden)) {
		s.awaitCatalog()
		c = s.catalog()
		l = leavings(c)
	}
	if by, some := s.turn.definitions(); some {
		l.Join(leavings(c.Outdated(by)))
	}
	return l
}

// definitions are what has been defined and can't be read yet: by the session's transaction, or
// by batches of which nobody knows whether they have succeeded.
func (u *turn) definitions() (by sqlparse.Leavings, some bool) {
	add := func(redefines bool, definitions *sqlparse.Leavings) {
		if redefines {
			some = true
			if definitions != nil {
				by.Join(*definitions)
			}
		}
	}
	add(u.session.tx.defines != nil, u.session.tx.defines)
	for i := range u.pipeline.batches {
		add(u.pipeline.batches[i].redefines, u.pipeline.batches[i].definitions)
	}
	add(u.pipeline.encoding.redefines, u.pipeline.encoding.definitions)
	return by, some
}

// awaitCatalog has the session wait for its database's catalog, but not for long.
func (s catalogUser) awaitCatalog() {
	s.turn.pace.gaveWay = true
	s.turn.task.Await(func() {
		for end := time.Now().Add(catalogGrace); s.known.current.Load().Pending() && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
	})
}

// catalog is the picture of the session's database; nil when nobody reads it.
func (s catalogUser) catalog() *routing.Catalog {
	if s.worker.srv.config().Catalogs == nil {
		return nil
	}
	return s.knows().get()
}

// knows finds the session's catalog, once.
func (s catalogUser) knows() *databaseCatalog {
	if s.known == nil {
		s.known = s.worker.srv.catalogs.of(s.nodeDatabase())
	}
	return s.known
}

// redefined notes what a batch has done to the catalog; it counts from the end of
// the transaction.
func (s catalogUser) redefined(e *effects, over bool) {
	if !e.redefines && s.tx.defines == nil {
		return
	}
	if s.tx.defines == nil {
		s.tx.defines = new(sqlparse.Leavings)
	}
	if e.definitions != nil {
		s.tx.defines.Join(*e.definitions)
	}
	if over {
		s.knows().outdate(*s.tx.defines)
		s.tx.defines = nil
	}
}

func collect[T any](ctx context.Context, conn *pgx.Conn, query string, scan func(pgx.CollectableRow) (T, error), args ...any) ([]T, error) {
	rows, err := conn.Query(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, scan)
}

func hangUp(conn *pgx.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	_ = conn.Close(ctx) // nothing depends on it
}
