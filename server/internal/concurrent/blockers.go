package concurrent

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/ddlproof"
	"github.com/pgherd/pgherd/internal/pool"
)

// Lease identifies one lease of a server connection.
type Lease struct {
	Key    pool.Key
	PID    uint32
	Number uint32
}

// Read is a running statement on a standby, or a transaction that cannot leave it.
type Read struct {
	Lease
	Idle   bool          // Idle is set if it waits for its client.
	Inputs uint32        // Inputs changes whenever that client sends something.
	Age    time.Duration // Age is how long it has had its connection.
	Unsafe bool          // Unsafe is set unless it is of a safe kind.
	// Needs has the proofs of the statements that endanger it.
	Needs []*ddlproof.Proof
}

// Sessions gives access to the clients of this process. Its methods do nothing once ctx has ended or pgherd has stopped.
type Sessions interface {
	Reads(ctx context.Context, database string) []Read
	// Restrict limits the transactions that have been idle since Reads to safe statements. They are then no
	// longer endangered.
	Restrict(context.Context, []Read)
	// Exempt calls ddlproof.Gate.Exempt for the reads.
	Exempt(context.Context, []Read, *ddlproof.Proof)
	// Interrupt ends the reads, which are then retried or fail with the cause.
	Interrupt(ctx context.Context, reads []Read, cause error)
	// InterruptUnproven does the same for the reads whose next reply would be refused.
	InterruptUnproven(context.Context)
	// Wake makes the sessions that wait for a proof check again.
	Wake()
}

// Statement describes a statement that is about to be sent.
type Statement struct {
	Database string
	ID       uint64
	Backend  uint32   // Backend is its process ID on the primary.
	Account  pool.Key // Account is that of its session, or zero in other processes.
	// Table is the OID of the table whose lockers it waits for, or 0 if it waits for older snapshots.
	Table uint32
	// ReplacesIndexes is set if it waits for older snapshots, and then for the lockers of each table that it changes.
	ReplacesIndexes bool
}

// blockerKey identifies a blocker. With the statement 0, it is the one that keeps a snapshot for all statements of a
// database. Any other locks the tables of one statement.
type blockerKey struct {
	database  string
	statement uint64
}

func (s Statement) snapshotKey() blockerKey { return blockerKey{database: s.Database} }
func (s Statement) tableKey() blockerKey    { return blockerKey{s.Database, s.ID} }

// Blockers owns the transactions that stand in for reads on the primary, and their goroutines.
type Blockers struct {
	Tracker  *Tracker
	Proofs   *ddlproof.Log
	Sessions Sessions
	Topology *cluster.Topology
	Pools    *pool.Pools
	Log      hclog.Logger

	running sync.WaitGroup
	mu      sync.Mutex // mu guards the fields below, and those of a blocker that say so.
	all     map[blockerKey]*blocker
	closed  bool
}

var (
	errNotAwaited = errors.New("the DDL does not wait for this read")
	errLate       = errors.New("could not open a transaction on the primary in time")
)

// Protect returns when a statement, which the Tracker must have recorded, will wait for the running reads. If that takes
// longer than limit, it interrupts the endangered ones. ctx may end only if the statement will not be sent. The replies
// of those reads then wait for InTime.
func (bs *Blockers) Protect(ctx context.Context, s Statement, limit time.Duration) {
	timeout := time.After(limit)
	proof := bs.Proofs.Add(s.Database)
	reads := bs.Sessions.Reads(ctx, s.Database)
	var joined []*blocker
	switch {
	case s.Table != 0:
		joined = append(joined, bs.join(s.tableKey(), s, proof))
	case len(needing(reads, proof)) > 0:
		joined = append(joined, bs.join(s.snapshotKey(), s, proof))
	default:
		proof.End(errNotAwaited)
	}
	if s.ReplacesIndexes {
		joined = append(joined, bs.join(s.tableKey(), s, nil))
	}
	for _, b := range joined {
		select {
		case <-b.ready:
		case <-ctx.Done():
		case <-timeout:
			if !isClosed(joined[0].ready) {
				bs.giveUp(ctx, errLate, proof)
			}
			return
		}
	}
}

// needing returns the reads that need any of the proofs.
func needing(reads []Read, proofs ...*ddlproof.Proof) (endangered []Read) {
	for _, r := range reads {
		if r.needsAny(proofs) {
			endangered = append(endangered, r)
		}
	}
	return endangered
}

func (r Read) needsAny(proofs []*ddlproof.Proof) bool {
	return slices.ContainsFunc(r.Needs, func(p *ddlproof.Proof) bool { return slices.Contains(proofs, p) })
}

// join hands a statement's proof, which may be nil, to a blocker, which it may have to start.
func (bs *Blockers) join(key blockerKey, s Statement, proof *ddlproof.Proof) *blocker {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	b := bs.all[key]
	if b == nil {
		b = newBlocker(bs, key, s)
		if bs.closed {
			close(b.ready)
			return b
		}
		if bs.all == nil {
			bs.all = map[blockerKey]*blocker{}
		}
		bs.all[key] = b
		bs.running.Go(b.run)
	}
	if proof != nil {
		proof.RequestFrom(b.wanted)
		b.proofs[s.ID] = proof
	}
	return b
}

// InTime records that a statement was not sent before Protect had returned.
func (bs *Blockers) InTime(s Statement) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	for _, b := range bs.ofLocked(s) {
		if proof := b.proofs[s.ID]; proof != nil {
			proof.InTime()
			signal(b.wanted)
		}
	}
}

// End records the end of a statement in the Tracker. It waits, within limit, until the locks that were taken for that
// statement are released, because its session's next one may not be willing to wait for them.
func (bs *Blockers) End(ctx context.Context, s Statement, limit time.Duration) {
	bs.mu.Lock()
	blockers := bs.ofLocked(s)
	bs.mu.Unlock()
	bs.Tracker.End(s.Database, s.ID, time.Now())
	for _, b := range blockers {
		signal(b.changed)
	}
	i := slices.IndexFunc(blockers, (*blocker).locksTables)
	if i < 0 {
		return
	}
	select {
	case <-blockers[i].gone:
	case <-ctx.Done():
	case <-time.After(limit):
	}
}

// Unprotected interrupts the endangered reads of a database in which a statement runs without Protect.
func (bs *Blockers) Unprotected(ctx context.Context, database string, cause error) {
	bs.giveUp(ctx, cause, bs.Proofs.Add(database))
}

func (bs *Blockers) giveUp(ctx context.Context, cause error, proofs ...*ddlproof.Proof) {
	for _, proof := range proofs {
		proof.End(cause)
	}
	bs.Sessions.InterruptUnproven(ctx)
	bs.Sessions.Wake()
}

// Awaited returns the process IDs of the reads for which a statement waits.
func (bs *Blockers) Awaited(s Statement) (backends []uint32) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	for _, b := range bs.ofLocked(s) {
		backends = append(backends, b.awaited...)
	}
	return backends
}

// ofLocked returns the blockers of a statement.
func (bs *Blockers) ofLocked(s Statement) (list []*blocker) {
	if b := bs.all[s.snapshotKey()]; b != nil && b.proofs[s.ID] != nil {
		list = append(list, b)
	}
	if b := bs.all[s.tableKey()]; b != nil {
		list = append(list, b)
	}
	return list
}

// Close ends the blockers and waits for them. The event loops must have stopped.
func (bs *Blockers) Close() {
	bs.mu.Lock()
	bs.closed = true
	for _, b := range bs.all {
		signal(b.changed)
	}
	bs.mu.Unlock()
	bs.running.Wait()
}
