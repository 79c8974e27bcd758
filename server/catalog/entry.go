package catalog

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/sqlparse"
)

// catalogWaitTimeout is how long statements wait for a snapshot, from the time that it became pending.
const catalogWaitTimeout = time.Second

// Entry holds the catalog snapshot of one database. The methods that every statement calls take no lock.
type Entry struct {
	database  string
	cache     *Cache
	created   time.Time
	current   atomic.Pointer[routing.Catalog]
	version   atomic.Uint64
	used      atomic.Bool // used is set if a session has used the snapshot since the last read began.
	forgotten atomic.Bool
	nodes     [cluster.MaxNodes]nodeTimes

	mu           sync.Mutex // mu guards the following fields, and serializes stores to the ones above.
	known        knowledge
	target       Target
	pendingSince time.Time
	reading      bool
	waiters      []func()

	readState ReadState // readState belongs to the goroutine that reads the catalog.
}

// nodeTimes holds the deadlines that follow from a node's last check, in nanoseconds since Entry.created.
type nodeTimes struct {
	due     atomic.Int64 // due is when one session should run the next check.
	overdue atomic.Int64 // overdue is when every session must.
	trusted atomic.Bool  // trusted is set if the check agreed with the snapshot, and nothing is in doubt.
}

func newEntry(c *Cache, database string) *Entry {
	e := &Entry{database: database, cache: c, created: time.Now(), readState: ReadState{helperSlots: c.helperSlots},
		target: Target{Database: database}, known: knowledge{nodes: map[cluster.NodeID]nodeChecks{}}}
	e.publishLocked(true)
	return e
}

// Snapshot returns the current snapshot, and marks the entry as used.
func (e *Entry) Snapshot() *routing.Catalog {
	if !e.used.Load() {
		e.used.Store(true)
		e.cache.wakeUp()
	}
	return e.current.Load()
}

// Version returns a number other than 0 that changes whenever an earlier snapshot may have been wrong.
// Call it before Snapshot.
func (e *Entry) Version() uint64 { return e.version.Load() }

// Forgotten reports whether the Cache no longer has the entry.
func (e *Entry) Forgotten() bool { return e.forgotten.Load() }

// Trusted reports whether a recent check has shown that the snapshot describes the catalog on a node.
func (e *Entry) Trusted(node cluster.NodeID, now time.Time) bool {
	return e.nodes[node].trusted.Load() && int64(now.Sub(e.created)) < e.nodes[node].overdue.Load()
}

// ClaimCheck reports whether the caller must check the fingerprint on a node when its transaction has
// ended. Until the check is overdue, only one caller is chosen.
func (e *Entry) ClaimCheck(node cluster.NodeID, now time.Time) bool {
	n, at := &e.nodes[node], int64(now.Sub(e.created))
	due := n.due.Load()
	if at < due {
		return false
	}
	overdue := n.overdue.Load()
	return at >= overdue || n.due.CompareAndSwap(due, overdue)
}

// CheckedSince reports whether a check was sent to a node after t.
func (e *Entry) CheckedSince(node cluster.NodeID, t time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.known.nodes[node].last.Sent.After(t)
}

// Report records the result of a check.
func (e *Entry) Report(c Check) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.publishLocked(e.known.addCheck(c)); e.current.Load() != e.known.read.Catalog {
		e.cache.wakeUp()
	}
}

// Invalidate is called at the end of a transaction whose DDL may make the snapshot wrong. defined holds
// the possible session side effects of the functions that it defines. Invalidate reports whether a check
// on the primary could still show that the catalog need not be read.
func (e *Entry) Invalidate(defined sqlparse.SideEffects) (worthChecking bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.known.addDDL(time.Now(), defined)
	e.publishLocked(false)
	e.cache.wakeUp()
	return e.known.change() == unchanged
}

// SetAccount names an account with which the catalog can be read if the monitor role is refused.
func (e *Entry) SetAccount(pools *pool.Pools, k pool.Key) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.target.Pools, e.target.Account = pools, k
}

// Notify calls wake once, when the snapshot may have stopped having unknown code. wake must not block.
func (e *Entry) Notify(wake func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.Forgotten() || !e.Snapshot().HasUnknownCode() {
		wake()
		return
	}
	e.waiters = append(e.waiters, wake)
}

func (e *Entry) wakeWaitersLocked() {
	for _, wake := range e.waiters {
		wake()
	}
	e.waiters = nil
}

// WorthAwaiting reports whether a read is expected to replace the pending snapshot soon.
func (e *Entry) WorthAwaiting() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.current.Load().Pending() && e.known.err == nil && !e.Forgotten() && time.Since(e.pendingSince) < catalogWaitTimeout
}

// Await blocks for as long as WorthAwaiting is true.
func (e *Entry) Await() {
	for e.WorthAwaiting() {
		time.Sleep(time.Millisecond)
	}
}

// publishLocked makes what is known visible to the sessions.
func (e *Entry) publishLocked(newVersion bool) {
	k := &e.known
	next, before := k.snapshot(), e.current.Load()
	if next.Pending() && !before.Pending() {
		e.pendingSince = time.Now()
	}
	e.current.Store(next)
	if newVersion {
		e.version.Store(e.cache.lastVersion.Add(1))
	}
	for id, n := range k.nodes {
		sent, interval := n.last.Sent.Sub(e.created), k.checkInterval()
		if times := &e.nodes[id]; times.overdue.Swap(int64(sent+2*interval)) != int64(sent+2*interval) {
			times.due.Store(int64(sent + interval))
		}
		e.nodes[id].trusted.Store(next == k.read.Catalog && n.last.Fingerprint == k.read.Check.Fingerprint)
	}
	if !next.HasUnknownCode() {
		e.wakeWaitersLocked()
	}
}

func (e *Entry) forget() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forgotten.Store(true)
	e.wakeWaitersLocked()
}

// untilRead returns the time until the catalog should be read. A catalog that no session uses is not
// read, unless views remain.
func (e *Entry) untilRead(now time.Time, expire time.Duration) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.reading || !e.used.Load() && (!e.known.read.Partial || e.known.err != nil) {
		return neverExpires
	}
	return e.known.nextRead(expire).Sub(now)
}

func (e *Entry) beginRead() Target {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reading = true
	e.used.Store(false)
	return e.target
}

func (e *Entry) read(ctx context.Context, target Target) {
	reader, _ := e.cache.settings()
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, catalogReadTimeout)
	defer cancel()
	r, err := reader.ReadCatalog(limited, target, &e.readState)

	e.mu.Lock()
	defer e.mu.Unlock()
	switch failedBefore := e.known.err != nil; {
	case err != nil && !failedBefore && ctx.Err() == nil:
		e.cache.log.Warn("could not read database catalog; statements that depend on it run on the primary", "database", e.database, "error", err)
	case err == nil && failedBefore:
		e.cache.log.Info("database catalog is readable again", "database", e.database)
	}
	e.reading = false
	e.known.addRead(r, err, began, time.Now())
	e.publishLocked(err == nil)
	e.wakeWaitersLocked() // Those that still have to wait mark the entry as used, which causes the next attempt.
}

// recentError returns the error of the last read, unless the database has since gone out of use.
func (e *Entry) recentError(now time.Time) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if now.Sub(e.known.readEnded) > time.Minute {
		return nil
	}
	return e.known.err
}
