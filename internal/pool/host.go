package pool

import (
	"slices"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/concurrency"
	"github.com/pgherd/pgherd/internal/reactor"
)

// host is a machine with nodes on it, as the sessions of one loop use it. It is given as many
// transactions at once as it has done soonest, of whichever pools; the others stand in line
// before they ask for a server, and the pools take turns. Only that loop touches it.
//
// A transaction that lasts no longer counts after a while, whatever it waits for: it may be
// for one of those in line. When no counted transaction ends for stallTime, the limit is only
// holding clients behind statements that wait, and every queued client is admitted.
type host struct {
	loop  *reactor.Loop // nil before the first use
	limit concurrency.Limit
	begun time.Time // the limit's clock counts from here

	leases int    // all that are under way
	young  [2]int // of these, begun in the present period and in the one before
	period int64

	waiting   int          // sessions, for their turn or for a server
	lines     []*admission // those where somebody stands in line
	next      int          // of them: whose turn it is
	admitting bool
	progress  bool // a counted lease has ended since the lines were last looked after
	unlimited bool // the limit is suspended while the queued clients are admitted
	tended    bool // a coroutine looks after the lines
}

// period is how long a lease counts at least, and half of how long it does at most.
const period = 20 * time.Millisecond

// stallTime is how long queued clients wait for a counted lease to end.
const stallTime = 5 * time.Millisecond

// lease is one that a host counts; the zero lease is one that it does not.
type lease struct {
	of     *host
	period int64
}

// hosts are one machine's, by loop.
type hosts []host

func (h hosts) of(l *reactor.Loop) *host {
	m := &h[l.Index()]
	if m.loop == nil {
		m.loop, m.begun = l, l.Now()
	}
	return m
}

// machines has the hosts of every address. Nodes that share a machine under different ones
// have limits of their own, and several machines behind one address share theirs: both find
// their level.
type machines struct {
	mu sync.Mutex
	at map[string]hosts
}

func (m *machines) hosts(address string, loops int) hosts {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.at == nil {
		m.at = map[string]hosts{}
	}
	if m.at[address] == nil {
		m.at[address] = make(hosts, loops)
	}
	return m.at[address]
}

func (h *host) now() time.Duration { return h.loop.Now().Sub(h.begun) }

func (h *host) crowded() bool {
	h.age()
	return !h.unlimited && h.young[0]+h.young[1] >= h.limit.Most()
}

// age begins a new period when it is time.
func (h *host) age() {
	now := int64(h.now() / period)
	switch passed := now - h.period; {
	case passed <= 0:
		return
	case passed == 1:
		h.young = [2]int{0, h.young[0]}
	default:
		h.young = [2]int{}
	}
	h.period = now
}

func (h *host) lease() lease {
	h.age()
	if h.leases++; h.leases == 1 {
		h.limit.Began(h.now())
	}
	h.young[0]++
	return lease{h, h.period}
}

// end lets the next in line in. It is called on the loop.
func (e *lease) end() {
	h := e.of
	if h == nil {
		return
	}
	h.age()
	if ago := h.period - e.period; ago < int64(len(h.young)) {
		h.young[ago]--
		h.progress = true
	}
	e.of = nil
	h.leases--
	h.limit.Ended(h.now(), h.leases, h.waiting)
	h.admit()
}

// admit lets in as many as there is room for, of each pool in turn.
func (h *host) admit() {
	if h.admitting {
		return
	}
	h.admitting = true
	defer func() { h.admitting = false }()
	for closed := 0; closed < len(h.lines); {
		h.next %= len(h.lines)
		a := h.lines[h.next]
		switch {
		case a.line.len() == 0:
			a.listed = false
			h.lines = slices.Delete(h.lines, h.next, h.next+1)
			continue
		case a.closed():
			closed++
		default:
			closed = 0
			a.admit(a.next())
		}
		h.next++
	}
}

// tend adds a's line to those that are looked after.
func (h *host) tend(a *admission) {
	h.lines = append(h.lines, a)
	if h.tended {
		return
	}
	h.tended = true
	h.loop.Go(func(t *reactor.Task) { // for leases may grow old while none ends
		defer func() { h.tended = false }()
		for len(h.lines) > 0 {
			h.progress = false
			t.Wait(h.loop.Now().Add(stallTime))
			h.unlimited = !h.progress
			h.admit()
			h.unlimited = false
		}
	})
}
