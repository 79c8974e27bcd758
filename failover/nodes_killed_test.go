package failover

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestAllNodesKilled checks that the primary continues without standbys. When all nodes are dead there
// is no primary. When they return, the previous primary is used again, so nothing is lost.
func TestAllNodesKilled(t *testing.T) {
	t.Parallel()
	// The grace period covers a standby that answers a probe before the returning primary does.
	r := newRig(t, 2, func(c *decide.Config) { c.RestartGrace = time.Hour })
	r.write(0, 1, 2)
	r.pg.Kill(1)
	r.pg.Kill(2)
	r.await("both standbys down", func(s *cluster.Snapshot) bool {
		return s.Nodes[1].Status == cluster.Down && s.Nodes[2].Status == cluster.Down
	})
	r.write(0)
	if s := r.topology.Current(); s.WritableNode() != 0 || s.Epoch != 1 {
		t.Errorf("without standbys: %s", describeSnapshot(s))
	}
	r.pg.Kill(0)
	r.await("no primary", func(s *cluster.Snapshot) bool {
		return s.WritableNode() == cluster.NoNode && s.Nodes[0].Status == cluster.Quarantine
	})
	for id := range cluster.NodeID(3) {
		r.pg.Start(id)
	}
	r.await("all nodes to return", func(s *cluster.Snapshot) bool { return s.WritableNode() == 0 && r.streaming(s, 1, 2) })
	r.write(0, 1, 2)
	if s := r.topology.Current(); s.Epoch != 1 || r.countRows(2) != 3 {
		t.Errorf("%d rows, %s", r.countRows(2), describeSnapshot(s))
	}
}

// TestTwoNodesKilled checks that the last node is promoted when the primary and one standby die
// together, and that it remains the primary when they return.
func TestTwoNodesKilled(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 2)
	r.write(0, 1, 2)
	r.pg.Kill(1)
	r.pg.Kill(0)
	r.await("the promotion of node 2", func(s *cluster.Snapshot) bool { return s.WritableNode() == 2 })
	r.write(2)
	r.pg.Start(1)
	r.await("node 1 following", func(s *cluster.Snapshot) bool { return r.streaming(s, 1) })
	r.startFormerPrimary(0)
	r.await("node 0 refused", func(s *cluster.Snapshot) bool { return s.Nodes[0].PGUp && s.Nodes[0].Status == cluster.Down })
	r.awaitFollower(2, 1)
	if s := r.topology.Current(); s.WritableNode() != 2 || s.Epoch != 2 || r.countRows(1) != 2 {
		t.Errorf("%d rows, %s", r.countRows(1), describeSnapshot(s))
	}
}
