package pool

import "github.com/pgherd/pgherd/internal/reactor"

// Occupancy says how long a new request for a pool's connection would wait.
type Occupancy int

const (
	Free     Occupancy = iota // Free means that a connection is idle or can be opened.
	Full                      // Full means that the request would be the first to wait for another session.
	Queueing                  // Queueing means that other requests are waiting, or that no connection can be opened.
)

// Occupancy returns the pool's occupancy for a session of loop l. It must be called on that loop.
func (p *Pool) Occupancy(l *reactor.Loop) Occupancy {
	a := p.admissionQueue(l)
	if a.waiters.len() > 0 {
		return Queueing
	}
	atHostLimit := a.atLimit()
	p.mu.Lock()
	defer p.mu.Unlock()
	canGrow := p.open < p.capacityLocked()
	switch idle := p.open - p.dialing - p.leased; {
	case p.waiters.len() > 0 && (p.dialing == 0 || !canGrow):
		return Queueing
	case idle <= 0 && (p.paused || p.unreachable || p.tick() < p.rejection.until):
		return Queueing
	case atHostLimit || idle <= 0 && !canGrow:
		return Full
	}
	return Free
}
