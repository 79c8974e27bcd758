package reactor

import (
	"slices"

	"golang.org/x/sys/unix"
)

// The top bits of a request's userData hold its purpose. For a write, the low bits hold the buffer
// index. For other requests on a Conn they hold its serial number and descriptor, because the
// descriptor may have been reused by the time the request completes.
const (
	purposeNone  = iota << purposeShift // The completion is ignored.
	purposeEpoll                        // Epoll has events for the listening sockets or the eventfd.
	purposeRecv
	purposeSend
	purposeWritable
	purposeHangup
)

const (
	purposeShift = 60
	purposeMask  = 15 << purposeShift
	serialShift  = 28
	fdMask       = 1<<serialShift - 1
	bufferMask   = bufferCount - 1
)

// uringState is a Conn's state on its loop's ring. A multishot receive request delivers one completion
// after another. The request is canceled if the reader falls behind or a lot of data arrives, and
// ordinary reads are then used until the socket is drained. This keeps one Conn from taking many of the
// shared buffers. There are no ordinary reads while the request is active.
type uringState struct {
	unread          []byte // unread is the unread part of the first received buffer.
	firstBuffer     int16  // firstBuffer is 1 + the index of the buffer that holds unread, or 0 for heap memory.
	lastBuffer      int16  // lastBuffer is 1 + the index of the last queued buffer.
	queued          int16  // queued counts the queued buffers.
	errno           int32  // errno is a receive error, saved because the socket reports it only once.
	recvState       recvState
	pollingWritable bool // pollingWritable is set while the ring is polling the socket for POLLOUT.
	pollingHangup   bool // pollingHangup is set while the ring is polling the socket for POLLRDHUP.
	pendingWrite
}

// recvState is the state of a Conn's receive request.
type recvState uint8

const (
	recvIdle      recvState = iota
	recvActive              // The request is active.
	recvCanceling           // The request is active, but its cancellation has been requested.
)

// maxQueued is the number of queued buffers at which a Conn's receive request is canceled.
const maxQueued = 4

func (c *Conn) tag(purpose uint64) uint64 {
	return purpose | uint64(c.serial)<<serialShift | uint64(c.fd&fdMask)
}

// owner returns the Conn that made a request, or nil if it is no longer registered.
func (l *Loop) owner(userData uint64) *Conn {
	return l.lookupConn(int(userData&fdMask), uint32(userData>>serialShift))
}

// requestRecv starts a multishot receive request, unless one is active. Each completion is an event.
func (c *Conn) requestRecv() {
	if c.uring.recvState != recvIdle {
		return
	}
	c.uring.recvState = recvActive
	e := c.loop.ring.nextSQE()
	e.opcode, e.flags, e.ioprio, e.fd, e.userData = opRecv, sqeBufferSelect, recvPollFirst|recvMultishot, int32(c.fd), c.tag(purposeRecv)
}

// handleRecvCompletion records a completion of the receive request.
func (c *Conn) handleRecvCompletion(e cqe) {
	u := &c.uring
	if e.flags&cqeMore == 0 {
		u.recvState = recvIdle
	}
	switch {
	case e.res > 0:
		c.queueBuffer(int16(e.flags>>cqeBufferShift), int16(e.res))
		if e.res == bufferSize || u.queued >= maxQueued {
			c.cancelRecv()
		}
	case e.res < 0 && !isTransient(e.res):
		u.errno = -e.res
		fallthrough
	case e.res == 0:
		c.hungUp = true
	}
	c.readable = c.hungUp || u.recvState == recvIdle || len(u.unread) > 0
}

// isTransient reports whether a receive error only means that an ordinary read must be used.
func isTransient(res int32) bool {
	switch unix.Errno(-res) {
	case unix.ENOBUFS, unix.EAGAIN, unix.EINTR, unix.ECANCELED:
		return true
	}
	return false
}

// queueBuffer appends a received buffer to c's unread input.
func (c *Conn) queueBuffer(id, size int16) {
	u, b := &c.uring, &c.loop.ring.receive
	b.chunks[id] = chunk{size: size}
	if u.firstBuffer == 0 {
		u.firstBuffer, u.unread = id+1, b.data(id)
	} else {
		b.chunks[u.lastBuffer-1].next = id + 1
	}
	u.lastBuffer = id + 1
	u.queued++
}

// readBuffered reads from the input that has already been received.
func (c *Conn) readBuffered(b []byte) int {
	u := &c.uring
	n := copy(b, u.unread)
	u.unread = u.unread[n:]
	if len(u.unread) == 0 {
		c.releaseFirstBuffer()
		c.readable = c.hungUp || u.recvState == recvIdle || len(u.unread) > 0
	}
	return n
}

// releaseFirstBuffer returns the first buffer to the kernel and advances to the next.
func (c *Conn) releaseFirstBuffer() {
	u := &c.uring
	u.unread = nil
	if u.firstBuffer == 0 {
		return
	}
	b := &c.loop.ring.receive
	next := b.chunks[u.firstBuffer-1].next
	b.put(int(u.firstBuffer - 1))
	u.firstBuffer = next
	u.queued--
	if next > 0 {
		u.unread = b.data(next - 1)
	}
}

