package reactor

import (
	"fmt"
	"net"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// Detach removes the socket from the reactor and returns it as an ordinary blocking connection. c is
// closed afterwards, even on error.
func (c *Conn) Detach() (net.Conn, error) {
	c.unregister()
	fd := c.fd
	f, tcp := os.NewFile(uintptr(fd), "socket"), tcpOf(fd)
	c.fd = -1
	defer f.Close()
	conn, err := net.FileConn(f)
	if err != nil {
		return nil, fmt.Errorf("detach socket: %w", err)
	}
	tcp.Apply(fd) // Package net has overwritten the keepalive options.
	unsent := c.uring.unsent
	if c.tls != nil {
		unsent = append(unsent, c.tls.unsent...)
	}
	if len(c.uring.unread)+len(unsent) > 0 {
		conn = &bufferedConn{Conn: conn, unread: c.uring.unread, unsent: unsent}
	}
	if c.tls != nil {
		return c.tls.detach(conn), nil
	}
	return conn, nil
}

// bufferedConn is a connection that was taken over with input or output still buffered.
type bufferedConn struct {
	net.Conn
	unread    []byte // unread is input that was already received.
	unsent    []byte // unsent is output that did not fit in the socket.
	flushOnce sync.Once
}

// Read implements net.Conn.
func (c *bufferedConn) Read(b []byte) (int, error) {
	c.flushOnce.Do(c.flush)
	if len(c.unread) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// Write implements net.Conn.
func (c *bufferedConn) Write(b []byte) (int, error) {
	c.flushOnce.Do(c.flush)
	return c.Conn.Write(b)
}

func (c *bufferedConn) flush() {
	if len(c.unsent) > 0 {
		_, _ = c.Conn.Write(c.unsent) // The next Read or Write reports any error.
	}
}

// WithInput returns a connection that first yields input, which was already read from conn, and then
// reads from conn.
func WithInput(conn net.Conn, input []byte) net.Conn { return &bufferedConn{Conn: conn, unread: input} }

// Release removes the socket from the reactor, so that it can be passed to another process. The caller
// then owns fd; unread is the input that was already received from it. c must not use TLS and must have
// no unsent output (see Sent). c is closed afterwards.
func (c *Conn) Release() (fd int, unread []byte) {
	c.unregister()
	fd, unread = c.fd, c.uring.unread
	c.fd = -1
	return fd, unread
}

// ResumeConn is like NewConn for a socket that Release returned.
func (l *Loop) ResumeConn(fd int, unread []byte) (*Conn, error) {
	if err := unix.SetNonblock(fd, true); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("socket: %w", err)
	}
	c := &Conn{fd: fd, readable: len(unread) > 0}
	c.uring.unread = unread
	if err := l.addConn(c); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return c, nil
}

// Address returns the host:port that a listening socket is bound to, or "" if it has no IP address.
func Address(fd int) string {
	if address := addrPort(socketName(unix.SYS_GETSOCKNAME, fd)); address.IsValid() {
		return address.String()
	}
	return ""
}
