package pool

import "time"

// Reads that a standby should have served can be many times what the primary can do, and writes have nowhere else to
// go. A pool therefore has a queue for each Class of requests. No connection is ever kept free for either: the classes
// matter only when a connection is released while both have waiters.

// Class says in which of a pool's queues a request waits.
type Class uint8

const (
	Ordinary Class = iota
	StandIn        // StandIn is a read that the primary serves in place of a standby.
	numClasses
)

const (
	// ordinaryWeight is how many connections ordinary requests get for each one that stand-ins get.
	ordinaryWeight = 3
	// maxStandInRest limits how long stand-ins leave a pool's only available connection to the ordinary requests.
	maxStandInRest = time.Second
)

// shares decides which class gets the next connection. It performs no I/O and reads no clock.
//
// A lease counts only during the tick in which it began and the next. The classes thus share the connections that keep
// changing hands, and a few long reports do not use up the share of the short reads.
type shares struct {
	tick    uint32
	recent  [numClasses][2]int // recent counts the leases from this tick and from the previous one.
	restEnd time.Time          // restEnd is when the stand-ins have made up for the duration of their last lease.
}

// share is what shares knows about one lease.
type share struct {
	class Class
	tick  uint32
	began time.Time // began is set only for a stand-in.
}

func (s *shares) advance(tick uint32) {
	for passed := min(tick-s.tick, 2); passed > 0; passed-- {
		for class, counts := range s.recent {
			s.recent[class] = [2]int{0, counts[0]}
		}
	}
	s.tick = tick
}

func (s *shares) add(lease share) {
	s.advance(lease.tick)
	s.recent[lease.class][0]++
}

func (s *shares) remove(lease share) {
	if age := s.tick - lease.tick; age < 2 {
		s.recent[lease.class][age]--
	}
}

// rest records that the lease of a stand-in has ended.
func (s *shares) rest(lease share, now time.Time) {
	s.restEnd = now.Add(min(ordinaryWeight*now.Sub(lease.began), maxStandInRest))
}

// next returns the class that gets a released connection if both have waiters. If no other connection changes hands,
// the classes share the time of this one.
func (s *shares) next(tick uint32, now time.Time) Class {
	s.advance(tick)
	ordinary, standIns := s.recent[Ordinary][0]+s.recent[Ordinary][1], s.recent[StandIn][0]+s.recent[StandIn][1]
	belowShare, rested := ordinaryWeight*standIns < ordinary, standIns == 0 && !now.Before(s.restEnd)
	if belowShare || rested {
		return StandIn
	}
	return Ordinary
}

// assignClass makes a new lease count for the class of its request. Every lease begins as an ordinary one.
func (p *Pool) assignClass(c *Conn, class Class) {
	if class == Ordinary {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shares.remove(c.share)
	c.share = share{class, p.tick(), time.Now()}
	p.shares.add(c.share)
}

// popWaiterLocked removes and returns the waiter that gets a released connection. There must be one.
func (p *Pool) popWaiterLocked() *Waiter {
	switch {
	case p.waiters[StandIn].len() == 0:
		return p.waiters[Ordinary].pop()
	case p.waiters[Ordinary].len() == 0:
		return p.waiters[StandIn].pop()
	}
	return p.waiters[p.shares.next(p.tick(), time.Now())].pop()
}

// waitQueues has a queue for each class.
type waitQueues [numClasses]waitQueue

func (q *waitQueues) len() int { return q[Ordinary].len() + q[StandIn].len() }

// first returns the oldest waiter. There must be one.
func (q *waitQueues) first() *Waiter {
	if q[Ordinary].len() == 0 || (q[StandIn].len() > 0 && q[StandIn].first().sequence < q[Ordinary].first().sequence) {
		return q[StandIn].first()
	}
	return q[Ordinary].first()
}
