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
func (m *meters) waits(w *wait, now time.Duration) {
	m.crowd.waiting.add(w, now)
	m.clock.waiting = w
}

// waited is for how long the session has waited for a server; 0 if it does not.
func (m *meters) waited(now time.Duration) time.Duration {
	if m.clock.waiting == nil {
		return 0
	}
	return max(now-m.clock.waiting.since, time.Microsecond)
}

// served ends the wait, if there was one, and counts it.
func (m *meters) served(now time.Duration) {
	clock := &m.clock
	if clock.waiting == nil {
		return
	}
	took := now - clock.waiting.since
	m.crowd.waiting.remove(clock.waiting)
	clock.waiting = nil
	clock.queued += took
	m.counters.Waiting += took
}
