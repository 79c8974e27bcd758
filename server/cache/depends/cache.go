package depends

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/sqlparse"
)

const (
	workers       = 2       // workers is the number of analyses that run at the same time.
	maxQueued     = 64      // maxQueued is the number of analyses that may wait for a worker.
	defaultMemory = 8 << 20 // defaultMemory is the default of Config.Memory.
	entryOverhead = 400     // entryOverhead estimates the bytes of an entry, its Result and its map slot.

	// These limit the delay before a statement is analyzed again, after a failure or a short-lived
	// Result. It doubles each time.
	minRetryDelay, maxRetryDelay = 20 * time.Millisecond, 30 * time.Second
	// shortLife is the age below which a Result that is forgotten counts as a failure.
	shortLife = time.Second

	// Each worker starts up to burst analyses without a pause, and then one in each interval. That
	// limits the load on the primary.
	burst, interval = 200, 100 * time.Millisecond
)

// Config has what a Cache needs from its owner.
type Config struct {
	// Analyze analyzes a statement on the primary, and sets the Result's Stamp. It runs on the Cache's
	// goroutines, may block, and must return when its context ends.
	Analyze func(context.Context, Scope, Request) (Result, error)
	// Memory limits the bytes that the Cache keeps. 0 means 8 MiB.
	Memory int
	// Unlimited lifts the limits on how often analyses run. It is for tests.
	Unlimited bool
}

// Cache remembers Results, and analyzes unknown statements in the background. It is safe for concurrent
// use, and only Close blocks.
type Cache struct {
	config Config
	queue  chan job
	stop   context.CancelFunc
	work   sync.WaitGroup

	mu      sync.RWMutex // mu guards the fields below and those of the entries.
	entries map[key]*entry
	memory  int // memory is the sum of the entries' sizes.
}

type key struct {
	scope    Scope
	template string
}

// entry is what a Cache knows about one template in one scope.
type entry struct {
	result   *Result // result is nil unless the last analysis has succeeded and has not been forgotten.
	storedAt time.Time
	pending  bool          // pending is set while an analysis is queued or running.
	delay    time.Duration // delay is the last delay before a retry.
	retryAt  time.Time
	size     int
	used     atomic.Bool // used is set if the entry was looked up since eviction last passed it.
}

type job struct {
	key     key
	entry   *entry
	request Request
}

// NewCache starts a Cache. The caller must call Close.
func NewCache(config Config) *Cache {
	if config.Memory == 0 {
		config.Memory = defaultMemory
	}
	ctx, stop := context.WithCancel(context.Background())
	c := &Cache{config: config, queue: make(chan job, maxQueued), stop: stop, entries: map[key]*entry{}}
	for range workers {
		c.work.Go(func() { c.run(ctx) })
	}
	return c
}

// Close stops the analyses and waits for them. Later lookups start none.
func (c *Cache) Close() {
	c.stop()
	c.work.Wait()
}

// Known returns the Result for a template from AppendTemplate, or nil. It starts no analysis, and does
// not allocate.
func (c *Cache) Known(scope Scope, template []byte) *Result {
	r, _ := c.find(scope, template)
	return r
}

// Lookup is like Known, but if no Result is known it starts an analysis of the request, unless one is
// under way, a retry is not due yet, the queue is full, or the statement exceeds MaxStatementLength. It
// retains neither template nor request.
func (c *Cache) Lookup(scope Scope, template []byte, request Request) *Result {
	r, due := c.find(scope, template)
	if due && len(c.queue) < maxQueued && len(request.SQL) <= MaxStatementLength {
		c.enqueue(key{scope, string(template)}, request)
	}
	return r
}

// find returns the known Result, or else whether an analysis is due.
func (c *Cache) find(scope Scope, template []byte) (r *Result, due bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	e := c.entries[key{scope, string(template)}]
	if e == nil {
		return nil, true
	}
	if !e.used.Load() {
		e.used.Store(true)
	}
	return e.result, e.due()
}

