package reactor

import (
	"io"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Conn is a non-blocking stream socket that belongs to one loop. It owns its descriptor.
type Conn struct {
	loop    *Loop
	fd      int
	serial  uint32      // serial identifies the current registration with the loop.
	task    *Task       // task, if set, is resumed by events.
	handler func(*Task) // handler is started by the first event while task is nil.

	readable bool // readable is set if a read may return something.
	hungUp   bool // hungUp is set if the peer has closed or failed; a read tells which.
	starting bool // starting is set while the Conn is in the loop's pendingStarts.
	watched  bool // watched is set while the socket is registered with epoll.
	paused   bool // paused is set between Pause and Resume.
	// abandoned is set by Abandon.
	abandoned bool
	uring     uringState

	tls   *tlsLayer   // tls is nil if the connection is not encrypted.
	abort *abortState // abort is nil unless MakeAbortive was called.

	holdGroup *HoldGroup // holdGroup is nil unless SetHoldGroup was called.
	tap       *Tap       // tap is nil unless SetTap was called.
}

// Tap receives a copy of a connection's traffic, without any encryption. The functions must not keep their argument.
type Tap struct{ Read, Written func([]byte) }

// SetTap shows all further traffic to t.
func (c *Conn) SetTap(t *Tap) { c.tap = t }

// NewConn takes ownership of fd, a connected stream socket, and registers it with the loop. It must be
// called on the loop. On error, fd is closed.
func (l *Loop) NewConn(fd int) (*Conn, error) {
	return l.ResumeConn(fd, nil)
}

// Loop returns the loop that c belongs to.
func (c *Conn) Loop() *Loop { return c.loop }

// Readable reports whether a read may return something without waiting.
func (c *Conn) Readable() bool {
	return (c.readable || (c.tls != nil && !c.tls.drained)) && !c.held()
}

// HungUp reports whether the peer is known to have closed or failed.
func (c *Conn) HungUp() bool { return c.hungUp }

// Attach makes c's events resume t.
func (c *Conn) Attach(t *Task) { c.task = t }

// Idle detaches c from its task. The next event, or one that is already pending, starts handler on a
// coroutine with c attached. With a nil handler, events are ignored until Attach.
func (c *Conn) Idle(handler func(*Task)) {
	c.task, c.handler = nil, handler
	if c.Readable() && handler != nil {
		c.loop.startLater(c)
	}
}

// TryRead reads the available data without waiting. It returns 0, nil if there is none yet, and io.EOF
// if the peer has closed its side or after Abandon.
func (c *Conn) TryRead(b []byte) (n int, err error) {
	if c.abandoned {
		return 0, io.EOF
	}
	if c.held() {
		return 0, nil
	}
	if c.tls != nil {
		n, err = c.readSecure(b)
	} else {
		n, err = c.recv(b)
	}
	if n > 0 && c.tap != nil {
		c.tap.Read(b[:n])
	}
	return n, err
}

// recv is TryRead for the socket itself, below any TLS layer.
func (c *Conn) recv(b []byte) (int, error) {
	if !c.readable || len(b) == 0 {
		return 0, nil
	}
	if len(c.uring.unread) > 0 {
		return c.readBuffered(b), nil
	}
	if e := c.uring.errno; e != 0 {
		return 0, os.NewSyscallError("recv", syscall.Errno(e))
	}
	for {
		n, _, errno := syscall.RawSyscall6(syscall.SYS_RECVFROM, uintptr(c.fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)), 0, 0, 0)
		switch {
		case errno == syscall.EINTR:
			continue
		case errno == syscall.EAGAIN:
			c.markDrained()
			return 0, nil
		case errno != 0:
			return 0, os.NewSyscallError("recv", errno)
		case n == 0:
			c.hungUp = true
			return 0, io.EOF
		}
		if int(n) < len(b) {
			c.markDrained()
		}
		return int(n), nil
	}
}

// markDrained records that all input has been read, and arranges for an event when more arrives.
func (c *Conn) markDrained() {
	c.readable = c.hungUp
	if c.hungUp {
		return
	}
	if c.watchReadable() != nil {
		c.hungUp, c.readable = true, true // No event will arrive, so treat the socket as failed.
	}
}

