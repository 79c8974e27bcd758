package changes

import (
	"bufio"
	"net"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// batchInterval is how long WAL collects in the socket while no session needs it.
	batchInterval = 20 * time.Millisecond
	// backlogSize is the size in bytes of a read after which more WAL is likely to be waiting.
	backlogSize    = 32 << 10
	readBufferSize = 128 << 10
)

// pacedConn is a replication connection that reads in batches while there is no demand. Otherwise each
// commit on the primary would wake up the Tracker, which costs far more than decoding it.
type pacedConn struct {
	net.Conn
	buffer  *bufio.Reader
	demand  *atomic.Pointer[demand] // demand holds nil until streaming has started.
	drained bool                    // drained is set if the last read has emptied the socket.
}

func newPacedConn(conn net.Conn, d *atomic.Pointer[demand]) net.Conn {
	return &pacedConn{Conn: conn, buffer: bufio.NewReaderSize(conn, readBufferSize), demand: d}
}

func (c *pacedConn) Read(b []byte) (int, error) {
	if c.buffer.Buffered() > 0 {
		return c.buffer.Read(b)
	}
	if d := c.demand.Load(); d != nil && c.drained && !d.active() {
		c.setLowWaterMark(readBufferSize)
		select {
		case <-d.wake:
		case <-time.After(batchInterval):
		}
		c.setLowWaterMark(1)
	}
	n, err := c.buffer.Read(b)
	c.drained = err == nil && n+c.buffer.Buffered() < backlogSize
	return n, err
}

// setLowWaterMark sets how many bytes make the socket readable. The Go runtime wakes up a thread for
// each packet on a readable socket, even if no goroutine is reading.
func (c *pacedConn) setLowWaterMark(bytes int) {
	socket, ok := c.Conn.(syscall.Conn)
	if !ok {
		return
	}
	// These calls fail only for a closed socket, which the next read reports.
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVLOWAT, bytes) })
	}
}