// releaseBuffers returns all of c's buffers to the kernel.
func (c *Conn) releaseBuffers() {
	for c.uring.firstBuffer > 0 {
		c.releaseFirstBuffer()
	}
}

// cancelRecv requests cancellation of the receive request. Data that arrives before the cancellation is
// kept.
func (c *Conn) cancelRecv() {
	if c.uring.recvState == recvActive {
		c.uring.recvState = recvCanceling
		c.loop.cancel(c.tag(purposeRecv))
	}
}

// cancel requests cancellation of the request with the given userData.
func (l *Loop) cancel(userData uint64) {
	e := l.ring.nextSQE()
	e.opcode, e.fd, e.addr = opAsyncCancel, -1, userData
}

// requestWritable asks the ring for an event when the socket becomes writable.
func (c *Conn) requestWritable() {
	if c.uring.pollingWritable {
		return
	}
	c.uring.pollingWritable = true
	e := c.loop.ring.nextSQE()
	e.opcode, e.fd, e.opFlags, e.userData = opPollAdd, int32(c.fd), unix.POLLOUT, c.tag(purposeWritable)
}

// requestHangup asks the ring, if there is one, for an event when the peer hangs up. The receive request is not enough:
// it may report a hangup that arrives together with input as input alone, and it is canceled while the reader is behind.
func (c *Conn) requestHangup() {
	if c.loop.ring == nil || c.uring.pollingHangup || c.hungUp {
		return
	}
	c.uring.pollingHangup = true
	e := c.loop.ring.nextSQE()
	e.opcode, e.fd, e.opFlags, e.userData = opPollAdd, int32(c.fd), unix.POLLRDHUP, c.tag(purposeHangup)
}

// handleHangupCompletion ends the receive request, so that ordinary reads find the remaining input and the end of the
// stream. A paused Conn ignores the event, and asks again in Resume.
func (c *Conn) handleHangupCompletion(e cqe) {
	c.uring.pollingHangup = false
	if c.paused || c.hungUp || e.res < 0 {
		return
	}
	c.handleOwnCompletions() // The request has usually ended by itself, which saves stopRecv its system call.
	c.stopRecv()
	c.hungUp, c.readable = true, true
	c.wake()
}

// endRequests submits the queued write and ends c's active requests, which would otherwise keep the
// socket open.
func (c *Conn) endRequests() {
	c.submitWrite()
	if u := &c.uring; u.recvState != recvIdle || u.pollingWritable || u.pollingHangup {
		c.loop.submit() // Submit while the descriptor still belongs to c.
		_ = unix.Shutdown(c.fd, unix.SHUT_RDWR)
	}
	c.releaseBuffers()
	c.clearPendingWrite()
}

// detachFromRing ends all of c's requests and leaves the socket usable. Unread input and unsent output
// are copied from the ring's buffers to the heap.
func (c *Conn) detachFromRing() {
	if c.uring.pollingHangup {
		c.uring.pollingHangup = false
		c.loop.cancel(c.tag(purposeHangup))
		if c.uring.recvState == recvIdle { // Otherwise stopRecv submits both cancellations at once.
			c.loop.submit()
		}
	}
	c.stopRecv()
	c.submitWrite()
	if c.uring.pollingWritable {
		c.uring.pollingWritable = false
		c.loop.cancel(c.tag(purposeWritable))
		c.loop.submit()
	}
	if rest := slices.Clone(c.uring.unsent); len(rest) > 0 {
		c.clearPendingWrite()
		c.uring.unsent = rest
	}
}

// stopRecv ends the receive request synchronously, and copies unread input to the heap.
func (c *Conn) stopRecv() {
	u := &c.uring
	for u.recvState != recvIdle {
		c.cancelRecv()
		c.loop.submit()
		c.handleOwnCompletions()
		if c.loop.ring.failure != nil {
			c.abandonRecv()
		}
	}
	data := slices.Clone(u.unread)
	for u.firstBuffer > 0 {
		c.releaseFirstBuffer()
		data = append(data, u.unread...)
	}
	u.unread = data
}

// handleOwnCompletions handles c's receive completions ahead of the normal dispatch.
func (c *Conn) handleOwnCompletions() {
	tag := c.tag(purposeRecv)
	for i := range c.loop.completed {
		if e := &c.loop.completed[i]; e.userData == tag {
			c.handleRecvCompletion(*e)
			e.userData = purposeNone
		}
	}
}

// abandonRecv ends c's receive request on a failed ring, which receives nothing more. If completions
// overflowed, input may have been lost, so the connection is shut down.
func (c *Conn) abandonRecv() {
	c.uring.recvState = recvIdle
	if c.loop.ring.overflowed() {
		c.Shutdown()
	}
}
