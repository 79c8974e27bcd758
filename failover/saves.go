package failover

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// The loop waits for each save, because the next actions may rely on it. If the disk hangs, the loop goes on checking
// the nodes, and treats the record as not saved. An operation still gets the real result, however late: a write
// cannot be withdrawn, so rolling back could leave an epoch on disk that the engine does not know.

const (
	// saveLimit is how long the loop waits for one save. A fleet's leader hands over sooner if its own disk hangs.
	saveLimit = 5 * time.Second
	// saveRetryDelay is the time after which a record that could not be saved is tried again.
	saveRetryDelay = 5 * time.Second
)

// saveQueue has the saves that have not finished. The loop owns it.
type saveQueue struct {
	actions []decide.Action // The first of the actions is running.
	began   time.Time       // began is when the latest save started.
	ended   chan error      // ended receives its result.
	retry   *decide.Action  // retry is the newest record if it could not be saved.
}

// add appends a. A record replaces the older ones that only wait. It is dropped while the save of the current operation
// is unfinished, because it lacks that change. The operation saves again when it ends.
func (q *saveQueue) add(a decide.Action, operation uint64) {
	isAwaited := func(earlier decide.Action) bool { return operation != 0 && earlier.Op == operation }
	switch {
	case a.Op != 0, len(q.actions) == 0:
		q.actions = append(q.actions, a)
	case !slices.ContainsFunc(q.actions, isAwaited):
		q.actions = append(q.actions[:1], a)
	}
}

// save returns nil if a's record is durable. operation is the ID of the operation in progress, or 0.
func (l *loop) save(a decide.Action, operation uint64) error {
	isBehind := len(l.saves.actions) > 0
	l.saves.add(a, operation)
	if !isBehind {
		l.startSave()
		select {
		case err := <-l.saves.ended:
			l.finishSave(err)
			return err
		case <-time.After(saveLimit):
		}
	}
	l.engine.isSaveOverdue.Store(true)
	err := l.engine.slowSaveError()
	l.reportSave(err)
	return err
}

func (l *loop) startSave() {
	record, ended := *l.saves.actions[0].Record, make(chan error, 1)
	l.saves.began, l.saves.ended, l.saves.retry = time.Now(), ended, nil
	l.group.Go(func() { ended <- l.engine.store.Save(record) })
}

// finishSave queues the result of the running save, and starts the next one.
func (l *loop) finishSave(err error) {
	a := l.saves.actions[0]
	l.saves.actions = l.saves.actions[1:]
	l.queued = append(l.queued, decide.Done{Op: a.Op, Kind: decide.Save, Node: a.Node, Err: err})
	if len(l.saves.actions) > 0 {
		l.startSave()
		return
	}
	l.engine.isSaveOverdue.Store(false)
	if err != nil && a.Op == 0 {
		l.saves.retry = &a
	}
	l.reportSave(err)
}

// retrySave saves the newest record again if that is due. An idle cluster might never save another one.
func (l *loop) retrySave(ctx context.Context) {
	if l.saves.retry != nil && time.Since(l.saves.began) >= saveRetryDelay {
		l.perform(ctx, []decide.Action{*l.saves.retry})
	}
}

// reportSave keeps the result of a save for CHECK, and logs it if it differs from the last one.
func (l *loop) reportSave(err error) {
	e := l.engine
	before := e.saveError.Load()
	switch {
	case err == nil && before != nil:
		e.saveError.Store(nil)
		e.log.Info("cluster state is saved again")
	case err != nil && (before == nil || *before != err.Error()):
		e.saveError.Store(new(err.Error()))
		e.log.Error("could not save cluster state", "error", err)
		e.recordEvent(cluster.EventFailover, cluster.NoNode, "could not save cluster state: "+err.Error())
	}
}

func (e *Engine) slowSaveError() error {
	if e.fleet != nil {
		return fmt.Errorf("no majority of the members has written the cluster state within %s", saveLimit)
	}
	return fmt.Errorf("a write to %s has not finished within %s", e.stateDir, saveLimit)
}

// HungSave returns an error if Run could not return now, because it would wait for a write to state_dir.
func (e *Engine) HungSave() error {
	if e.fleet == nil && e.isSaveOverdue.Load() {
		return e.slowSaveError()
	}
	return nil
}

// saveProblems returns a finding if the last save has failed or is overdue.
func (e *Engine) saveProblems() []report.Finding {
	text := e.saveError.Load()
	if text == nil {
		return nil
	}
	return []report.Finding{{Node: cluster.NoNode, Problem: "pgherd cannot save its state in state_dir: " + *text,
		Hint: "Free or repair that disk; pgherd then continues by itself. Until then, it promotes no node, " +
			"and commits may keep waiting for a synchronous standby that has failed."}}
}