// TryWrite writes as much of b as fits. A short count without an error means that the socket is full;
// an event follows when it becomes writable.
func (c *Conn) TryWrite(b []byte) (n int, err error) {
	if c.held() {
		return 0, nil
	}
	if c.tls != nil {
		n, err = c.writeSecure(b)
	} else {
		n, err = c.send(b)
	}
	if n > 0 && c.tap != nil {
		c.tap.Written(b[:n])
	}
	return n, err
}

// send is TryWrite for the socket itself, below any TLS layer. With io_uring, writes are batched with
// the loop's next wait. A write is made immediately if the socket is full or the iteration has only one
// event. The peer takes longer to wake up than a system call takes, so it can then start while the loop
// finishes its work.
func (c *Conn) send(b []byte) (int, error) {
	if c.held() || (len(c.uring.unsent) > 0 && c.writeBlocked()) {
		return 0, nil
	}
	if c.loop.ring != nil && !c.loop.singleEvent && !c.uring.pollingWritable && len(b) > 0 && c.queueWrite(b) {
		return len(b), nil
	}
	return c.writeSocket(b)
}

// Close closes the socket. If output is still unsent, the socket lingers so that the peer can read it,
// unless it is abortive or held. Closing twice is harmless.
func (c *Conn) Close() {
	if c.fd < 0 {
		return
	}
	c.discardOutput()
	if c.tls != nil {
		c.sendCloseNotify()
	}
	if !c.loop.ended && !c.held() && c.hasUnsent() {
		c.linger()
		return
	}
	if c.loop.ring != nil {
		c.endRequests()
	}
	c.loop.removeConn(c)
	unix.Close(c.fd)
	c.fd = -1
}

// Shutdown ends the connection in both directions without closing the socket. A task that waits for the
// socket then reads the end of the stream. Input that is being held is discarded.
func (c *Conn) Shutdown() {
	c.discardOutput()
	c.shutdown(unix.SHUT_RDWR)
	if c.held() {
		c.abandoned = true
		c.wakeLater() // The event for a hangup may already have passed.
	}
}

// Abandon is like Shutdown, but also discards the input that has arrived and has not been read.
func (c *Conn) Abandon() {
	c.Shutdown()
	c.abandoned = true
}

// Abandoned reports whether this process has given up the connection.
func (c *Conn) Abandoned() bool { return c.abandoned }

// CloseWrite ends the sending direction. The peer reads the end of the stream and can still answer.
func (c *Conn) CloseWrite() { c.shutdown(unix.SHUT_WR) }

func (c *Conn) shutdown(how int) {
	if c.loop.ring != nil {
		c.submitWrite() // Send what was written before the shutdown.
	}
	_ = unix.Shutdown(c.fd, how) // If this fails, the next read fails too.
}

// Closed reports whether c was closed, detached or released.
func (c *Conn) Closed() bool { return c.fd < 0 }

// Leave unregisters c from its loop, so that it can Join another. It must be called on c's current
// loop.
func (c *Conn) Leave() { c.unregister() }

// Join registers c with l after c has left another loop. It must be called on l.
func (c *Conn) Join(l *Loop) error { return l.addConn(c) }

// handleEpollEvent records the flags of an epoll event and wakes c.
func (c *Conn) handleEpollEvent(flags uint32) {
	if flags&(unix.EPOLLIN|unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR) != 0 {
		c.readable = !c.paused
	}
	if flags&(unix.EPOLLRDHUP|unix.EPOLLHUP|unix.EPOLLERR) != 0 {
		c.hungUp = c.hungUp || !c.paused
	}
	c.wake()
}

// wake flushes pending output, and then resumes c's task or starts its handler.
func (c *Conn) wake() {
	c.flushPending()
	switch {
	case c.task != nil:
		c.task.resume()
	case c.handler != nil && c.readable:
		c.startHandler()
	}
}

// wakeLater is like wake but only schedules the task or handler, for callers that must not be
// interrupted.
func (c *Conn) wakeLater() {
	c.flushPending()
	switch {
	case c.task != nil:
		c.task.Wake()
	case c.handler != nil && c.readable:
		c.loop.startLater(c)
	}
}

func (c *Conn) startHandler() {
	t := c.loop.acquireTask()
	c.task = t
	t.begin(c.handler)
}
