package cache

import (
	"sync/atomic"
	"time"
)

// This file decides whether a read waits for the proof that its answer is fresh. The proof costs a query on the
// primary and some time, and so does a quick read itself.

const (
	// slowRead is the duration from which a read is likely to cost more than a proof.
	slowRead = time.Millisecond
	// usualWaitLimit is how long a read waits for a proof that is expected to be quick.
	usualWaitLimit = 5 * time.Millisecond
	// patienceDivisor gives the share of its own duration that a read may always spend on waiting.
	patienceDivisor = 8
	// establishedWaits is how often a statement waits for a poll before it may pass up its answer. For a
	// statement that runs less often, the choice makes no measurable difference.
	establishedWaits = 1000
)

// Streak says how regularly a session's requests have found an answer. Each reply from a node makes the
// session's horizon unknown again, so a proof pays for quick reads only if several of them follow each other.
type Streak uint8

// A Streak stays high if at least three requests that find an answer come between two that do not.
const steadyStreak, maxStreak, streakPenalty = 3, 8, 2

// Note counts a request.
func (s *Streak) Note(found bool) {
	if found {
		*s = min(*s+1, maxStreak)
	} else {
		*s -= min(*s, streakPenalty)
	}
}

// WaitLimit returns how long the request may wait after Lookup has returned Unconfirmed.
func (r *Read) WaitLimit(s Streak, now time.Time) time.Duration {
	if r.cache.config.AdmitAll {
		return 6 * usualWaitLimit
	}
	cost := r.found.leastCost()
	switch share := cost / patienceDivisor; {
	case (cost >= slowRead || s >= steadyStreak) && r.cache.waits.allowed(now):
		return max(usualWaitLimit, share)
	case share >= slowRead:
		return share
	}
	return 0
}

// CostsLessThanProof reports whether the request needs a poll of the primary that would take about as long as
// running it there. That is the better choice if no other read shares the poll. It counts the request as a wait.
func (r *Read) CostsLessThanProof() bool {
	if r.lacks != positions || r.InBlock || r.found.leastCost() >= slowRead || r.cache.config.AdmitAll {
		return false
	}
	return r.usage.waits.Load() >= establishedWaits || r.usage.waits.Add(1) >= establishedWaits
}

// NoteWait records how long the request has waited, and with which outcome.
func (r *Read) NoteWait(waited time.Duration, outcome Outcome, now time.Time) {
	if outcome == Hit {
		waited -= max(r.found.leastCost(), time.Duration(r.usage.recentCost.Load()))
	}
	r.cache.waits.addLoss(waited, now)
}

const (
	// lossFactor limits the time that is lost by waiting to its reciprocal, 2%.
	lossFactor = 50
	// maxWaitCredit and maxWaitBan limit how far into the past and the future waitAccount.allowedAt lies.
	maxWaitCredit, maxWaitBan = 2 * time.Second, lossFactor * usualWaitLimit
)

// waitAccount stops reads from waiting while that takes longer than the nodes would, for example because the
// WAL arrives late. Concurrent updates may get lost.
type waitAccount struct {
	allowedAt atomic.Int64 // allowedAt is in Unix nanoseconds.
}

func (a *waitAccount) allowed(now time.Time) bool {
	ban := time.Duration(a.allowedAt.Load() - now.UnixNano())
	return ban <= 0 || ban > 2*maxWaitBan // The clock may have been set back.
}

// addLoss records the time that a wait has lost. A gain is negative.
func (a *waitAccount) addLoss(loss time.Duration, now time.Time) {
	at := max(a.allowedAt.Load(), now.Add(-maxWaitCredit).UnixNano()) + int64(loss*lossFactor)
	a.allowedAt.Store(min(at, now.Add(maxWaitBan).UnixNano()))
}
