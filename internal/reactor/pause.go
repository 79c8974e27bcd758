package reactor

import "golang.org/x/sys/unix"

// pausedEvents is the epoll event mask of a paused Conn. The kernel always reports errors and hangups;
// handleEpollEvent ignores them until Resume.
const pausedEvents = unix.EPOLLOUT | unix.EPOLLET

// Pause stops reading. Until Resume, the socket is not readable, and no event reports data or a hangup.
// Output is still sent.
func (c *Conn) Pause() {
	if c.paused || c.fd < 0 {
		return
	}
	if c.loop.ring != nil {
		c.stopRecv()
	}
	if c.watched {
		_ = c.setEpollEvents(pausedEvents) // If this fails, the extra events are ignored anyway.
	}
	c.paused, c.readable = true, false
}

// Resume undoes Pause. Input that arrived in the meantime produces an event.
func (c *Conn) Resume() {
	if !c.paused || c.fd < 0 {
		return
	}
	c.paused = false
	c.requestHangup()
	err := c.rewatchReadable()
	c.hungUp = c.hungUp || err != nil
	c.readable = c.hungUp || len(c.uring.unread) > 0
	if c.readable {
		c.wakeLater()
	}
}

// rewatchReadable is watchReadable for a Conn that may already have input. Epoll reports such input
// when the event mask is changed. Input that the ring has already received must be read before a new
// request is made.
func (c *Conn) rewatchReadable() error {
	switch {
	case c.watched:
		return c.setEpollEvents(edgeEvents)
	case len(c.uring.unread) > 0 || c.hungUp:
		return nil
	}
	return c.watchReadable()
}

// setEpollEvents changes c's epoll event mask.
func (c *Conn) setEpollEvents(flags uint32) error {
	ev := unix.EpollEvent{Events: flags, Fd: int32(c.fd), Pad: int32(c.serial)}
	return unix.EpollCtl(c.loop.epoll, unix.EPOLL_CTL_MOD, c.fd, &ev)
}

// Sent reports whether all output has been passed to the socket.
func (c *Conn) Sent() bool { return len(c.uring.unsent) == 0 && !c.hasUnsentCiphertext() }

// Flush submits a queued write immediately and returns Sent.
func (c *Conn) Flush() bool {
	c.submitWrite()
	return c.Sent()
}
