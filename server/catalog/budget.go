package catalog

import (
	"sync"
	"time"
)

const (
	// checkShare limits the checks on one node to one part in a hundred of the time.
	checkShare = 100
	// maxSavedTime is how much of its budget a node can save for a burst of checks.
	maxSavedTime = 250 * time.Millisecond
	// abandonedAfter is when a check that has not been reported no longer holds up the others.
	abandonedAfter = time.Second
)

// Urgency says why a session wants to check the catalog.
type Urgency uint8

const (
	OnlyReads  Urgency = iota // Its statements have read tables that ran no code.
	MayRunCode                // They may have run code that has changed.
	Changed                   // They have changed the catalog, or have used a name that the snapshot lacks.
)

// Permit is the answer to a session that wants to check the catalog.
type Permit uint8

const (
	SkipCheck  Permit = iota
	RunCheck          // The session runs the check now.
	AwaitCheck        // The node runs another check, and the session asks again shortly.
	AwaitRead         // A read of the catalog takes the place of the check, and the session asks again after it.
)

// budget lets one check at a time run on a node, for a limited share of the time.
type budget struct {
	mu        sync.Mutex // mu guards the fields below.
	spent     time.Duration
	at        time.Time // at is when spent was last reduced.
	running   time.Time // running is when the current check began, or zero.
	lastExtra time.Time // lastExtra is when the last extra check began. Such a check is not charged to the budget.
}

func (b *budget) begin(now time.Time) Permit {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refillLocked(now)
	switch {
	case now.Sub(b.running) < abandonedAfter:
		return AwaitCheck
	case b.spent >= maxSavedTime:
		return SkipCheck
	}
	b.running = now
	return RunCheck
}

func (b *budget) refillLocked(now time.Time) {
	if now.After(b.at) {
		b.spent, b.at = max(0, b.spent-now.Sub(b.at)/checkShare), now
	}
}

// spend charges a check that runs in the background, where it holds up no other check, and reports whether it may run.
// If mayBeExtra is set, one check in each interval is an extra check, as with beginExtra.
func (b *budget) spend(now time.Time, cost, interval time.Duration, mayBeExtra bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refillLocked(now)
	switch {
	case mayBeExtra && now.Sub(b.lastExtra) >= interval:
		b.lastExtra = now
	case b.spent < maxSavedTime:
		b.spent += cost
	default:
		return false
	}
	return true
}

// beginExtra permits one check in each interval beyond the budget, for all databases together. A single site with
// a large schema would otherwise exhaust the budget, and then have a reset before every transaction.
func (b *budget) beginExtra(now time.Time, interval time.Duration) Permit {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.running) < abandonedAfter || now.Sub(b.lastExtra) < interval {
		return SkipCheck
	}
	b.running, b.lastExtra = now, now
	return RunCheck
}

// end records the end of a check that has cost the node the given time.
func (b *budget) end(cost time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	wasExtra := b.running.Equal(b.lastExtra) // beginExtra gives both the same time.
	if !wasExtra {
		b.spent += cost
	}
	b.running = time.Time{}
}
