package failover

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
)

// TestFenceSparesAndRunsCommand checks that a primary which answers is spared, and that the fence command has run
// when a dead one is replaced.
func TestFenceSparesAndRunsCommand(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "fenced")
	r := newRig(t, 1, func(c *decide.Config) { c.FenceCommand = "echo %d %m >" + file })
	_, err := r.engine.runner.run(t.Context(), decide.Action{Kind: decide.Fence, Options: decide.FenceOptions{Spare: time.Minute}})
	if !errors.Is(err, decide.ErrPrimaryReturned) {
		t.Fatalf("the primary was not spared: %v", err)
	}
	r.write(0, 1)
	r.pg.Kill(0)
	r.await("the failover", func(s *cluster.Snapshot) bool { return s.WritableNode() == 1 })
	if got, err := os.ReadFile(file); string(got) != "0 1\n" {
		t.Errorf("the command wrote %q: %v", got, err)
	}
}
