package server

import "time"

// wait is a session's for a server. It is part of the session's turn, so that waiting allocates nothing.
type wait struct {
	since          time.Duration
	before, behind *wait
}

// waits are those of a crowd, in the order in which they have begun.
type waits struct {
	first, last *wait
	len         int
}

func (all *waits) add(w *wait, now time.Duration) {
	*w = wait{since: now, before: all.last}
	if all.last == nil {
		all.first = w
	} else {
		all.last.behind = w
	}
	all.last = w
	all.len++
}

func (all *waits) remove(w *wait) {
	if w.before == nil {
		all.first = w.behind
	} else {
		w.before.behind = w.behind
	}
	if w.behind == nil {
		all.last = w.before
	} else {
		w.behind.before = w.before
	}
	all.len--
}

// waits notes that the session waits for a server, until it is served.
func (u *turn) waits() {
	u.session.crowd.waiting.add(&u.wait, u.session.now())
	u.waiting = true
}

// waited is for how long the session has waited for a server; 0 if it does not.
func (s *session) waited() time.Duration {
	if s.turn == nil || !s.turn.waiting {
		return 0
	}
	return max(s.now()-s.turn.wait.since, time.Microsecond)
}

// served ends the wait, if there was one, and counts it.
func (u *turn) served() {
	if !u.waiting {
		return
	}
	crowd, took := u.session.crowd, u.session.now()-u.wait.since
	crowd.waiting.remove(&u.wait)
	u.waiting = false
	u.queued += took
	crowd.counters.Waiting += took
}
