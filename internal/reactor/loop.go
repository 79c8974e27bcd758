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

const edgeEvents = unix.EPOLLIN | unix.EPOLLOUT | unix.EPOLLRDHUP | unix.EPOLLET

// Loop is one event loop. All methods except Post must be called on the loop itself.
type Loop struct {
	index          int
	epoll          int
	eventfd        int
	events         []unix.EpollEvent
	ring           *ring                // ring does the I/O of the Conns. It is nil if the loop uses epoll.
	epollRequested bool                 // epollRequested is set while the ring is polling the epoll descriptor.
	completed      []cqe                // completed has the completions that have not been dispatched yet.
	singleEvent    bool                 // singleEvent is set while the iteration's only completion is dispatched.
	lastSerial     uint32               // lastSerial is the serial number of the last registered socket.
	busy           bool                 // busy is set while events arrive within maxRawWaitMs of each other.
	now            time.Time            // now is the start time of the current iteration.
	guard          func(time.Time) bool // guard is the function passed to Group.Guard, or nil.
	held           []*HoldGroup         // held has the groups whose traffic is being held.
	conns          []*Conn              // conns is indexed by file descriptor.
	listeners      map[int]*listener    // listeners is keyed by file descriptor.
	runq           []*Task
	pendingStarts  []pendingStart // pendingStarts has the idle Conns that are already readable.
	timers         timers
	recordBuf      []byte // recordBuf is a buffer for TLS records that are sent together.
	freeTasks      []*Task
	coroutines     coroutinePool
	work           sync.WaitGroup // work tracks the goroutines started by Await.
	ended          bool
	onPanic        func(any)
	epollErr       error       // epollErr is set when epoll_wait has failed.
	onFailure      func(error) // onFailure receives the error that made the loop restart.
	restartedAt    time.Time   // restartedAt is the time of the last restartWithEpoll.

	mu     sync.Mutex // mu guards the fields below.
	posted []func()
	closed bool
}

func newLoop(index int, ring *ring, onPanic func(any), onFailure func(error)) (*Loop, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll: %w", err)
	}
	efd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		unix.Close(epoll)
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	l := &Loop{index: index, epoll: epoll, eventfd: efd, ring: ring, onPanic: onPanic, onFailure: onFailure,
		events: make([]unix.EpollEvent, 256), listeners: map[int]*listener{}}
	return l, l.register(efd, unix.EPOLLIN, 0)
}

// Index returns the loop's position in its group, starting at 0.
func (l *Loop) Index() int { return l.index }

// Now returns the start time of the current iteration. It is a free clock that lags by the time spent
// in the iteration so far.
func (l *Loop) Now() time.Time { return l.now }

// Go runs f as a coroutine, starting immediately.
func (l *Loop) Go(f func(*Task)) { l.acquireTask().begin(f) }

// Post schedules f to run on the loop. Any goroutine may call it. If the loop has ended, Post drops f
// and returns false.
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
		_, _ = unix.Write(l.eventfd, one[:]) // This fails only if the eventfd is already signaled.
	}
	return true
}

// nextSerial returns a serial number for a registration. Events carry this number, because a descriptor
// may have been reused by the time they are dispatched.
func (l *Loop) nextSerial() uint32 {
	l.lastSerial++
	return l.lastSerial
}

func (l *Loop) register(fd int, flags, serial uint32) error {
	ev := unix.EpollEvent{Events: flags, Fd: int32(fd), Pad: int32(serial)}
	if err := unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, fd, &ev); err != nil {
		return fmt.Errorf("epoll_ctl: %w", err)
	}
	return nil
}

func (l *Loop) addConn(c *Conn) error {
	for c.fd >= len(l.conns) {
		l.conns = append(l.conns, make([]*Conn, max(64, len(l.conns)))...)
	}
	l.conns[c.fd], c.loop = c, l
	c.serial = l.nextSerial()
	c.requestHangup()
	if l.ring == nil || !c.readable { // Otherwise the Conn's buffered input must be read first.
		if err := c.watchReadable(); err != nil {
			return err
		}
	}
	c.flushPending()
	return nil
}

// pendingStart is a Conn whose handler is due to start. It includes the descriptor because the Conn may
// have moved to another loop by then, in which case this loop must not access it.
type pendingStart struct {
	fd int
	c  *Conn
}

// removeConn removes c from the loop's table of connections.
func (l *Loop) removeConn(c *Conn) {
	if c.fd < len(l.conns) && l.conns[c.fd] == c {
		l.conns[c.fd] = nil
	}
}

// unregister removes c from its loop and leaves the socket open.
func (c *Conn) unregister() {
	if c.fd < 0 || c.fd >= len(c.loop.conns) || c.loop.conns[c.fd] != c {
		return
	}
	c.removeFromEpoll()
	if c.loop.ring != nil {
		c.detachFromRing()
	}
	c.loop.removeConn(c)
	c.starting = false
}

func (l *Loop) startLater(c *Conn) {
	if !c.starting {
		c.starting = true
		l.pendingStarts = append(l.pendingStarts, pendingStart{c.fd, c})
	}
}

