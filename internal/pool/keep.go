package pool

import (
	"slices"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// A session whose password is outdated lives as long as a connection from before the change. This file finds
// such connections, and keeps them open.

// keepSeconds is how long a call of KeepOldest lasts. It covers a round of the caller that waits for a slow node.
const keepSeconds = 30

// openedConns lists the pooled connections, whether idle or leased, in the order in which they were opened.
type openedConns struct {
	mu  sync.Mutex // mu guards all. It is locked before a pool's mutex.
	all []*Conn
}

func (o *openedConns) add(c *Conn) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.all = append(o.all, c)
}

// prune drops the connections that have been closed, and returns the others.
func (o *openedConns) prune() []*Conn {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.all = slices.DeleteFunc(o.all, func(c *Conn) bool {
		c.pool.mu.Lock()
		defer c.pool.mu.Unlock()
		return c.state == stateClosed
	})
	return slices.Clone(o.all)
}

// Standing describes a pool's connections.
type Standing struct {
	Oldest  time.Time // Oldest is when the oldest connection was opened, or zero if there is none.
	Refused bool      // Refused is set if the node has rejected the last login.
	oldest  *Conn
}

// Standings returns the Standing of each pool of a node.
func (p *Pools) Standings(node cluster.NodeID) map[Key]Standing {
	all := map[Key]Standing{}
	for _, c := range p.opened.prune() {
		if c.Key.Node == node && all[c.Key].oldest == nil {
			all[c.Key] = Standing{Oldest: c.connectedAt, oldest: c}
		}
	}
	p.forEachOnNode(node, func(pool *Pool) {
		pool.mu.Lock()
		defer pool.mu.Unlock()
		s := all[pool.key]
		for _, c := range pool.dedicated {
			if s.Oldest.IsZero() || c.connectedAt.Before(s.Oldest) {
				s.Oldest = c.connectedAt
			}
		}
		s.Refused = pool.rejection.err != nil
		all[pool.key] = s
	})
	return all
}

// KeepOldest exempts the oldest pooled connection from server_lifetime and server_idle_timeout for a while.
func (s Standing) KeepOldest() {
	if s.oldest != nil {
		s.oldest.keep()
	}
}

// KeepAll is KeepOldest for all connections of some accounts, on every node. The Node of the keys is 0.
func (p *Pools) KeepAll(accounts map[Key]bool) {
	if len(accounts) == 0 {
		return
	}
	for _, c := range p.opened.prune() {
		if accounts[Key{Database: c.Key.Database, User: c.Key.User}] {
			c.keep()
		}
	}
}

func (c *Conn) keep() {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	c.keptUntil = c.pool.tick() + keepSeconds
	if c.expiresAt != 0 {
		c.expiresAt = max(c.expiresAt, c.keptUntil)
	}
}

// CannotGrow reports whether the pool is below its size because the node has rejected its last login.
func (p *Pool) CannotGrow() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rejection.err != nil && !p.paused && p.open-p.pinnedAllowanceLocked() < p.limits.Size
}

// Backends returns the process IDs of the pooled connections to a node.
func (p *Pools) Backends(node cluster.NodeID) (pids []uint32) {
	for _, c := range p.opened.prune() {
		if c.Key.Node == node {
			pids = append(pids, c.PID)
		}
	}
	return pids
}
