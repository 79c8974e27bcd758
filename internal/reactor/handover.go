package reactor

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// Release takes the socket out of the reactor, for another process to go on with. It is the
// caller's from then on, and unread is what was read of it already. c, which is not encrypted
// and has Sent all, is closed afterwards.
func (c *Conn) Release() (fd int, unread []byte) {
	c.leave()
	fd, unread = c.fd, c.uring.held
	c.fd = -1
	return fd, unread
}

// Resume is NewConn for a socket that was Released.
func (l *Loop) Resume(fd int, unread []byte) (*Conn, error) {
	if err := unix.SetNonblock(fd, true); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("socket: %w", err)
	}
	c := &Conn{fd: fd, readable: len(unread) > 0}
	c.uring.held = unread
	if err := l.adopt(c); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return c, nil
}

// Address is where a listening socket is bound, in Go's form.
func Address(fd int) string {
	if address := addrPort(socketName(unix.SYS_GETSOCKNAME, fd)); address.IsValid() {
		return address.String()
	}
	return ""
}
