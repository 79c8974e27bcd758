package cache

import (
	"hash/maphash"
	"sync/atomic"
	"time"
)

// Statements are admitted by the time that they save. Each statement, with all its constants, has a balance:
// a hit adds the time of the execution that it spares, and each attempt to store an answer costs a little.
// A statement whose answers keep dying unused runs into debt, and is left alone for a while.
const (
	// sightings is the number of executions after which a statement is analyzed.
	sightings = 3

	fillCost = 10 * time.Microsecond // fillCost is the price of storing one answer.
	// staleCost is the price of finding that the tables have changed, which makes pgherd query the primary.
	staleCost = 200 * time.Microsecond

	maxDebt, maxCredit = 50 * time.Millisecond, time.Second
	// The pause of a statement doubles each time that it runs into debt without having earned maxDebt first.
	minPause, maxPause = time.Second, time.Minute
)

// usageTable holds the usage of statements by their hash. Statements that share a slot share their balance,
// which can cost time but not correctness.
type usageTable [1 << 13]usage

var usageSeed = maphash.MakeSeed()

func (t *usageTable) of(scope *Scope, template []byte) *usage {
	return &t[(maphash.Bytes(usageSeed, template)^maphash.String(usageSeed, scope.Database))%uint64(len(t))]
}

// usage is the record of one statement. Concurrent updates may get lost.
type usage struct {
	seen        atomic.Int32
	waits       atomic.Int32 // waits counts the waits for the primary's position, up to establishedWaits.
	balance     atomic.Int64 // balance is a time.Duration.
	recentCost  atomic.Int64 // recentCost is a moving average of how long the nodes take.
	pause       atomic.Int64 // pause is the length of the last pause.
	pausedUntil atomic.Int64 // pausedUntil is in Unix nanoseconds.
}

// recurs counts an execution, and reports whether the statement is worth an analysis.
func (u *usage) recurs() bool { return u.seen.Load() >= sightings || u.seen.Add(1) >= sightings }

func (u *usage) noteCost(cost time.Duration) {
	const weight = 16
	average := u.recentCost.Load()
	u.recentCost.Store(average + (int64(cost)-average)/weight)
}

func (u *usage) paused(now time.Time) bool { return now.UnixNano() < u.pausedUntil.Load() }

func (u *usage) earn(saved time.Duration) {
	if u.balance.Load() < int64(maxCredit) && u.balance.Add(int64(saved)) >= int64(maxDebt) {
		u.pause.Store(0)
	}
}

func (u *usage) spend(cost time.Duration, now time.Time) {
	if u.balance.Add(-int64(cost)) < -int64(maxDebt) {
		pause := min(max(2*time.Duration(u.pause.Load()), minPause), maxPause)
		u.balance.Store(0)
		u.pause.Store(int64(pause))
		u.pausedUntil.Store(now.Add(pause).UnixNano())
	}
}
