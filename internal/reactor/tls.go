package reactor

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"time"
)

// ShortRecords wraps conn so that its TLS records are no longer than PostgreSQL's own. libpq's
// asynchronous functions read only 8 KiB of a record, and then wait forever for the socket to signal
// the rest. psycopg, ruby-pg, pgbench and WAL receivers use those functions.
func ShortRecords(conn *tls.Conn) net.Conn { return shortRecords{conn} }

type shortRecords struct{ *tls.Conn }

// Write implements net.Conn.
func (r shortRecords) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		var m int
		m, err = r.Conn.Write(b[n:min(len(b), n+maxPlaintext)])
		n += m
	}
	return n, err
}

// Transport is the replaceable connection below a tls.Conn. It lets a socket start as a blocking
// connection, during a dial, and move to a loop later, or the reverse.
type Transport struct{ net.Conn }

// tlsLayer is the TLS state of a Conn.
type tlsLayer struct {
	conn      *tls.Conn
	transport *Transport
	preread   []byte // preread is ciphertext that was read before the layer was installed.
	unsent    []byte // unsent is ciphertext that has not been written to the socket yet.
	batching  bool   // batching is set while records are collected for a single write.
	drained   bool   // drained is set if the last read found no data left in the layer.
}

const (
	maxPlaintext        = 8 << 10   // maxPlaintext is the size of a record; see ShortRecords.
	recordsPerWrite     = 2         // recordsPerWrite covers what one exchange writes at a time.
	maxUnsentCiphertext = 128 << 10 // maxUnsentCiphertext allows for a record and for replies to key updates.
)

var errPeerNotReading = errors.New("the TLS peer keeps requesting responses but does not read them")

// Secure makes c use the TLS connection conn, which runs over transport and has finished its handshake.
// c must already own the underlying socket.
func (c *Conn) Secure(conn *tls.Conn, transport *Transport) {
	c.secure(&tlsLayer{conn: conn, transport: transport})
}

func (c *Conn) secure(e *tlsLayer) {
	e.transport.Conn = tlsSocket{c: c}
	c.tls = e
}

// TLS returns c's TLS connection for inspecting its state, or nil if c is not encrypted.
func (c *Conn) TLS() *tls.Conn {
	if c.tls == nil {
		return nil
	}
	return c.tls.conn
}

// hasUnsentCiphertext reports whether the TLS layer holds output that has not been sent yet.
func (c *Conn) hasUnsentCiphertext() bool { return c.tls != nil && len(c.tls.unsent) > 0 }

// readSecure is TryRead with TLS. Each read from the layer returns at most one record, and the layer
// may still hold data long after the socket is drained.
func (c *Conn) readSecure(b []byte) (n int, err error) {
	e := c.tls
	for n < len(b) && (c.readable || !e.drained) {
		m, err := e.conn.Read(b[n:])
		n += m
		e.drained = errors.Is(err, errWouldBlock)
		switch {
		case err == nil:
			continue
		case e.drained, n > 0: // The next read repeats any other error.
			return n, nil
		case err == io.EOF:
			c.hungUp = true // The peer sent close_notify; the socket may still be open.
		}
		return 0, err
	}
	return n, nil
}

// writeSecure is TryWrite with TLS. Ciphertext that does not fit in the socket is buffered and counted
// as written. No more data is accepted until that buffer has been sent.
func (c *Conn) writeSecure(b []byte) (n int, err error) {
	if err := c.flushCiphertext(); err != nil || c.hasUnsentCiphertext() {
		return 0, err
	}
	if len(b) <= maxPlaintext {
		return c.tls.conn.Write(b)
	}
	for n < len(b) && !c.hasUnsentCiphertext() && err == nil {
		var m int
		m, err = c.writeRecords(b[n:min(len(b), n+recordsPerWrite*maxPlaintext)])
		n += m
	}
	return n, err
}

// writeRecords encrypts b and sends all of its records with one system call.
func (c *Conn) writeRecords(b []byte) (n int, err error) {
	e, l := c.tls, c.loop
	e.unsent, e.batching = l.recordBuf[:0], true
	for n < len(b) && err == nil {
		var m int
		m, err = e.conn.Write(b[n:min(len(b), n+maxPlaintext)])
		n += m
	}
	l.recordBuf, e.batching = e.unsent, false
	if failure := c.flushCiphertext(); err == nil {
		err = failure
	}
	e.unsent = slices.Clone(e.unsent) // Copy the remainder, because the loop reuses the array.
	return n, err
}

// flushCiphertext sends as much buffered ciphertext as fits in the socket.
func (c *Conn) flushCiphertext() error {
	e := c.tls
	if len(e.unsent) == 0 {
		return nil
	}
	n, err := c.send(e.unsent)
	e.unsent = e.unsent[n:]
	if len(e.unsent) == 0 {
		e.unsent = nil
	}
	return err
}

// sendCloseNotify sends a TLS close_notify alert, unless the peer has hung up.
func (c *Conn) sendCloseNotify() {
	if !c.hungUp {
		_ = c.tls.conn.CloseWrite() // The socket is about to be closed anyway.
	}
}

// detach moves the TLS layer onto the blocking connection conn.
func (l *tlsLayer) detach(conn net.Conn) net.Conn {
	l.transport.Conn = conn
	return ShortRecords(l.conn)
}

// tlsSocket adapts a Conn to the net.Conn that crypto/tls needs. Read returns a temporary error if no
// data is available, and Write always accepts all data.
type tlsSocket struct {
	noopConn
	c *Conn
}

// Read reads ciphertext.
func (s tlsSocket) Read(b []byte) (int, error) {
	if e := s.c.tls; len(e.preread) > 0 {
		n := copy(b, e.preread)
		e.preread = e.preread[n:]
		if len(e.preread) == 0 {
			e.preread = nil
		}
		return n, nil
	}
	n, err := s.c.recv(b)
	if n == 0 && err == nil {
		err = errWouldBlock
	}
	return n, err
}

// Write writes ciphertext.
func (s tlsSocket) Write(b []byte) (n int, err error) {
	e := s.c.tls
	if len(e.unsent) == 0 && !e.batching {
		if n, err = s.c.send(b); err != nil {
			return n, err
		}
	}
	if len(e.unsent)+len(b)-n > maxUnsentCiphertext {
		return n, errPeerNotReading
	}
	e.unsent = append(e.unsent, b[n:]...)
	return len(b), nil
}

// noopConn implements the net.Conn methods that are not needed when a loop does the reading and
// writing.
type noopConn struct{}

func (noopConn) Close() error                     { return nil }
func (noopConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (noopConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (noopConn) SetDeadline(time.Time) error      { return nil }
func (noopConn) SetReadDeadline(time.Time) error  { return nil }
func (noopConn) SetWriteDeadline(time.Time) error { return nil }

// wouldBlock is a temporary net.Error, which crypto/tls does not treat as a permanent failure.
type wouldBlock struct{}

func (wouldBlock) Error() string   { return "nothing to read yet" }
func (wouldBlock) Timeout() bool   { return true }
func (wouldBlock) Temporary() bool { return true }

var errWouldBlock net.Error = wouldBlock{}
