package failover

import (
	"context"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestPrimaryAnswersLate checks that a late answer on the existing connection counts as a successful
// probe, even while new connections get no answer. The monitor keeps reading the old connection while
// it tries new ones.
func TestPrimaryAnswersLate(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 1, defaultProbeTimeout, manyRetries)
	own := r.pgherdBackends(0)
	all := append(own, r.pg.Postmaster(0))
	signal := func(pids []int, s syscall.Signal) {
		for _, pid := range pids {
			_ = syscall.Kill(pid, s) // A backend of the visibility tracker may have exited.
		}
	}
	defer signal(all, syscall.SIGCONT)
	signal(all, syscall.SIGSTOP)
	r.await("a failed probe", func(s *cluster.Snapshot) bool { return !s.Nodes[0].PGUp })
	signal(own, syscall.SIGCONT)
	r.await("a good probe", func(s *cluster.Snapshot) bool { return s.Nodes[0].PGUp })
	before := r.engine.Health(0).Success
	r.await("two more successful checks", func(*cluster.Snapshot) bool { return r.engine.Health(0).Success >= before+2 })
	if s := r.topology.Current(); s.WritableNode() != 0 || s.Epoch != 1 {
		t.Errorf("after late answers: %s", describeSnapshot(s))
	}
}

// pgherdBackends returns the PIDs of the backends that serve pgherd on a node.
func (r *rig) pgherdBackends(id cluster.NodeID) (pids []int) {
	r.t.Helper()
	err := r.pg.Conn(id).QueryRow(r.t.Context(),
		"SELECT array_agg(pid) FROM pg_stat_activity WHERE application_name = 'pgherd'").Scan(&pids)
	if err != nil || len(pids) == 0 {
		r.t.Fatalf("pgherd's connections: %v, %v", pids, err)
	}
	return pids
}

// TestPrimaryOverloaded checks that a heavily overloaded primary is not declared dead.
func TestPrimaryOverloaded(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 1, defaultProbeTimeout)
	r.write(0, 1)
	ctx, stop := context.WithTimeout(t.Context(), 4*time.Second)
	defer stop()
	var group sync.WaitGroup
	for range 24 {
		conn := r.pg.Conn(0)
		group.Go(func() {
			// It runs until it is canceled.
			_, _ = conn.Exec(ctx, "SELECT count(*) FROM generate_series(1, 1000000000) n")
		})
	}
	before := r.engine.Health(0).Total
	group.Wait()
	h := r.engine.Health(0)
	t.Logf("%d checks, the longest took %v", h.Total-before, h.Longest)
	if s := r.topology.Current(); s.WritableNode() != 0 || s.Epoch != 1 || h.Fail > 0 {
		t.Errorf("under load: %d failed checks, %s", h.Fail, describeSnapshot(s))
	}
	pgtest.Await(t, 10*time.Second, "a health check after the load", func() bool { return r.engine.Health(0).Total > h.Total })
}
