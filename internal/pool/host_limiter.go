package pool

import (
	"slices"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/pool/concurrency"
	"github.com/pgherd/pgherd/internal/reactor"
)

// hostLimiter limits the concurrent transactions that the sessions of one loop run on one host, across
// all pools. The limit adapts to the concurrency at which the host completes transactions fastest.
// Excess sessions queue before they ask for a connection, and the pools' queues are served round-robin.
// Only the owning loop uses the limiter.
//
// A long transaction stops counting after a while, because it may be waiting for one of the queued
// sessions. When no counted transaction ends for stallTime, the limit is only holding clients behind
// statements that wait, and every queued client is admitted.
type hostLimiter struct {
	loop       *reactor.Loop // loop is nil until the limiter is first used.
	limit      concurrency.Limit
	clockStart time.Time // clockStart is the origin of the times passed to limit.

	permits int    // permits counts all outstanding permits.
	recent  [2]int // recent counts those acquired in the current and in the previous period.
	period  int64

	waiting         int               // waiting counts the sessions that wait for admission or for a connection.
	queues          []*admissionQueue // queues has the admission queues that have waiters.
	nextQueue       int               // nextQueue is the index of the queue to serve next.
	admitting       bool
	progress        bool // progress is set if a counted permit was released since the watchdog's last check.
	unlimited       bool // unlimited suspends the limit while the queued clients are admitted.
	watchdogRunning bool // watchdogRunning is set while the coroutine started by registerQueue runs.
}

// periodLength determines how long a permit counts toward the limit: between one and two periods.
const periodLength = 20 * time.Millisecond

// stallTime is how long queued clients wait for a counted permit to be released.
const stallTime = 5 * time.Millisecond

// permit represents a lease that a hostLimiter counts. The zero permit is not counted.
type permit struct {
	limiter *hostLimiter
	period  int64
}

// hostLimiters has the limiters of one host, indexed by loop.
type hostLimiters []hostLimiter

func (h hostLimiters) forLoop(l *reactor.Loop) *hostLimiter {
	limiter := &h[l.Index()]
	if limiter.loop == nil {
		limiter.loop, limiter.clockStart = l, l.Now()
	}
	return limiter
}

// hostRegistry maps node addresses to limiters. Nodes on one host with different addresses get separate
// limits, and several hosts behind one address share a limit. The adaptive limit copes with both cases.
type hostRegistry struct {
	mu        sync.Mutex
	byAddress map[string]hostLimiters
}

func (r *hostRegistry) limitersFor(address string, loops int) hostLimiters {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byAddress == nil {
		r.byAddress = map[string]hostLimiters{}
	}
	if r.byAddress[address] == nil {
		r.byAddress[address] = make(hostLimiters, loops)
	}
	return r.byAddress[address]
}

func (h *hostLimiter) now() time.Duration { return h.loop.Now().Sub(h.clockStart) }

func (h *hostLimiter) atLimit() bool {
	h.advancePeriod()
	return !h.unlimited && h.recent[0]+h.recent[1] >= h.limit.Max()
}

// advancePeriod starts a new period if the current one has ended.
func (h *hostLimiter) advancePeriod() {
	now := int64(h.now() / periodLength)
	switch passed := now - h.period; {
	case passed <= 0:
		return
	case passed == 1:
		h.recent = [2]int{0, h.recent[0]}
	default:
		h.recent = [2]int{}
	}
	h.period = now
}

func (h *hostLimiter) acquirePermit() permit {
	h.advancePeriod()
	h.permits++
	if h.permits == 1 {
		h.limit.Began(h.now())
	}
	h.recent[0]++
	return permit{h, h.period}
}

// release returns the permit and admits the next queued sessions. It must be called on the limiter's
// loop.
func (p *permit) release() {
	h := p.limiter
	if h == nil {
		return
	}
	h.advancePeriod()
	if ago := h.period - p.period; ago < int64(len(h.recent)) {
		h.recent[ago]--
		h.progress = true
	}
	p.limiter = nil
	h.permits--
	h.limit.Ended(h.now(), h.permits, h.waiting)
	h.admitQueued()
}

// admitQueued admits as many queued sessions as the limit allows, taking the pools round-robin.
func (h *hostLimiter) admitQueued() {
	if h.admitting {
		return
	}
	h.admitting = true
	defer func() { h.admitting = false }()
	for blocked := 0; blocked < len(h.queues); {
		h.nextQueue %= len(h.queues)
		a := h.queues[h.nextQueue]
		switch {
		case a.waiters.len() == 0:
			a.registered = false
			h.queues = slices.Delete(h.queues, h.nextQueue, h.nextQueue+1)
			continue
		case a.atLimit():
			blocked++
		default:
			blocked = 0
			a.admit(a.pop())
		}
		h.nextQueue++
	}
}

// registerQueue adds a to the queues that the limiter serves, and starts the watchdog if necessary.
func (h *hostLimiter) registerQueue(a *admissionQueue) {
	h.queues = append(h.queues, a)
	if h.watchdogRunning {
		return
	}
	h.watchdogRunning = true
	h.loop.Go(func(t *reactor.Task) { // Permits can stop counting without any being released.
		defer func() { h.watchdogRunning = false }()
		for len(h.queues) > 0 {
			h.progress = false
			t.Wait(h.loop.Now().Add(stallTime))
			h.unlimited = !h.progress
			h.admitQueued()
			h.unlimited = false
		}
	})
}
