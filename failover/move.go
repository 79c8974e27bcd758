package failover

import (
	"context"
	"slices"
	"sync"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node"
	"github.com/pgherd/pgherd/internal/sleep"
)

// Move changes the primary's address. The new address must lead to the same server. Move holds writes
// and calls announce once the old address is unused; announce must make the rest of pgherd use the new
// address. After an error, the caller must restore the old address.
func (e *Engine) Move(ctx context.Context, to cluster.Node, announce func()) error {
	target, err := e.runner.probeMoveTarget(ctx, to)
	if err != nil {
		return err
	}
	if err := e.request(ctx, decide.Requested{Kind: decide.RequestMove, Node: to.ID, Target: target}, nil); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // Writes are held, so the move must run to its end.
	if target, err = e.runner.probeMoveTarget(ctx, to); err == nil {
		announce()
	}
	if err := e.request(ctx, decide.Requested{Kind: decide.RequestMoved, Node: to.ID, Target: target, Err: err}, nil); err != nil {
		return err
	}
	nodes := slices.Clone(e.Nodes())
	nodes[to.ID] = to
	e.storeNodes(nodes)
	return nil
}

// probeMoveTarget identifies the server at the primary's new address, and checks whether the old
// address leads to the same server.
func (r *runner) probeMoveTarget(ctx context.Context, to cluster.Node) (x decide.MoveTarget, err error) {
	ctx, cancel := sleep.WhileAnswered(ctx, r.config.Load().HealthCheck.Timeout)
	defer cancel()
	var before decide.Report
	var oldErr error
	var both sync.WaitGroup
	both.Go(func() { oldErr = r.identifyServer(ctx, r.node(to.ID), &before) })
	err = r.identifyServer(ctx, to, &x.Report)
	both.Wait()
	if err != nil {
		return x, decide.RefuseMove(to.ID, to, errorDetail(err))
	}
	x.Node, x.SameServer, x.OtherServer = to, oldErr == nil && before.Started == x.Report.Started, oldErr == nil && before.Started != x.Report.Started
	return x, nil
}

// identifyServer runs queryBasics on a new connection.
func (r *runner) identifyServer(ctx context.Context, n cluster.Node, found *decide.Report) error {
	conn, err := connect(ctx, n, r.config.Load().Monitor)
	if err != nil {
		return err
	}
	defer node.Close(conn)
	return queryBasics(ctx, conn, found)
}
