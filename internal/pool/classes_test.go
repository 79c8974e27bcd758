package pool

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestNoConnectionStaysFree checks, for random pool sizes and orders of events, that a client waits only while every
// connection is in use, and that the reports count it.
func TestNoConnectionStaysFree(t *testing.T) {
	random := rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	for range 20 {
		size, loops := 1+random.IntN(9), 1+random.IntN(2)
		b := newFixture(t, size, loops)
		var waiting []*client
		var held []*Conn
		for range 100 {
			if len(held) > 0 && random.IntN(5) < 2 {
				i := random.IntN(len(held))
				b.release(held[i])
				held = slices.Delete(held, i, i+1)
			} else {
				waiting = append(waiting, b.startClientAs(b.pool, random.IntN(loops), Class(random.IntN(2))))
			}
			b.pools.ticks.Add(uint32(random.IntN(10) / 9))
			b.await("the free connections to be used", func() bool {
				waiting = slices.DeleteFunc(waiting, func(c *client) bool {
					if len(c.got) == 0 {
						return false
					}
					held = append(held, b.awaitConn(c))
					return true
				})
				return len(waiting) == 0 || len(held) == size
			})
			if got := b.pool.report().Waiting; got != len(waiting) {
				t.Fatalf("pool of %d: %d clients are reported to wait, want %d", size, got, len(waiting))
			}
		}
		for _, c := range waiting {
			c.giveUp()
			<-c.got
		}
	}
}

func TestStandInGetsTheReserve(t *testing.T) {
	b := newFixture(t, 1, 1)
	b.setLimits(Limits{Size: 1, ReserveSize: 1, ReserveTimeout: 5 * time.Second}, 0)
	b.awaitConn(b.startClientAs(b.pool, 0, StandIn))
	waiting := b.startClientAs(b.pool, 0, StandIn)
	b.assertWaiting(waiting)
	b.pools.ticks.Store(5)
	b.pools.reapOnce(5)
	b.awaitConn(waiting)
}

// TestNeitherClassStarves keeps both queues full for ten virtual minutes, while reports or long transactions occupy a
// part of the pool. Each class must get its part of the time of the other connections, and never go long without one.
func TestNeitherClassStarves(t *testing.T) {
	random := rand.New(rand.NewPCG(pgtest.Seed(t), 0))
	const run = 10 * time.Minute
	type lease struct {
		share
		ends time.Duration
	}
	for range 50 {
		size := 1 + random.IntN(24)
		occupied := random.IntN(size)
		var usual, served, used [numClasses]time.Duration
		for class := range usual {
			usual[class] = 5 * time.Millisecond << random.IntN(7)
		}
		name := fmt.Sprintf("%d of %d connections occupied, durations %v", occupied, size, usual)
		var s shares
		leases := make([]lease, size)
		for i := range leases {
			if leases[i].class = Class(random.IntN(2)); i < occupied {
				leases[i].ends = run
			}
			s.add(leases[i].share)
		}
		for {
			l := &leases[0]
			for i := range leases {
				if leases[i].ends < l.ends {
					l = &leases[i]
				}
			}
			if l.ends >= run {
				break
			}
			now, tick := time.Time{}.Add(l.ends), uint32(l.ends/time.Second)
			if s.remove(l.share); l.class == StandIn {
				s.rest(l.share, now)
			}
			class := s.next(tick, now)
			if gap := l.ends - served[class]; gap > 3*time.Second {
				t.Fatalf("%s: class %d got no connection for %v", name, class, gap)
			}
			took := usual[class]/2 + time.Duration(random.Int64N(int64(usual[class])))
			served[class], used[class] = l.ends, used[class]+took
			*l = lease{share{class, tick, now}, l.ends + took}
			s.add(l.share)
		}
		part := float64(used[StandIn]) / float64(used[StandIn]+used[Ordinary])
		// With one connection, each ordinary request may be followed by only one short read.
		least := min(0.15, 0.5*float64(usual[StandIn])/float64(usual[Ordinary]))
		if part < least || part > 0.51 {
			t.Errorf("%s: the stand-ins got %.2f of the time", name, part)
		}
	}
}
