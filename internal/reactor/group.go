package reactor

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// Method is how loops hear of their sockets.
type Method int

const (
	Auto    Method = iota // io_uring if the kernel has it for us, unless epoll proves cheaper on this machine
	IOUring               // always (Linux 6.1)
	Epoll
)

// String is the word for it.
func (m Method) String() string { return [...]string{"auto", "io_uring", "epoll"}[m] }

// Group is a fixed number of loops.
type Group struct {
	// Failed is told when the kernel has refused what a loop lives on. The loop goes on with
	// epoll, and keeps its connections. It may be nil, and is set before Run.
	Failed func(error)

	loops []*Loop
	next  atomic.Uint32
	costs Costs
}

// NewGroup makes n loops. panicked is told of a panic in a task, on its loop;
// the task ends, the loop goes on. It raises GOMAXPROCS: a busy loop keeps a P.
func NewGroup(n int, method Method, panicked func(any)) (*Group, error) {
	rings, costs, err := newRings(n, method)
	if err != nil {
		return nil, err
	}
	runtime.GOMAXPROCS(max(runtime.GOMAXPROCS(0), runtime.NumCPU()+n))
	g := &Group{costs: costs}
	for i := range n {
		l, err := newLoop(i, rings[i], panicked, g.failed)
		if err != nil {
			return nil, err
		}
		g.loops = append(g.loops, l)
	}
	return g, nil
}

// newRings makes a ring for each loop; none for any of them if they use epoll.
func newRings(n int, method Method) (rings []*ring, costs Costs, err error) {
	rings = make([]*ring, n)
	if method == Epoll {
		return rings, costs, nil
	}
	if costs.IOUring, err = tryRing(); method == Auto && err == nil {
		costs.Epoll, _ = try(nil) // then the ring is all that works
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

// Method is what the loops use: Auto has been decided.
func (g *Group) Method() Method {
	if g.loops[0].ring == nil {
		return Epoll
	}
	return IOUring
}

// Costs are what Auto was decided by.
func (g *Group) Costs() Costs { return g.costs }

// Loops are all loops, by index.
func (g *Group) Loops() []*Loop { return g.loops }

// Next picks a loop for a new connection, in turn.
func (g *Group) Next() *Loop { return g.loops[int(g.next.Add(1)-1)%len(g.loops)] }

func (g *Group) failed(err error) {
	if g.Failed != nil {
		g.Failed(err)
	}
}

// Run runs the loops until Stop; then all have ended. There is no error: whatever fails, a
// loop goes on.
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

// Stop ends the loops: tasks that wait are unwound, their deferred calls run.
// It returns at once; Run returns when all is done.
func (g *Group) Stop() {
	for _, l := range g.loops {
		l.end()
	}
}
