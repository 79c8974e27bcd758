package reactor

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Method is the kernel interface that loops use to wait for sockets.
type Method int

const (
	Auto    Method = iota // Auto uses io_uring if it is available, unless epoll is cheaper on this host.
	IOUring               // IOUring always uses io_uring, which needs Linux 6.1.
	Epoll
)

// String returns the method's name.
func (m Method) String() string { return [...]string{"auto", "io_uring", "epoll"}[m] }

// Group is a fixed number of loops.
type Group struct {
	// OnFailure is called when a loop's io_uring or epoll instance fails. The loop continues with a new
	// epoll instance and keeps its connections. OnFailure may be nil, and must be set before Run.
	OnFailure func(error)

	loops []*Loop
	next  atomic.Uint32
	costs Costs
}

// CPUs is the number of processors that the process may use. It is read before NewGroup changes GOMAXPROCS,
// which the runtime derives from a container's CPU limit.
var CPUs = min(runtime.NumCPU(), runtime.GOMAXPROCS(0))

// NewGroup creates n loops. If a task panics, onPanic is called on the goroutine that did; the task ends and the loop
// continues. NewGroup raises GOMAXPROCS, because a busy loop keeps a P.
func NewGroup(n int, method Method, onPanic func(any)) (*Group, error) {
	rings, costs, err := newRings(n, method)
	if err != nil {
		return nil, err
	}
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), CPUs+n))
	g := &Group{costs: costs}
	for i := range n {
		l, err := newLoop(i, rings[i], onPanic, g.reportFailure)
		if err != nil {
			return nil, err
		}
		g.loops = append(g.loops, l)
	}
	return g, nil
}

// newRings creates a ring for each loop. All entries are nil if the loops are to use epoll.
func newRings(n int, method Method) (rings []*ring, costs Costs, err error) {
	rings = make([]*ring, n)
	if method == Epoll {
		return rings, costs, nil
	}
	costs.IOUring, err = benchmarkRing()
	if method == Auto && err == nil {
		costs.Epoll, _ = runBenchmark(nil) // If epoll fails, its cost is 0 and io_uring is chosen.
		if costs.cheaper() == Epoll {
			return rings, costs, nil
		}
	}
	for i := 0; i < n && err == nil; i++ {
		if rings[i], err = newRing(); err != nil {
			closeRings(rings[:i])
			clear(rings)
		}
	}
	if method == IOUring {
		return rings, costs, err
	}
	return rings, costs, nil
}

func closeRings(rings []*ring) {
	for _, r := range rings {
		r.close()
	}
}

// Method returns the method that the loops use, which is never Auto.
func (g *Group) Method() Method {
	if g.loops[0].ring == nil {
		return Epoll
	}
	return IOUring
}

// Costs returns the measurements on which Auto based its choice.
func (g *Group) Costs() Costs { return g.costs }

// Loops returns all loops, ordered by index.
func (g *Group) Loops() []*Loop { return g.loops }

// Next picks a loop for a new connection, round-robin.
func (g *Group) Next() *Loop { return g.loops[int(g.next.Add(1)-1)%len(g.loops)] }

func (g *Group) reportFailure(err error) {
	if g.OnFailure != nil {
		g.OnFailure(err)
	}
}

// Run runs the loops and returns when all have ended after Stop. It always returns nil, because a loop
// recovers from every failure.
func (g *Group) Run() error {
	var wg sync.WaitGroup
	for _, l := range g.loops {
		wg.Go(func() {
			runtime.LockOSThread()
			l.run()
		})
	}
	wg.Wait()
	return nil
}

// Stop tells the loops to end. Waiting tasks are unwound, and their deferred calls run. Stop returns
// immediately; Run returns when the loops have ended.
func (g *Group) Stop() {
	for _, l := range g.loops {
		l.requestStop()
	}
}

// Guard makes each loop call f whenever it wakes up, before it handles any event, because the loop may
// have been suspended for any length of time. If f returns true, the loop first runs its posted
// functions. Guard must be called before Run. f must be safe for concurrent use, and fast unless it
// returns true. The loop stands still until f returns.
func (g *Group) Guard(f func(now time.Time) bool) {
	for _, l := range g.loops {
		l.guard = f
	}
}

// CallGuard calls the guard for a goroutine that serves a client outside the loop, and returns its result.
// It may block, and is safe for concurrent use.
func (l *Loop) CallGuard() bool { return l.guard != nil && l.guard(time.Now()) }

// beginIteration updates the loop's clock and calls the guard.
func (l *Loop) beginIteration() {
	l.now = time.Now()
	if l.guard != nil && l.guard(l.now) {
		l.now = time.Now()
		l.runPosted()
	}
}
