package catalog

import (
	"context"
	"io"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

const (
	// maxIdleTime is how long a connection waits for the next read. A DROP DATABASE that bypasses pgherd waits for
	// 5 s until other connections to its database have ended.
	maxIdleTime = 3 * time.Second
	// maxKeptConns limits the idle connections, across all databases.
	maxKeptConns = 2
)

// keptConn is a connection for reading a catalog. A large catalog that is in use is read every second or two.
type keptConn struct {
	conn    *pgconn.PgConn
	connect connector // connect opens another such connection.
	source  string    // source is the result of source.identity.
}

// closeAndWait closes the connection, and waits briefly until its backend has exited.
func (c *keptConn) closeAndWait() {
	c.conn.Frontend().Send(&pgproto3.Terminate{})
	if socket := c.conn.Conn(); socket.SetDeadline(time.Now().Add(time.Second)) == nil && c.conn.Frontend().Flush() == nil {
		_, _ = io.Copy(io.Discard, socket) // Any error also ends the wait.
	}
	closeCatalogConn(c.conn)
}

// idleConn passes a connection from one read of a database to the next. It has no buffer.
type idleConn chan *keptConn

// offer blocks until the next read takes c, or closes it. slots holds one element for each connection that is offered.
func (idle idleConn) offer(ctx context.Context, c *keptConn, slots chan struct{}) {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
		select {
		case idle <- c:
			return
		case <-time.After(maxIdleTime):
		case <-ctx.Done():
		}
	default:
	}
	closeCatalogConn(c.conn)
}

// take returns the connection that is offered if it leads to the source, and otherwise nil.
func (idle idleConn) take(source string) *keptConn {
	select {
	case c := <-idle:
		if c.source == source {
			return c
		}
		closeCatalogConn(c.conn)
	default:
	}
	return nil
}
