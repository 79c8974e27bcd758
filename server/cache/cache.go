package cache

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/server/cache/changes"
	"github.com/pgherd/pgherd/server/cache/depends"
)

// Config holds the settings of a Cache.
type Config struct {
	Size    int64   // Size limits the memory for answers, in bytes. With 0, none are stored.
	Verify  float64 // Verify is the share of hits that run on a node instead.
	ByTable bool    // ByTable makes Read.Tables report the tables of reads.
	// AdmitAll analyzes and stores every statement at its first execution, whatever that costs. It is
	// for tests.
	AdmitAll bool
	// Monitor returns the account that streams WAL.
	Monitor func() cluster.Credentials
}

// Deps holds the components of the cluster that a Cache serves.
type Deps struct {
	Topology *cluster.Topology
	Pools    *pool.Pools
	Loop     func() *reactor.Loop // Loop returns any event loop.
	Wake     func()               // Wake wakes the sessions that wait after a Lookup. It must not block.
	Log      hclog.Logger
}

// Cache holds the answers of one PostgreSQL cluster. It is safe for concurrent use.
type Cache struct {
	config   Config
	deps     Deps
	tracker  *changes.Tracker
	analyzer depends.Pooled
	analyses *depends.Cache
	entries  store
	usage    usageTable
	waits    waitAccount
	suspects chan suspect

	mu     sync.Mutex // mu serializes the changes of stream.
	stream atomic.Pointer[stream]

	hits, misses, verified, differences atomic.Uint64
	saved                               atomic.Int64 // saved is the sum of the hits' execution times.
}

// stream is one unbroken stream of WAL. Entries and analyses hold only for the stream that they began in.
type stream struct {
	*changes.View
	number uint64
	parses parseFloors
}

// New returns a Cache, which answers nothing until Run has started a stream of WAL.
func New(config Config, d Deps) *Cache {
	c := &Cache{config: config, deps: d, entries: store{limit: config.Size}, suspects: make(chan suspect, maxSuspects),
		tracker: changes.New(changes.Config{Topology: d.Topology, Credentials: config.Monitor, Log: d.Log}),
		analyzer: depends.Pooled{Pools: d.Pools, Loop: d.Loop, Trees: &depends.Trees{Unlimited: config.AdmitAll},
			Primary: func() cluster.NodeID { return d.Topology.Current().WritableNode() }}}
	c.analyses = depends.NewCache(depends.Config{Analyze: c.analyze, Unlimited: config.AdmitAll})
	return c
}

// Run follows the primary's WAL until ctx ends.
func (c *Cache) Run(ctx context.Context) {
	var all sync.WaitGroup
	all.Go(func() { c.checkSuspects(ctx) })
	c.tracker.Run(ctx)
	all.Wait()
}

// Close stops the analyses of statements. It must be called before the event loops stop.
func (c *Cache) Close() { c.analyses.Close() }

// current returns the stream that is alive, or nil. A new stream empties the cache.
func (c *Cache) current() *stream {
	view := c.tracker.View()
	if s := c.stream.Load(); view == nil {
		return nil
	} else if s != nil && s.View == view {
		return s
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.stream.Load()
	if s == nil || s.View != view {
		next := &stream{View: view}
		if s != nil {
			next.number = s.number + 1
		}
		c.Clear()
		s = next
		c.stream.Store(s)
	}
	return s
}

// Clear discards all answers, and what is known about statements.
func (c *Cache) Clear() {
	c.entries.clear()
	c.analyses.Clear()
}

// Report returns the state and the counters of the cache.
func (c *Cache) Report() report.Cache {
	r := report.Cache{Size: c.config.Size, Problem: c.tracker.Problem(), Hits: c.hits.Load(), Misses: c.misses.Load(),
		Saved: time.Duration(c.saved.Load()), Verified: c.verified.Load(), Differences: c.differences.Load()}
	c.current() // The entries of a stream that has ended do not count.
	r.Entries, r.Used = c.entries.usage()
	return r
}
