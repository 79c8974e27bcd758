package reactor

import (
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/abortive"
)

// lingerTime is how long a peer may take to read the remaining output of a closed connection. That
// output is a few kilobytes that TryWrite accepted but that did not fit in the socket.
const lingerTime = 10 * time.Second

// hasUnsent reports whether output that TryWrite has accepted is still unsent.
func (c *Conn) hasUnsent() bool {
	if c.loop.ring != nil {
		c.submitWrite()
	}
	return len(c.uring.unsent) > 0 || c.hasUnsentCiphertext()
}

// linger passes the socket to a coroutine that sends the remaining output and then closes the socket.
func (c *Conn) linger() {
	l, closer := c.loop, &Conn{fd: c.fd, readable: true} // closer never reads.
	c.unregister()
	c.fd = -1
	rest := c.uring.unsent
	if c.tls != nil {
		rest = append(rest, c.tls.unsent...)
	}
	if l.addConn(closer) != nil {
		unix.Close(closer.fd)
		return
	}
	deadline := time.Now().Add(lingerTime)
	l.Go(func(t *Task) {
		defer closer.Close()
		closer.Attach(t)
		for len(rest) > 0 {
			n, err := closer.writeSocket(rest)
			rest = rest[n:]
			if err != nil || (len(rest) > 0 && !t.Wait(deadline)) {
				return
			}
		}
	})
}

// abortState is the state of an abortive Conn. It keeps the addresses, which an aborted socket forgets.
type abortState struct {
	local, peer    netip.AddrPort
	ended, aborted bool
}

// MakeAbortive makes Shutdown, Close and the end of the process discard the output that the peer has not
// acknowledged (package abortive). It has no effect on a Unix-domain socket.
func (c *Conn) MakeAbortive() {
	if local := c.LocalAddr(); local.IsValid() {
		c.abort = &abortState{local: local, peer: c.PeerAddr()}
		abortive.Begin(c.fd)
	}
}

// discardOutput aborts an abortive connection that has unacknowledged output. c must not be written
// to afterwards, except to end TLS.
func (c *Conn) discardOutput() {
	if c.abort == nil || c.abort.ended {
		return
	}
	if c.loop.ring != nil {
		c.submitWrite()
	}
	c.abort.ended, c.abort.aborted = true, abortive.End(c.fd)
}

// Aborted returns the addresses of a connection that Shutdown or Close has aborted. ok is false for others.
func (c *Conn) Aborted() (local, peer netip.AddrPort, ok bool) {
	if c.abort == nil {
		return local, peer, false
	}
	return c.abort.local, c.abort.peer, c.abort.aborted
}
