package pool

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
)

// ErrPaused is returned when a connection cannot be opened because the database is paused.
var ErrPaused = errors.New("the database is paused")

// ConnectDedicated opens a connection on t's loop for work that many sessions share, such as LISTEN.
// The pool never leases the connection, and no limit counts it. PAUSE and RECONNECT wait for it to
// close like any other connection; its socket is shut down as soon as the pool's connections are
// invalidated. The caller must eventually pass it to DiscardDedicated. An error is ErrPaused,
// ErrRetired, a *DialError or a socket error.
func (p *Pools) ConnectDedicated(t *reactor.Task, k Key) (*Conn, error) {
	pool := p.Pool(k)
	generation, err := pool.reserveDedicated()
	if err != nil {
		return nil, err
	}
	var c *Conn
	done := false
	p.work.Go(func() {
		ctx, cancel := context.WithTimeout(p.ctx, p.config().ConnectTimeout)
		defer cancel()
		in, failure := p.login(ctx, k)
		posted := t.Loop().Post(func() {
			c, err = p.registerDedicated(pool, t.Loop(), in, generation, failure)
			if c == nil {
				pool.removeDedicated(nil)
			}
			done = true
			t.Wake()
		})
		if !posted && in != nil {
			in.close()
		}
	})
	for !done {
		t.Wait(time.Time{})
	}
	return c, err
}

// registerDedicated registers a dedicated connection with loop l, unless the connection is already
// outdated.
func (p *Pools) registerDedicated(pool *Pool, l *reactor.Loop, in *loginResult, generation int, err error) (*Conn, error) {
	if err != nil {
		p.logDialError(pool.key, err)
		p.suspectNode(pool.key.Node, err)
		return nil, err
	}
	conn, err := in.link.registerWithLoop(l, in.fd)
	if err != nil {
		return nil, err
	}
	c := newConn(pool, p.lastConnID.Add(1), conn, in)
	c.generation, c.state = generation, stateLeased
	if !pool.addDedicated(c) {
		conn.Close()
		return nil, ErrRetired
	}
	return c, nil
}

// DiscardDedicated closes a connection from ConnectDedicated. It must be called on the connection's
// loop.
func (p *Pools) DiscardDedicated(c *Conn) {
	p.closeSocket(c.Socket)
	c.pool.removeDedicated(c)
}

// Outdated reports whether the connection has been marked for replacement. If so, its closing does not
// suggest that the node is down.
func (c *Conn) Outdated() bool {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	return c.generation != c.pool.generation
}

// ConnectedAt returns when the connection was opened.
func (c *Conn) ConnectedAt() time.Time { return c.connectedAt }

// reserveDedicated counts a dedicated connection that is being dialed. This keeps the pool from being
// removed, and WaitDrained on a paused pool from returning.
func (p *Pool) reserveDedicated() (generation int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.removed:
		return 0, ErrRetired
	case p.paused:
		return 0, ErrPaused
	}
	p.dialingDedicated++
	return p.generation, nil
}

func (p *Pool) addDedicated(c *Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.generation != p.generation {
		return false
	}
	p.dialingDedicated--
	p.dedicated = append(p.dedicated, c)
	return true
}

// removeDedicated removes c from the pool. If c is nil, it undoes reserveDedicated.
func (p *Pool) removeDedicated(c *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c == nil {
		p.dialingDedicated--
	} else {
		p.dedicated = slices.DeleteFunc(p.dedicated, func(x *Conn) bool { return x == c })
	}
	p.notifyStateWaitsLocked()
}

// shutdownDedicatedLocked shuts down the sockets of the dedicated connections.
func (p *Pool) shutdownDedicatedLocked() {
	for _, c := range p.dedicated {
		post(c.Socket.Loop(), func() {
			if !c.Socket.Closed() {
				c.Socket.Shutdown()
			}
		})
	}
}

func (p *Pool) hasOutdatedDedicatedLocked() bool {
	return slices.ContainsFunc(p.dedicated, func(c *Conn) bool { return c.generation != p.generation })
}
