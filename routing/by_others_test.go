package routing

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// TestPendingWriteAfterOthersFailover checks that a write counts as having survived only if a later
// poll of the old primary lies before the switch point, even if the session writes again in between.
func TestPendingWriteAfterOthersFailover(t *testing.T) {
	t.Parallel()
	start := time.Now()
	for _, c := range []struct {
		name   string
		polled time.Duration // polled is when the old primary was last polled, relative to the write.
		lsn    cluster.LSN
		clean  bool // clean is set if the change is presumed to have lost nothing.
		lost   bool
	}{
		{"covered", time.Second, 100, false, false},
		{"beyond the switch point", time.Second, 101, false, true},
		{"not polled since", -time.Second, 50, false, true},
		{"not polled since, clean shutdown", -time.Second, 50, true, false},
		{"beyond the switch point, clean shutdown", time.Second, 101, true, true},
		{"not polled since, and no checkpoint of a shutdown", -time.Second, 100, true, true},
	} {
		b := cluster.NewTopology([]cluster.Node{{ID: 0}, {ID: 1}}, start)
		publish := func(epoch cluster.Epoch, primary cluster.NodeID, switches ...cluster.Switch) {
			s := b.Current().Clone()
			s.ByOthers, s.Epoch, s.Primary, s.Switches = true, epoch, primary, switches
			b.Publish(s)
		}
		publish(1, 0)
		s := NewSession(config.ConsistencySession)
		s.Freshness.Observe(start.Add(time.Minute), 1, true)
		b.RecordSample(0, cluster.Sample{Began: start.Add(time.Minute + c.polled), Epoch: 1, LSN: c.lsn})
		publish(2, 1, cluster.Switch{EndedEpoch: 1, LSN: 100, Complete: c.clean, Presumed: c.clean})
		b.RecordSample(1, cluster.Sample{Began: start.Add(2 * time.Minute), Epoch: 2, LSN: 200})
		Decide(Input{Need: Write, Topology: b}, &s)
		s.Freshness.Observe(start.Add(3*time.Minute), 2, true)
		if to := Decide(Input{Need: Read, Topology: b}, &s); (to.Reason == WritesLost) != c.lost {
			t.Errorf("%s: %s", c.name, to.Reason)
		}
	}
}
