package positions

import (
	"slices"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

var epochStart = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func at(d time.Duration) time.Time { return epochStart.Add(d) }

func TestPrimaryDue(t *testing.T) {
	t.Parallel()
	last := pollSchedule{last: at(0)}
	soon := func(d time.Duration) pollDemand { return pollDemand{latest: at(d)} }
	cases := []struct {
		name     string
		schedule pollSchedule
		demand   pollDemand
		want     time.Duration
	}{
		{"no position was ever needed", last, pollDemand{}, idlePollInterval},
		{"the last sample is recent enough", last, urgently(-1), idlePollInterval},
		{"a newer sample is needed", last, soon(time.Microsecond), minPollInterval},
		{"a statement waits for a newer sample", last, urgently(time.Microsecond), 0},
		{"a sample of the same instant is not newer", last, urgently(0), 0},
		{"the primary is a little late", last, late(urgently(0), 900*time.Microsecond), 0},
		{"the primary is busy", last, late(urgently(0), 2*time.Millisecond), 2 * time.Millisecond},
		{"the primary has stalled", last, late(urgently(0), time.Second), busyPollInterval},
		{"after an error", pollSchedule{last: at(0), failed: true}, urgently(time.Second), pollRetryDelay},
	}
	for _, c := range cases {
		if got := c.schedule.primaryDue(c.demand); !got.Equal(at(c.want)) {
			t.Errorf("%s: due after %v, want %v", c.name, got.Sub(epochStart), c.want)
		}
	}
}

func urgently(d time.Duration) pollDemand { return pollDemand{latest: at(d), urgent: at(d)} }

func late(d pollDemand, by time.Duration) pollDemand {
	d.lateness = by
	return d
}

func TestStandbyDue(t *testing.T) {
	t.Parallel()
	needed := func(d time.Duration) pollDemand { return pollDemand{latest: at(d), standbys: at(d)} }
	p := pollSchedule{}.afterPoll(at(0), 100, 100)
	if got := p.standbyDue(100, needed(0)); !got.Equal(at(idlePollInterval)) {
		t.Errorf("caught up: due %v", got)
	}
	if got := p.standbyDue(200, urgently(0)); !got.Equal(at(idlePollInterval)) {
		t.Errorf("behind, while statements wait only for the primary: due %v", got)
	}
	if got := p.standbyDue(200, needed(-demandWindow)); !got.Equal(at(idlePollInterval)) {
		t.Errorf("behind, without demand: due %v", got)
	}
	if got := p.standbyDue(200, late(needed(0), time.Second)); !got.Equal(at(busyPollInterval)) {
		t.Errorf("behind and busy: due %v", got)
	}
	gaps := func(progress cluster.LSN) (ms []int64) {
		for now, q := time.Duration(0), p; len(ms) < 15; {
			gap := q.standbyDue(200, needed(now)).Sub(at(now))
			ms, now = append(ms, gap.Milliseconds()), now+gap
			q = q.afterPoll(at(now), q.lsn+progress, 200)
		}
		return ms
	}
	if got := gaps(0); !slices.Equal(got, []int64{1, 1, 2, 2, 4, 4, 8, 8, 16, 16, 32, 32, 64, 64, 64}) {
		t.Errorf("poll intervals of a standby that makes no progress: %v", got)
	}
	if got := gaps(1); slices.Min(got) != 1 || slices.Max(got) != 1 {
		t.Errorf("poll intervals of a standby that advances, but stays behind: %v", got)
	}
}

// TestPollsPerSecond checks that a request every 100 us causes at most one poll per millisecond if no
// statement waits for it, and that an idle second causes only one poll.
func TestPollsPerSecond(t *testing.T) {
	t.Parallel()
	busy, idle := 0, 0
	p, q := pollSchedule{last: at(0)}, pollSchedule{last: at(0)}
	for now := time.Duration(0); now <= time.Second; now += 100 * time.Microsecond {
		if !p.primaryDue(pollDemand{latest: at(now)}).After(at(now)) {
			p, busy = p.afterPoll(at(now), 1, 1), busy+1
		}
		if !q.primaryDue(pollDemand{}).After(at(now)) {
			q, idle = q.afterPoll(at(now), 1, 1), idle+1
		}
	}
	if busy < 900 || busy > 1001 || idle != 1 {
		t.Errorf("polls: %d busy, %d idle", busy, idle)
	}
}
