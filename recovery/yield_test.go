package recovery

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestInspectionYields checks that an automatic recovery that waits for a host gives way to a takeover and to a
// command, and does not count as canceled. One that has begun to change its node does not give way.
func TestInspectionYields(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Stop(1)
	open, hang, hanging := r.engine.instances, new(atomic.Bool), make(chan struct{})
	r.engine.instances = func(id cluster.NodeID) (Instance, error) {
		if hang.Swap(false) {
			hanging <- struct{}{}
			<-t.Context().Done()
		}
		return open(id)
	}
	automatic := Options{Source: cluster.NoNode, Limit: Rewind}
	for _, interrupt := range []func(){r.engine.YieldInspections, func() { r.recoverWith(1, 0, DefaultOptions(Undecided)) }} {
		hang.Store(true)
		result := make(chan error, 1)
		go func() { result <- r.engine.RecoverWith(t.Context(), 1, automatic, nil) }()
		<-hanging
		interrupt()
		if err := <-result; !errors.Is(err, errYielded) || len(r.engine.canceledRecoveries()) > 0 {
			t.Errorf("the attempt ended with %v, and the jobs are %v", err, r.engine.Jobs())
		}
	}
	r.db.Stop(1)
	r.setPrimary(0)
	err := r.engine.RecoverWith(t.Context(), 1, automatic, func(p Progress) {
		if p.Step > StepPreflight {
			r.engine.YieldInspections()
		}
	})
	if err != nil {
		t.Error(err)
	}
}

// TestNodeReturnsDuringInspection checks that an automatic recovery reports a failure only if its node is still down.
func TestNodeReturnsDuringInspection(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {})
	for _, returns := range []bool{true, false} {
		r.setPrimary(0)
		r.engine.instances = func(id cluster.NodeID) (Instance, error) {
			if returns {
				next := r.topology.Current().Clone()
				next.Nodes[id].Status, next.Nodes[id].PGUp, next.Nodes[id].ReplicationState = cluster.Up, true, "streaming"
				next.Nodes[id].Upstream = next.Primary
				r.topology.Publish(next)
			}
			return nil, cluster.ErrHostUnreachable
		}
		err := r.engine.RecoverWith(t.Context(), 1, Options{Source: cluster.NoNode, Limit: Rewind}, nil)
		if jobs := r.engine.Jobs(); errors.Is(err, errYielded) != returns || (len(jobs) == 0) != returns {
			t.Errorf("returns=%v: the attempt ended with %v, and the jobs are %v", returns, err, jobs)
		}
	}
}
