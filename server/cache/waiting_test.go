package cache

import (
	"testing"
	"time"
)

func readThatFound(cost time.Duration) *Read {
	r := &Read{cache: &Cache{}, found: &answer{}, usage: &usage{}}
	r.found.cost.Store(int64(cost))
	return r
}

// TestWaitLimit checks which requests wait. In a pattern, "+" finds an answer and "-" does not.
func TestWaitLimit(t *testing.T) {
	const quick = 100 * time.Microsecond
	for _, c := range []struct {
		pattern    string
		cost, want time.Duration
	}{
		{"+", quick, usualWaitLimit},
		{"++-+", quick, usualWaitLimit},
		{"-+", quick, 0},
		{"-++", quick, 0},
		{"-+", slowRead, usualWaitLimit},
		{"-+", 8 * time.Second, time.Second},
	} {
		var s Streak
		for range 20 {
			for _, request := range c.pattern {
				s.Note(request == '+')
			}
		}
		if got := readThatFound(c.cost).WaitLimit(s, time.Unix(1000, 0)); got != c.want {
			t.Errorf("%s with reads of %v: waits for %v, want %v", c.pattern, c.cost, got, c.want)
		}
	}
}

// TestLossByWaiting runs a session for a simulated minute, with proofs of different durations.
func TestLossByWaiting(t *testing.T) {
	const cost = 100 * time.Microsecond
	for proof, wantSpeed := range map[time.Duration]float64{cost / 2: 2, 3 * cost: 0.97, time.Second: 0.97} {
		r, start, reads := readThatFound(cost), time.Unix(1000, 0), 0
		for now := start; now.Sub(start) < time.Minute; reads++ {
			waitLimit, outcome := r.WaitLimit(maxStreak, now), Unconfirmed
			if waitLimit >= proof {
				outcome = Hit
			}
			now = now.Add(min(waitLimit, proof))
			r.NoteWait(min(waitLimit, proof), outcome, now)
			if outcome != Hit {
				now = now.Add(cost)
			}
		}
		if speed := float64(reads) / float64(time.Minute/cost); speed < wantSpeed {
			t.Errorf("with proofs of %v, the session has %.3f times the speed that it has without the cache", proof, speed)
		}
	}
}

// TestCostsLessThanProof checks that only frequent, quick reads outside a block pass up their answer.
func TestCostsLessThanProof(t *testing.T) {
	for _, c := range []struct {
		cost    time.Duration
		lacks   proof
		inBlock bool
		want    bool
	}{{slowRead / 10, positions, false, true}, {slowRead, positions, false, false}, {slowRead / 10, decoding, false, false}, {slowRead / 10, positions, true, false}} {
		r := readThatFound(c.cost)
		r.lacks, r.InBlock = c.lacks, c.inBlock
		for i := 1; i <= establishedWaits; i++ {
			if got := r.CostsLessThanProof(); got != (c.want && i == establishedWaits) {
				t.Fatalf("%+v: %v at wait %d", c, got, i)
			}
		}
	}
}
