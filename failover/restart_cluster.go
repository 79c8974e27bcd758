package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
	"github.com/pgherd/pgherd/sql"
)

// reconnectInterval is the time between two requests that a standby reconnect.
const reconnectInterval = 500 * time.Millisecond

// ExplainRestart returns what RestartCluster would do. It changes nothing.
func (e *Engine) ExplainRestart(ctx context.Context, o report.RestartOptions) (report.Plan, error) {
	plan, err := e.planRestart(ctx, o)
	return plan.Plan, err
}

// RestartCluster restarts the nodes that need it, one at a time, and stops at the first failure. Canceling
// ctx lets a server that is already restarting finish.
func (e *Engine) RestartCluster(ctx context.Context, o report.RestartOptions, progress func(string)) error {
	if !e.restartingCluster.CompareAndSwap(false, true) {
		return decide.Refuse("SHOW POOL_EVENTS shows its progress.", "another RESTART CLUSTER is in progress")
	}
	defer e.restartingCluster.Store(false)
	plan, err := e.awaitRestartPlan(ctx, o)
	if err != nil {
		return err
	}
	defer e.expireSettings()
	if plan.Diagnosis != "" {
		progress(plan.Diagnosis)
	}
	for _, warning := range plan.Warnings {
		progress("warning: " + warning)
	}
	c := clusterRestart{Engine: e, plan: plan, force: o.Force, progress: progress}
	for i, id := range plan.Nodes {
		progress(fmt.Sprintf("restarting node %d (%d of %d)", id, i+1, len(plan.Nodes)))
		if err := c.restartNode(ctx, id); err != nil {
			return &restartError{err, id, plan.Nodes[:i], plan.Nodes[i:]}
		}
		if err := c.awaitStandbys(ctx, plan.Nodes[i+1:]); err != nil {
			return &restartError{err, id, plan.Nodes[:i+1], plan.Nodes[i+1:]}
		}
	}
	return nil
}

// awaitRestartPlan returns a plan without obstacles. It gives transient ones a few seconds to clear.
func (e *Engine) awaitRestartPlan(ctx context.Context, o report.RestartOptions) (decide.RestartPlan, error) {
	for until := time.Now().Add(attachTimeout); ; {
		plan, err := e.planRestart(ctx, o)
		if err != nil || len(plan.Obstacles) == 0 {
			return plan, err
		}
		var problems, hints []string
		transient := time.Now().Before(until)
		for _, o := range plan.Obstacles {
			problems, hints, transient = append(problems, o.Problem), append(hints, o.Hint), transient && o.Transient
		}
		if !transient {
			return plan, decide.Refuse(strings.Join(slices.Compact(hints), " "), "cannot restart the cluster: %s", strings.Join(problems, "; "))
		}
		if !sleep.For(ctx, reconnectInterval) {
			return plan, ctx.Err()
		}
	}
}

func (e *Engine) planRestart(ctx context.Context, o report.RestartOptions) (plan decide.RestartPlan, err error) {
	facts := map[cluster.NodeID]decide.RestartFacts{}
	if !e.config.Load().ByOthers() {
		var mu sync.Mutex // mu guards facts.
		var group sync.WaitGroup
		for _, s := range e.Settings(ctx) {
			group.Go(func() {
				f := e.runner.restartFacts(ctx, s)
				mu.Lock()
				defer mu.Unlock()
				facts[s.Node] = f
			})
		}
		group.Wait()
	}
	if ctx.Err() != nil {
		return plan, ctx.Err()
	}
	err = e.inspect(ctx, func(s *decide.State) { plan = s.PlanRestart(o, facts, time.Now()) })
	return plan, err
}

// clusterRestart is one execution of a plan.
type clusterRestart struct {
	*Engine
	plan     decide.RestartPlan
	force    bool
	progress func(string)
}

// checkPrimary returns an error if the primary has failed or changed, because the plan is then void.
func (c *clusterRestart) checkPrimary(snap *cluster.Snapshot) error {
	failed := func(n cluster.NodeState) bool { return n.Role == cluster.Primary && n.Status == cluster.Down }
	if snap.Epoch != c.plan.Epoch || slices.ContainsFunc(snap.Nodes, failed) {
		return decide.Refuse("SHOW POOL_EVENTS shows what has happened.", "the primary has failed or changed")
	}
	return nil
}

// restartNode restarts one node, or replaces the primary with the plan's successor.
func (c *clusterRestart) restartNode(ctx context.Context, id cluster.NodeID) error {
	snap := c.topology.Current()
	if err := errors.Join(ctx.Err(), c.checkPrimary(snap)); err != nil {
		return err
	}
	r := decide.Requested{Kind: decide.RequestRestart, Node: id, Unfinished: decide.RetryThenFail}
	if c.force {
		r.Unfinished = decide.AbortAtOnce
	}
	if snap.At(id).Role == cluster.Primary && c.plan.Successor != cluster.NoNode {
		r.Kind, r.Node, r.Mode = decide.RequestPromote, c.plan.Successor, decide.Switchover
	}
	err := c.request(ctx, r, c.progress)
	if err == nil && r.Kind == decide.RequestPromote {
		c.plan.Epoch = c.topology.Current().Epoch
	}
	return err
}

