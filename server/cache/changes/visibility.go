package changes

import (
	"maps"
	"slices"
	"sync"

	"github.com/pgherd/pgherd/internal/cluster"
)

// visibility computes View.Visible. A commit record is sent before its transaction becomes visible, and
// the gap lasts as long as the wait for a synchronous standby. A change of the catalog takes effect later
// still, when the transaction has sent its invalidation messages. Neither step writes WAL, so each
// decoded commit stays pending until the primary confirms it.
type visibility struct {
	visible position

	mu      sync.Mutex // mu guards the fields below, and serializes raising visible.
	decoded cluster.LSN
	pending []pendingCommit // pending is in the order of the WAL.
	// suspects holds the transactions that may have been in the middle of a commit at the View's start.
	// The stream would never show such a commit.
	suspects map[transaction]bool
}

// pendingCommit is a decoded commit that is not known to be visible.
type pendingCommit struct {
	xid     uint32
	start   cluster.LSN
	catalog bool // catalog is set if the commit may have changed a catalog.
}

// backlog describes what keeps visible behind the decoded position.
type backlog struct {
	commits    int  // commits counts the pending commits.
	needsLocks bool // needsLocks is set if a snapshot is not enough to confirm all of it.
}

func (b backlog) empty() bool { return b == backlog{} }

func (v *visibility) add(c pendingCommit) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.pending = append(v.pending, c)
}

func (v *visibility) advance(decoded cluster.LSN) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.decoded = decoded
	v.publish()
}

func (v *visibility) publish() {
	switch {
	case len(v.suspects) > 0:
	case len(v.pending) > 0:
		v.visible.raise(min(v.decoded, v.pending[0].start))
	default:
		v.visible.raise(v.decoded)
	}
}

func (v *visibility) backlog() backlog {
	v.mu.Lock()
	defer v.mu.Unlock()
	catalog := slices.ContainsFunc(v.pending, func(c pendingCommit) bool { return c.catalog })
	return backlog{commits: len(v.pending), needsLocks: catalog || len(v.suspects) > 0}
}

// confirmSnapshot removes the commits that s shows, unless they have changed a catalog.
func (v *visibility) confirmSnapshot(s snapshot) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.pending = slices.DeleteFunc(v.pending, func(c pendingCommit) bool { return !c.catalog && s.hasEnded(c.xid) })
	v.publish()
}

// confirmLocks removes the commits and suspects that open clears. It examines only the first n commits,
// which were pending before open was queried. A later one may not even have begun at that time.
func (v *visibility) confirmLocks(n int, open openTransactions) {
	v.mu.Lock()
	defer v.mu.Unlock()
	kept := slices.DeleteFunc(v.pending[:n], func(c pendingCommit) bool { return !open.holdsLock(c.xid) })
	v.pending = append(kept, v.pending[n:]...)
	maps.DeleteFunc(v.suspects, func(t transaction, _ bool) bool { return !open.mayBeCommitting(t) })
	v.publish()
}

// clearSuspects removes the suspects whose commit, if any, the stream will show, and reports whether
// others remain.
func (v *visibility) clearSuspects(inStream func(xid uint32) bool) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.DeleteFunc(v.suspects, func(t transaction, _ bool) bool { return inStream(t.xid) })
	return len(v.suspects) > 0
}
