package failover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/sleep"
)

// fence makes sure that an old primary has stopped, unless it is spared. If it had been shut down cleanly, the
// result gives the end of its WAL.
func (r *runner) fence(ctx context.Context, a decide.Action) (decide.Result, error) {
	var i Instance
	var err error
	var reaching sync.WaitGroup
	defer reaching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if r.node(a.Node).Access.HasHostAccess() {
		reaching.Go(func() { i, err = r.reachHost(ctx, a.Node) })
	}
	if spare := decide.OptionsOf[decide.FenceOptions](a).Spare; spare > 0 {
		timeout := r.config.Load().HealthCheck.Timeout / retryProbeDivisor
		answers := awaitPort(ctx, r.node(a.Node), spare)
		if !answers {
			reaching.Wait()
			answers = i != nil // The network may have returned while SSH was connecting.
		}
		if answers && r.answersAsPrimary(ctx, a.Node, min(max(timeout, spare), r.actionTimeout(a)/4)) {
			return decide.Result{}, decide.ErrPrimaryReturned
		}
	}
	reaching.Wait()
	if i == nil {
		return decide.Result{}, err
	}
	return r.stopAtOnce(ctx, i, a)
}

// reachHost returns a node's instance if its host answers.
func (r *runner) reachHost(ctx context.Context, id cluster.NodeID) (Instance, error) {
	i, err := r.instances(id)
	if err == nil {
		err = r.silence[id].reach(ctx, i.Reach)
	}
	if err != nil {
		return nil, fmt.Errorf("node %d: %w", id, err)
	}
	return i, nil
}

// redialInterval is the time between the attempts of awaitPort. The kernel would repeat one only after a second.
const redialInterval = 25 * time.Millisecond

// awaitPort reports whether a node's host accepts or refuses a connection within the given time.
func awaitPort(ctx context.Context, n cluster.Node, limit time.Duration) bool {
	if n.UsesUnixSocket() {
		return true
	}
	var attempts sync.WaitGroup
	defer attempts.Wait()
	waiting, answered := context.WithTimeout(ctx, limit)
	defer answered()
	for again := true; again; again = sleep.For(waiting, redialInterval) {
		attempts.Go(func() {
			conn, err := new(net.Dialer).DialContext(waiting, "tcp", n.Address())
			if err == nil {
				conn.Close()
			}
			if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
				answered()
			}
		})
	}
	return errors.Is(waiting.Err(), context.Canceled)
}

// answersAsPrimary reports whether a node passes the first query of a health check in time.
func (r *runner) answersAsPrimary(ctx context.Context, id cluster.NodeID, limit time.Duration) bool {
	ctx, cancel := sleep.WhileAnswered(ctx, limit)
	defer cancel()
	var found decide.Report
	err := r.withNewConn(ctx, id, func(c *pgx.Conn) error { return queryBasics(ctx, c, &found) })
	return err == nil && found.Role == cluster.Primary
}

// stopAtOnce stops a server without a checkpoint, and checks that the node no longer answers.
func (r *runner) stopAtOnce(ctx context.Context, i Instance, a decide.Action) (decide.Result, error) {
	if err := r.checkNoOtherNode(ctx, i, a.Node); err != nil {
		return decide.Result{}, err
	}
	stop, cancel := context.WithTimeout(ctx, r.actionTimeout(a)/2)
	defer cancel()
	if err := i.Stop(stop, host.Immediate); errors.Is(err, host.ErrUnkillable) {
		r.log.Warn("old primary was killed and can no longer commit, but its processes have not exited",
			"node", a.Node, "error", err)
		return decide.Result{}, r.checkStopped(ctx, a.Node)
	} else if err != nil {
		return decide.Result{}, err
	}
	if err := r.checkStopped(ctx, a.Node); err != nil {
		return decide.Result{}, err
	}
	end, err := i.ShutdownLSN(ctx)
	if err != nil {
		r.log.Debug("could not determine the end of the old primary's WAL", "node", a.Node, "error", err)
	}
	return decide.Result{Received: end}, nil
}

func (r *runner) fenceByCommand(ctx context.Context, a decide.Action) error {
	output, err := runShell(ctx, decide.OptionsOf[decide.CommandOptions](a).Command, r.config.Load().CommandTimeout)
	if err != nil {
		return errors.New(strings.TrimSuffix(fmt.Sprintf("failover.fence_command failed: %v: %s", err, output), ": "))
	}
	r.log.Info("fence_command finished", "node", a.Node, "output", output)
	return nil
}
