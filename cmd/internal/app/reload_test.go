package app

import (
	"testing"

	"github.com/pgherd/pgherd/internal/config"
)

// TestReloadedPriorityIsKept checks that a node's reloaded weight and priority are not undone by a
// later change that needs a restart.
func TestReloadedPriorityIsKept(t *testing.T) {
	t.Parallel()
	with := func(n config.Node) *config.Config { return &config.Config{Nodes: []config.Node{n}} }
	r := newReloadState(with(config.Node{Host: "a", Weight: 1, FailoverPriority: 1}))
	r.adopt(with(config.Node{Host: "a", Weight: 3}))
	r.adopt(with(config.Node{Host: "b", Weight: 5, FailoverPriority: 7}))
	if n := r.effective.Nodes[0]; n.Host != "a" || n.Weight != 3 || n.FailoverPriority != 0 {
		t.Errorf("effective settings: %+v", n)
	}
}
