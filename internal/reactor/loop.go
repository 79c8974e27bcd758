package reactor

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const edges = unix.EPOLLIN | unix.EPOLLOUT | unix.EPOLLRDHUP | unix.EPOLLET

// Loop is one event loop. Its methods, but for Post, must be called on it.
type Loop struct {
	index      int
	epoll      int
	eventfd    int
	events     []unix.EpollEvent
	ring       *ring                // carries the Conns; nil: epoll does
	polling    bool                 // the ring has a request for epoll under way
	done       []cqe                // completions that are not dispatched yet
	lone       bool                 // the only one of them is being dispatched
	serial     uint32               // of the last socket that was registered
	busy       bool                 // events came within rawPatience of each other
	now        time.Time            // when the present turn began
	guard      func(time.Time) bool // see Group.Guard; nil: there is none
	conns      []*Conn              // by descriptor
	accepts    map[int]*accepting   // by listening socket
	runq       []*Task
	starts     []starter // idle with something to read already
	timers     timers
	sealed     []byte // room for records that go out at once
	free       []*Task
	coroutines coroutines
	work       sync.WaitGroup // goroutines of Await
	ended      bool
	panicked   func(any)
	failure    error       // epoll's
	failed     func(error) // told why the loop has begun anew
	renewed    time.Time   // when it has last done so

	mu     sync.Mutex // guards what follows
	posted []func()
	closed bool
}

func newLoop(index int, ring *ring, panicked func(any), failed func(error)) (*Loop, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll: %w", err)
	}
	efd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		unix.Close(epoll)
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	l := &Loop{index: index, epoll: epoll, eventfd: efd, ring: ring, panicked: panicked, failed: failed,
		events: make([]unix.EpollEvent, 256), accepts: map[int]*accepting{}}
	return l, l.register(efd, unix.EPOLLIN, 0)
}

// Index numbers the loops of a group from 0.
func (l *Loop) Index() int { return l.index }

// Now is when the present turn of the loop began: a clock that costs nothing, and is
// slow by what has been done in the turn so far.
func (l *Loop) Now() time.Time { return l.now }

// Go starts f as a coroutine, at once.
func (l *Loop) Go(f func(*Task)) { l.task().begin(f) }

// Post has f called on the loop, soon. Any goroutine may call it. After the
// loop has ended f is dropped and Post returns false.
func (l *Loop) Post(f func()) bool {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return false
	}
	l.posted = append(l.posted, f)
	first := len(l.posted) == 1
	l.mu.Unlock()
	if first {
		one := [8]byte{1}
		_, _ = unix.Write(l.eventfd, one[:]) // only fails when it is signalled already
	}
	return true
}

// nextSerial numbers what is registered: events carry the number, since a descriptor may
// have a new owner by the time that they are dispatched.
func (l *Loop) nextSerial() uint32 {
	l.serial++
	return l.serial
}

func (l *Loop) register(fd int, flags, serial uint32) error {
	ev := unix.EpollEvent{Events: flags, Fd: int32(fd), Pad: int32(serial)}
	if err := unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, fd, &ev); err != nil {
		return fmt.Errorf("epoll_ctl: %w", err)
	}
	return nil
}

func (l *Loop) adopt(c *Conn) error {
	for c.fd >= len(l.conns) {
		l.conns = append(l.conns, make([]*Conn, max(64, len(l.conns)))...)
	}
	l.conns[c.fd], c.loop = c, l
	c.serial = l.nextSerial()
	if l.ring == nil || !c.readable { // else what it brings along comes first
		if err := c.listen(); err != nil {
			return err
		}
	}
	c.pushOn()
	return nil
}

// starter is a Conn whose handler is to be started, by its descriptor: it may have
// gone to another loop by then, and must not be touched here any more.
type starter struct {
	fd int
	c  *Conn
}

// forget unregisters c, which is about to be closed.
func (l *Loop) forget(c *Conn) {
	if c.fd < len(l.conns) && l.conns[c.fd] == c {
		l.conns[c.fd] = nil
	}
}

// leave unregisters c, whose socket lives on.
func (c *Conn) leave() {
	if c.fd < 0 || c.fd >= len(c.loop.conns) || c.loop.conns[c.fd] != c {
		return
	}
	c.unwatch()
	if c.loop.ring != nil {
		c.delist()
	}
	c.loop.forget(c)
	c.starting = false
}

func (l *Loop) startLater(c *Conn) {
	if !c.starting {
		c.starting = true
		l.starts = append(l.starts, starter{c.fd, c})
	}
}

// task takes one that has nothing to do.
func (l *Loop) task() *Task {
	if n := len(l.free); n > 0 {
		t := l.free[n-1]
		l.free = l.free[:n-1]
		return t
	}
	return &Task{loop: l, index: -1}
}

// retire keeps t for the next job, unless there are enough.
func (l *Loop) retire(t *Task) {
	if len(l.free) < spareTasks {
		l.free = append(l.free, t)
	}
}

// run turns until the loop has been told to end, then unwinds its tasks.
func (l *Loop) run() {
	l.now = time.Now()
	l.startRing()
	for !l.ended {
		l.turn()
	}
	l.unwind()
}

