package failover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
)

// TestMixedUpDirectories checks that pgherd refuses to act on a node whose data_directory belongs to
// another node, where it would stop the wrong server or none.
func TestMixedUpDirectories(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.swappedDirs.Store(true)
	for _, mode := range []decide.Mode{decide.Switchover, decide.Force} {
		err := r.engine.Promote(t.Context(), 1, mode, nil)
		if err == nil || !strings.Contains(err.Error(), "is not running in") {
			t.Errorf("mode %v: %v", mode, err)
		}
	}
	for _, a := range []decide.Action{{Kind: decide.Fence, Node: 0}, {Kind: decide.Start, Node: 0},
		{Kind: decide.Stop, Node: 0, Options: decide.StopOptions{MayBeImmediate: true}}} {
		if _, err := r.engine.runner.run(t.Context(), a); err == nil || !strings.Contains(err.Error(), "the server of node 1 is running in") {
			t.Errorf("%s: %v", a, err)
		}
	}
	found := r.engine.Examine(t.Context())
	if len(found) < 2 || !strings.Contains(fmt.Sprint(found), "is not running in") {
		t.Errorf("CHECK finds %v", found)
	}
	r.await("both nodes to keep running", func(s *cluster.Snapshot) bool { return r.allUp(s) && s.WritableNode() == 0 && s.Epoch == 1 })
	r.swappedDirs.Store(false)
	r.pg.Stop(1)
	r.swappedDirs.Store(true) // No server runs in node 0's configured directory, but node 0 answers.
	if _, err := r.engine.runner.run(t.Context(), decide.Action{Kind: decide.Fence, Node: 0}); err == nil || !strings.Contains(err.Error(), "still answers") {
		t.Errorf("fence: %v", err)
	}
}
