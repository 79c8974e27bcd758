package recovery

import (
	"context"
	"errors"

	"github.com/pgherd/pgherd/internal/cluster"
)

// An automatic recovery inspects its node again and again for as long as the host is off. Until it has claimed
// the node it has changed nothing, so neither a command nor a takeover waits for it.

var errYielded = errors.New("the automatic recovery has yielded to a command or a takeover")

// YieldInspections abandons the automatic recoveries that are only inspecting their nodes. They are tried again later.
func (e *Engine) YieldInspections() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for node := range e.running {
		e.yieldLocked(node)
	}
}

func (e *Engine) yieldLocked(node cluster.NodeID) {
	if j := e.running[node]; j != nil && j.opts.automatic() && j.plannedPrimary() == cluster.NoNode {
		j.yielded = true
		j.cancel(errYielded)
		delete(e.running, node)
	}
}

// openInstance returns a node's instance if its host answers. Opening it cannot be interrupted, so that continues
// in the background if ctx ends, and Close waits for it.
func (e *Engine) openInstance(ctx context.Context, node cluster.NodeID) (Instance, error) {
	var i Instance
	opened := make(chan error, 1)
	e.mu.Lock()
	if e.closed {
		opened <- ErrClosed
	} else {
		e.jobs.Go(func() {
			var err error
			if e.cfg.LogIn != nil {
				err = e.cfg.LogIn(ctx, node)
			}
			if err == nil {
				i, err = e.instances(node)
			}
			opened <- err
		})
	}
	e.mu.Unlock()
	select {
	case err := <-opened:
		return i, err
	case <-ctx.Done():
		return nil, cancelCause(ctx)
	}
}
