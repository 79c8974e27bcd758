package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// detachPollInterval is how often DETACH NODE GRACEFULLY looks at a change of primary.
const detachPollInterval = 100 * time.Millisecond

// DetachGracefully drains the node, waits until no session holds a server connection to it, and
// detaches it. The promotion of another node only delays it.
func (c clusterCommands) DetachGracefully(ctx context.Context, node cluster.NodeID, progress func(string)) error {
	undo, err := c.Engine.Drain(ctx, node)
	if err != nil {
		return err
	}
	defer undo()
	progress("the node receives no new statements; waiting for running statements to finish")
	if err := c.awaitSessions(ctx, node); err != nil {
		return fmt.Errorf("could not detach node %d: %w", node, err)
	}
	for {
		plan, err := c.ExplainNode(ctx, node, report.DetachNode)
		if err != nil || !slices.ContainsFunc(plan.Obstacles, func(o report.Finding) bool { return o.Transient }) {
			return c.Engine.Detach(ctx, node)
		}
		if !sleep.For(ctx, detachPollInterval) {
			return fmt.Errorf("could not detach node %d: %w", node, context.Cause(ctx))
		}
	}
}

// awaitSessions waits until the sessions of all members have left a standby, unless that is promoted.
func (c clusterCommands) awaitSessions(ctx context.Context, node cluster.NodeID) error {
	ctx, stop := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop(nil)
	watching.Go(func() {
		for sleep.For(ctx, detachPollInterval) {
			if c.topology.Current().Primary == node {
				stop(errors.New("it has become the primary"))
			}
		}
	})
	err := c.sessions.Quiesce(ctx, node)
	if err == nil && c.sessions.fleet != nil {
		c.sessions.fleet.AwaitConnections(ctx, node)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
