package writes

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// Until a commit is answered, one node may show it while another does not. This file keeps track of such commits.

// Commit stands for the batches of one session that the primary may be committing. The zero value means none.
type Commit struct {
	sent  cluster.Moment
	early bool
}

// IsOpen reports whether c is between Begin and End.
func (c *Commit) IsOpen() bool { return c.sent != 0 }

type unanswered struct {
	oldest atomic.Int64 // oldest is the first element of sent, or 0.
	early  atomic.Int32 // early counts the commits that may be long before their reply.
	// afterEarly was the newest ticket when the last of those ended.
	afterEarly atomic.Uint64

	mu   sync.Mutex       // mu guards sent, and the changes of oldest and afterEarly.
	sent []cluster.Moment // sent is sorted.
}

// Begin records that a batch which may commit is about to be sent. It does nothing if c is open.
func (t *Tracker) Begin(c *Commit) {
	if c.IsOpen() {
		return
	}
	u := &t.unanswered
	u.mu.Lock()
	defer u.mu.Unlock()
	c.sent = cluster.MomentOf(time.Now())
	u.sent = append(u.sent, c.sent)
	u.oldest.Store(int64(u.sent[0]))
}

// MarkEarly records that an open commit may happen long before its reply. Until it ends, Before demands a poll.
func (t *Tracker) MarkEarly(c *Commit) {
	if c.IsOpen() && !c.early {
		c.early = true
		t.unanswered.early.Add(1)
	}
}

// End records that an open commit is answered. The caller must have passed the write to Record or Open.
func (t *Tracker) End(c *Commit) (wasOldest bool) {
	u := &t.unanswered
	u.mu.Lock()
	defer u.mu.Unlock()
	if c.early {
		u.afterEarly.Store(t.issued.Load())
		u.early.Add(-1)
	}
	i, _ := slices.BinarySearch(u.sent, c.sent)
	u.sent = slices.Delete(u.sent, i, i+1)
	*c = Commit{}
	if len(u.sent) == 0 {
		u.oldest.Store(0)
	} else {
		u.oldest.Store(int64(u.sent[0]))
	}
	return i == 0
}

// OldestUnanswered returns when the oldest open commit began, or zero if there is none.
func (t *Tracker) OldestUnanswered() cluster.Moment {
	return cluster.Moment(t.unanswered.oldest.Load())
}
