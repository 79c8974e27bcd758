// Package concurrent tracks the databases in which DDL with the keyword CONCURRENTLY runs, and the standbys that have
// yet to replay its end.
//
// Such DDL takes no lock that would keep readers out. It waits for the primary's older snapshots and lock holders
// instead (WaitForOlderSnapshots and WaitForLockers in PostgreSQL), and a standby knows nothing of those waits. A read
// there can therefore get a wrong answer without an error:
//
//   - CREATE INDEX and REINDEX leave out rows that only older snapshots see. A query that is planned afterward uses the
//     index, even if it runs with such a snapshot.
//   - DROP INDEX and REINDEX stop maintaining an index. A transaction that had locked the table goes on using it,
//     even with a newer snapshot.
//   - DETACH PARTITION removes rows between two queries of a transaction.
//
// A single READ COMMITTED query is safe, because it takes its locks, plans, and then takes its snapshot.
package concurrent

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing"
)

// unknownLag is how long a standby without WAL positions is assumed to need for the end of the DDL.
const unknownLag = time.Minute

// Tracker is safe for concurrent use. Its zero value knows of no DDL.
type Tracker struct {
	count atomic.Int32 // count is the length of databases, for readers without the lock.

	mu        sync.Mutex
	databases map[string]*database
}

type database struct {
	until map[uint64]time.Time // until holds the latest end of each statement, by its ID.
	end   cluster.Token        // end is a position after all of them, or zero while that is unknown.
}

// Record records that a statement will have ended by the given time, unless Record is called again.
func (t *Tracker) Record(name string, statement uint64, until, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.databases == nil {
		t.databases = map[string]*database{}
	}
	d := t.databases[name]
	if d == nil {
		d = &database{until: map[uint64]time.Time{}}
		t.databases[name] = d
		t.count.Add(1)
	}
	maps.DeleteFunc(d.until, func(_ uint64, other time.Time) bool { return other.Before(now) })
	d.until[statement], d.end = until, cluster.Token{}
}

// Any reports whether Exposed may return any node. It takes no lock.
func (t *Tracker) Any() bool { return t.count.Load() > 0 }

// Exposed returns the standbys that may still replay a step of such DDL in a database. ended is set if that is only
// because of their lag, or because their positions are not known yet.
func (t *Tracker) Exposed(name string, topology *cluster.Topology, now time.Time) (nodes routing.NodeSet, ended bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d, snap := t.databases[name], topology.Current()
	if d == nil {
		return nodes, false
	}
	var last time.Time
	for _, until := range d.until {
		if until.After(last) {
			last = until
		}
	}
	poll := topology.LastPrimarySample()
	if lsn, covered := poll.Covering(last); covered && (d.end.LSN == 0 || d.end.Epoch != poll.Epoch) {
		d.end = cluster.Token{Epoch: poll.Epoch, LSN: lsn}
	}
	for i := range snap.Nodes {
		n := &snap.Nodes[i]
		unknowable := n.NoPositions || snap.At(snap.Primary).NoPositions
		switch {
		case n.ID == snap.Primary, n.Status == cluster.Unused:
		case unknowable && now.Sub(last) > unknownLag:
		case !hasReplayed(topology.Position(n.ID).Load(), n, snap, d.end):
			nodes.Add(n.ID)
		}
	}
	if ended = now.After(last); ended && nodes.Empty() {
		delete(t.databases, name)
		t.count.Add(-1)
	}
	return nodes, ended
}

func hasReplayed(standby *cluster.Sample, n *cluster.NodeState, snap *cluster.Snapshot, end cluster.Token) bool {
	return end.LSN != 0 && end.Epoch == snap.Epoch && standby.IsFrom(n, snap.Epoch) && standby.LSN >= end.LSN
}
