package guard

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgherd/pgherd/internal/report"
)

func limited(n int) (*Set, *Guard) {
	s := new(Set)
	s.Replace([]report.Rule{{ID: "a", Limit: n}})
	return s, s.Current().Find("a")
}

func TestSlotsGoToWaitersInOrder(t *testing.T) {
	t.Parallel()
	set, g := limited(1)
	var a, b, c, d Slots
	if !a.Take(g, 1) || !a.Take(g, 2) || b.Take(g, 1) {
		t.Fatal("one slot must cover the batches of one session, and no other session")
	}
	gone, first, second := b.Enqueue(g, func() {}), c.Enqueue(g, func() {}), d.Enqueue(g, func() {})
	gone.Leave()
	a.BatchAnswered()
	if first.Granted() {
		t.Error("the slot was released before the second batch was answered")
	}
	a.BatchAnswered()
	if !first.Granted() || second.Granted() || a.Take(g, 1) {
		t.Error("the slot must go to the oldest waiter")
	}
	set.Replace([]report.Rule{{ID: "a", Limit: 2}})
	if !second.Granted() {
		t.Error("a higher limit must admit a waiter")
	}
	first.Leave()
	second.Leave()
	c.Release()
	if got := set.Report()[0]; got.Running != 1 || got.Waiting != 0 || got.Delayed != 3 || !b.Empty() {
		t.Errorf("the rule is %+v", got)
	}
}

func TestWaitsEndWithTheLimit(t *testing.T) {
	t.Parallel()
	for _, next := range [][]report.Rule{nil, {{ID: "a"}}} {
		set, g := limited(1)
		var a, b Slots
		a.Take(g, 1)
		woken := false
		w := b.Enqueue(g, func() { woken = true })
		set.Replace(next)
		if !woken || !w.Granted() || g.Blocks() != (next != nil) {
			t.Errorf("after the change to %+v: woken %v, blocked %v", next, woken, g.Blocks())
		}
	}
}

func TestRulesExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var set Set
		now := time.Now()
		set.Replace([]report.Rule{{ID: "past", Expires: now}, {ID: "b", Expires: now.Add(2 * time.Hour)}, {ID: "a", Expires: now.Add(time.Hour)}})
		for want := 2; want > 0; want-- {
			if got := set.Report(); len(got) != want || set.Current().Find("b") == nil {
				t.Errorf("the rules are %+v, want %d", got, want)
			}
			time.Sleep(time.Hour + time.Second)
		}
		if set.Current() != nil {
			t.Error("the query path still sees rules")
		}
	})
}

func TestLimitHoldsUnderContention(t *testing.T) {
	t.Parallel()
	set, g := limited(2)
	var running atomic.Int32
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			var s Slots
			for range 500 {
				if !s.Take(g, 1) {
					granted := make(chan struct{})
					w := s.Enqueue(g, func() { close(granted) })
					<-granted
					w.Leave()
				}
				if n := running.Add(1); n > 2 {
					t.Errorf("%d are running", n)
				}
				running.Add(-1)
				s.BatchAnswered()
			}
		})
	}
	all.Wait()
	if got := set.Report()[0]; got.Running != 0 || got.Waiting != 0 {
		t.Errorf("the rule is %+v", got)
	}
}
