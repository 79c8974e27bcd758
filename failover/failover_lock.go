package failover

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Two pgherd instances that do not form a fleet both see the primary die, and each might promote a
// different standby. Before a failover changes any standby, it therefore takes an advisory lock on
// every reachable standby, in address order. One instance gets all the locks, and the other finds the
// new primary when it probes again. Advisory locks are per database, so both instances must have the
// same monitor.database.

// failoverLocks tracks the advisory locks of the current operation.
type failoverLocks struct {
	mu    sync.Mutex // mu guards the fields below.
	op    uint64
	nodes []cluster.NodeID
	err   error
}

const (
	failoverLockKey     = 0x706768657264         // The key is "pgherd" in ASCII.
	failoverLockTimeout = 500 * time.Millisecond // failoverLockTimeout is how long a standby may be silent before it is skipped.
)

func (l *failoverLocks) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.op, l.nodes, l.err = 0, nil, nil
}

// hasSkipped reports whether lockStandbys has waited in vain for the node of an action.
func (l *failoverLocks) hasSkipped(a decide.Action) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return a.Op != 0 && l.op == a.Op && !slices.Contains(l.nodes, a.Node)
}

// lockStandbys takes the locks once per operation. All actions of the operation get the same result.
func (r *runner) lockStandbys(ctx context.Context, a decide.Action) error {
	c := &r.locks
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.fleet != nil || c.op == a.Op {
		return c.err
	}
	if r.hasEnded(a) { // Nothing would release the locks.
		return errOperationEnded
	}
	r.releaseLocksLocked(ctx)
	c.op, c.err = a.Op, nil
	standbys := slices.SortedFunc(slices.Values(decide.OptionsOf[decide.FreezeOptions](a).Standbys), func(x, y cluster.NodeID) int {
		return cmp.Compare(r.node(x).Address(), r.node(y).Address())
	})
	for _, id := range standbys {
		acquired := true
		err := r.lockStandby(ctx, id, &acquired)
		switch {
		case !acquired:
			r.releaseLocksLocked(ctx)
			c.err = decide.ErrConcurrentFailover
			return c.err
		case err == nil:
			c.nodes = append(c.nodes, id)
		}
	}
	return nil
}

func (r *runner) lockStandby(ctx context.Context, id cluster.NodeID, acquired *bool) error {
	ctx, cancel := sleep.WhileAnswered(ctx, failoverLockTimeout)
	defer cancel()
	return r.withActionConn(ctx, id, func(conn *pgx.Conn) error {
		if _, err := conn.Exec(ctx, sql.ShortKeepalives); err != nil {
			return err
		}
		return conn.QueryRow(ctx, sql.TryLock, failoverLockKey).Scan(acquired)
	})
}

// releaseLocks releases the locks of an operation that has ended.
func (r *runner) releaseLocks(ctx context.Context, op uint64) {
	r.locks.mu.Lock()
	defer r.locks.mu.Unlock()
	if r.locks.op == op {
		r.releaseLocksLocked(ctx)
	}
}

func (r *runner) releaseLocksLocked(ctx context.Context) {
	for _, id := range r.locks.nodes {
		ctx, cancel := sleep.WhileAnswered(ctx, freezeTimeout)
		err := r.withActionConn(ctx, id, func(conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, sql.Unlock)
			return err
		})
		cancel()
		if err != nil { // The connection has ended, which also releases the lock.
			r.log.Debug("could not release failover lock; it ends with its connection", "node", id, "error", err)
		}
	}
	r.locks.nodes = nil
}
