package recovery

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestForceOnASource checks that a standby that is being copied cannot be recovered, even with FORCE.
func TestForceOnASource(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRigOf(t, 2, slowCopy)
	r.markStreaming(2)
	force := Options{Procedure: Rebuild, Force: true, Source: cluster.NoNode}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	once := sync.OnceFunc(func() {
		err := r.engine.RecoverWith(t.Context(), 2, force, nil)
		var refused *RefusedError
		if !errors.As(err, &refused) || !strings.Contains(err.Error(), "node 2 is being copied for the recovery of node 1") {
			t.Errorf("got %v, want a refusal", err)
		}
		x, err := r.engine.Explain(t.Context(), 2, force)
		if err != nil || len(x.Obstacles) != 1 || !strings.Contains(x.Obstacles[0].Hint, "KILL RECOVERY 1") {
			t.Errorf("explained as %+v, %v", x, err)
		}
		cancel()
	})
	err := r.engine.RecoverWith(ctx, 1, Options{Procedure: Rebuild, Source: 2}, func(p Progress) {
		if p.Step == StepBackup {
			once()
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the copy: %v", err)
	}
}

// TestClaimNodes checks that the second of two conflicting jobs is refused, even if both have passed
// the preflight checks.
func TestClaimNodes(t *testing.T) {
	t.Parallel()
	of := func(id cluster.NodeID) *job { return newJob(id, DefaultOptions(Rebuild), nil, nil, time.Unix(0, 0)) }
	prepare := func(id, source cluster.NodeID) (p jobPlan) {
		p.node.ID, p.source.ID = id, source
		return p
	}
	copier, source, other := of(1), of(2), of(3)
	e := &Engine{running: map[cluster.NodeID]*job{1: copier, 2: source, 3: other}}
	if found := e.claimNodes(copier, prepare(1, 2)); len(found) > 0 {
		t.Errorf("the first: %v", found)
	}
	if found := e.claimNodes(source, prepare(2, 0)); len(found) != 1 || !strings.Contains(found[0].Problem, "is being copied") {
		t.Errorf("its source: %v", found)
	}
	if found := e.claimNodes(other, prepare(3, 1)); len(found) != 1 || !strings.Contains(found[0].Problem, "source node 1 is being recovered") {
		t.Errorf("a copy of it: %v", found)
	}
	if found := e.claimNodes(other, prepare(3, 2)); len(found) > 0 {
		t.Errorf("another copy of the source: %v", found)
	}
}
