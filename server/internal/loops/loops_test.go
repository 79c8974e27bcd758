package loops

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/reactor"
)

// TestLoops checks that Visit reaches every element, that Broadcast wakes a task on another loop, and
// that Call fails once the loop has stopped.
func TestLoops(t *testing.T) {
	t.Parallel()
	group, err := reactor.NewGroup(2, reactor.Auto, func(r any) { t.Error(r) })
	if err != nil {
		t.Fatal(err)
	}
	stopped := make(chan error)
	go func() { stopped <- group.Run() }()
	loop, seen := group.Loops()[1], 0
	if err := Visit(t.Context(), loop, func() []int { return make([]int, 2*ChunkSize+1) }, func(int) { seen++ }); err != nil || seen != 2*ChunkSize+1 {
		t.Errorf("visited %d: %v", seen, err)
	}

	signal, watching, woken := NewSignal(group.Loops()), make(chan struct{}), make(chan bool, 1)
	loop.Post(func() {
		loop.Go(func(task *reactor.Task) {
			signal.Watch(task)
			close(watching)
			woken <- task.Wait(time.Now().Add(time.Minute))
		})
	})
	<-watching
	signal.Broadcast()
	if !<-woken {
		t.Error("the task was not woken")
	}

	group.Stop()
	if err := <-stopped; err != nil || Call(t.Context(), loop, func() {}) == nil {
		t.Errorf("Call must fail after Stop (%v)", err)
	}
}
