package pool

import (
	"container/list"

	"github.com/pgherd/pgherd/internal/reactor"
)

// Reads that a standby should have served can be many times what the primary can do, and writes have nowhere else to
// go. Such a read therefore waits for its Turn before it asks the pool for a connection. Together they get seven
// eighths of the pool, or one quarter while any request waits for a connection.

// Turn is a read's claim to the spare connections of a pool. The zero value claims nothing. It belongs to one task,
// and must not be copied before End.
type Turn struct {
	pool  *Pool
	task  *reactor.Task
	loop  *reactor.Loop
	place *list.Element // place is nil once the turn has come. The pool's mutex guards it.
}

// turns holds a pool's claims.
type turns struct {
	granted int
	waiting list.List
}

// Take reports whether the turn has come. If not, it keeps a place in the queue, and wakes the task when it has.
func (t *Turn) Take(p *Pool, task *reactor.Task) bool {
	if t.pool != p {
		t.End()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.grantTurnsLocked()
	if t.pool == nil {
		if t.pool, t.task, t.loop = p, task, task.Loop(); p.hasSpareLocked() {
			p.turns.granted++
		} else {
			t.place = p.turns.waiting.PushBack(t)
		}
	}
	return t.place == nil
}

// End gives up the turn or the place in the queue, if there is one.
func (t *Turn) End() {
	if t.pool != nil {
		t.pool.endTurn(t)
	}
}

func (p *Pool) endTurn(t *Turn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.place != nil {
		p.turns.waiting.Remove(t.place)
	} else {
		p.turns.granted--
	}
	*t = Turn{}
	p.grantTurnsLocked()
}

func (p *Pool) hasSpareLocked() bool {
	size := p.limits.Size
	if grows := p.dialing > 0 && p.open < p.capacityLocked(); p.waiters.len() > 0 && !grows {
		return p.turns.granted < max(1, size/4)
	}
	return p.turns.granted < max(1, size-max(1, size/8))
}

func (p *Pool) grantTurnsLocked() {
	for p.turns.waiting.Len() > 0 && p.hasSpareLocked() {
		t := p.turns.waiting.Remove(p.turns.waiting.Front()).(*Turn)
		t.place = nil
		p.turns.granted++
		post(t.loop, t.task.Wake)
	}
}
