package reactor

import (
	"slices"

	"golang.org/x/sys/unix"
)

// watchEpoll makes the ring poll the epoll descriptor, so that epoll events produce a completion.
func (l *Loop) watchEpoll() {
	if l.epollRequested {
		return
	}
	l.epollRequested = true
	e := l.ring.nextSQE()
	e.opcode, e.fd, e.opFlags, e.userData = opPollAdd, int32(l.epoll), unix.POLLIN, purposeEpoll
}

// pollRing submits the requests, waits for at most ms milliseconds, dispatches the completions and
// reports whether there were any.
func (l *Loop) pollRing(ms int, raw bool) bool {
	l.ring.wait(ms, raw)
	l.beginIteration()
	gotEvents := l.ring.hasCompletions() || l.ring.failure != nil
	l.dispatchCompletions()
	return gotEvents
}

// submit submits the pending requests and reaps the available completions.
func (l *Loop) submit() {
	l.ring.submit()
	l.reap()
}

// dispatchCompletions reaps and dispatches the available completions.
func (l *Loop) dispatchCompletions() {
	l.reap()
	l.completed = slices.DeleteFunc(l.completed, func(e cqe) bool { return e.userData == purposeNone })
	l.singleEvent = len(l.completed) == 1
	for i := 0; i < len(l.completed); i++ { // Dispatching may append to the list.
		e := l.completed[i]
		l.completed[i].userData = purposeNone
		l.dispatchCompletion(e)
	}
	l.completed, l.singleEvent = l.completed[:0], false
}

// reap moves the available completions to l.completed. It handles completions of writes immediately;
// the others are events and are dispatched later.
func (l *Loop) reap() {
	first := len(l.completed)
	l.completed = l.ring.reap(l.completed)
	for i := first; i < len(l.completed); i++ {
		if e := &l.completed[i]; e.userData&purposeMask == purposeSend {
			l.ring.send.owners[e.userData&bufferMask].handleSendCompletion(*e)
			e.userData = purposeNone
		}
	}
}

// dispatchCompletion delivers one completion to epoll's handler or to its Conn.
func (l *Loop) dispatchCompletion(e cqe) {
	switch e.userData & purposeMask {
	case purposeEpoll:
		l.epollRequested = false
		l.pollEpoll(0, true)
		l.watchEpoll()
	case purposeRecv:
		if c := l.owner(e.userData); c != nil {
			c.handleRecvCompletion(e)
			c.wake()
		} else if e.flags&cqeBuffer != 0 {
			l.ring.receive.put(int(e.flags >> cqeBufferShift))
		}
	case purposeHangup:
		if c := l.owner(e.userData); c != nil {
			c.handleHangupCompletion(e)
		}
	case purposeWritable:
		if c := l.owner(e.userData); c != nil {
			c.uring.pollingWritable = false
			c.wake()
		}
	}
}

// A loop uses its ring for its Conns if it has one, and otherwise epoll. Listening sockets and the
// eventfd always use epoll, and the ring polls the epoll descriptor. The reverse does not work: epoll
// sees no event on the ring while completions are deferred until this thread fetches them.

// startRing binds the loop's ring, if any, to the calling thread.
func (l *Loop) startRing() {
	if l.ring == nil {
		return
	}
	l.ring.failure = l.ring.enable()
	if l.ring.failure == nil {
		l.watchEpoll()
	}
}

// watchReadable arranges for an event when input arrives.
func (c *Conn) watchReadable() error {
	switch {
	case c.loop.ring != nil:
		c.requestRecv()
	case !c.watched:
		return c.addToEpoll()
	}
	return nil
}

func (c *Conn) addToEpoll() error {
	c.watched = true
	if c.paused {
		return c.loop.register(c.fd, pausedEvents, c.serial)
	}
	return c.loop.register(c.fd, edgeEvents, c.serial)
}

func (c *Conn) removeFromEpoll() {
	if c.watched {
		c.watched = false
		_ = unix.EpollCtl(c.loop.epoll, unix.EPOLL_CTL_DEL, c.fd, nil)
	}
}
