package failover

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
)

// failedDisk is a host on which no file can be read.
type failedDisk struct{ host.Host }

func (failedDisk) ReadFile(string) ([]byte, error) { return nil, syscall.EIO }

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
	failed := host.Open(failedDisk{r.pg.Instance(1).Host()}, r.pg.Node(1), r.pg.BinDir())
	wantRefusal := func(text string) {
		t.Helper()
		if _, err := r.engine.runner.stopAtOnce(t.Context(), failed, decide.Action{Kind: decide.Fence}); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("fence on a failed disk: got %v, want %q", err, text)
		}
	}
	wantRefusal("the server of node 1 is running in")
	r.pg.Stop(1)
	wantRefusal("still answers")
	r.swappedDirs.Store(true) // No server runs in node 0's configured directory, but node 0 answers.
	if _, err := r.engine.runner.run(t.Context(), decide.Action{Kind: decide.Fence, Node: 0}); err == nil || !strings.Contains(err.Error(), "still answers") {
		t.Errorf("fence: %v", err)
	}
}
