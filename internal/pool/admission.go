package pool

import (
	"sync/atomic"

	"github.com/pgherd/pgherd/internal/reactor"
)

// admission is where the sessions of one loop stand in line for the servers of a pool: until
// their turn comes at the pool's host, and while enough others wait for a server of it
// already. Only that loop touches it.
type admission struct {
	pool    *Pool
	host    *host // nil before the first lease
	line    line
	listed  bool // it is among the host's lines
	waiting int  // of those whose turn has come: for a server

	lined atomic.Int32  // the length of the line, for everybody to see
	since atomic.Uint32 // of the first in it
}

// changed shows the line as it is now.
func (a *admission) changed() {
	if a.line.len() > 0 {
		a.since.Store(a.line.first().since)
	}
	a.lined.Store(int32(a.line.len()))
}

func (a *admission) next() *Waiter {
	defer a.changed()
	return a.line.pop()
}

func (p *Pool) admission(l *reactor.Loop) *admission {
	a := &p.admissions[l.Index()]
	if a.host == nil {
		a.pool, a.host = p, p.hosts.of(l)
		p.mu.Lock()
		p.admitting = append(p.admitting, a)
		p.mu.Unlock()
	}
	return a
}

// full reports whether whoever comes now has to stand in line.
func (a *admission) full() bool { return a.line.len() > 0 || a.closed() }

func (a *admission) closed() bool {
	return a.pool.adaptive.Load() && (a.host.crowded() || a.waiting >= a.host.limit.Most())
}

// lease counts a server that a session has from now on.
func (a *admission) lease() lease {
	if !a.pool.adaptive.Load() {
		return lease{}
	}
	return a.host.lease()
}

// wait puts w into the line.
func (a *admission) wait(w *Waiter) {
	a.line.push(w)
	a.changed()
	if !a.listed {
		a.listed = true
		a.host.tend(a)
	}
}

// admit has w get a server, at once if one is idle.
func (a *admission) admit(w *Waiter) {
	w.admitted = true
	a.waiting++
	if s := a.pool.take(a.host.loop); s != nil {
		w.deliver(s, nil)
	} else if comes, err := a.pool.join(w); err != nil {
		w.deliver(nil, err)
	} else if comes {
		w.lease = a.lease()
	}
}

// done notes that w waits no more.
func (a *admission) done(w *Waiter) {
	a.host.waiting--
	if w.admitted {
		a.waiting--
		a.host.admit()
	}
}

// dismiss sends those in line away.
func (a *admission) dismiss(err error) {
	for a.line.len() > 0 {
		a.next().deliver(nil, err)
	}
}
