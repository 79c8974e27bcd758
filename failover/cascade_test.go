package failover

import (
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestCascade checks that a cascading standby is in service like any other standby, and stays so when
// its upstream standby is detached. It is repointed to the primary when the upstream standby dies.
func TestCascade(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 2, func(c *decide.Config) { c.RestartGrace = 500 * time.Millisecond })
	upstream := func(want cluster.NodeID) func(*cluster.Snapshot) bool {
		return func(s *cluster.Snapshot) bool {
			n := s.Nodes[2]
			return n.Status == cluster.Up && n.Upstream == want && n.ReplicationState == "streaming"
		}
	}
	r.pg.Cascade(2, 1)
	r.await("node 2 to follow node 1", upstream(1))
	if err := r.engine.Detach(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if s := r.topology.Current(); !upstream(1)(s) {
		t.Errorf("node 1 is detached: %+v", s.Nodes[2])
	}
	if err := r.engine.Attach(t.Context(), 1); err != nil {
		t.Fatal(err)
	}

	r.pg.Kill(1)
	r.await("node 2 to follow the primary", upstream(0))
	r.write(0, 2)

	r.pg.Start(1)
	r.pg.Cascade(2, 1)
	r.await("node 2 to follow node 1 again", func(s *cluster.Snapshot) bool { return r.allUp(s) && upstream(1)(s) })
	r.pg.Kill(0)
	r.await("a new primary", func(s *cluster.Snapshot) bool { return s.WritableNode() > 0 && r.streaming(s, 3-s.WritableNode()) })
}

// TestCascadeSurvives checks that a second site keeps its single stream in a switchover and in a failover, and that
// a switchover can move the primary there.
func TestCascadeSurvives(t *testing.T) {
	t.Parallel()
	pg := pgtest.Cluster(t, 3, pgtest.WithShape(pgtest.Managed()))
	r := newRigOn(t, pg, func(c *decide.Config) { c.Priorities = []int{1, 1, 0, 0} })
	awaitCascade := func(primary cluster.NodeID) {
		r.await("the cascade", func(s *cluster.Snapshot) bool {
			return s.WritableNode() == primary && s.Nodes[2].Upstream == primary && s.Nodes[3].Upstream == 2
		})
		r.write(primary, 2, 3)
		r.awaitIdle()
	}
	pg.Cascade(3, 2)
	awaitCascade(0)
	if err := r.engine.Promote(t.Context(), 1, decide.Switchover, nil); err != nil {
		t.Fatal(err)
	}
	awaitCascade(1)
	pg.Exec(1, "CHECKPOINT") // The checkpoint after the promotion must not write WAL during the crash.
	r.write(1, 0, 2, 3)
	pg.Kill(1)
	awaitCascade(0)
	if err := r.engine.Promote(t.Context(), 2, decide.Switchover, nil); err != nil {
		t.Fatal(err)
	}
	r.write(2, 0, 3)
}
