package admin

import (
	"context"
	"sync/atomic"
)

// rowsFunc takes the rows of a view.
type rowsFunc = func(context.Context) ([][]any, error)

// sharedRows has those who ask at the same time get the same rows, which none of them may change.
// However many they are, the rows are taken for one at a time, and nobody gets any from before he asked.
type sharedRows struct {
	take   rowsFunc
	turn   chan struct{} // one slot: held by who takes or looks at what follows
	asking atomic.Int64
	begun  atomic.Uint64 // how often take has

	rows  [][]any // nil when nobody is asking
	taken uint64  // which time that was
}

func shared(take rowsFunc) rowsFunc {
	return (&sharedRows{take: take, turn: make(chan struct{}, 1)}).get
}

func (s *sharedRows) get(ctx context.Context) ([][]any, error) {
	before := s.begun.Load()
	s.asking.Add(1)
	select {
	case s.turn <- struct{}{}:
		defer s.leave()
	case <-ctx.Done():
		s.asking.Add(-1)
		return nil, context.Cause(ctx)
	}
	if s.taken <= before {
		number := s.begun.Add(1)
		rows, err := s.take(ctx)
		if err != nil {
			return nil, err // it may be this one's alone: the next tries for himself
		}
		s.rows, s.taken = rows, number
	}
	return s.rows, nil
}

func (s *sharedRows) leave() {
	if s.asking.Add(-1) == 0 {
		s.rows, s.taken = nil, 0
	}
	<-s.turn
}
