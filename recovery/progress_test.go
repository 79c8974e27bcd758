package recovery

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

func TestRateMeter(t *testing.T) {
	t.Parallel()
	start := time.Unix(1000, 0)
	m := rateMeter{began: start}
	steps := []struct {
		after  time.Duration
		done   int64
		report bool
		rate   float64
	}{
		{500 * time.Millisecond, 50, true, 100}, // The first observation is reported.
		{900 * time.Millisecond, 90, false, 100},
		{1500 * time.Millisecond, 300, true, 200},
		{1600 * time.Millisecond, 1000, true, 625}, // The last observation is reported.
	}
	for _, s := range steps {
		if got := m.observe(s.done, 1000, start.Add(s.after)); got != s.report {
			t.Errorf("after %v: report = %v, want %v", s.after, got, s.report)
		}
		if m.rate != s.rate {
			t.Errorf("after %v: rate = %v, want %v", s.after, m.rate, s.rate)
		}
	}
}

func TestRateMeterDescribe(t *testing.T) {
	t.Parallel()
	start := time.Unix(1000, 0)
	for _, c := range []struct {
		done, total int64
		want        string
	}{
		{0, 100 << 20, "0 bytes of 100 MB"},
		{40 << 20, 100 << 20, "40 MB of 100 MB, 20 MB/s, 3s left"},
		{100 << 20, 100 << 20, "100 MB of 100 MB, 50 MB/s"},
		{110 << 20, 100 << 20, "110 MB of 100 MB, 55 MB/s"},
		{1 << 30, 1<<30 + 1, "1024 MB of 1024 MB, 512 MB/s, 1s left"},
		{200 << 20, 1 << 40, "200 MB of 1024 GB, 100 MB/s, 2h54m44s left"},
	} {
		m := rateMeter{began: start}
		m.observe(c.done, c.total, start.Add(2*time.Second))
		if got := m.describe(c.done, c.total); got != c.want {
			t.Errorf("%d of %d: %q, want %q", c.done, c.total, got, c.want)
		}
	}
}

func TestStallDetector(t *testing.T) {
	t.Parallel()
	start := time.Unix(1000, 0)
	p := stallDetector{timeout: 10 * time.Second, changedAt: start}
	samples := []struct {
		after  time.Duration
		at     cluster.LSN
		giveUp bool
	}{
		{9 * time.Second, 0, false},
		{9 * time.Second, 5, false}, // Replay has advanced.
		{18 * time.Second, 5, false},
		{19 * time.Second, 5, true},
		{40 * time.Second, 6, false}, // Replay has advanced after all.
	}
	for _, l := range samples {
		if err := p.observe(l.at, start.Add(l.after)); (err != nil) != l.giveUp {
			t.Errorf("after %v at %v: %v, want to give up: %v", l.after, l.at, err, l.giveUp)
		}
	}
}

func TestStepsAndErrorsHaveNames(t *testing.T) {
	t.Parallel()
	for s := StepPreflight; s <= StepDone; s++ {
		if s.String() == "" {
			t.Errorf("step %d has no name", s)
		}
	}
	failed := &StepError{Node: 1, Step: StepStart, Err: errors.New("boom"), NodeState: "kept as /d.old-1"}
	for _, part := range []string{"node 1", "step start", "boom", "/d.old-1"} {
		if !strings.Contains(failed.Error(), part) {
			t.Errorf("%q lacks %q", failed, part)
		}
	}
	cancelled := &StepError{Node: 1, Step: StepBackup, Err: ErrClosed, NodeState: "unchanged"}
	if failed.SQLState() != "55000" || cancelled.SQLState() != "57014" {
		t.Errorf("SQLSTATEs %s and %s, want 55000 and 57014", failed.SQLState(), cancelled.SQLState())
	}
}

// TestReplayProgress checks that the progress is capped at the goal, although replay continues beyond
// it.
func TestReplayProgress(t *testing.T) {
	t.Parallel()
	for at, want := range map[cluster.LSN]int64{0x100: 0, 0x180: 0x80, 0x300: 0x100} {
		if done, total := replayProgress(0x200, 0x100, at); done != want || total != 0x100 {
			t.Errorf("at %s: %d of %d, want %d", at, done, total, want)
		}
	}
}

func TestLongCopy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		step    Step
		total   int64
		rate    float64
		elapsed time.Duration
		want    bool
	}{
		{StepBackup, 1 << 40, 0, 0, true},
		{StepBackup, 30 << 20, 0, 0, false},
		{StepBackup, 30 << 20, 5 << 20, 3 * time.Second, false},
		{StepRewind, 30 << 20, 32 << 10, 3 * time.Second, true},
		{StepCatchUp, 1 << 40, 0, 0, false},
		{StepFirstStage, 0, 0, 0, true},
	} {
		j := Job{Step: c.step}
		if j.Total, j.Rate = c.total, c.rate; j.isLongCopy(c.elapsed) != c.want {
			t.Errorf("%+v: got the opposite", c)
		}
	}
}
