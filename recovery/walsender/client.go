package walsender

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// client is an authenticated connection. It belongs to one goroutine, except for row, which Sender.mu
// guards.
type client struct {
	sender *Sender
	conn   net.Conn
	pid    int
	frames <-chan frame // frames delivers the client's messages and is closed when it disconnects.
	row    report.Sender
	buffer []byte
}

// frame is a protocol message from the client.
type frame struct {
	kind byte
	body []byte
}

// maxFrameSize limits a client's messages. Commands and status updates are small.
const maxFrameSize = 64 << 10

var errClientGone = errors.New("the client disconnected")

// readFrames forwards the client's messages until the client disconnects or done is closed.
func readFrames(r *bufio.Reader, to chan<- frame, done <-chan struct{}) {
	defer close(to)
	for {
		var head [wire.HeaderLen]byte
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return
		}
		kind, size := wire.Peek(head[:])
		if size < 0 || size > maxFrameSize {
			return
		}
		f := frame{kind, make([]byte, size-wire.HeaderLen)}
		if _, err := io.ReadFull(r, f.body); err != nil {
			return
		}
		select {
		case to <- f:
		case <-done:
			return
		}
	}
}

func (c *client) write(b []byte) error {
	_ = c.conn.SetWriteDeadline(time.Now().Add(c.sender.cfg.Timeout))
	_, err := c.conn.Write(b)
	return err
}

func (c *client) sendError(err error) error {
	var e *wire.Error
	if !errors.As(err, &e) {
		e = wire.Errorf(sqlstate.IOError, "%v", err) // Any other error is a failure of the WAL directory.
		c.sender.log.Error("could not answer a WAL client", "client", c.row.ApplicationName, "error", err)
	}
	return c.write(wire.AppendReady(wire.AppendError(nil, e), wire.TxIdle))
}

// serve answers commands until the client disconnects or the sender stops.
func (c *client) serve(ctx context.Context) error {
	for {
		select {
		case f, open := <-c.frames:
			switch {
			case !open, f.kind == wire.Terminate:
				return nil
			case f.kind == wire.CopyData, f.kind == wire.CopyDone:
				continue // The message belongs to a stream that has already ended.
			case f.kind != wire.Query:
				return c.write(wire.AppendError(nil, wire.Violation("unexpected message %q instead of a replication command", f.kind)))
			}
			if err := c.execute(ctx, strings.TrimRight(string(f.body), "\x00")); err != nil {
				return err
			}
		case <-c.sender.stopping:
			return c.write(wire.AppendError(nil, errStopping()))
		case <-time.After(idleTimeout):
			return c.write(wire.AppendError(nil, wire.Fatalf(sqlstate.IdleSessionTimeout, "terminating connection that has been idle for %v", idleTimeout)))
		case <-ctx.Done():
			return nil
		}
	}
}

func errStopping() *wire.Error {
	return wire.Fatalf(sqlstate.AdminShutdown, "terminating connection due to administrator command")
}

// execute runs a replication command. A returned error ends the connection.
func (c *client) execute(ctx context.Context, query string) error {
	cmd, e := parseCommand(query)
	if e != nil {
		return c.sendError(e)
	}
	if cmd.name == "START_REPLICATION" {
		return c.stream(ctx, cmd)
	}
	b, err := c.executeQuery(cmd)
	if err != nil {
		return c.sendError(err)
	}
	return c.write(wire.AppendReady(wire.AppendCommandComplete(b, cmd.name), wire.TxIdle))
}
