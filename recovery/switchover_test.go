package recovery

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// switchoverInstance is an instance whose source stops being the primary when the rewind begins.
type switchoverInstance struct {
	Instance
	r *rig
}

func (m switchoverInstance) Rewind(ctx context.Context, w host.Rewind) error {
	m.r.db.Stop(w.Source.ID)
	m.r.setPrimary(cluster.NoNode)
	return m.Instance.Rewind(context.WithoutCancel(ctx), w) // pg_rewind must run and fail.
}

// TestSwitchoverDuringARewind checks a rewind whose source stops being the primary. The job fails
// without starting a step that needs the primary, and reports that the node must be rebuilt.
func TestSwitchoverDuringARewind(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRewindRig(t)
	r.diverge(r.db.Stop)
	r.useInstance(switchoverInstance{r.db.Instance(0), r})
	err := r.engine.RecoverWith(t.Context(), 0, DefaultOptions(Undecided), nil)
	var failed *StepError
	if !errors.As(err, &failed) || failed.Step != StepRewind || !errors.Is(err, ErrPrimaryChanged) || !strings.Contains(failed.NodeState, "must be rebuilt") {
		t.Fatalf("got %v, want a StepError of the rewind for %v", err, ErrPrimaryChanged)
	}
	r.db.Start(1)
	r.setPrimary(1)
	r.useInstance(r.db.Instance(0))
	r.wantRecovery(0, 1, Rebuild, StepBackup)
	r.db.AssertHealthy(1, 0)
}