// awaitStandbys waits until every standby is in service, streams, and has replayed the primary's current
// position. That includes the record with the primary's new limits. remaining lists the nodes that have yet
// to restart.
func (c *clusterRestart) awaitStandbys(parent context.Context, remaining []cluster.NodeID) error {
	limit := c.config.Load().CatchupTimeout
	w := standbyWait{clusterRestart: c, remaining: remaining, askedAt: map[cluster.NodeID]time.Time{}}
	ctx, cancel := sleep.WhileAdvancing(parent, limit, func(context.Context) string { return fmt.Sprint(w.gains.Load()) })
	defer cancel()
	for began, reported := time.Now(), false; ; {
		snap := c.topology.Current()
		if err := c.checkPrimary(snap); err != nil {
			return err
		}
		missing := w.check(ctx, snap)
		if missing == nil {
			return nil
		}
		if !reported && time.Since(began) > time.Second {
			reported = true
			c.progress(fmt.Sprintf("waiting for the standbys: %v", missing))
		}
		if ctx.Err() == nil {
			w.lastMissing = missing
		}
		if sleep.For(ctx, maxWaitInterval) {
			continue
		}
		if parent.Err() != nil {
			return parent.Err()
		}
		return decide.Refuse("Run CHECK, and see the node's server log.", "the standbys were not ready within %v (failover.catchup_timeout): %v", limit, w.lastMissing)
	}
}

// standbyWait is the state of awaitStandbys.
type standbyWait struct {
	*clusterRestart
	remaining   []cluster.NodeID
	goal        cluster.LSN                  // goal is the position to replay, or 0 until it is known.
	askedAt     map[cluster.NodeID]time.Time // askedAt is when each standby was last asked to reconnect.
	lastMissing error
	replayed    [cluster.MaxNodes]cluster.LSN
	gains       atomic.Uint64 // gains counts how often a standby has come closer to the goal.
}

// check returns what is still missing, or nil.
func (w *standbyWait) check(ctx context.Context, snap *cluster.Snapshot) error {
	if snap.WritableNode() == cluster.NoNode {
		return errors.New("there is no primary")
	}
	var missing error
	for _, n := range slices.Backward(standbysFirst(snap)) { // The primary comes first, because it gives the goal.
		if slices.Contains(w.plan.Delayed, n.ID) || (slices.Contains(w.plan.Blocked, n.ID) && slices.Contains(w.remaining, n.ID)) {
			continue
		}
		var problem error
		err := w.runner.withActionConn(ctx, n.ID, func(c *pgx.Conn) (err error) {
			problem, err = w.checkNode(ctx, c, n)
			return err
		})
		if missing == nil {
			missing = errors.Join(err, problem)
		}
	}
	return missing
}

// checkNode returns what one node still lacks. The snapshot must show the server as it is now, because the next
// restart relies on it.
func (w *standbyWait) checkNode(ctx context.Context, c *pgx.Conn, n cluster.NodeState) (problem, err error) {
	var started cluster.ServerStart
	if err := c.QueryRow(ctx, sql.StartMicroseconds).Scan(&started); err != nil {
		return nil, err
	}
	if n.Role == cluster.Primary && w.goal == 0 {
		if w.goal, err = queryLSN(ctx, c, sql.FlushLSN); err != nil {
			return nil, err
		}
	}
	if n.Role != cluster.Primary {
		problem, err = w.checkReplay(ctx, c, n.ID)
		if problem != nil || err != nil {
			return problem, err
		}
	}
	if !n.Status.InService() || !n.PGUp || n.Started.Differs(started) || (n.Role != cluster.Primary && n.ReplicationState != "streaming") {
		for _, id := range []cluster.NodeID{n.ID, w.topology.Current().Primary} {
			if id != cluster.NoNode && w.monitor(id) != nil {
				w.monitor(id).wakeup.signal(false)
			}
		}
		return fmt.Errorf("node %d is not back in service", n.ID), nil
	}
	return nil, nil
}

// checkReplay returns a problem unless a standby streams and has reached the goal.
func (w *standbyWait) checkReplay(ctx context.Context, c *pgx.Conn, id cluster.NodeID) (problem, err error) {
	receiver, err := queryReceiver(ctx, c)
	if err != nil {
		return nil, err
	}
	at, _, err := replayProgress(ctx, c)
	if err != nil {
		return nil, err
	}
	if at > w.replayed[id] && at < w.goal { // A restarted standby replays its own WAL before it streams.
		w.replayed[id] = at
		w.gains.Add(1)
	}
	if receiver.Status != "streaming" {
		if receiver.Status == "" && time.Since(w.askedAt[id]) > reconnectInterval {
			w.askedAt[id] = time.Now()
			_ = w.runner.wakeUnlessEdited(ctx, c, id) // After an error, the standby merely takes longer.
		}
		return fmt.Errorf("node %d does not stream", id), nil
	}
	if at < w.goal {
		problem = fmt.Errorf("the replay of node %d is %d bytes behind", id, w.goal.Sub(at))
	}
	return problem, err
}

// restartError reports where RestartCluster has stopped.
type restartError struct {
	err             error
	node            cluster.NodeID
	done, remaining []cluster.NodeID
}

func (e *restartError) Error() string {
	return fmt.Sprintf("the restart of the cluster stopped at node %d: %v", e.node, e.err)
}

func (e *restartError) Unwrap() error { return e.err }

// Hint says which nodes are done, after the hint of the cause.
func (e *restartError) Hint() string {
	return joinHint(e.err, fmt.Sprintf("Restarted: %s. Remaining: %s. RESTART CLUSTER continues with the nodes that still need it.",
		cluster.Labels(e.done), cluster.Labels(e.remaining)))
}
