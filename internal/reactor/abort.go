package reactor

import (
	"net/netip"

	"github.com/pgherd/pgherd/internal/abortive"
)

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
