package positions

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

func TestPollsAnyway(t *testing.T) {
	t.Parallel()
	began := time.Unix(1000, 0)
	now := began.Add(time.Millisecond)
	for name, c := range map[string]struct {
		last   cluster.Sample
		urgent time.Duration // urgent is relative to the start of the last poll.
		want   bool
	}{
		"a read waits":                    {cluster.Sample{}, time.Microsecond, true},
		"the last poll has served it":     {cluster.Sample{}, -time.Microsecond, false},
		"frequent reads, a busy primary":  {cluster.Sample{Lateness: 3 * time.Millisecond}, -time.Millisecond, true},
		"rare reads, a busy primary":      {cluster.Sample{Lateness: time.Second}, -20 * time.Millisecond, false},
		"a read waits for a distant poll": {cluster.Sample{Distant: true}, time.Microsecond, false},
	} {
		c.last.Began = began
		if got := pollsAnyway(&c.last, began.Add(c.urgent), now); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// TestSharedPoll offers polls one after the other to a tracker that waits for one, in virtual time.
func TestSharedPoll(t *testing.T) {
	t.Parallel()
	type offer struct {
		began    time.Duration // began is relative to the end of the tracker's last poll.
		epoch    cluster.Epoch
		assigned int64
	}
	for name, c := range map[string]struct {
		offers []offer
		want   []int64 // want is nil if the tracker must ask by itself.
	}{
		"the next poll":               {[]offer{{1, 1, 2}}, []int64{7, 10, 11}},
		"a poll that may be earlier":  {[]offer{{-1, 1, 2}}, nil},
		"the one after that":          {[]offer{{-1, 1, 2}, {1, 1, 1}}, []int64{7, 10}},
		"another primary":             {[]offer{{1, 2, 2}}, nil},
		"too many new transactions":   {[]offer{{1, 1, maxListedXIDs + 1}}, nil},
		"the poller does not respond": {nil, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			topology := cluster.NewTopology([]cluster.Node{{}}, time.Now().Add(-time.Second))
			topology.Publish(&cluster.Snapshot{Epoch: 1, Nodes: topology.Current().Clone().Nodes})
			now := time.Now()
			topology.RecordSample(0, cluster.Sample{Began: now, Epoch: 1})
			topology.RequestPollNow(now)
			shared := NewTracker(topology, nil, nil, nil)
			shared.sharePoll(transactionPoll{began: now.Add(1), epoch: 1, snapshot: "1:1:"}) // It is from before the wait.
			go func() {
				for _, o := range c.offers {
					synctest.Wait()
					shared.sharePoll(transactionPoll{now.Add(o.began), o.epoch, "7:10:7", o.assigned})
				}
			}()
			tracker := visibilityTracker{topology: topology, epoch: 1, sharedPolls: shared.sharedPolls, observedBefore: now}
			var got []int64
			if p, ok := tracker.awaitSharedPoll(t.Context()); ok {
				got, _, _ = p.running()
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: got %v, want %v", name, got, c.want)
			}
		})
	}
}
