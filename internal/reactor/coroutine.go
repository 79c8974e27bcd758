package reactor

import "iter"

// coroutine is a reusable stack on which tasks run, one after another.
type coroutine struct {
	task  *Task                   // task is nil while the coroutine is unused.
	next  func() (struct{}, bool) // next runs the task until it waits or returns.
	stop  func()
	yield func(struct{}) bool
}

// stopped is the panic value that unwinds a task when its loop stops, or after a panic in Task.Await.
type stopped struct{}

// coroutinePool holds the coroutines of one loop.
type coroutinePool struct {
	all  map[*coroutine]struct{}
	free []*coroutine
}

// acquire returns an unused coroutine, creating one if necessary.
func (p *coroutinePool) acquire() *coroutine {
	if n := len(p.free); n > 0 {
		c := p.free[n-1]
		p.free = p.free[:n-1]
		return c
	}
	c := &coroutine{}
	c.next, c.stop = iter.Pull(func(yield func(struct{}) bool) {
		c.yield = yield
		for yield(struct{}{}) {
			c.task.run()
			c.task = nil
			p.free = append(p.free, c)
		}
	})
	c.next()
	if p.all == nil {
		p.all = map[*coroutine]struct{}{}
	}
	p.all[c] = struct{}{}
	return c
}

// shrinkTo stops all but n of the unused coroutines.
func (p *coroutinePool) shrinkTo(n int) {
	for len(p.free) > n {
		last := len(p.free) - 1
		c := p.free[last]
		p.free[last], p.free = nil, p.free[:last]
		delete(p.all, c)
		c.stop()
	}
}

// stop ends all coroutines. A waiting task gets a panic that only Task.run recovers, so its deferred
// calls run.
func (p *coroutinePool) stop() {
	for c := range p.all {
		c.stop()
	}
}
