package pool

import (
	"context"
	"crypto/tls"
	"io"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
)

// Cancel asks the node to cancel the query that c is running. The caller must hold c. Until the request
// has finished, c is not leased to another session, so the request cannot cancel that session's query.
//
// Only one request is sent at a time, and calls that arrive in the meantime are merged into one more
// request. The done functions are called when no request can have any further effect. They may run on
// any goroutine and must not block.
func (p *Pools) Cancel(c *Conn, done ...func()) {
	c.pool.mu.Lock()
	first := c.pendingCancels == 0
	c.pendingCancels = min(c.pendingCancels+1, 2)
	c.canceling.Store(true)
	if len(done) > 0 {
		if c.pool.cancelCallbacks == nil {
			c.pool.cancelCallbacks = map[*Conn][]func(){}
		}
		c.pool.cancelCallbacks[c] = append(c.pool.cancelCallbacks[c], done...)
	}
	c.pool.mu.Unlock()
	if !first {
		return
	}
	p.work.Go(func() {
		for again := true; again; again = c.pool.finishCancel(c) {
			p.sendCancel(c.Key.Node, p.cancelEncryption(c.Socket.TLS()), c.PID, c.cancelKey)
		}
	})
}

// Canceling reports whether a cancel request for c is in progress, which may hit whatever is sent now.
func (c *Conn) Canceling() bool { return c.canceling.Load() }

// cancelEncryption returns the encryption to use for a cancel request. The cancel key needs the same
// protection as the connection that it belongs to.
func (p *Pools) cancelEncryption(tlsConn *tls.Conn) encryption {
	switch {
	case tlsConn == nil:
		return tlsOff
	case p.config().TLS.Direct:
		return tlsDirect
	}
	return tlsRequired
}

// sendCancel sends a cancel request with encryption e and logs any failure.
func (p *Pools) sendCancel(node cluster.NodeID, e encryption, pid uint32, cancelKey []byte) {
	if err := p.trySendCancel(node, e, pid, cancelKey); err != nil {
		p.log.Warn("cancel request failed", "node", node, "pid", pid, "error", err)
	}
}

func (p *Pools) trySendCancel(node cluster.NodeID, e encryption, pid uint32, cancelKey []byte) error {
	ctx, stop := context.WithTimeout(p.ctx, p.config().ConnectTimeout)
	defer stop()
	conn, release, err := p.dial(ctx, node, e)
	if err != nil {
		return err
	}
	defer conn.socket.Close()
	defer release()
	if _, err := conn.Write(wire.AppendCancel(nil, pid, cancelKey)); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 1)) // The node closes the socket once it has signaled the backend.
	if err == io.EOF {
		return nil
	}
	return err
}

// finishCancel records that a cancel request has finished, and reports whether to send another. It
// releases a connection that was held back for the request.
func (p *Pool) finishCancel(c *Conn) (again bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.pendingCancels--
	if c.state == stateLeased && c.pendingCancels > 0 {
		return true
	}
	c.pendingCancels = 0
	c.canceling.Store(false)
	if c.state == stateHeld {
		p.leaseLocked(c)
		post(c.Socket.Loop(), func() { p.Release(c) })
	}
	for _, done := range p.cancelCallbacks[c] {
		done()
	}
	delete(p.cancelCallbacks, c)
	return false
}