// acquireTask returns an unused Task.
func (l *Loop) acquireTask() *Task {
	if n := len(l.freeTasks); n > 0 {
		t := l.freeTasks[n-1]
		l.freeTasks = l.freeTasks[:n-1]
		return t
	}
	return &Task{loop: l, timerIndex: -1}
}

// releaseTask keeps t for reuse, unless there are enough spare tasks.
func (l *Loop) releaseTask(t *Task) {
	if len(l.freeTasks) < spareTasks {
		l.freeTasks = append(l.freeTasks, t)
	}
}

// run iterates until the loop is told to stop, and then shuts it down.
func (l *Loop) run() {
	l.now = time.Now()
	l.startRing()
	for !l.ended {
		l.iterate()
	}
	l.shutdown()
}

func (l *Loop) iterate() {
	l.poll()
	l.runReady()
	for len(l.timers) > 0 {
		t := l.timers.expire(l.now)
		if t == nil {
			break
		}
		t.resume()
	}
	l.runReady() // Run the tasks that the timers have woken before poll can block.
	l.coroutines.shrinkTo(spareTasks)
}

// runReady runs tasks until none is ready. A task that runs may wake others.
func (l *Loop) runReady() {
	for len(l.runq)+len(l.pendingStarts) > 0 {
		runq, starts := l.runq, l.pendingStarts
		l.runq, l.pendingStarts = nil, nil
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
				s.c.startHandler()
			}
		}
		l.runq, l.pendingStarts = reuse(runq, l.runq), reuse(starts, l.pendingStarts)
	}
}

// reuse returns current if it has elements, and otherwise old, emptied so that its array is reused.
func reuse[T any](old, current []T) []T {
	if len(current) > 0 {
		return current
	}
	clear(old)
	return old[:0]
}

// poll waits for events and dispatches them. While events are frequent it waits in a raw system call,
// because notifying the Go scheduler costs more than a microsecond each time. A raw call keeps its P,
// so after maxRawWaitMs without an event poll makes an ordinary system call. The signal with which the
// runtime stops goroutines for garbage collection interrupts a raw wait.
func (l *Loop) poll() {
	if err := l.fatalError(); err != nil {
		l.restartWithEpoll(err)
	}
	if len(l.completed) > 0 { // An earlier submit has already reaped some completions.
		l.beginIteration()
		l.dispatchCompletions()
		return
	}
	wait := l.pollEpoll
	if l.ring != nil {
		wait = l.pollRing
	}
	timeout := l.pollTimeout()
	if l.busy && wait(int(min(uint(timeout), maxRawWaitMs)), true) {
		return
	}
	l.busy = wait(timeout, false)
}

// pollEpoll waits for at most ms milliseconds, dispatches the events and reports whether there were
// any. If raw is set, it bypasses the Go scheduler.
func (l *Loop) pollEpoll(ms int, raw bool) bool {
	call := syscall.Syscall6
	if raw {
		call = syscall.RawSyscall6
	}
	n, _, errno := call(syscall.SYS_EPOLL_PWAIT, uintptr(l.epoll),
		uintptr(unsafe.Pointer(&l.events[0])), uintptr(len(l.events)), uintptr(ms), 0, 0)
	l.beginIteration()
	switch errno {
	case 0:
	case unix.EINTR:
		return false
	default:
		l.epollErr = fmt.Errorf("epoll_wait: %w", errno)
		return true
	}
	for _, ev := range l.events[:n] {
		l.dispatch(ev)
	}
	return n > 0
}

// maxRawWaitMs is the longest wait, in milliseconds, that bypasses the Go scheduler. With 1 ms, most
// waits would reprogram the processor's timer, which in a virtual machine costs as much as a third of a
// statement.
const maxRawWaitMs = 20

// pollTimeout returns how long poll may block, in milliseconds, or -1 for no limit.
func (l *Loop) pollTimeout() int {
	if len(l.timers) == 0 {
		return -1
	}
	left := time.Until(l.timers[0].deadline)
	return int(max(0, (left+time.Millisecond-1)/time.Millisecond))
}

func (l *Loop) dispatch(ev unix.EpollEvent) {
	fd, serial := int(ev.Fd), uint32(ev.Pad)
	if c := l.lookupConn(fd, serial); c != nil {
		c.handleEpollEvent(ev.Events)
		return
	}
	if fd == l.eventfd {
		l.runPosted()
		return
	}
	if a := l.listeners[fd]; a != nil && a.serial == serial {
		l.acceptAll(a)
	}
}

// lookupConn returns the Conn with the given descriptor and serial number, or nil if it is no longer
// registered.
func (l *Loop) lookupConn(fd int, serial uint32) *Conn {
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

// spareTasks is the number of unused tasks and coroutines to keep for the next burst of load.
const spareTasks = 256

// Trim frees unused tasks and coroutines, and the memory that a burst of load has left allocated.
func (l *Loop) Trim() {
	l.coroutines.shrinkTo(0)
	l.coroutines = coroutinePool{all: maps.Collect(maps.All(l.coroutines.all))}
	l.freeTasks, l.timers = nil, slices.Clone(l.timers)
}

// requestStop makes run return after the current iteration.
func (l *Loop) requestStop() { l.Post(func() { l.ended = true }) }

// shutdown unwinds all tasks and closes the loop's connections and descriptors.
func (l *Loop) shutdown() {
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
