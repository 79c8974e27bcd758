package reactor

import "iter"

// coroutine is a stack on which tasks run, one after the other.
type coroutine struct {
	task  *Task                   // nil while it has nothing to do
	next  func() (struct{}, bool) // run until the task waits or returns
	stop  func()
	yield func(struct{}) bool
}

// stopped unwinds a task whose loop ends.
type stopped struct{}

// coroutines are those of a loop.
type coroutines struct {
	all  map[*coroutine]struct{}
	free []*coroutine
}

// take finds one that has nothing to do, or makes it.
func (cs *coroutines) take() *coroutine {
	if n := len(cs.free); n > 0 {
		c := cs.free[n-1]
		cs.free = cs.free[:n-1]
		return c
	}
	c := &coroutine{}
	c.next, c.stop = iter.Pull(func(yield func(struct{}) bool) {
		c.yield = yield
		for yield(struct{}{}) {
			c.task.run()
			c.task = nil
			cs.free = append(cs.free, c)
		}
	})
	c.next()
	if cs.all == nil {
		cs.all = map[*coroutine]struct{}{}
	}
	cs.all[c] = struct{}{}
	return c
}

// keep ends those that have nothing to do, but for so many.
func (cs *coroutines) keep(n int) {
	for len(cs.free) > n {
		last := len(cs.free) - 1
		c := cs.free[last]
		cs.free[last], cs.free = nil, cs.free[:last]
		delete(cs.all, c)
		c.stop()
	}
}

// stop ends all: tasks that wait see a panic that only Task.run recovers, so their deferred calls
// are carried out.
func (cs *coroutines) stop() {
	for c := range cs.all {
		c.stop()
	}
}
