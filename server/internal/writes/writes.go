// Package writes keeps track of what a read must see of the writes that this process has acknowledged. Each write
// either brings its WAL position back, shortly after its acknowledgement, or is known only by its time. A poll of
// the primary must cover those of the second kind.
package writes

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Ticket numbers the writes that bring their position back, from 1.
type Ticket uint64

// Tracker is safe for concurrent use. Reads take no lock.
type Tracker struct {
	start time.Time
	last  atomic.Int64 // last is in nanoseconds since start.
	// credit is how many more writes should ask for their position.
	credit atomic.Int32

	position        atomic.Pointer[epochPosition]
	issued, settled atomic.Uint64 // No ticket up to settled is open.

	mu   sync.Mutex // mu guards open, and the changes of position, issued and settled.
	open []Ticket

	unanswered unanswered
}

type epochPosition struct {
	epoch cluster.Epoch
	lsn   atomic.Uint64
}

// NewTracker returns a Tracker that assumes a write at start, which an earlier process may have acknowledged.
func NewTracker(start time.Time) *Tracker {
	t := &Tracker{start: start}
	t.position.Store(new(epochPosition))
	return t
}

// Record records that a write without a position was acknowledged at the given time.
func (t *Tracker) Record(at time.Time) {
	n := int64(at.Sub(t.start))
	for old := t.last.Load(); n > old && !t.last.CompareAndSwap(old, n); {
		old = t.last.Load()
	}
}

// writesPerRead is how many writes ask for their position after a read. Beyond that, one poll is cheaper.
const writesPerRead = 8

// NoteRead records a read that a standby could serve.
func (t *Tracker) NoteRead() {
	if t.credit.Load() < writesPerRead {
		t.credit.Store(writesPerRead)
	}
}

// WantsPosition reports whether the next write should ask for its position.
func (t *Tracker) WantsPosition() bool { return t.credit.Load() > 0 && t.credit.Add(-1) >= 0 }

// Open records that a write is about to be acknowledged, and that its position is on its way.
func (t *Tracker) Open() Ticket {
	t.mu.Lock()
	defer t.mu.Unlock()
	ticket := Ticket(t.issued.Add(1))
	t.open = append(t.open, ticket)
	return ticket
}

// Settle records the position of a write. If that could not be found, the caller passes the zero Token, after it has
// called Record.
func (t *Tracker) Settle(ticket Ticket, position cluster.Token) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch known := t.position.Load(); {
	case position.Epoch > known.epoch:
		next := &epochPosition{epoch: position.Epoch}
		next.lsn.Store(uint64(position.LSN))
		t.position.Store(next)
	case position.Epoch == known.epoch:
		known.lsn.Store(max(known.lsn.Load(), uint64(position.LSN)))
	}
	t.closeLocked(func(other Ticket) bool { return other == ticket })
}

// GiveUp leaves the open tickets up to the given one to a poll. Their sessions may not be reading from their servers.
func (t *Tracker) GiveUp(upTo Ticket) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Record(time.Now())
	t.closeLocked(func(other Ticket) bool { return other <= upTo })
}

func (t *Tracker) closeLocked(closes func(Ticket) bool) {
	t.open = slices.DeleteFunc(t.open, closes)
	if len(t.open) == 0 {
		t.settled.Store(t.issued.Load())
	} else {
		t.settled.Store(uint64(t.open[0] - 1))
	}
}

// Newest returns the last ticket so far.
func (t *Tracker) Newest() Ticket { return Ticket(t.issued.Load()) }

// Settled reports whether all tickets up to the given one are settled.
func (t *Tracker) Settled(upTo Ticket) bool { return Ticket(t.settled.Load()) >= upTo }

// Before returns what a read must see if it began when upTo was the newest ticket: a position, and the time after which a
// poll must have begun. A position of an ended epoch can be ignored, because any poll of the new primary covers it.
func (t *Tracker) Before(upTo Ticket) (position cluster.Token, pollAfter time.Time) {
	if t.unanswered.early.Load() > 0 || !t.Settled(max(upTo, Ticket(t.unanswered.afterEarly.Load()))) {
		return cluster.Token{}, time.Now()
	}
	known := t.position.Load()
	return cluster.Token{Epoch: known.epoch, LSN: cluster.LSN(known.lsn.Load())}, t.start.Add(time.Duration(t.last.Load()))
}
