package quiet

import (
	"maps"
	"slices"
	"time"
)

const (
	// Term is how long a promise lasts, and so the longest wait of a write, except just after a start. It is part of
	// the protocol: a later release must not change it.
	Term = 750 * time.Millisecond
	// binding is Term for the member that promises. It allows for clocks whose speeds differ by 1%.
	binding = Term + Term/100
	// Time is how long a member must not have written before it promises. Members that share their clients thus
	// send hardly any warnings.
	Time = 2 * time.Second
)

// Holder is a process that has been given a promise.
type Holder struct{ Member, Process string }

// State is one process's part in the protocol. Times are readings of its own clock.
type State struct {
	writers    int           // writers counts the sessions that have a write under way.
	quietAfter time.Duration // quietAfter is Time after the last write.

	suspensions int
	resumed     time.Duration // resumed is when the process started, or its last suspension ended.

	given     map[Holder]time.Duration // given says when each promise expires.
	inherited time.Duration            // inherited is when the promises of the last process expire.

	leased bool // leased is set once the process, or one that it has taken over from, has had a lease.

	warnedAt map[string]time.Duration // warnedAt has the time of each member's last warning.

	warnings     uint64 // warnings counts the calls of Distrust.
	trustedUntil time.Duration
}

// New returns the state of a process that starts now.
func New(now time.Duration) *State {
	return &State{resumed: now, inherited: now + binding, given: map[Holder]time.Duration{},
		warnedAt: map[string]time.Duration{}}
}

// NoteLease is called before the process gets a lease. lease is the longest that any process may hold.
func (s *State) NoteLease(now, lease time.Duration) {
	if !s.leased {
		s.inherited = max(s.inherited, now+lease+lease/8+binding)
	}
	s.leased = true
}

// TakeOver is called when the last process has handed over its lease, and is bound by no promise.
func (s *State) TakeOver() {
	s.leased = true
	s.Unbind()
}

// BeginWrite counts a session that is about to write. It must wait until Bound is 0.
func (s *State) BeginWrite() { s.writers++ }

// EndWrite is called when that session's transaction has ended.
func (s *State) EndWrite(now time.Duration) { s.writers, s.quietAfter = s.writers-1, now+Time }

// Writing reports whether the process has written too recently to promise.
func (s *State) Writing(now time.Duration) bool { return s.writers > 0 || now < s.quietAfter }

// Suspend is called before another process may write. That must wait until Bound is 0.
func (s *State) Suspend() {
	s.suspensions++
	s.Distrust()
}

// Resume is called when that process has exited, or is known to the other members, or gets no further lease.
func (s *State) Resume(now time.Duration) { s.suspensions, s.resumed = s.suspensions-1, now }

// Settled reports whether the process may promise and trust. lease is the longest that any process may hold.
func (s *State) Settled(now, lease time.Duration) bool {
	return s.suspensions == 0 && now >= s.resumed+lease+lease/8
}

// Promise answers a reader's question.
func (s *State) Promise(to Holder, now, lease time.Duration) bool {
	if s.Writing(now) || !s.Settled(now, lease) {
		return false
	}
	s.given[to] = now + binding
	return true
}

// Bound returns how long the process is still bound by its promises, or 0.
func (s *State) Bound(now time.Duration) time.Duration {
	maps.DeleteFunc(s.given, func(_ Holder, until time.Duration) bool { return until <= now })
	last := max(now, s.inherited)
	for _, until := range s.given {
		last = max(last, until)
	}
	return last - now
}

// Holders returns the members that must confirm a warning. others has all that the last process may have promised to.
func (s *State) Holders(now time.Duration, others []string) (members []string) {
	if now < s.inherited {
		members = slices.Clone(others)
	}
	for h := range s.given {
		members = append(members, h.Member)
	}
	slices.Sort(members)
	return slices.Compact(members)
}

// Unbind is called when all Holders have confirmed a warning, during one write or suspension.
func (s *State) Unbind() {
	s.inherited = 0
	clear(s.given)
}

// Release ends the promise to a process that will never read again.
func (s *State) Release(h Holder) { delete(s.given, h) }

// Round is one request for the promises of all other members.
type Round struct {
	began    time.Duration
	warnings uint64
}

// Ask begins a round, unless the process must not trust.
func (s *State) Ask(now, lease time.Duration) (r Round, ok bool) {
	return Round{now, s.warnings}, s.Settled(now, lease)
}

// Accept is called when all other members have promised. If needsPoll is set, reads must from now on use a poll that
// begins after this call.
func (s *State) Accept(r Round, now time.Duration) (needsPoll bool) {
	if r.warnings != s.warnings {
		return false
	}
	needsPoll = now >= s.trustedUntil
	s.trustedUntil = r.began + Term
	return needsPoll
}

// Distrust is called before a warning is confirmed.
func (s *State) Distrust() { s.warnings, s.trustedUntil = s.warnings+1, 0 }

// Warned is Distrust for the warning of another member.
func (s *State) Warned(by string, now time.Duration) {
	s.warnedAt[by] = now
	s.Distrust()
}

// MayOmit reports whether a round may leave out a member that the leader reports as a witness.
func (s *State) MayOmit(witness string, now, lease time.Duration) bool {
	at, warned := s.warnedAt[witness]
	return !warned || now >= at+lease+lease/8
}

// TrustedUntil returns the time before which no other member writes without a call of Distrust.
func (s *State) TrustedUntil() time.Duration { return s.trustedUntil }
