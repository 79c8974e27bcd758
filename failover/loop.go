package failover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/sleep"
)

// loop is the goroutine that holds the State.
type loop struct {
	engine  *Engine
	group   *sync.WaitGroup // group tracks the actions' goroutines.
	state   decide.State
	waiting map[uint64]*waiter // waiting is keyed by request number.
	queued  []decide.Event     // queued holds the results of synchronous actions until Step processes them.
	hooks   hookQueue
	saves   saveQueue
	began   time.Time
	// interrupts has for each node the function that cancels the last action that changes its WAL receiver.
	interrupts [cluster.MaxNodes]context.CancelFunc
}

func (l *loop) run(ctx context.Context) {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case v := <-l.engine.events:
			if ctx.Err() != nil {
				return // Failures caused by the cancellation say nothing about the nodes.
			}
			if p, ok := v.(decide.Probed); ok && p.Report.Began.Before(l.began) {
				// The previous leader may have changed the node since.
				l.engine.monitor(p.Node).wakeup.signal(false)
				continue
			}
			l.step(ctx, v)
		case r := <-l.engine.requests:
			l.waiting[r.Number] = r.waiter
			l.step(ctx, r.Requested)
		case look := <-l.engine.inspections:
			look(&l.state)
		case <-ticker.C:
			ticker.Reset(sleep.Aligned(tickInterval))
			l.retrySave(ctx)
			l.step(ctx, decide.Tick{})
		case err := <-l.saves.ended:
			l.finishSave(err)
			l.step(ctx, decide.Tick{})
		case <-l.hooks.ended:
			l.hooks.busy = false
			l.startNextHook(ctx)
		}
	}
}

func (l *loop) step(ctx context.Context, v decide.Event) {
	for l.queued = append(l.queued, v); len(l.queued) > 0; {
		v, l.queued = l.queued[0], l.queued[1:]
		l.logResult(v)
		var actions []decide.Action
		undecided := !l.state.StartupDone()
		op := l.state.OperationID()
		l.state.SetMembers(l.engine.members())
		l.state, actions = decide.Step(l.state, v, time.Now())
		l.engine.runner.operation.Store(l.state.OperationID())
		if op != 0 && l.state.OperationID() == 0 {
			l.group.Go(func() { l.engine.runner.releaseLocks(ctx, op) })
		}
		l.perform(ctx, actions)
		if now := l.state.Snapshot(); undecided && l.state.StartupDone() && !decide.SameSnapshot(l.engine.topology.Published(), now) {
			l.publish(ctx, now) // publish skips snapshots until StartupDone is set, so catch up here.
		}
		if e, ok := v.(decide.Probed); ok {
			if r, ok := l.state.Receivers(e); ok {
				l.engine.topology.SetReceivers(r) // Only the console uses them.
			}
		}
	}
}

// logResult logs Done events at debug level. Reports and ticks are too frequent to log.
func (l *loop) logResult(v decide.Event) {
	log := l.engine.log
	if e, ok := v.(decide.Done); ok && log.IsDebug() {
		log.Debug("action finished", "action", e.Kind, "node", e.Node, "error", e.Err)
	}
}

// perform executes the quick actions in order and starts the slow ones. If a record could not be saved,
// later replies in the same list return that error.
func (l *loop) perform(ctx context.Context, actions []decide.Action) {
	var unsaved error
	for _, a := range actions {
		if l.engine.log.IsDebug() && a.Kind != decide.Probe {
			l.engine.log.Debug("executing action", "action", a)
		}
		switch a.Kind {
		case decide.Publish:
			l.publish(ctx, a.Snapshot)
		case decide.Probe:
			l.engine.monitor(a.Node).wakeup.signal(false)
		case decide.Reply:
			l.reply(a, unsaved)
		case decide.Progress, decide.Note:
			l.logMessage(a)
		case decide.Save:
			unsaved = l.save(a, l.state.OperationID())
		case decide.Hook:
			l.queueHook(ctx, a)
		case decide.Watch:
			l.engine.watch(l.state.Snapshot().Nodes[a.Node].Node)
		case decide.Unwatch:
			l.engine.forget(a.Node)
			removed := l.state.Snapshot().Nodes[a.Node].Node
			l.group.Go(func() {
				l.engine.runner.conns[a.Node].close()
				if decide.OptionsOf[decide.UnwatchOptions](a).DropsRetentionSlot {
					l.engine.runner.dropRetentionSlot(ctx, removed)
				}
			})
		case decide.Yield:
			l.group.Go(func() { l.engine.fleet.Yield(decide.OptionsOf[decide.YieldOptions](a).Member) })
		case decide.Interrupt:
			l.interrupts[a.Node]()
		case decide.SetSyncNames, decide.SetStandbySlots:
			if unsaved != nil { // Without the record, a failover would not know which standbys have the commits.
				l.queued = append(l.queued, decide.Done{Op: a.Op, Kind: a.Kind, Node: a.Node, Err: unsaved})
				continue
			}
			l.launch(ctx, a)
		default:
			l.launch(ctx, a)
		}
	}
}

// dropStaleSlots drops n's replication slot on every standby that is no longer n's upstream node.
func (l *loop) dropStaleSlots(ctx context.Context, s *cluster.Snapshot, n cluster.NodeState) {
	for _, other := range s.Nodes {
		if l.state.HasSlot(other.ID, n.SlotName()) && other.ID != n.ID && other.ID != n.Upstream && other.Status == cluster.Up && other.Role == cluster.Standby {
			l.group.Go(func() { l.engine.runner.dropSlotWhenFree(ctx, other.ID, n.SlotName()) })
		}
	}
}

