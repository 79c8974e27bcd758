// Package notify lets sessions LISTEN without keeping a server connection. One Listener runs LISTEN for
// all sessions of a user in a database, and passes each notification to the Inbox of its subscribers.
package notify

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/pool"
	"github.com/pgherd/pgherd/internal/reactor"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/server/internal/loops"
)

// Hub holds the listening connections of one PostgreSQL cluster. Its methods may be called from any
// goroutine.
type Hub struct {
	loops    []*reactor.Loop
	topology *cluster.Topology
	changed  *loops.Signal
	pools    *pool.Pools
	scratch  [][]byte // scratch holds the buffer of WriteQueued for each event loop.
	// beforeDelivery is called before clients get notifications. It may wait.
	beforeDelivery func(*reactor.Task)

	reconnecting atomic.Int32            // reconnecting counts the connections that are being replaced.
	markers      atomic.Pointer[markers] // markers is nil unless sessions are being transferred.

	mu  sync.Mutex // mu guards all.
	all map[listenerKey]*Listener
}

// NewHub returns a Hub for sessions on these event loops. The caller must broadcast changed when the
// topology changes. The Hub broadcasts it too, when writes need no longer wait; see ReconnectingIn.
func NewHub(all []*reactor.Loop, topology *cluster.Topology, changed *loops.Signal, pools *pool.Pools,
	beforeDelivery func(*reactor.Task)) *Hub {
	return &Hub{loops: all, topology: topology, changed: changed, pools: pools, beforeDelivery: beforeDelivery,
		scratch: make([][]byte, len(all)), all: map[listenerKey]*Listener{}}
}

// Listener returns the Listener for a user and client_encoding in a database, as they are named on the
// nodes. It stays in the Hub after its connection has closed.
func (h *Hub) Listener(database, user, encoding string) *Listener {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := listenerKey{database, user, encoding}
	if h.all[key] == nil {
		h.all[key] = &Listener{hub: h, loop: h.loops[len(h.all)%len(h.loops)], listenerKey: key,
			channels: map[string]int{}, logins: map[pool.Key]int{}, loops: make([]int, len(h.loops)), local: make([]subscribers, len(h.loops))}
	}
	return h.all[key]
}

// Report describes the open listening connections of an event loop. It must run on that loop.
func (h *Hub) Report(loop *reactor.Loop) (list []report.Server) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.all {
		if l.loop == loop && l.server != nil {
			list = append(list, l.server.Report())
		}
	}
	return list
}

// While the LISTEN connection of a database is being replaced, for example after a failover, its
// subscribers would miss notifications. Writes therefore wait for the new connection, because any write
// may notify, if only through a trigger.

// ReconnectTimeout is how long a write waits for the LISTEN connection. After that, the commit
// matters more than the delivery of its notifications.
const ReconnectTimeout = 2 * time.Second

// setReconnecting records whether the connection is being replaced, which makes writes in its database
// wait.
func (l *Listener) setReconnecting(on bool) {
	switch {
	case l.reconnecting.Swap(on) == on:
	case on:
		l.hub.reconnecting.Add(1)
	default:
		l.hub.reconnecting.Add(-1)
		l.hub.changed.Broadcast()
	}
}

// Reconnecting reports whether any listening connection is being replaced. It takes no lock.
func (h *Hub) Reconnecting() bool { return h.reconnecting.Load() != 0 }

// ReconnectingIn reports whether a LISTEN connection of the database is being replaced.
func (h *Hub) ReconnectingIn(database string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.all {
		if l.database == database && l.reconnecting.Load() {
			return true
		}
	}
	return false
}

// Forget drops the Listeners of the accounts that have ended. Those have neither sessions nor connections.
func (h *Hub) Forget(ended func(database, user string) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.all, func(k listenerKey, _ *Listener) bool { return ended(k.database, k.user) })
}
