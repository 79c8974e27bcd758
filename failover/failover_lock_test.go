package failover

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestTwoIndependentInstances checks that two pgherd instances that are not in a fleet agree on the new
// primary after both have seen the old one die.
func TestTwoIndependentInstances(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	other := &rig{t: t, pg: r.pg, dir: t.TempDir(), events: cluster.NewEvents(100), config: r.config}
	other.start()
	t.Cleanup(func() { other.stop() })
	other.await("all nodes up", other.allUp)
	r.pg.Kill(0)
	began := time.Now()
	next := func(s *cluster.Snapshot) bool { return s.WritableNode() > 0 && r.streaming(s, 3-s.WritableNode()) }
	r.await("a new primary", next)
	other.await("a new primary", next)
	t.Logf("both instances have a new primary after %v", time.Since(began))
	if a, b := r.topology.Current().WritableNode(), other.topology.Current().WritableNode(); a != b {
		t.Errorf("one writes to node %d, the other one to node %d", a, b)
	}
}