// publish makes s the current snapshot and logs what has changed. A snapshot from the previous leader
// stays in place until this engine has determined the primary, so that a change of leader does not make
// sessions wait.
func (l *loop) publish(ctx context.Context, s *cluster.Snapshot) {
	before := l.engine.topology.Published()
	if !l.state.StartupDone() && before.Primary != cluster.NoNode {
		return
	}
	l.engine.topology.Publish(s)
	for _, n := range s.Nodes {
		was := before.At(n.ID)
		// The last position of a stopping primary shows whether its successor lacks WAL.
		if !n.Status.InService() && n.ID != s.StoppingPrimary() {
			l.engine.topology.ForgetPosition(n.ID, time.Now())
		}
		if becameStandby(was, n) {
			l.engine.topology.RequestPoll(time.Now()) // Poll the standby's position for the clients that arrive now.
		}
		if !s.ByOthers && !s.OnlyStandbys {
			l.maintainNode(ctx, s, was, n)
		}
		if was.Status != n.Status || was.Reason != n.Reason {
			l.engine.log.Log(statusLogLevel(n), "node status", "node", n.ID, "status", n.Status, "was", was.Status, "reason", n.Reason)
			l.engine.recordEvent(cluster.EventStatus, n.ID, strings.TrimSuffix(fmt.Sprintf("%s, was %s: %s", n.Status, was.Status, n.Reason), ": "))
		}
	}
	if before.Primary != s.Primary || before.Epoch != s.Epoch {
		l.engine.log.Info("primary", "node", s.Primary, "epoch", s.Epoch)
		l.engine.recordEvent(cluster.EventStatus, s.Primary, fmt.Sprintf("primary is %s in epoch %d", s.Primary.Label(), s.Epoch))
	}
	l.logLosses(before, s)
	l.engine.topology.WakePollers()
}

// logLosses logs each known loss when it occurs, and when more is learned about it.
func (l *loop) logLosses(before, after *cluster.Snapshot) {
	for _, w := range after.Switches {
		was, published := before.SwitchAfter(w.EndedEpoch)
		isNew := !published && w.Cause.At.After(l.began)
		isRefined := published && (was.Lost.Commits != w.Lost.Commits || was.Lost.Copy != w.Lost.Copy)
		if w.HasKnownLoss() && (isNew || isRefined) {
			l.logMessage(decide.Action{Kind: decide.Note, Text: fmt.Sprintf("the change of primary from %s to %s has lost %s",
				w.Cause.From.Label(), w.Cause.To.Label(), report.DescribeLoss(w))})
		}
	}
}

// becameStandby reports whether n has just entered service as a standby.
func becameStandby(was *cluster.NodeState, n cluster.NodeState) bool {
	return n.Status == cluster.Up && n.Role == cluster.Standby && was.Status != cluster.Up
}

// maintainNode keeps the connection for actions and the replication slots in step with a node's state.
func (l *loop) maintainNode(ctx context.Context, s *cluster.Snapshot, was *cluster.NodeState, n cluster.NodeState) {
	// A smart shutdown waits for this connection.
	if (was.Status.InService() && !n.Status.InService()) || n.Moves != was.Moves {
		l.group.Go(l.engine.runner.conns[n.ID].close)
	}
	switch {
	case becameStandby(was, n):
		served := l.state.TakeFormerSlots(n.ID)
		l.group.Go(func() { l.engine.runner.dropFormerSlots(ctx, n.ID, served) })
	case n.Status == cluster.Up && !l.engine.runner.conns[n.ID].isOpen():
		// Connect while the node has a free connection slot.
		l.group.Go(func() { l.engine.runner.preconnect(ctx, n.ID) })
	}
	if n.Upstream != was.Upstream && n.Upstream != cluster.NoNode {
		l.dropStaleSlots(ctx, s, n)
	}
}

// statusLogLevel returns Warn for a node that has left service unexpectedly, and Info otherwise.
func statusLogLevel(n cluster.NodeState) hclog.Level {
	if !n.Status.InService() && n.Status != cluster.Recovering && !n.Detached {
		return hclog.Warn
	}
	return hclog.Info
}

func (l *loop) reply(a decide.Action, unsaved error) {
	w := l.waiting[a.Request]
	delete(l.waiting, a.Request)
	if a.Err == nil && unsaved != nil {
		a.Err = fmt.Errorf("the change is in effect, but a restart or a new leader may forget it: %w", unsaved)
	}
	w.result <- a.Err
}

func (l *loop) logMessage(a decide.Action) {
	l.engine.recordEvent(cluster.EventFailover, cluster.NoNode, a.Text)
	if a.Kind == decide.Note {
		l.engine.log.Warn(a.Text)
		return
	}
	l.engine.log.Info(a.Text)
	if w := l.waiting[a.Request]; w != nil {
		select {
		case w.progress <- a.Text:
		default:
		}
	}
}

func (l *loop) launch(ctx context.Context, a decide.Action) {
	running, cancel := context.WithCancel(ctx)
	if a.ChangesReceiver() {
		l.interrupts[a.Node] = cancel
	}
	l.group.Go(func() {
		defer cancel()
		found, err := l.engine.runner.run(running, a)
		isExpected := errors.Is(err, decide.ErrStillReceiving) && decide.OptionsOf[decide.FreezeOptions](a).MayKeepReceiver
		if err != nil && running.Err() == nil && !isExpected {
			l.engine.log.Warn("action failed", "action", a.Kind, "node", a.Node, "error", err)
		}
		l.engine.post(ctx, decide.Done{Op: a.Op, Kind: a.Kind, Node: a.Node, Err: err, Result: found})
	})
}
