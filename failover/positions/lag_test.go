package positions

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestLag checks that the two bounds enclose a standby's lag closely, however old its position is.
func TestLag(t *testing.T) {
	t.Parallel()
	var h lsnHistory
	if lag, complete := h.lag(at(time.Second), 5); lag != 0 || !complete.IsZero() {
		t.Errorf("without a history: %v, %v", lag, complete)
	}
	const first, last = 10, 600_000 // The position is the time in milliseconds.
	for ms := first; ms <= last; ms++ {
		h.add(at(time.Duration(ms)*time.Millisecond), cluster.LSN(ms))
	}
	now := at(last * time.Millisecond)
	for _, behind := range []int{0, 1, 2, 100, 5000, 60_000, last - first} {
		want := time.Duration(behind) * time.Millisecond
		lag, complete := h.lag(now, cluster.LSN(last-behind))
		if most := now.Sub(complete); lag > want || most < want || most-lag > want/16+time.Millisecond {
			t.Errorf("a lag of %v is said to be between %v and %v", want, lag, most)
		}
	}
	if _, complete := h.lag(now, first-1); !complete.IsZero() {
		t.Errorf("a standby behind the first poll is complete at %v", complete)
	}
	now = now.Add(time.Minute)
	h.add(now, last) // The primary is idle.
	if lag, complete := h.lag(now, last); lag != 0 || complete != now {
		t.Errorf("at the end of an idle primary's WAL: %v, %v", lag, complete)
	}
	if lag, _ := h.lag(now, last-1); lag != time.Minute {
		t.Errorf("lag behind an idle primary is %v", lag)
	}
	h.add(now.Add(time.Hour), last+1) // The polls have failed for an hour.
	if _, complete := h.lag(now.Add(time.Hour), last); complete != now {
		t.Errorf("after a gap, the standby is complete at %v", complete)
	}
}

// TestUsualLag checks that the meter follows a lasting change with few polls, and ignores a pause.
func TestUsualLag(t *testing.T) {
	t.Parallel()
	var m lagMeter
	var mark cluster.Mark
	for _, step := range []struct{ lag, times, want time.Duration }{
		{0, 5, 0}, {300, 2, 0}, {0, 5, 0}, {5, 3, 5}, {50, 3, 50}, {60_000, 3, 500}, {0, 3, 0},
	} {
		for range step.times {
			mark = cluster.Mark{Began: at(time.Duration(mark.LSN) * time.Second), LSN: mark.LSN + 1}
			m.follow(mark)
			polls := 0
			for due, needed := m.due(); needed && polls < 100; due, needed = m.due() {
				began, replayed := due.Add(50*time.Microsecond), mark.LSN
				if polls++; began.Sub(mark.Began) < step.lag*time.Millisecond {
					replayed--
				}
				m.observe(began, replayed)
			}
			if polls > 11 || (step.lag == 0 && polls != 1) {
				t.Errorf("%d polls for a lag of %d ms", polls, step.lag)
			}
		}
		if got, want := m.usual(), step.want*time.Millisecond; got < want*2/3 || got > want*3/2 {
			t.Errorf("after %d lags of %d ms, the usual one is %v", step.times, step.lag, got)
		}
	}
}
