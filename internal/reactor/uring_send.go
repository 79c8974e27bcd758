package reactor

import (
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pendingWrite is a Conn's write in progress. It is sent with the loop's next system call. Any part
// that does not fit in the socket is sent when the socket becomes writable.
type pendingWrite struct {
	unsent    []byte
	buffer    int16 // buffer is 1 + the index of the send buffer that holds unsent, or 0 for heap memory.
	requested bool  // requested is set while the ring has the request. Otherwise the socket was full.
	awaited   bool  // awaited is set if a writer waits for this write to finish.
}

// queueWrite queues b to be sent with the loop's next system call. It returns false if b is too large
// or no buffer is free.
func (c *Conn) queueWrite(b []byte) bool {
	r := c.loop.ring
	id := r.send.fill(b, c)
	if id < 0 {
		return false
	}
	data := bufferAt(r.send.memory, id)[:len(b)]
	c.uring.pendingWrite = pendingWrite{unsent: data, buffer: int16(id + 1), requested: true}
	e := r.nextSQE()
	r.pendingWrites++
	e.opcode, e.fd, e.userData = opSend, int32(c.fd), purposeSend|uint64(id)
	e.addr, e.len, e.opFlags = uint64(uintptr(unsafe.Pointer(&data[0]))), uint32(len(b)), unix.MSG_NOSIGNAL|unix.MSG_DONTWAIT
	return true
}

// writeBlocked tries to finish the previous write, and reports whether it is still incomplete. If so,
// an event follows when it completes.
func (c *Conn) writeBlocked() bool {
	c.submitWrite()
	u := &c.uring.pendingWrite
	u.awaited = len(u.unsent) > 0
	return u.awaited
}

// submitWrite submits c's queued write immediately, if there is one.
func (c *Conn) submitWrite() {
	u := &c.uring.pendingWrite
	for u.requested {
		c.loop.submit()
		if u.requested && c.loop.ring.failure != nil {
			c.writeWithoutRing()
		}
	}
}

// writeWithoutRing performs a queued write directly after the ring has failed. If completions
// overflowed, the ring may already have written the data, so the connection is shut down.
func (c *Conn) writeWithoutRing() {
	c.uring.requested = false
	if c.loop.ring.overflowed() {
		c.Shutdown()
	}
	c.flushUnsent()
}

// handleSendCompletion records how much the ring has written.
func (c *Conn) handleSendCompletion(e cqe) {
	u := &c.uring.pendingWrite
	u.requested = false
	u.unsent = u.unsent[max(0, e.res):]
	c.flushUnsent() // After an error, a direct write shows whether the socket itself has failed.
}

// flushUnsent writes as much of the pending write as fits in the socket. After an error it marks c as
// readable, so that the next read reports the failure.
func (c *Conn) flushUnsent() {
	u := &c.uring.pendingWrite
	n, err := c.writeSocket(u.unsent)
	u.unsent = u.unsent[n:]
	if err != nil {
		c.hungUp, c.readable = true, true
	}
	if len(u.unsent) > 0 && err == nil {
		return
	}
	awaited := u.awaited || err != nil
	c.clearPendingWrite()
	if awaited {
		c.wakeLater()
	}
}

// clearPendingWrite drops the pending write and frees its buffer.
func (c *Conn) clearPendingWrite() {
	if id := int(c.uring.buffer) - 1; id >= 0 {
		c.loop.ring.send.put(id)
	}
	c.uring.pendingWrite = pendingWrite{}
}

// writeSocket writes as much of b as fits directly to the socket.
func (c *Conn) writeSocket(b []byte) (done int, err error) {
	for done < len(b) && !c.held() {
		n, _, errno := syscall.RawSyscall6(syscall.SYS_SENDTO, uintptr(c.fd), uintptr(unsafe.Pointer(&b[done])), uintptr(len(b)-done), unix.MSG_NOSIGNAL, 0, 0)
		switch {
		case errno == syscall.EINTR:
		case errno == syscall.EAGAIN:
			c.watchWritable()
			return done, nil
		case errno != 0:
			return done, os.NewSyscallError("send", errno)
		default:
			done += int(n)
		}
	}
	return done, nil
}

// watchWritable arranges for an event when the full socket becomes writable again.
func (c *Conn) watchWritable() {
	if !c.watched && c.loop.ring != nil {
		c.requestWritable()
	}
}

// flushPending tries to send the output that TryWrite has accepted but not yet written.
func (c *Conn) flushPending() {
	if len(c.uring.unsent) > 0 && !c.uring.requested {
		c.flushUnsent()
	}
	if c.hasUnsentCiphertext() {
		_ = c.flushCiphertext() // The next read reports a broken socket.
	}
}
