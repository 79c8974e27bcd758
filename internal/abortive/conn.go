package abortive

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
)

// conn is an abortive connection of package net.
type conn struct{ *net.TCPConn }

// Wrap makes a TCP connection abortive. It returns other connections unchanged, because a Unix-domain
// socket delivers its output at once.
func Wrap(c net.Conn) net.Conn {
	socket, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	conn{socket}.control(Begin)
	return conn{socket}
}

// Close implements net.Conn.
func (c conn) Close() error {
	c.control(func(fd int) { End(fd) })
	return c.TCPConn.Close()
}

// control calls f with the descriptor, unless c is closed.
func (c conn) control(f func(fd int)) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { f(int(fd)) })
	}
}

// Configure makes the connections of config abortive. A statement that has not reached the node is also
// discarded as soon as its context ends, because pgx may take another 15 s to close the socket.
func Configure(config *pgconn.Config) {
	dial := config.DialFunc
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		return Wrap(c), err
	}
	config.BuildContextWatcherHandler = func(c *pgconn.PgConn) ctxwatch.Handler {
		return abortOnCancel{&pgconn.DeadlineContextWatcherHandler{Conn: c.Conn()}}
	}
}

// abortOnCancel extends pgx's default handler for a context that ends.
type abortOnCancel struct {
	*pgconn.DeadlineContextWatcherHandler
}

// HandleUnwatchAfterCancel implements ctxwatch.Handler. pgx calls it before the interrupted call returns.
func (a abortOnCancel) HandleUnwatchAfterCancel() {
	a.DeadlineContextWatcherHandler.HandleUnwatchAfterCancel()
	socket := a.Conn
	if secure, ok := socket.(*tls.Conn); ok {
		socket = secure.NetConn()
	}
	if c, ok := socket.(conn); ok {
		c.control(func(fd int) { abortIfUnacknowledged(fd) })
	}
}
