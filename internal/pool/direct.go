package pool

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
)

// Direct is an unpooled connection that belongs to one client, such as a replication connection. It has
// reached ReadyForQuery.
type Direct struct {
	Conn   net.Conn          // Conn must be closed by the caller.
	Params map[string]string // Params has the ParameterStatus values from the login.

	pools      *Pools
	key        Key
	encryption encryption
	pid        uint32
	cancelKey  []byte

	canceling atomic.Bool
}

// DialDirect opens a connection outside the pools and their limits, within server_connect_timeout.
// params has alternating names and values, which follow user and database in the startup packet.
// DialDirect blocks, and any error is a *DialError.
func (p *Pools) DialDirect(k Key, params ...string) (*Direct, error) {
	ctx, stop := context.WithTimeout(p.ctx, p.config().ConnectTimeout)
	defer stop()
	options := p.config().limitsOf(k).Login
	options.Params, options.Query = params, ""
	h, err := p.dialAndLogin(ctx, k, options)
	if err != nil {
		p.suspectNode(k.Node, err)
		return nil, err
	}
	_ = h.conn.socket.SetDeadline(time.Time{})
	return &Direct{Conn: h.conn, Params: h.result.params, pools: p, key: k,
		encryption: p.cancelEncryption(h.conn.tls), pid: h.result.pid, cancelKey: h.result.cancelKey}, nil
}

// Query runs a simple query, which may leave a transaction open, and returns the rows of all its statements. After an
// error, the connection must be closed.
func (d *Direct) Query(deadline time.Time, sql string) (rows [][]string, err error) {
	_ = d.Conn.SetDeadline(deadline) // If that fails, so does the write.
	if _, err := d.Conn.Write(wire.AppendQuery(nil, sql)); err != nil {
		return nil, err
	}
	for in := bufio.NewReader(d.Conn); ; {
		switch typ, body, err := readFrame(in); {
		case err != nil:
			return nil, err
		case typ == wire.ErrorResponse:
			return nil, wire.ParseError(body)
		case typ == wire.DataRow:
			rows = append(rows, wire.ParseTextRow(body))
		case typ == wire.ReadyForQuery:
			return rows, nil
		}
	}
}

// Idle waits until a time. It returns an error as soon as the backend exits, or sends the message that precedes that.
func (d *Direct) Idle(until time.Time) error {
	_ = d.Conn.SetReadDeadline(until)
	if _, err := d.Conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		return cmp.Or(err, errors.New("the server is ending the connection"))
	}
	return nil
}

// terminateTimeout limits the write of a Terminate message, which blocks only if the server has stopped reading.
const terminateTimeout = time.Second

// Terminate asks the backend to exit, and leaves the connection open, so that Idle returns when it has.
func (d *Direct) Terminate() {
	_ = d.Conn.SetWriteDeadline(time.Now().Add(terminateTimeout))
	_, _ = d.Conn.Write(wire.AppendFrame(nil, wire.Terminate, "")) // After an error, Idle fails too.
}

// LogOut closes the connection, without a complaint in the server's log.
func (d *Direct) LogOut() {
	d.Terminate()
	_ = d.Conn.Close()
}

// PID returns the process ID of the backend.
func (d *Direct) PID() uint32 { return d.pid }

// Node returns the node that d is connected to.
func (d *Direct) Node() cluster.NodeID { return d.key.Node }

// Cancel sends a cancel request for d, unless one is already in progress. It does not block, and calls
// done when it has finished.
func (d *Direct) Cancel(done func()) {
	if !d.canceling.CompareAndSwap(false, true) {
		done()
		return
	}
	d.pools.work.Go(func() {
		defer done()
		defer d.canceling.Store(false)
		d.pools.sendCancel(d.key.Node, d.encryption, d.pid, d.cancelKey)
	})
}

// ExecOnNewConn runs SQL on a new connection outside the pools and their limits, and closes the
// connection. The error is a *DialError or comes from the query. It blocks.
func (p *Pools) ExecOnNewConn(k Key, statements string) error {
	_, err := p.QueryOnNewConn(k, "SET LOCAL statement_timeout = 0;"+statements)
	return err
}

// QueryOnNewConn is like ExecOnNewConn, and returns the last row. It leaves statement_timeout as the login has set it.
func (p *Pools) QueryOnNewConn(k Key, query string) (row []string, err error) {
	ctx, stop := context.WithTimeout(p.ctx, p.config().ConnectTimeout)
	defer stop()
	h, err := p.dialAndLogin(ctx, k, p.config().limitsOf(k).Login)
	if err != nil {
		return nil, err
	}
	defer h.conn.socket.Close()
	err = h.queryWithRetry(query, func(body []byte) { row = wire.ParseTextRow(body) })
	_ = h.send(wire.AppendFrame(nil, wire.Terminate, "")) // This only keeps the server's log clean.
	return row, err
}

// ExecAlone is ExecOnNewConn for a statement that must be alone in its query, such as ALTER SYSTEM. The
// statement is in UTF-8, and the role's defaults do not affect how it is read or whether it may run.
func (p *Pools) ExecAlone(k Key, statement string) error {
	ctx, stop := context.WithTimeout(p.ctx, p.config().ConnectTimeout)
	defer stop()
	options := p.config().limitsOf(k).Login
	options.Query, options.Params = "", []string{"application_name", "pgherd console", "client_encoding", "UTF8",
		"standard_conforming_strings", "on", "statement_timeout", "0", DefaultIsolation, "read committed"}
	h, err := p.dialAndLogin(ctx, k, options)
	if err != nil {
		return err
	}
	defer h.conn.socket.Close()
	err = h.query(statement, func([]byte) {})
	_ = h.send(wire.AppendFrame(nil, wire.Terminate, "")) // This only keeps the server's log clean.
	return err
}
