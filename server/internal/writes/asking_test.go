package writes

import (
	"testing"
	"time"
)

func TestAskingTally(t *testing.T) {
	// A phase has so many reads in each second, of which so many ask.
	type phase struct {
		length       time.Duration
		asked, reads int
	}
	for name, c := range map[string]struct {
		phases []phase
		want   time.Duration
	}{
		"all reads ask":          {[]phase{{time.Hour, 100, 100}}, time.Hour},
		"most reads ask":         {[]phase{{time.Hour, 60, 100}}, time.Hour},
		"a short gap":            {[]phase{{time.Hour, 100, 100}, {5 * time.Second, 0, 100}, {55 * time.Second, 100, 100}}, 61 * time.Minute},
		"a short failure":        {[]phase{{time.Hour, 0, 100}, {20 * time.Second, 100, 100}, {40 * time.Second, 0, 100}}, 0},
		"a job has ended":        {[]phase{{time.Hour, 100, 100}, {time.Minute, 0, 100}}, 0},
		"two jobs":               {[]phase{{time.Hour, 100, 100}, {time.Hour, 0, 0}, {time.Hour, 100, 100}}, time.Hour},
		"rare writes elsewhere":  {[]phase{{time.Hour, 100, 3000}}, 0},
		"only an exporter reads": {[]phase{{time.Hour, 3, 3}}, 0},
	} {
		var tally AskingTally
		now := time.Unix(1e9, 0)
		tally.Add(now, 0, 0)
		for _, p := range c.phases {
			for range p.length / time.Second {
				now = now.Add(time.Second)
				tally.Add(now, p.asked, p.reads)
			}
		}
		if got := tally.Lasted(); got != c.want {
			t.Errorf("%s: reads have asked for %v, want %v", name, got, c.want)
		}
	}
}
