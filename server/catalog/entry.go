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

// maxMissingNames limits how many names that do not exist can cause a check between two reads.
const maxMissingNames = 1000

// Entry holds the catalog snapshot of one database. The methods that every statement calls take no lock.
type Entry struct {
	database  string
	cache     *Cache
	created   time.Time
	current   atomic.Pointer[routing.Catalog]
	version   atomic.Uint64
	used      atomic.Bool // used is set if a session has used the snapshot since the last read began.
	forgotten atomic.Bool
	large     atomic.Bool  // large is set while the first read of a large catalog is under way.
	readAt    atomic.Int64 // readAt is when the last read began, in nanoseconds since created.
	nodes     [cluster.MaxNodes]nodeTimes

	mu           sync.Mutex // mu guards the following fields, and serializes stores to the ones above.
	known        knowledge
	target       Target
	pendingSince time.Time
	reading      bool
	waiters      []func()
	missing      map[string]bool // missing has the names that have caused a check since the last read.
	withoutDDL   map[string]bool // withoutDDL has the prepared transactions that are known to have no DDL.
	inspections  map[string]inspection
	connected    context.Context // connected is the context of the reads and their connections, or nil; see Vacate.
	disconnect   context.CancelFunc
	vacantUntil  time.Time
	released     chan struct{} // released is closed once the last read has closed its connection, or passed it on.

	readsMu sync.Mutex // readsMu guards reads.
	reads   routing.ReadTally

	idle      idleConn
	readState ReadState // readState belongs to the goroutine that reads the catalog.
}

// nodeTimes holds the deadlines that follow from a node's last check, in nanoseconds since Entry.created.
type nodeTimes struct {
	due     atomic.Int64 // due is when the next check should run.
	overdue atomic.Int64 // overdue is when the snapshot is no longer trusted without it.
	trusted atomic.Bool  // trusted is set if the check agreed with the snapshot, and nothing is in doubt.

	handover, earlierHandover atomic.Int64 // These are the last two times of NoteHandover, or 0.
}

