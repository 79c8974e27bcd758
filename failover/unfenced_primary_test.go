package failover

import (
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestPrimarySilent checks a failover from a primary whose host hangs and which pgherd cannot fence.
// Its connections stay open, so the WAL receivers must be stopped before positions are compared. The
// old primary is not used when it resumes.
func TestPrimarySilent(t *testing.T) {
	t.Parallel()
	// Without access to its host, pgherd cannot raise a standby's limits, so all nodes have the same.
	r := newRigOn(t, pgtest.Cluster(t, 2, pgtest.WithSetting("max_connections", "100")), defaultProbeTimeout, noAccess)
	r.write(0, 1, 2)
	// The short timeout applies only until the hang is detected, because a healthy node may also exceed it.
	r.configure(func(c *decide.Config) { c.HealthCheck.Timeout = 500 * time.Millisecond })
	began := time.Now()
	r.pg.Freeze(0)
	r.engine.Suspect(0, nil)
	r.await("node 0 out of service", func(s *cluster.Snapshot) bool { return s.Nodes[0].Status != cluster.Up })
	r.configure(defaultProbeTimeout)
	r.await("a new primary", func(s *cluster.Snapshot) bool { return s.WritableNode() > 0 })
	t.Logf("writes open after %v", time.Since(began))
	p := r.awaitPrimary()
	r.write(p)
	r.await("the other following", func(s *cluster.Snapshot) bool { return s.Nodes[3-p].ReplicationState == "streaming" })
	r.pg.Thaw(0)
	r.await("node 0 refused", func(s *cluster.Snapshot) bool {
		return s.Nodes[0].PGUp && strings.Contains(s.Nodes[0].Reason, "claims to be primary")
	})
	if s := r.topology.Current(); s.WritableNode() != p || s.Epoch != 2 {
		t.Errorf("after the old primary came back: %s", describeSnapshot(s))
	}
}
