package failover

import (
	"errors"
	"slices"
	"testing"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
)

// TestSyncNamesAfterFailedSave checks that a change of synchronous_standby_names is reported as failed if its
// record could not be saved. Without a result, the state would wait for the change forever.
func TestSyncNamesAfterFailedSave(t *testing.T) {
	t.Parallel()
	l := loopWithStore(&faultyStore{err: errors.New("disk full")})
	l.perform(t.Context(), []decide.Action{{Kind: decide.Save, Record: &cluster.Record{}}, {Kind: decide.SetSyncNames}})
	if !slices.ContainsFunc(l.queued, func(e decide.Event) bool {
		done := e.(decide.Done)
		return done.Kind == decide.SetSyncNames && done.Err != nil
	}) {
		t.Errorf("results: %+v", l.queued)
	}
}
