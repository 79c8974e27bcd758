package guard

import (
	"container/list"
	"slices"
)

// Slots holds the slots of one session. Its zero value has none. Only one goroutine may use it.
type Slots struct{ held []slot }

type slot struct {
	guard   *Guard
	batches int // batches is the number of answered batches after which the slot is released.
}

// Empty reports whether the session has no slot.
func (s *Slots) Empty() bool { return len(s.held) == 0 }

// Lacks reports whether the session has no slot of g.
func (s *Slots) Lacks(g *Guard) bool { return s.index(g) < 0 }

func (s *Slots) index(g *Guard) int {
	return slices.IndexFunc(s.held, func(x slot) bool { return x.guard == g })
}

// Take makes sure that the session has a slot of g until the given number of batches has been answered. It
// returns false if no slot is free.
func (s *Slots) Take(g *Guard, batches int) bool { return s.take(g, batches, false) }

// Adopt is like Take, but ignores the limit. It is for a statement that was running before its rule existed.
func (s *Slots) Adopt(g *Guard, batches int) { s.take(g, batches, true) }

func (s *Slots) take(g *Guard, batches int, force bool) bool {
	if i := s.index(g); i >= 0 {
		s.held[i].batches = max(s.held[i].batches, batches)
		return true
	}
	if !g.take(force) {
		return false
	}
	s.held = append(s.held, slot{g, batches})
	return true
}

// BatchAnswered releases the slots that only the answered batch needed.
func (s *Slots) BatchAnswered() {
	kept := s.held[:0]
	for _, x := range s.held {
		x.batches--
		if x.batches > 0 {
			kept = append(kept, x)
		} else {
			x.guard.release()
		}
	}
	s.held = kept
}

// Release releases all slots.
func (s *Slots) Release() {
	for _, x := range s.held {
		x.guard.release()
	}
	s.held = nil
}

// Waiter is a session's place in the queue of a guard.
type Waiter struct {
	slots *Slots
	guard *Guard
	wake  func()
	place *list.Element // place is nil once the waiter has been given a slot. guard.mu guards it.
}

// Enqueue queues the session for a slot of g, which it must not have. wake is called on any goroutine once
// the slot is granted, and must not block. The caller must call Leave in any case.
func (s *Slots) Enqueue(g *Guard, wake func()) *Waiter {
	g.mu.Lock()
	defer g.mu.Unlock()
	w := &Waiter{slots: s, guard: g, wake: wake}
	w.place = g.queue.PushBack(w)
	g.delayed++
	g.grant()
	return w
}

// Granted reports whether the wait is over.
func (w *Waiter) Granted() bool {
	w.guard.mu.Lock()
	defer w.guard.mu.Unlock()
	return w.place == nil
}

// Leave leaves the queue. If a slot has been granted, the session has it for its next batch.
func (w *Waiter) Leave() {
	w.guard.mu.Lock()
	defer w.guard.mu.Unlock()
	if w.place != nil {
		w.guard.queue.Remove(w.place)
		return
	}
	w.slots.held = append(w.slots.held, slot{w.guard, 1})
}