func newEntry(c *Cache, database string) *Entry {
	idle := make(idleConn)
	e := &Entry{database: database, cache: c, created: time.Now(), idle: idle,
		readState: ReadState{helperSlots: c.helperSlots, idle: idle},
		missing:   map[string]bool{}, target: Target{Database: database},
		known: knowledge{nodes: map[cluster.NodeID]nodeChecks{}}}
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

// CheckDue reports whether a statement that runs on a node now must be confirmed; see BeginCheck. No check is
// needed for as long as the node's polls show that nothing has been committed since the last one.
func (e *Entry) CheckDue(node cluster.NodeID, polled *cluster.Sample, now time.Time) bool {
	n, at := &e.nodes[node], int64(now.Sub(e.created))
	if at < n.due.Load() {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if followed, isNew := e.known.followPrimary(node, polled); followed {
		e.publishLocked(isNew)
	}
	if e.known.addQuiet(node, polled.QuietSince, polled.Began) {
		e.publishTimesLocked()
	}
	return at >= n.due.Load()
}

// NoteHandover records that a server connection passes to another session, and needs a reset unless the snapshot is trusted.
func (e *Entry) NoteHandover(node cluster.NodeID, now time.Time) {
	n, at := &e.nodes[node], int64(now.Sub(e.created))
	if at-n.handover.Load() > int64(time.Millisecond) { // The event loops rarely write to the memory that they share.
		n.earlierHandover.Store(n.handover.Swap(at))
	}
}

// sharedLocked reports whether connections change hands so often that a check will probably spare several resets.
func (e *Entry) sharedLocked(node cluster.NodeID, now time.Time) bool {
	earlier := time.Duration(e.nodes[node].earlierHandover.Load())
	return earlier != 0 && now.Sub(e.created)-earlier < 2*e.known.checkInterval()
}

// IsNewName reports whether a name that the snapshot lacks has yet to cause a check. It does so only once.
func (e *Entry) IsNewName(name string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.missing[name] || len(e.missing) >= maxMissingNames {
		return false
	}
	e.missing[name] = true
	return true
}

// WasMissing reports whether IsNewName has seen a name since the catalog last changed.
func (e *Entry) WasMissing(name string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.missing[name]
}

// Doubt records that a session may have changed the catalog in a way that leaves the snapshot safe to use.
func (e *Entry) Doubt() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.known.doubted = true
}

// BeginCheck decides whether a session checks the fingerprint on a node, whose transaction has run unconfirmed
// statements. after is when the last of them was sent. After RunCheck, the session must call Report.
func (e *Entry) BeginCheck(node cluster.NodeID, after, now time.Time, why Urgency) Permit {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := e.known.nodes[node]
	trusted, shared := e.Trusted(node, now), e.sharedLocked(node, now)
	switch {
	case n.last.Sent.After(after):
		return SkipCheck
	case why != Changed && int64(now.Sub(e.created)) < e.nodes[node].due.Load(): // Another session has just checked.
		return SkipCheck
	case why == OnlyReads && !shared && !e.known.worthChecking(node, now):
		return SkipCheck
	case e.known.checksByReading(node):
		e.known.doubted = e.known.doubted || why == Changed
		return e.requestReadLocked(after, now, why, shared)
	}
	permit := e.cache.budgets[node].begin(now)
	if permit == SkipCheck && shared {
		permit = e.cache.budgets[node].beginExtra(now, e.known.checkInterval())
	}
	if permit == AwaitCheck && (why == OnlyReads || (why == MayRunCode && trusted)) {
		return SkipCheck
	}
	return permit
}

// ReadBefore reports whether the catalog was read before a time, and then has it read again.
func (e *Entry) ReadBefore(t time.Time) bool {
	if t.IsZero() || int64(t.Sub(e.created)) < e.readAt.Load() {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.known.expired = true
	e.cache.wakeUp()
	return true
}

// Report records the result of a check.
func (e *Entry) Report(c Check) {
	e.mu.Lock()
	defer e.mu.Unlock()
	isNew := e.known.addCheck(c)
	e.cache.budgets[c.Node].end(min(c.Took, e.known.checkTook))
	e.publishLocked(isNew)
	if e.current.Load() != e.known.read.Catalog {
		e.cache.wakeUp()
	}
}

// Invalidate is called at the end of a transaction whose DDL may make the snapshot wrong. It reports whether a check
// on the primary could still show that the catalog need not be read.
func (e *Entry) Invalidate(ddl sqlparse.Redefinition) (worthChecking bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.publishLocked(e.known.ddl.add(time.Now(), ddl)) // A statement that is under way may already run the new code.
	e.cache.wakeUp()
	return !e.known.read.Large && e.known.change() == unchanged
}

// SetAccount names an account with which the catalog can be read if the monitor role is refused.
func (e *Entry) SetAccount(pools *pool.Pools, k pool.Key) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.target.Pools, e.target.Account = pools, k
}

// Notify calls wake once, when the read that a session waits for may have ended. wake must not block.
func (e *Entry) Notify(wake func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	unknownCode, requested := e.Snapshot().HasUnknownCode(), e.known.requested.After(e.known.read.Check.Sent)
	if e.Forgotten() || (!unknownCode && !requested && !e.reading) {
		wake()
		return
	}
	if unknownCode {
		e.hurryLocked()
	}
	e.waiters = append(e.waiters, wake)
}

// hurryLocked starts the read that a migration has put off, because a session waits for it.
func (e *Entry) hurryLocked() {
	if e.current.Load().PartlyValid() && !e.reading {
		e.known.requested = time.Now()
		e.cache.wakeUp()
	}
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

// Await blocks for as long as WorthAwaiting is true. If onlyBriefly is set, it also ends when ReadIsFarOff is true.
func (e *Entry) Await(onlyBriefly bool) {
	for e.WorthAwaiting() && (!onlyBriefly || !e.ReadIsFarOff()) {
		e.mu.Lock()
		e.hurryLocked()
		e.mu.Unlock()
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
	valid := next == k.read.Catalog || next.PartlyValid()
	for id, n := range k.nodes {
		e.nodes[id].trusted.Store(valid && n.last.Fingerprint == k.read.Check.Fingerprint)
	}
	e.publishTimesLocked()
	if before.HasUnknownCode() && !next.HasUnknownCode() {
		e.wakeWaitersLocked()
	}
}

func (e *Entry) publishTimesLocked() {
	for id := range e.known.nodes {
		due, overdue := e.known.deadlines(id)
		e.nodes[id].due.Store(int64(due.Sub(e.created)))
		e.nodes[id].overdue.Store(int64(overdue.Sub(e.created)))
	}
}

func (e *Entry) forget() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forgotten.Store(true)
	if e.disconnect != nil {
		e.disconnect()
	}
	e.wakeWaitersLocked()
}

// untilRead returns the time until the catalog should be read. A catalog that no session uses is not
// read, unless views remain.
func (e *Entry) untilRead(now time.Time, expire time.Duration) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.reading || (!e.used.Load() && (!e.known.read.Partial || e.known.err != nil)) {
		return neverExpires
	}
	return max(e.known.nextRead(expire).Sub(now), e.vacantUntil.Sub(now))
}

func (e *Entry) beginRead(ctx context.Context, released chan struct{}) (context.Context, Target) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.reading, e.released = true, released
	e.used.Store(false)
	e.target.Routine, e.target.OwnBackends = e.known.isRoutine(), e.cache.ownBackends
	e.known.doubted = false
	return e.connectedContextLocked(ctx), e.target
}

// read reads the catalog. It returns the connection if that is worth keeping.
func (e *Entry) read(ctx context.Context, target Target) *keptConn {
	reader, expire := e.cache.settings()
	target.Expire = expire
	if e.current.Load().IsPlaceholder() {
		target.large = &e.large
		defer e.large.Store(false)
	}
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, catalogReadTimeout)
	defer cancel()
	r, err := reader.ReadCatalog(limited, target, &e.readState)

	e.mu.Lock()
	defer e.mu.Unlock()
	e.reading, e.inspections = false, nil
	switch failedBefore := e.known.err != nil; {
	case err != nil && ctx.Err() != nil: // The read was interrupted, and has not failed.
		e.known.doubted = true
		e.wakeWaitersLocked()
		return nil
	case err != nil && !failedBefore:
		e.cache.log.Warn("could not read database catalog; statements that depend on it run on the primary", "database", e.database, "error", err)
	case err == nil && failedBefore:
		e.cache.log.Info("database catalog is readable again", "database", e.database)
	}
	same := r.Catalog == e.current.Load() && r.Check.Fingerprint == e.known.read.Check.Fingerprint
	e.known.addRead(r, err, began, time.Now())
	if err == nil {
		e.readAt.Store(int64(began.Sub(e.created)))
	}
	if err == nil && !same {
		clear(e.missing)
	}
	e.publishLocked(err == nil && !same)
	e.wakeWaitersLocked() // Those that still have to wait mark the entry as used, which causes the next attempt.
	return r.conn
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
