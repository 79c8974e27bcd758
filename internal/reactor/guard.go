package reactor

import "time"

// Guard makes each loop call f whenever it wakes up, before it handles any event, because the loop may
// have been suspended for any length of time. If f returns true, the loop first runs its posted
// functions. Guard must be called before Run. f must be safe for concurrent use, and fast unless it
// returns true. The loop stands still until f returns.
func (g *Group) Guard(f func(now time.Time) bool) {
	for _, l := range g.loops {
		l.guard = f
	}
}

// CallGuard calls the guard for a goroutine that serves a client outside the loop, and returns its result.
// It may block, and is safe for concurrent use.
func (l *Loop) CallGuard() bool { return l.guard != nil && l.guard(time.Now()) }

// beginIteration updates the loop's clock and calls the guard.
func (l *Loop) beginIteration() {
	l.now = time.Now()
	if l.guard != nil && l.guard(l.now) {
		l.now = time.Now()
		l.runPosted()
	}
}
