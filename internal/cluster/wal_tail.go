package cluster

import "time"

const (
	// TailFlushInterval is the minimum time between two flushes of a WALTail.
	TailFlushInterval = 100 * time.Millisecond
	// tailFlushDelay is how long reads wait for the primary to flush by itself.
	tailFlushDelay = 5 * time.Millisecond
	// tailRefusalPause is the time after a refused flush in which no other is attempted.
	tailRefusalPause = time.Minute
)

// WALTail decides when to make a primary flush the end of its WAL.
//
// After a commit, a token is the primary's insert position, but standbys and the result cache receive only
// flushed WAL. On a quiet server an open transaction can leave the last page unflushed for many seconds,
// and they do not reach the token. The flush position cannot serve as the token, because asynchronous
// commits are visible before it moves.
type WALTail struct {
	stuck     LSN // stuck is the flush position that has not moved since t.since.
	since     time.Time
	next      time.Time // next is the earliest time of the next flush.
	unflushed bool      // unflushed is set if the last poll has found a new tail that a session waits for.
}

// ShouldFlush reports whether to flush, given the primary's positions at a time. needed says whether a
// session is waiting for WAL.
func (t *WALTail) ShouldFlush(at time.Time, flushed, inserted LSN, needed bool) bool {
	if flushed >= inserted || flushed != t.stuck || t.since.IsZero() {
		t.stuck, t.since, t.unflushed = flushed, at, needed && flushed < inserted
		return false
	}
	t.unflushed = t.unflushed && at.Sub(t.since) < tailFlushDelay
	if !needed || at.Sub(t.since) < tailFlushDelay || at.Before(t.next) {
		return false
	}
	t.next = at.Add(TailFlushInterval)
	return true
}

// NoteRefusal records that the primary did not flush when it was asked to.
func (t *WALTail) NoteRefusal(at time.Time) { t.next = at.Add(tailRefusalPause) }

// Due returns when a poll could first show that the tail must be flushed, or the zero time if the last poll has found none.
func (t *WALTail) Due() time.Time {
	if due := t.since.Add(tailFlushDelay); t.unflushed && due.After(t.next) {
		return due
	}
	return time.Time{}
}
