package changes

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/server/cache/waldecode"
)

// File is the number of a relation's file, as pg_relation_filenode returns it.
type File = uint32

const (
	// slotCount is the size of a View's table of changes. Files that share a slot seem to change
	// together, which costs cache misses but is never wrong.
	slotCount = 1 << 16
	// catalogFile stands for a database's catalog. No relation has this number.
	catalogFile File = 0
)

// View is what one unbroken stream of WAL from one primary has shown. Positions of different Views must
// not be combined. All methods are safe for concurrent use and never block for long, and only Notify
// allocates.
//
// Read Decoded before LastChange, and Alive last. Every method but Alive and Epoch tells the Tracker
// that somebody needs WAL as soon as it arrives. Otherwise it reads WAL in batches, which is cheaper.
type View struct {
	topology *cluster.Topology
	snapshot *cluster.Snapshot // snapshot names the View's primary and epoch.
	timeout  time.Duration

	ended      atomic.Bool
	upToDateAt atomic.Int64 // upToDateAt is a time, by clock, before which all flushed WAL has been decoded.

	decoded    position
	everything position // everything is the View's start, or the last commit that may have changed any table.
	slots      *[slotCount]position

	visibility visibility
	waiters    waiters

	streamDemand, visibilityDemand demand
}

// position is an LSN that never decreases. Only one goroutine at a time may raise it.
type position struct{ lsn atomic.Uint64 }

func (p *position) load() cluster.LSN { return cluster.LSN(p.lsn.Load()) }

func (p *position) raise(to cluster.LSN) {
	if to > p.load() {
		p.lsn.Store(uint64(to))
	}
}

// newView returns a View of the primary of s, for a stream that begins at start.
func newView(topology *cluster.Topology, s *cluster.Snapshot, start cluster.LSN, timeout time.Duration) *View {
	v := &View{topology: topology, snapshot: s, timeout: timeout, slots: new([slotCount]position)}
	v.streamDemand.init(streamDemandPeriod)
	v.visibilityDemand.init(visibilityDemandPeriod)
	v.everything.raise(start)
	v.decoded.raise(start)
	return v
}

// Epoch returns the epoch to which the View's positions belong.
func (v *View) Epoch() cluster.Epoch { return v.snapshot.Epoch }

// Alive reports whether the View can be trusted: its server is still the primary, and its stream is
// unbroken and at most Config.Timeout behind. Once Alive has returned false, it always does.
func (v *View) Alive() bool {
	if !v.ended.Load() && (v.primaryChanged() || v.outdated()) {
		v.ended.Store(true)
	}
	return !v.ended.Load()
}

func (v *View) primaryChanged() bool { return !samePrimary(v.snapshot, v.topology.Current()) }

var errPrimaryChanged = errors.New("the primary has changed or restarted")

// samePrimary reports whether two snapshots have the same epoch and the same running server as primary.
func samePrimary(a, b *cluster.Snapshot) bool {
	return a.Epoch == b.Epoch && a.Primary == b.Primary && (a.Primary == cluster.NoNode || !a.Nodes[a.Primary].Started.Differs(b.Nodes[b.Primary].Started))
}

func (v *View) outdated() bool { return clock()-time.Duration(v.upToDateAt.Load()) > v.timeout }

// check returns why the View is not alive, or nil.
func (v *View) check() error {
	switch {
	case v.Alive():
		return nil
	case v.primaryChanged():
		return errPrimaryChanged
	}
	return fmt.Errorf("the stream could not be shown to be up to date for %v; check the load of the primary and the network", v.timeout)
}

// Decoded returns the position up to which LastChange covers all commits. It can be compared with the
// tokens and replay positions of the View's epoch. It advances only through WAL that has been flushed.
func (v *View) Decoded() cluster.LSN {
	v.streamDemand.renew()
	return v.decoded.load()
}

// LastChange returns the end of the last commit that wrote one of the files of a database, or that
// changed the catalog of that database or a shared catalog. The result may be too high, even higher
// than Decoded, and is never below the View's start.
func (v *View) LastChange(database uint32, files []File) cluster.LSN {
	last := v.LastCatalogChange(database)
	for _, file := range files {
		last = max(last, v.slot(database, file).load())
	}
	return last
}

// LastCatalogChange is like LastChange without any files. As long as its result stays the same, no table
// of the database has been given another file.
func (v *View) LastCatalogChange(database uint32) cluster.LSN {
	v.streamDemand.renew()
	return max(v.everything.load(), v.slot(database, catalogFile).load())
}

// slot keeps the files of one database apart unless their numbers differ by a multiple of slotCount.
func (v *View) slot(database uint32, file File) *position {
	const spread = 2654435761 // This prime puts the files of different databases far apart.
	return &v.slots[(database*spread+file)%slotCount]
}

// Visible returns a position up to which every commit, with its changes of the catalog, is visible to
// any transaction that starts on the primary from now on. It never decreases and never exceeds Decoded.
// It is 0 while a transaction that was open at the View's start may be in the middle of its commit.
// Without Want, it advances only at each heartbeat.
func (v *View) Visible() cluster.LSN {
	v.streamDemand.renew()
	return v.visibility.visible.load()
}

// Want makes Visible follow Decoded within a few milliseconds, for the next 50 to 100 ms. This costs
// queries on the primary while transactions commit.
func (v *View) Want() {
	v.streamDemand.renew()
	v.visibilityDemand.renew()
}

// Notify arranges for wake to be called once, when Decoded reaches lsn or the View has ended. wake runs
// on the Tracker's goroutine and must not block. If there is nothing to wait for, Notify returns false
// and wake is never called.
func (v *View) Notify(lsn cluster.LSN, wake func()) bool {
	v.streamDemand.renew()
	return v.Alive() && v.waiters.add(lsn, wake)
}

// record notes the changes of a commit. It must precede the advance past that commit.
func (v *View) record(c *waldecode.Commit) {
	if c.Everything {
		v.everything.raise(c.End)
	}
	if c.Catalog {
		v.slot(c.Database, catalogFile).raise(c.End)
	}
	for _, file := range c.Files {
		v.slot(c.Database, file).raise(c.End)
	}
	v.visibility.add(pendingCommit{xid: c.XID, start: c.Start, catalog: c.Catalog || c.Everything})
}

// advance publishes a new decoded position.
func (v *View) advance(to cluster.LSN) {
	v.decoded.raise(to)
	to = v.decoded.load()
	v.visibility.advance(to)
	v.waiters.release(to)
}

// end makes the View dead and releases all waiters.
func (v *View) end() {
	v.ended.Store(true)
	v.waiters.release(cluster.MaxLSN)
}
