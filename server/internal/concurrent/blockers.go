package concurrent

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
)

// Read is an endangered statement or transaction on a standby.
type Read struct {
	Key    pool.Key // Key and PID identify its server connection.
	PID    uint32
	Idle   bool   // Idle is set if it waits for its client.
	Inputs uint32 // Inputs changes whenever that client sends something.
}

// Sessions gives access to the clients of this process. Its methods do nothing once ctx has ended or pgherd has stopped.
type Sessions interface {
	Endangered(ctx context.Context, database string) []Read
	// Restrict limits the transactions that have been idle since Endangered to safe statements. They are then no
	// longer endangered.
	Restrict(context.Context, []Read)
	Interrupt(context.Context, []Read)
}

// Statement describes a statement that is about to be sent.
type Statement struct {
	Database string
	ID       uint64
	// Relation is the table or index whose lockers it waits for, or "" if it waits for older snapshots. Schema may be "".
	Schema, Relation string
}

func (s Statement) awaitsLockers() bool { return s.Relation != "" }

// key identifies the statement's blocker. One snapshot serves all statements of a database.
func (s Statement) key() Statement {
	if s.awaitsLockers() {
		return s
	}
	return Statement{Database: s.Database}
}

// Blockers owns the transactions that stand in for reads on the primary, and their goroutines.
type Blockers struct {
	Tracker  *Tracker
	Sessions Sessions
	Topology *cluster.Topology
	Pools    *pool.Pools
	Log      hclog.Logger

	running sync.WaitGroup
	mu      sync.Mutex // mu guards the fields below, and those of a blocker that say so.
	all     map[Statement]*blocker
	closed  bool
}

// Protect returns when the running reads are safe from a statement, which the Tracker must have recorded. If that takes
// longer than limit, it interrupts them. ctx may end only if the statement will not be sent.
func (bs *Blockers) Protect(ctx context.Context, s Statement, limit time.Duration) {
	timeout := time.After(limit)
	reads := bs.Sessions.Endangered(ctx, s.Database)
	if len(reads) == 0 {
		return
	}
	select {
	case <-bs.join(s, reads[0].Key):
	case <-ctx.Done():
	case <-timeout:
		bs.InterruptAll(ctx, s.Database, errors.New("could not open a transaction on the primary in time"))
	}
}

// join adds a statement to its blocker, which it may have to start. The channel is closed when that blocker is ready.
func (bs *Blockers) join(s Statement, account pool.Key) <-chan struct{} {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	b := bs.all[s.key()]
	if b == nil {
		b = &blocker{Blockers: bs, ddl: s.key(), account: account, ready: make(chan struct{})}
		if bs.closed {
			close(b.ready)
			return b.ready
		}
		if bs.all == nil {
			bs.all = map[Statement]*blocker{}
		}
		bs.all[s.key()] = b
		bs.running.Go(b.run)
	}
	b.statements, b.joined = append(b.statements, s.ID), true
	return b.ready
}

// InterruptAll interrupts the endangered reads of a database.
func (bs *Blockers) InterruptAll(ctx context.Context, database string, why error) {
	bs.interrupt(ctx, database, bs.Sessions.Endangered(ctx, database), why)
}

func (bs *Blockers) interrupt(ctx context.Context, database string, reads []Read, why error) {
	if len(reads) > 0 {
		bs.Sessions.Interrupt(ctx, reads)
		bs.Log.Warn("interrupted reads on standbys, because concurrent DDL could not wait for them",
			"database", database, "reads", len(reads), "error", why)
	}
}

// Awaited returns the process IDs of the reads for which a statement waits.
func (bs *Blockers) Awaited(s Statement) []uint32 {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if b := bs.all[s.key()]; b != nil {
		return slices.Clone(b.awaited)
	}
	return nil
}

// Close waits for the blockers, which end because no read is left. The event loops must have stopped.
func (bs *Blockers) Close() {
	bs.mu.Lock()
	bs.closed = true
	bs.mu.Unlock()
	bs.running.Wait()
}
