package failover

import (
	"context"
	"slices"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// inspect calls f with the state, on the loop's goroutine. f must be quick and must not modify the
// state.
func (e *Engine) inspect(ctx context.Context, f func(*decide.State)) error {
	done := make(chan struct{})
	select {
	case e.inspections <- func(s *decide.State) { f(s); close(done) }:
		<-done
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-e.stopped():
		return ErrStopped
	}
}

// inspectLatest is like inspect, but falls back on the state in which the last run has ended. Monitors thus get their
// answers while a new process takes over. In a fleet, the next leader has to answer instead.
func (e *Engine) inspectLatest(ctx context.Context, f func(*decide.State)) error {
	err := e.inspect(ctx, f)
	if last := e.finalState.Load(); err == ErrStopped && last != nil && e.fleet == nil {
		f(last)
		return nil
	}
	return err
}

// Changes lists the recorded changes of primary, oldest first, followed by any operation in progress.
func (e *Engine) Changes(ctx context.Context) (list []report.Change, err error) {
	err = e.inspectLatest(ctx, func(s *decide.State) { list = s.Changes() })
	return list, err
}

// Explain returns what Promote would do, based on the last reports. It changes nothing.
func (e *Engine) Explain(ctx context.Context, node cluster.NodeID, mode decide.Mode) (x report.Plan, err error) {
	var laggards []decide.Laggard
	err = e.inspectLatest(ctx, func(s *decide.State) { x, laggards = s.Explain(node, mode, time.Now()), s.Laggards(node) })
	if err == nil && e.config.Load().ByOthers() {
		x.Outlook = new(report.FailoverOutlook) // pgherd makes no failovers, but it does examine the nodes.
	}
	if x.Outlook != nil {
		x.Outlook.Concerns = append(e.saveProblems(), e.withLogicalWaits(ctx, e.lastConcerns())...)
	} else {
		x.Warnings = slices.Concat(x.Warnings, e.runner.harmToLaggards(ctx, node, laggards), e.harmToClusterRestart())
	}
	return x, err
}

// ExplainNode returns what a command would do to a node, based on the last reports. It changes nothing.
func (e *Engine) ExplainNode(ctx context.Context, node cluster.NodeID, command report.NodeCommand) (x report.Plan, err error) {
	err = e.inspectLatest(ctx, func(s *decide.State) { x = s.ExplainNode(node, command, time.Now()) })
	if command != report.AttachNode {
		x.Warnings = append(x.Warnings, e.harmToClusterRestart()...)
	}
	return x, err
}

// harmToClusterRestart returns the warning for a command that would interfere with RestartCluster.
func (e *Engine) harmToClusterRestart() []string {
	if !e.restartingCluster.Load() {
		return nil
	}
	return []string{"the running RESTART CLUSTER stops with an error, because it needs its primary and all standbys; SHOW POOL_JOBS lists it if it is a job"}
}

// RecordLoss records what a recovery has found in the WAL of the primary of an earlier epoch.
func (e *Engine) RecordLoss(ctx context.Context, epoch cluster.Epoch, loss cluster.Loss, lost cluster.LossExtent) {
	e.tell(ctx, decide.LossExamined{Epoch: epoch, Loss: loss, Lost: lost})
}

// ReportUnrecovered adds to a node's status why an automatic recovery has left it down.
func (e *Engine) ReportUnrecovered(ctx context.Context, node cluster.NodeID, reason string) {
	e.tell(ctx, decide.Unrecovered{Node: node, Reason: reason})
}

// tell passes an event to the loop, unless ctx ends or the engine stops first.
func (e *Engine) tell(ctx context.Context, event decide.Event) {
	select {
	case e.events <- event:
	case <-e.stopped():
	case <-ctx.Done():
	}
}

// AddHealthReport passes another member's report to the engine. It never blocks. If the queue is full
// it drops the report, because another will follow.
func (e *Engine) AddHealthReport(member string, t decide.HealthReport) {
	select {
	case e.events <- decide.HealthReported{Member: member, HealthReport: t}:
	default:
	}
}

// Observations returns this member's own observations, indexed by node ID.
func (e *Engine) Observations() []decide.Observation {
	all := make([]decide.Observation, len(e.Nodes()))
	for i := range all {
		if s := e.observations[i].Load(); s != nil {
			all[i] = *s
		}
	}
	return all
}

// recordObservation stores the result of a probe. If the primary did not answer, it asks for the other
// members' reports.
func (e *Engine) recordObservation(node cluster.NodeID, r decide.Report) {
	reached := r.Outcome == decide.Alive || r.Outcome == decide.Rejected
	e.observations[node].Store(&decide.Observation{Began: r.Began, Reached: reached, Held: r.Held})
	if !reached && e.fleet != nil && e.topology.Published().Primary == node {
		e.fleet.Hurry()
	}
}
