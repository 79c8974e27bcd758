package failover

import (
	"errors"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
)

// TestTimelineCache checks that a monitor opens a replication connection only when the timeline may
// have changed.
func TestTimelineCache(t *testing.T) {
	t.Parallel()
	var l timelineCache
	now, second := time.Unix(1000, 0), cluster.History{Timeline: 2, Ancestors: []cluster.Ancestor{{Timeline: 1, Switch: 500}}}
	for _, c := range []struct {
		name            string
		r               decide.Report
		refuses         bool
		asks            bool
		timeline        cluster.Timeline
		inexact, unread bool
	}{
		{name: "it streams timeline 1", r: decide.Report{Started: 1, Timeline: 1, Replayed: 400}, timeline: 1, unread: true},
		{name: "its receiver has ended", r: decide.Report{Started: 1, Timeline: 1, Replayed: 400, TimelineUncertain: true}, timeline: 1, unread: true},
		{name: "it continues replay without a receiver", r: decide.Report{Started: 1, Timeline: 1, Replayed: 600, TimelineUncertain: true}, asks: true, timeline: 2},
		{name: "its restartpoint is old", r: decide.Report{Started: 1, Timeline: 1, Replayed: 700, TimelineUncertain: true}, timeline: 2},
		{name: "it restarts and refuses", r: decide.Report{Started: 2, Timeline: 1, Replayed: 700, TimelineUncertain: true}, refuses: true, asks: true, timeline: 1, inexact: true, unread: true},
		{name: "the query is not retried at once", r: decide.Report{Started: 2, Timeline: 1, Replayed: 700, TimelineUncertain: true}, timeline: 1, inexact: true, unread: true},
	} {
		asked := false
		now = now.Add(time.Second)
		c.r.Began = now
		l.fillReport(&c.r, 2, func() (cluster.History, error) {
			asked = true
			if c.refuses {
				return cluster.History{}, errors.New("no replication")
			}
			return second, nil
		})
		if asked != c.asks || c.r.Timeline != c.timeline || c.r.TimelineUncertain != c.inexact || (c.r.Ancestors == nil) != c.unread {
			t.Errorf("%s: asked %t, got timeline %d, inexact %t, ancestors %v", c.name, asked, c.r.Timeline, c.r.TimelineUncertain, c.r.Ancestors)
		}
	}
}
