package recovery

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/report"
)

// Job is one running or finished recovery, as SHOW POOL_RECOVERY shows it.
type Job struct {
	report.Recovery
	Procedure Procedure
	Step      Step  // Step is the current step, or the step in which the job failed.
	Err       error // Err is nil while the job runs and after it has succeeded.
}

// job is a running Job.
type job struct {
	cancel   context.CancelCauseFunc
	notify   func(Progress) // notify must not be called with mu held.
	opts     Options
	ended    chan struct{} // ended is closed when the job has finished and cleaned up.
	yielded  bool          // yielded is set if the job must not go beyond its preflight. Engine.mu guards it.
	needless bool          // needless is set if the job was refused because its node works. That is no failure.

	mu      sync.Mutex     // mu guards the fields below.
	row     Job            // row.Node never changes.
	primary cluster.NodeID // primary is the node to follow, or NoNode until the preflight has finished.
	meter   rateMeter
}

func newJob(node cluster.NodeID, opts Options, cancel context.CancelCauseFunc, notify func(Progress), now time.Time) *job {
	if notify == nil {
		notify = func(Progress) {}
	}
	return &job{
		cancel: cancel, notify: serializeCalls(notify), opts: opts, ended: make(chan struct{}), meter: rateMeter{began: now},
		primary: cluster.NoNode, row: Job{Recovery: report.Recovery{Node: node, Source: cluster.NoNode, Since: now}},
	}
}

// serializeCalls wraps notify so that the goroutines of a job never call it concurrently.
func serializeCalls(notify func(Progress)) func(Progress) {
	var mu sync.Mutex
	return func(p Progress) {
		mu.Lock()
		defer mu.Unlock()
		notify(p)
	}
}

// setPlan records the decision of the preflight.
func (j *job) setPlan(p Procedure, primary, source cluster.NodeID) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.row.Procedure, j.row.Source, j.primary = p, source, primary
}

// copySource returns the node whose files the job copies if it copies any, or NoNode until that is
// decided.
func (j *job) copySource() cluster.NodeID {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.row.Source
}

func (j *job) plannedPrimary() cluster.NodeID {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.primary
}

// enterStep begins a step and reports it. If message is "", it reports the step's description.
func (j *job) enterStep(s Step, message string) {
	now := time.Now()
	message = cmp.Or(message, s.Description())
	j.mu.Lock()
	j.row.Step, j.row.Bytes, j.row.Total, j.row.Rate, j.row.Lag, j.row.Message = s, 0, 0, 0, 0, message
	j.meter = rateMeter{began: now}
	p := j.progressLocked()
	j.mu.Unlock()
	j.notify(p)
}

// reportMessage reports a message about the current step.
func (j *job) reportMessage(message string) {
	j.mu.Lock()
	j.row.Message = message
	p := j.progressLocked()
	j.mu.Unlock()
	j.notify(p)
}

// reportProgress records the progress of the current step and reports it once a second.
func (j *job) reportProgress(done, total int64) {
	now := time.Now()
	j.mu.Lock()
	shouldReport := j.meter.observe(done, total, now)
	j.row.Bytes, j.row.Total, j.row.Rate = done, total, j.meter.rate
	j.row.Message = j.meter.describe(done, total)
	p := j.progressLocked()
	p.CountersOnly = true
	j.mu.Unlock()
	if shouldReport {
		j.notify(p)
	}
}

// setLag records how many bytes of WAL remain to be replayed.
func (j *job) setLag(bytes int64) {
	j.mu.Lock()
	j.row.Lag = bytes
	j.mu.Unlock()
}

// setLoss records the description of the WAL that only this node had.
func (j *job) setLoss(description string) {
	j.mu.Lock()
	j.row.Lost = description
	j.mu.Unlock()
}

func (j *job) progressLocked() Progress {
	return Progress{Step: j.row.Step, Bytes: j.row.Bytes, Total: j.row.Total, Message: j.row.Message,
		LongCopy: j.row.isLongCopy(time.Since(j.meter.began))}
}

func (j *job) snapshot() Job {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.row
}

// finish records the job's result and returns its final row. A failed job stays in the step that
// failed.
func (j *job) finish(err error, now time.Time) Job {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.row.Ended, j.row.Err = now, err
	return j.row
}
