package users

import (
	"context"
	"sync"
)

// Slots limits concurrent work, in total and for each key. Work that exceeds the limit of its key waits
// outside the common queue, so one key cannot keep the others waiting. It is safe for concurrent use.
type Slots struct {
	all    chan struct{} // all holds one element for each slot in use.
	perKey int

	mu   sync.Mutex // mu guards keys.
	keys map[string]*keySlots
}

type keySlots struct {
	used    chan struct{}
	callers int // callers counts the work that holds or waits for a slot.
}

// NewSlots returns total slots, of which one key may hold perKey.
func NewSlots(total, perKey int) *Slots {
	return &Slots{all: make(chan struct{}, total), perKey: perKey, keys: map[string]*keySlots{}}
}

// Acquire waits for a slot. ok is false if ctx ends first. Otherwise the caller must call release.
func (s *Slots) Acquire(ctx context.Context, key string) (release func(), ok bool) {
	own := s.count(key, 1)
	if take(ctx, own) {
		if take(ctx, s.all) {
			return func() {
				<-s.all
				<-own
				s.count(key, -1)
			}, true
		}
		<-own
	}
	s.count(key, -1)
	return nil, false
}

// count adds to the callers of a key, and returns the key's slots.
func (s *Slots) count(key string, callers int) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.keys[key]
	if k == nil {
		k = &keySlots{used: make(chan struct{}, s.perKey)}
		s.keys[key] = k
	}
	k.callers += callers
	if k.callers == 0 {
		delete(s.keys, key)
	}
	return k.used
}

func take(ctx context.Context, slots chan struct{}) bool {
	select {
	case slots <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}
