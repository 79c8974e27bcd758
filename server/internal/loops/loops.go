// Package loops lets any goroutine reach state that belongs to an event loop, and wake the tasks that
// wait there.
package loops

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/crash"
	"github.com/pgherd/pgherd/internal/reactor"
)

// Call runs f on an event loop and waits for it. After an error, f may still run later.
func Call(ctx context.Context, l *reactor.Loop, f func()) error {
	done := make(chan struct{})
	if !l.Post(func() { f(); close(done) }) {
		return errors.New("event loop has stopped") // The new process of a takeover recognizes this text.
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// ChunkSize is how many elements Visit visits in one go. Statements on the same event loop wait for
// that long.
const ChunkSize = 100

// Visit calls list, and then f for each element of the result, on an event loop. The loop serves its
// clients between chunks.
func Visit[T any](ctx context.Context, l *reactor.Loop, list func() []T, f func(T)) error {
	var all []T
	if err := Call(ctx, l, func() { all = list() }); err != nil {
		return err
	}
	for chunk := range slices.Chunk(all, ChunkSize) {
		err := Call(ctx, l, func() {
			for _, x := range chunk {
				f(x)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Read calls each, which runs f on event loops, for an f that changes nothing there. A panic in such a function leaves
// the loop intact, so it becomes the error instead of ending the process.
func Read[T any](ctx context.Context, log hclog.Logger, each func(context.Context, func(T)) error, f func(T)) error {
	var failure error
	err := each(ctx, func(x T) {
		if failure == nil {
			failure = crash.Catch(log, func() { f(x) })
		}
	})
	if err != nil {
		return err // An event loop may still be setting failure.
	}
	return failure
}

// Signal wakes the tasks, on any event loop, that wait for an event.
type Signal struct {
	byLoop     []*waiters
	broadcasts atomic.Uint64
}

// waiters holds the waiting tasks of one event loop.
type waiters struct {
	loop  *reactor.Loop
	tasks []*reactor.Task
	count atomic.Int32 // count is len(tasks), for other goroutines.
}

// NewSignal returns a Signal for the tasks of these event loops.
func NewSignal(all []*reactor.Loop) *Signal {
	s := &Signal{}
	for _, l := range all {
		s.byLoop = append(s.byLoop, &waiters{loop: l})
	}
	return s
}

// Watch registers a task to be woken by the next Broadcast. It must run on the task's loop.
func (s *Signal) Watch(t *reactor.Task) {
	w := s.byLoop[t.Loop().Index()]
	w.tasks = append(w.tasks, t)
	w.count.Store(int32(len(w.tasks)))
}

// Broadcasts returns the number of broadcasts so far.
func (s *Signal) Broadcasts() uint64 { return s.broadcasts.Load() }

// WatchSince is like Watch, for a task that got seen from Broadcasts before it examined the state. If it
// has missed a broadcast since then, its next wait ends at once. It returns the new value of seen.
func (s *Signal) WatchSince(t *reactor.Task, seen uint64) uint64 {
	s.Watch(t)
	now := s.Broadcasts()
	if now != seen {
		t.Wake()
	}
	return now
}

// Broadcast wakes the registered tasks. It may be called from any goroutine.
func (s *Signal) Broadcast() {
	s.broadcasts.Add(1)
	for _, w := range s.byLoop {
		if w.count.Load() > 0 {
			w.loop.Post(w.wake)
		}
	}
}

func (w *waiters) wake() {
	for _, t := range w.tasks {
		t.Wake()
	}
	clear(w.tasks)
	w.tasks = w.tasks[:0]
	w.count.Store(0)
}