func (l *Loop) turn() {
	l.poll()
	l.runReady()
	for len(l.timers) > 0 {
		t := l.timers.expire(l.now)
		if t == nil {
			break
		}
		t.resume()
	}
	l.runReady() // those whom these have woken: poll may block
	l.coroutines.keep(spareTasks)
}

// runReady goes on until nobody is left, for those who run may wake others.
func (l *Loop) runReady() {
	for len(l.runq)+len(l.starts) > 0 {
		runq, starts := l.runq, l.starts
		l.runq, l.starts = nil, nil
		for _, t := range runq {
			t.queued = false
			t.resume()
		}
		for _, s := range starts {
			if s.fd < 0 || l.conns[s.fd] != s.c {
				continue
			}
			s.c.starting = false
			if s.c.task == nil && s.c.handler != nil {
				s.c.start()
			}
		}
		l.runq, l.starts = reuse(runq, l.runq), reuse(starts, l.starts)
	}
}

// reuse keeps the array of old for a list that is empty so far.
func reuse[T any](old, now []T) []T {
	if len(now) > 0 {
		return now
	}
	clear(old)
	return old[:0]
}

// poll waits for events and dispatches them. While there are some now and then,
// it waits for them without telling the Go scheduler, which costs more than a
// microsecond each time; that keeps a P, so after a while without an event the
// scheduler hears of it. (The signal with which the runtime stops goroutines for
// garbage collection cuts a wait in the kernel short.)
func (l *Loop) poll() {
	if err := l.failing(); err != nil {
		l.startAnew(err)
	}
	if len(l.done) > 0 { // somebody has taken them on the way
		l.awake()
		l.completions()
		return
	}
	wait := l.pollEpoll
	if l.ring != nil {
		wait = l.pollRing
	}
	patience := l.patience()
	if l.busy && wait(int(min(uint(patience), rawPatience)), true) {
		return
	}
	l.busy = wait(patience, false)
}

// pollEpoll waits for at most ms milliseconds and reports whether anything came.
func (l *Loop) pollEpoll(ms int, quietly bool) bool {
	call := syscall.Syscall6
	if quietly {
		call = syscall.RawSyscall6
	}
	n, _, errno := call(syscall.SYS_EPOLL_PWAIT, uintptr(l.epoll),
		uintptr(unsafe.Pointer(&l.events[0])), uintptr(len(l.events)), uintptr(ms), 0, 0)
	l.awake()
	switch errno {
	case 0:
	case unix.EINTR:
		return false
	default:
		l.failure = fmt.Errorf("epoll_wait: %w", errno)
		return true
	}
	for _, ev := range l.events[:n] {
		l.dispatch(ev)
	}
	return n > 0
}

// rawPatience is how long a wait may be that the scheduler does not know of, in
// milliseconds. With 1 most waits would have the processor's timer set anew,
// which in a virtual machine costs as much as a third of a statement.
const rawPatience = 20

// patience is how long poll may block, in milliseconds; -1 is for ever.
func (l *Loop) patience() int {
	if len(l.timers) == 0 {
		return -1
	}
	left := time.Until(l.timers[0].deadline)
	return int(max(0, (left+time.Millisecond-1)/time.Millisecond))
}

func (l *Loop) dispatch(ev unix.EpollEvent) {
	fd, serial := int(ev.Fd), uint32(ev.Pad)
	if c := l.conn(fd, serial); c != nil {
		c.event(ev.Events)
		return
	}
	if fd == l.eventfd {
		l.runPosted()
		return
	}
	if a := l.accepts[fd]; a != nil && a.serial == serial {
		l.acceptAll(a)
	}
}

// conn is the Conn that was registered so; nil when it has gone.
func (l *Loop) conn(fd int, serial uint32) *Conn {
	if fd < len(l.conns) && l.conns[fd] != nil && l.conns[fd].serial == serial {
		return l.conns[fd]
	}
	return nil
}

func (l *Loop) runPosted() {
	var count [8]byte
	_, _ = unix.Read(l.eventfd, count[:])
	l.mu.Lock()
	posted := l.posted
	l.posted = nil
	l.mu.Unlock()
	for _, f := range posted {
		f()
	}
}

// spareTasks is how many tasks, and coroutines for them, a busy moment is likely to need.
const spareTasks = 256

// Trim lets go of the tasks and coroutines that have nothing to do, and of the room that a busy moment has needed.
func (l *Loop) Trim() {
	l.coroutines.keep(0)
	l.coroutines = coroutines{all: maps.Collect(maps.All(l.coroutines.all))}
	l.free, l.timers = nil, slices.Clone(l.timers)
}

// end makes run return after the present turn.
func (l *Loop) end() { l.Post(func() { l.ended = true }) }

// unwind ends all tasks, and closes what the loop has.
func (l *Loop) unwind() {
	l.coroutines.stop()
	l.work.Wait()
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.runPosted()
	for _, c := range l.conns {
		if c != nil {
			c.Close()
		}
	}
	if l.ring != nil {
		l.ring.close()
	}
	unix.Close(l.epoll)
	unix.Close(l.eventfd)
}
