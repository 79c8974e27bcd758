package server

import (
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing"
)

const (
	// maxIdleLoad is how many requests a nearly idle primary may have, including the new read.
	maxIdleLoad = 3
	// burstDuration is how long the primary counts as busy after it had more. Each change between a
	// standby and the primary costs a proof, so the gaps in a burst must not cause one.
	burstDuration = 100 * time.Millisecond
)

// nodeLoad counts this instance's requests, if the cluster hasChoice. All event loops share it.
type nodeLoad struct {
	onNodes   routing.Load
	waiting   atomic.Int32 // waiting counts the reads that wait for a WAL position.
	busyUntil atomic.Int64 // busyUntil is in nanoseconds since the Server was created.
}

// hasChoice reports whether anything but the primary can answer a read.
func (c *pgCluster) hasChoice() bool { return c.nodeCount() > 1 || c.cache != nil }

// primaryIsIdle reports whether few requests have lately run on the primary or waited for its position.
func (l *nodeLoad) primaryIsIdle(primary cluster.NodeID, now time.Duration) bool {
	if primary == cluster.NoNode || l.onNodes.On(primary)+int(l.waiting.Load()) >= maxIdleLoad {
		l.busyUntil.Store(int64(now + burstDuration))
	}
	return int64(now) > l.busyUntil.Load()
}

// presence is one request's part in the nodeLoad.
type presence struct {
	counter *atomic.Int32 // counter is nil while the request is not counted.
	left    *atomic.Int32 // left is the previous counter.
	others  int           // others is how many requests this one has found on its node.
	since   time.Duration // since is when it was routed there.
}

// enter counts the request. If it is routed to the same node again, it has been there all along.
func (p *presence) enter(counter *atomic.Int32, now time.Duration) {
	p.leave()
	others := int(counter.Add(1)) - 1
	p.counter = counter
	if counter != p.left {
		p.others, p.since = others, now
	}
}

func (p *presence) leave() {
	if p.counter != nil {
		p.counter.Add(-1)
		p.counter, p.left = nil, p.counter
	}
}

// follow counts the request where its route leads.
func (p *presence) follow(route routing.Route, load *nodeLoad, now time.Duration) {
	switch {
	case route.WorthWaiting:
		p.enter(&load.waiting, now)
	case route.Node != cluster.NoNode:
		p.enter(&load.onNodes[route.Node], now)
	}
}

// end runs when the request no longer needs its node.
func (p *presence) end() {
	p.leave()
	p.left = nil
}
