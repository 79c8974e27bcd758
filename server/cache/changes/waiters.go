package changes

import (
	"slices"
	"sync"

	"github.com/pgherd/pgherd/internal/cluster"
)

// waiters holds the functions that wait for a position.
type waiters struct {
	mu      sync.Mutex // mu guards the fields below.
	reached cluster.LSN
	list    []waiter
}

type waiter struct {
	lsn  cluster.LSN
	wake func()
}

// add registers wake, and returns false instead if lsn has already been reached.
func (w *waiters) add(lsn cluster.LSN, wake func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if lsn <= w.reached {
		return false
	}
	w.list = append(w.list, waiter{lsn, wake})
	return true
}

// release calls the functions that wait for reached or less. They may call add.
func (w *waiters) release(reached cluster.LSN) {
	var due []func()
	w.mu.Lock()
	w.reached = max(w.reached, reached)
	w.list = slices.DeleteFunc(w.list, func(x waiter) bool {
		if x.lsn <= reached {
			due = append(due, x.wake)
		}
		return x.lsn <= reached
	})
	w.mu.Unlock()
	for _, wake := range due {
		wake()
	}
}
