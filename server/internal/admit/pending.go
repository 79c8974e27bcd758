package admit

import (
	"container/list"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
)

// MinLoginLimit is the number of clients that may be logging in, however small max_clients is.
const MinLoginLimit = 100

// Pending lists the unauthenticated clients of one loop whose next message pgherd is waiting for,
// longest wait first. They do not count toward max_clients, so that silent clients cannot lock others
// out. Up to max_clients of them may wait until the login timeout. Beyond that number, clients that
// have been silent for a tenth of that timeout are closed. A burst of clients that do respond is
// therefore never rejected.
type Pending struct {
	loop     *reactor.Loop
	loops    int // loops is the number of event loops, which share the limit.
	limits   func() (maxClients int, loginTimeout time.Duration)
	waits    list.List // The elements are *Wait.
	evicting bool      // evicting is set while evictExcess runs.
}

// NewPending returns the list for one of n event loops. limits returns the current max_clients
// and client_login_timeout.
func NewPending(loop *reactor.Loop, n int, limits func() (int, time.Duration)) *Pending {
	return &Pending{loop: loop, loops: n, limits: limits}
}

// Wait is the entry of one login.
type Wait struct {
	Evict func()    // Evict closes the login's connection.
	since time.Time // since is when pgherd started waiting for the client, or zero if it is not waiting.
}

// Begin adds a login to the list while it waits for the client. The caller must call end when the
// client has responded or disconnected. A nested call is part of the outer wait.
func (p *Pending) Begin(w *Wait) (end func()) {
	if !w.since.IsZero() {
		return func() {}
	}
	w.since = time.Now()
	element := p.waits.PushBack(w)
	if !p.evicting && p.overLimit() {
		p.evicting = true
		p.loop.Go(p.evictExcess)
	}
	return func() {
		p.waits.Remove(element)
		w.since = time.Time{}
	}
}

// overLimit reports whether the list exceeds this loop's share of the limit.
func (p *Pending) overLimit() bool {
	maxClients, _ := p.limits()
	return p.waits.Len() > (max(maxClients, MinLoginLimit)+p.loops-1)/p.loops
}

// evictExcess closes silent logins until the list is within its limit.
func (p *Pending) evictExcess(t *reactor.Task) {
	defer func() { p.evicting = false }()
	for p.overLimit() {
		_, timeout := p.limits()
		if evictAt := p.waits.Front().Value.(*Wait).since.Add(timeout / 10); time.Now().Before(evictAt) {
			t.Wait(evictAt)
		} else {
			p.EvictOldest()
		}
	}
}

// EvictOldest closes the login that has been silent the longest, if there is one.
func (p *Pending) EvictOldest() {
	if oldest := p.waits.Front(); oldest != nil {
		p.waits.Remove(oldest).(*Wait).Evict()
	}
}
