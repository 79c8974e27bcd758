package concurrent

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing"
)

// unknownLag is how long a standby without WAL positions is assumed to need for the end of the DDL.
const unknownLag = time.Minute

// RecheckInterval is how often the primary is asked about a statement that is no longer announced.
const RecheckInterval = time.Second

// Doubt records a statement with the ID unannounced in anyDatabase.
const anyDatabase, unannounced = "", 0

// Tracker knows where such DDL runs, and which standbys have yet to replay its end. A statement does not end because its
// announcements stop: PostgreSQL goes on building an index when its client has gone. Only End or Settle end it.
//
// A Tracker is safe for concurrent use. Its zero value knows of no DDL.
type Tracker struct {
	count atomic.Int32 // count is the length of databases, for readers without the lock.

	mu        sync.Mutex
	databases map[string]*database
}

type database struct {
	running  map[uint64]time.Time // running says when each statement is overdue, by its ID.
	endedAt  time.Time            // endedAt is when the last statement ended.
	end      cluster.Token        // end is a position after that, or zero while it is unknown.
	replayed routing.NodeSet      // replayed has the nodes that have been seen to reach it.
}

// Record records that a statement runs, and when it is overdue. It reports whether that statement was known.
func (t *Tracker) Record(name string, statement uint64, overdue time.Time) (known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.recordLocked(name, statement, overdue)
}

func (t *Tracker) recordLocked(name string, statement uint64, overdue time.Time) (known bool) {
	if t.databases == nil {
		t.databases = map[string]*database{}
	}
	if !t.databases[name].isBusy() {
		t.databases[name] = &database{running: map[uint64]time.Time{}}
		t.count.Store(int32(len(t.databases)))
	}
	_, known = t.databases[name].running[statement]
	t.databases[name].running[statement] = overdue
	return known
}

// Doubt records that DDL may be running in any database, as when the process has just started.
func (t *Tracker) Doubt(now time.Time) { t.Record(anyDatabase, unannounced, now) }

// End records that a statement has ended.
func (t *Tracker) End(name string, statement uint64, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recordLocked(name, statement, now) // This process may have missed its start.
	t.databases[name].finish(statement, now)
}

func (d *database) finish(statement uint64, now time.Time) {
	delete(d.running, statement)
	d.endedAt = now
}

func (d *database) isBusy() bool { return d != nil && len(d.running) > 0 }

func (t *Tracker) runs(name string, statement uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.databases[name].isBusy() && !t.databases[name].running[statement].IsZero()
}

// Overdue reports whether the primary must be asked which statements are running.
func (t *Tracker) Overdue(now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.databases {
		if slices.ContainsFunc(slices.Collect(maps.Values(d.running)), now.After) {
			return true
		}
	}
	return false
}

// Settle applies the primary's answer to the statements that were overdue when it was asked. busy has the databases in
// which such DDL may run. Settle returns those of them in which none was known.
func (t *Tracker) Settle(busy []string, asked, now time.Time) (found []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.databases[anyDatabase].isBusy() {
		for _, name := range busy {
			if !t.databases[name].isBusy() {
				found = append(found, name)
			}
			t.recordLocked(name, unannounced, now.Add(RecheckInterval))
		}
	}
	for name, d := range t.databases {
		for statement, overdue := range d.running {
			switch {
			case !asked.After(overdue):
			case slices.Contains(busy, name):
				d.running[statement] = now.Add(RecheckInterval)
			default:
				d.finish(statement, now)
			}
		}
	}
	return found
}

// Any reports whether Exposed may return any node. It takes no lock.
func (t *Tracker) Any() bool { return t.count.Load() > 0 }

// Exposed returns the standbys that may still replay a step of such DDL in a database. ended is set if that is only
// because of their lag, or because their positions are not known yet.
func (t *Tracker) Exposed(name string, topology *cluster.Topology, now time.Time) (nodes routing.NodeSet, ended bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	nodes = t.exposedLocked(name, topology, now)
	if topology.Current().Primary != cluster.NoNode { // Without a primary, no DDL runs and nothing could end the doubt.
		nodes = nodes.Union(t.exposedLocked(anyDatabase, topology, now))
	}
	return nodes, !t.databases[name].isBusy()
}

// Advance notes the nodes' positions. Otherwise the first read after a quiet time would wait for a much later position.
func (t *Tracker) Advance(topology *cluster.Topology, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name := range t.databases {
		t.exposedLocked(name, topology, now)
	}
}

func (t *Tracker) exposedLocked(name string, topology *cluster.Topology, now time.Time) (nodes routing.NodeSet) {
	d, snap := t.databases[name], topology.Current()
	if d == nil {
		return nodes
	}
	poll := topology.LastPrimarySample()
	if lsn, covered := poll.Covering(d.endedAt); covered && !d.isBusy() && (d.end.LSN == 0 || d.end.Epoch != poll.Epoch) {
		d.end = cluster.Token{Epoch: poll.Epoch, LSN: lsn}
	}
	for i := range snap.Nodes {
		n := &snap.Nodes[i]
		unknowable := n.NoPositions || snap.At(snap.Primary).NoPositions
		switch {
		case n.ID == snap.Primary, n.Status == cluster.Unused, d.replayed.Has(n.ID):
		case unknowable && !d.isBusy() && (name == anyDatabase || now.Sub(d.endedAt) > unknownLag):
		case hasReplayed(topology.Position(n.ID).Load(), n, snap, d.end):
			d.replayed.Add(n.ID)
		default:
			nodes.Add(n.ID)
		}
	}
	if !d.isBusy() && nodes.Empty() {
		delete(t.databases, name)
		t.count.Add(-1)
	}
	return nodes
}

func hasReplayed(standby *cluster.Sample, n *cluster.NodeState, snap *cluster.Snapshot, end cluster.Token) bool {
	return end.LSN != 0 && end.Epoch == snap.Epoch && standby.IsFrom(n, snap.Epoch) && standby.LSN >= end.LSN
}
