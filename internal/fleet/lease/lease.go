// Package lease computes which members of a fleet may write, and until when. It performs no I/O and
// reads no clock.
//
// It relies on one fact: a member that answers a heartbeat has not yet voted for a later leader. So if
// a majority has answered heartbeats that were sent at time T or later, no later leader existed before
// T. Every lease expires at most one lease duration after such a T. A new leader therefore waits one
// lease duration from the start of its term, which outlasts whatever earlier leaders have granted. It
// counts from an earlier time if a majority has supported no earlier leader since then.
package lease

import (
	"slices"
	"time"
)

// Table is a leader's record of the leases. Times are durations on the leader's clock, measured from an
// arbitrary origin.
type Table struct {
	lease      time.Duration
	longest    time.Duration // longest is the longest lease that the table has had.
	quietSince time.Duration // quietSince is that of the leader itself; see holder.
	earlierEnd time.Duration
	others     map[string]*holder
}

// holder is the lease state of another member.
type holder struct {
	lastAcked  time.Duration // lastAcked is the send time of the newest heartbeat that the member has answered, or 0.
	until      time.Duration // until is the latest time at which the member may hold a lease.
	settled    uint64        // settled is the newest snapshot that the member uses with no work left under an older one.
	quietSince time.Duration // quietSince is a time after which the member has supported no earlier leader.
	leaving    bool          // leaving is set if the member gets no more leases.
}

// New returns the table for a leader whose term starts at now. others has the names of the other
// members.
func New(lease, now time.Duration, others []string) *Table {
	t := &Table{lease: lease, longest: lease, quietSince: now, earlierEnd: now, others: map[string]*holder{}}
	for _, name := range others {
		t.others[name] = &holder{quietSince: now}
	}
	return t
}

// SetLease changes the duration of future leases. Leases that were already granted keep their expiry.
// The table assumes that an earlier leader may also have granted leases of the new duration.
func (t *Table) SetLease(lease time.Duration) {
	t.lease, t.longest = lease, max(t.longest, lease)
}

// Join adds a member unless the table has it. The table assumes that the member may hold a lease from another leader.
func (t *Table) Join(name string, now time.Duration) {
	if t.others[name] == nil {
		t.others[name] = &holder{until: now + t.longest, quietSince: now}
	}
}

// SetQuietSince records when this leader last answered another leader's heartbeat, or led itself.
func (t *Table) SetQuietSince(since time.Duration) { t.quietSince = since }

// RecordQuiet records a reply, received at now, that a member has supported no earlier leader for the given time.
// The member rejects those leaders from then on, and each of them needs a member of every majority.
func (t *Table) RecordQuiet(name string, quiet, now time.Duration) {
	h := t.others[name]
	h.quietSince = min(h.quietSince, now-quiet+quiet/100)
	var since []time.Duration
	for _, h := range t.others {
		since = append(since, h.quietSince)
	}
	slices.Sort(since)
	t.earlierEnd = min(t.earlierEnd, max(t.quietSince, since[(len(since)-1)/2]))
}

// EarlierEnd returns a time after which no earlier leader has sent a heartbeat that a majority answered.
func (t *Table) EarlierEnd() time.Duration { return t.earlierEnd }

// Remove drops a member from the table. Its lease must have expired; see Expired.
func (t *Table) Remove(name string) { delete(t.others, name) }

// SetLeaving stops or resumes granting leases to a member. The member counts toward a majority until it
// is removed.
func (t *Table) SetLeaving(name string, leaving bool) {
	if h := t.others[name]; h != nil {
		h.leaving = leaving
	}
}

// Expired reports whether a member can no longer hold a lease. It allows for clocks whose speeds differ
// by 1%.
func (t *Table) Expired(name string, now time.Duration) bool {
	h := t.others[name]
	return h == nil || now >= max(h.until, t.earlierEnd+t.longest)+t.longest/100
}

// RecordReply records a member's reply to the heartbeat that was sent at the given time.
func (t *Table) RecordReply(name string, sent time.Duration, settled uint64) {
	h := t.others[name]
	h.lastAcked, h.settled = max(h.lastAcked, sent), max(h.settled, settled)
}

// Authority returns the time until which this leader may write and let others write. It returns 0 if no
// majority has answered yet.
func (t *Table) Authority(now time.Duration) time.Duration {
	acked := []time.Duration{now} // The leader counts itself.
	for _, h := range t.others {
		acked = append(acked, h.lastAcked)
	}
	slices.Sort(acked)
	newest := acked[(len(acked)-1)/2] // A majority has answered a heartbeat from this time or later.
	if newest == 0 {
		return 0
	}
	return newest + t.lease
}

// Grant extends a member's lease and returns how long the member may write from now. It returns 0 if no
// lease can be granted.
func (t *Table) Grant(name string, now time.Duration) time.Duration {
	until := t.Authority(now)
	h := t.others[name]
	if until <= now || h.leaving {
		return 0
	}
	h.until = max(h.until, until)
	return until - now
}

// Writers returns the members that may still write under a snapshot older than the given one.
func (t *Table) Writers(snapshot uint64, now time.Duration) (names []string) {
	for name, h := range t.others {
		if h.settled < snapshot && !t.Expired(name, now) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