func (e *entry) due() bool { return e.result == nil && !e.pending && !time.Now().Before(e.retryAt) }

func (c *Cache) enqueue(k key, request Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[k]
	if e == nil {
		e = new(entry)
	}
	if !e.due() {
		return
	}
	select {
	case c.queue <- job{k, e, Request{bytes.Clone(request.SQL), slices.Clone(request.Types)}}:
		e.pending, c.entries[k] = true, e
		c.accountLocked(k, e)
	default:
	}
}

// Forget drops a Result that has become void, so that a later Lookup analyzes its statement again. It
// does nothing if the Result has already been dropped.
func (c *Cache) Forget(r *Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[r.key]
	if e == nil || e.result != r {
		return
	}
	e.result = nil
	if time.Since(e.storedAt) < shortLife && !c.config.Unlimited {
		e.backOff()
	} else {
		e.delay = 0
	}
	c.accountLocked(r.key, e)
}

// Clear drops all Results and delays. The outcomes of analyses that are under way are dropped too.
func (c *Cache) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries, c.memory = map[key]*entry{}, 0
}

// Size returns the number of statements that the Cache keeps track of, and the bytes that they take.
func (c *Cache) Size() (statements, memory int) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.entries), c.memory
}

func (e *entry) backOff() {
	e.delay = min(max(2*e.delay, minRetryDelay), maxRetryDelay)
	e.retryAt = time.Now().Add(e.delay)
}

// accountLocked updates the size of an entry, and evicts entries until the Cache is within its limit.
// An entry that was used is spared once.
func (c *Cache) accountLocked(k key, e *entry) {
	size := entryOverhead + len(k.template) + k.scope.Settings.Size()
	if r := e.result; r != nil {
		size += len(r.Refusal) + 4*cap(r.Files) + 16*cap(r.Tables)
		for _, name := range r.Tables {
			size += len(name)
		}
	}
	c.memory, e.size = c.memory+size-e.size, size
	for c.memory > c.config.Memory && len(c.entries) > 0 {
		for k, e := range c.entries {
			if c.memory <= c.config.Memory {
				break
			}
			if !e.used.Swap(false) {
				delete(c.entries, k)
				c.memory -= e.size
			}
		}
	}
}

// run is a worker.
func (c *Cache) run(ctx context.Context) {
	var next time.Time // next is the earliest start of the next analysis.
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(next)):
		}
		select {
		case <-ctx.Done():
			return
		case j := <-c.queue:
			c.finish(j, c.analyze(ctx, j))
		}
		if earliest := time.Now().Add(-burst * interval); next.Before(earliest) {
			next = earliest
		}
		if !c.config.Unlimited {
			next = next.Add(interval)
		}
	}
}

// analyze returns nil if the analysis fails. The statement then stays uncached until a retry succeeds.
func (c *Cache) analyze(ctx context.Context, j job) *Result {
	r, err := c.config.Analyze(ctx, j.key.scope, j.request)
	if err != nil {
		return nil
	}
	r.key, r.newTrees = j.key, nil
	return &r
}

// finish records the outcome of a job. r is nil if it has failed.
func (c *Cache) finish(j job, r *Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := j.entry
	if c.entries[j.key] != e {
		return
	}
	e.pending, e.result, e.storedAt = false, r, time.Now()
	if r == nil {
		e.backOff()
	}
	c.accountLocked(j.key, e)
}

// AppendTemplate appends the key under which a Result may be shared within one Scope. Statements have
// the same key if they have the same parameter types and differ at most in the values of constants,
// where those cannot change what the statement depends on. It allocates only to grow dst.
func AppendTemplate(dst []byte, r Request) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(r.Types)))
	for _, oid := range r.Types {
		dst = binary.AppendUvarint(dst, uint64(oid))
	}
	return sqlparse.AppendWithoutValues(dst, r.SQL)
}
