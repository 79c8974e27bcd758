package failover

import (
	"context"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// watchers owns the goroutines that observe the nodes.
type watchers struct {
	mu      sync.Mutex // mu guards holders. The other fields change under it only while there is no holder.
	holders int
	ctx     context.Context
	stop    context.CancelFunc
	group   sync.WaitGroup
	nodes   map[cluster.NodeID]watchedNode // Only the goroutine of Run or Follow uses nodes.
}

type watchedNode struct {
	address string
	stop    context.CancelFunc
}

// KeepWatching keeps the monitors and pollers running between calls of Run and Follow, until release is called.
// A member that becomes the leader then needs no new logins, and need not detect a failure a second time.
func (e *Engine) KeepWatching() (release func()) {
	w := &e.watchers
	w.mu.Lock()
	defer w.mu.Unlock()
	w.holders++
	if w.holders == 1 {
		w.ctx, w.stop = context.WithCancel(context.Background())
		w.nodes = map[cluster.NodeID]watchedNode{}
		w.group.Go(func() { e.positions.TrackVisibility(w.ctx, e.config, e.log) })
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.holders--
		if w.holders == 0 {
			w.stop()
			w.group.Wait()
		}
	}
}

// updateWatchers stops monitoring removed or moved nodes, and starts monitoring new or moved ones.
func (e *Engine) updateWatchers(nodes []cluster.Node) {
	for id, watched := range e.watchers.nodes {
		if int(id) >= len(nodes) || nodes[id].Removed || nodes[id].Address() != watched.address {
			e.forget(id)
		}
	}
	for _, n := range nodes {
		if _, watched := e.watchers.nodes[n.ID]; !watched && !n.Removed {
			e.watch(n)
		}
	}
}

// watch starts a node's monitor and poller, which run until forget or the last release. The
// topology must already contain the node.
func (e *Engine) watch(n cluster.Node) {
	ctx, stop := context.WithCancel(e.watchers.ctx)
	group := &e.watchers.group
	e.watchers.nodes[n.ID] = watchedNode{n.Address(), stop}
	m := newMonitor(n, e.config, e.onProbed, e.onConnLost)
	m.newestTimeline = func() (newest cluster.Timeline) {
		for _, n := range e.topology.Current().Nodes {
			newest = max(newest, n.Timeline)
		}
		return newest
	}
	e.monitors[n.ID].Store(m)
	group.Go(func() { m.run(ctx) })
	group.Go(func() { e.watchHost(ctx, m) })
	group.Go(func() { m.watchHostName(ctx, resolveInterval) })
	group.Go(func() { e.positions.Poll(ctx, n, e.config, e.log) })
}

// forget stops a node's monitor and poller, and discards what they have found, because the node's
// number may be given to another address.
func (e *Engine) forget(id cluster.NodeID) {
	if watched, ok := e.watchers.nodes[id]; ok {
		watched.stop()
	}
	delete(e.watchers.nodes, id)
	e.hasAnswered[id].Store(false)
	e.observations[id].Store(nil)
	e.lastLSN[id].Store(0)
	e.topology.ForgetPosition(id, time.Now())
}
