// Package catalog reads what routing needs to know about the functions and relations of each database,
// and keeps a snapshot of it up to date.
//
// The copy of a catalog consists of buckets, each of which has the objects in a small range of OIDs. A read gets a
// hash of each bucket from the server, and fetches those that differ. Hashes do not depend on the order of commits.
// Only the query for them costs the server time in proportion to the whole catalog.
//
// DDL that passes through this process at once invalidates what the snapshot says about the objects that it names
// and those that use them (routing.Catalog.After). To notice all other changes,
// sessions run a query for the catalog's Fingerprint on their own server connections, at most once a
// second for each node, after a transaction has ended. That needs no further connection, works in an
// exhausted pool, and costs nothing while a database is not in use. It also describes the very catalog
// that the session's statements have used, even on a standby that lags. An Entry collects these reports,
// decides what the snapshot still proves (see knowledge), and has the catalog read again. Large catalogs are checked in
// the background instead; see large.go.
//
// The checks of all databases share one budget on each node. A snapshot that has not been checked proves
// nothing about session state, so server connections are then reset when they pass to another session.
package catalog

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/routing"
)

const (
	catalogQueryTimeout = 10 * time.Second // catalogQueryTimeout limits each catalog query.
	catalogReadTimeout  = time.Minute      // catalogReadTimeout limits the whole read of one database.
	maxCatalogReaders   = 4                // maxCatalogReaders is how many databases are read at once.
	// maxCatalogHelpers limits the extra connections for reading views, across all databases.
	maxCatalogHelpers = 2
)

// Reader reads what routing needs to know about a database's functions and relations.
type Reader interface {
	// ReadCatalog caches its results in state, which is passed again in the next call.
	ReadCatalog(ctx context.Context, target Target, state *ReadState) (Reading, error)
}

// Target names the database whose catalog is to be read.
type Target struct {
	Database string // Database is the database's name on the nodes.
	// Account is the account of a client of the database, and Pools can log in with it. Pools may be nil.
	Account pool.Key
	Pools   *pool.Pools
	Expire  time.Duration // Expire is the age at which unchanged objects are read again, or 0.
	// Routine is set if nothing suggests that the catalog has changed.
	Routine     bool
	OwnBackends []BackendLister

	large *atomic.Bool // large, unless it is nil, is set as soon as the catalog seems to be large.
}

// BackendLister returns the process IDs of some of the backends that pgherd uses on a node. It may block.
type BackendLister func(context.Context, cluster.NodeID) []uint32

// Reading is the result of reading a catalog.
type Reading struct {
	Catalog  *routing.Catalog
	Check    Check         // Check is the fingerprint from the beginning of the read.
	Partial  bool          // Partial is set if views or functions remain to be read.
	Expired  bool          // Expired is set if objects remain that are older than Target.Expire.
	Large    bool          // Large is set if a check takes too long for a client's server connection.
	Watched  bool          // Watched is set if the next routine check will probably be quick; see watch.go.
	Position cluster.Token // Position covers all changes that the read has seen. It is zero if the node has no positions.

	conn *keptConn
}

// Cache holds an Entry for each database, and reads the catalogs when they are due.
type Cache struct {
	settings    func() (Reader, time.Duration)
	log         hclog.Logger
	wake        chan struct{} // wake wakes Run. Its capacity is 1.
	readerSlots chan struct{} // readerSlots holds one element for each database that is being read.
	helperSlots chan struct{} // helperSlots is shared by all ReadState values.
	idleSlots   chan struct{} // idleSlots is the argument of idleConn.offer.
	lastVersion atomic.Uint64 // lastVersion is the highest Entry.Version so far.

	budgets     [cluster.MaxNodes]budget
	ownBackends []BackendLister

	mu         sync.Mutex // mu guards byDatabase.
	byDatabase map[string]*Entry
}

// NewCache returns an empty cache. settings returns the current reader and relcache_expire.
func NewCache(settings func() (Reader, time.Duration), log hclog.Logger) *Cache {
	return &Cache{settings: settings, log: log, wake: make(chan struct{}, 1), byDatabase: map[string]*Entry{},
		readerSlots: make(chan struct{}, maxCatalogReaders), helperSlots: make(chan struct{}, maxCatalogHelpers),
		idleSlots: make(chan struct{}, maxKeptConns)}
}

// SetOwnBackends sets Target.OwnBackends, with the cheapest function first. It must be called before Run.
func (c *Cache) SetOwnBackends(all ...BackendLister) { c.ownBackends = all }

// ForDatabase returns the entry for a database, and creates it if necessary. The catalog is read when
// it is first used.
func (c *Cache) ForDatabase(database string) *Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.byDatabase[database]
	if entry == nil {
		entry = newEntry(c, database)
		c.byDatabase[database] = entry
	}
	return entry
}

// Forget drops the entry of a database. A session that still has it must call ForDatabase again.
func (c *Cache) Forget(database string) {
	c.mu.Lock()
	entry := c.byDatabase[database]
	delete(c.byDatabase, database)
	c.mu.Unlock()
	if entry != nil {
		entry.forget()
	}
}

// Reset drops all entries, because the nodes have been replaced by another cluster.
func (c *Cache) Reset() {
	for _, e := range c.entries() {
		c.Forget(e.database)
	}
}

func (c *Cache) entries() []*Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.byDatabase))
}

// Unreadable lists the databases in use whose catalog could not be read at the last attempt.
func (c *Cache) Unreadable() (list []report.UnreadableCatalog) {
	for _, e := range c.entries() {
		if err := e.recentError(time.Now()); err != nil {
			list = append(list, report.UnreadableCatalog{Database: e.database, Error: err.Error()})
		}
	}
	return list
}

func (c *Cache) wakeUp() {
	select {
	case c.wake <- struct{}{}:
	default: // A wake-up is already pending.
	}
}

// Run keeps the catalog snapshots up to date until ctx ends.
func (c *Cache) Run(ctx context.Context) {
	var readers sync.WaitGroup
	defer readers.Wait()
	for ctx.Err() == nil {
		timer := time.NewTimer(c.startDueReads(ctx, &readers))
		select {
		case <-ctx.Done():
		case <-c.wake:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// startDueReads starts to read the catalogs that are due. It returns the time until the next one is
// due. A read that finishes earlier wakes Run.
func (c *Cache) startDueReads(ctx context.Context, readers *sync.WaitGroup) time.Duration {
	wait := time.Hour
	for _, e := range c.entries() {
		_, expire := c.settings()
		if due := e.untilRead(time.Now(), expire); due > 0 {
			wait = min(wait, due)
			continue
		}
		c.readerSlots <- struct{}{}
		released := make(chan struct{})
		ctx, target := e.beginRead(ctx, released)
		readers.Go(func() {
			defer close(released)
			conn := e.read(ctx, target)
			<-c.readerSlots
			c.wakeUp()
			if conn != nil {
				e.idle.offer(ctx, conn, c.idleSlots)
			}
		})
	}
	return wait
}
