package admin

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

// A job is a command that belongs to no session. It runs where the engines do, which in a fleet is the leader, and
// ends with them. The events are its only lasting record, so its result reaches the other members and the next process
// as they do. A job that neither runs here nor has an end event has the state unknown.

const (
	jobRunning = "running"
	jobUnknown = "unknown"
)

// jobRunner owns the running jobs of one cluster.
type jobRunner struct {
	events *cluster.Events
	log    hclog.Logger
	member string
	group  sync.WaitGroup

	mu      sync.Mutex // mu guards the fields below, and is held while a job's event is added.
	running map[int]*job
	closed  bool
}

func newJobRunner(d Deps) *jobRunner {
	r := &jobRunner{events: d.Events, log: d.Log, running: map[int]*job{}}
	if d.Fleet != nil {
		r.member = d.Fleet.Name()
	}
	return r
}

// start returns a job that runs stmt.
func (r *jobRunner) start(by Caller, stmt *statement) (*job, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, wire.NewError(sqlstate.AdminShutdown, "cannot start a job: pgherd is shutting down")
	}
	row := cluster.Job{Statement: stmt.text, User: by.User, Member: r.member, Since: time.Now(), State: jobRunning}
	// A counter could repeat the ID of a job that the last leader has told no other member about.
	for known := r.knownLocked(); row.ID == 0 || known[row.ID].ID != 0; {
		row.ID = 100_000 + rand.IntN(900_000)
	}
	ctx, cancel := context.WithCancel(context.Background())
	j := &job{cancel: cancel, row: row, changed: make(chan struct{})}
	r.running[row.ID] = j
	record := recordStart(r.events, by, stmt, &row)
	r.log.Info("job started", "job", row.ID, "user", by.User, "command", stmt.text)
	r.group.Go(func() {
		defer cancel()
		r.finish(j, record, catchPanic(r.log, func() error {
			_, err := stmt.run(context.WithValue(ctx, jobKey{}, j), j.report)
			return err
		}))
	})
	return j, nil
}

func (r *jobRunner) finish(j *job, record commandRecord, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	row := j.snapshot()
	row.Ended, row.State = time.Now(), string(outcomeOf(err))
	if err != nil {
		e := asSQLError(err)
		row.Error, row.Code, row.Hint = e.Message, e.Code, e.Hint
		if outcomeOf(err) == cluster.Canceled {
			row.Code = sqlstate.QueryCanceled
		}
		r.log.Warn("job failed", "job", row.ID, "command", row.Statement, "error", err)
	} else {
		r.log.Info("job finished", "job", row.ID, "command", row.Statement)
	}
	record.end(err, &row)
	delete(r.running, row.ID)
	j.update(func() { j.row = row })
}

func (r *jobRunner) knownLocked() map[int]cluster.Job {
	known := map[int]cluster.Job{}
	for _, e := range r.events.List() {
		if e.Command.Job != nil {
			row := *e.Command.Job
			if row.State == jobRunning {
				row.State = jobUnknown
			}
			known[row.ID] = row
		}
	}
	for id, j := range r.running {
		known[id] = j.snapshot()
	}
	return known
}

// list returns the known jobs, oldest first.
func (r *jobRunner) list() []cluster.Job {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Values(r.knownLocked()),
		func(a, b cluster.Job) int { return a.Since.Compare(b.Since) })
}

// find returns a job, which need not be running.
func (r *jobRunner) find(id int) (*job, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if j := r.running[id]; j != nil {
		return j, nil
	}
	if row, known := r.knownLocked()[id]; known {
		return &job{row: row}, nil
	}
	return nil, wire.NewError(sqlstate.UndefinedObject, "job %d is not known", id).WithHint(hintJobs)
}

// close cancels the jobs, waits for them, and refuses new ones.
func (r *jobRunner) close() {
	r.mu.Lock()
	r.closed = true
	for _, j := range r.running {
		j.cancel()
	}
	r.mu.Unlock()
	r.group.Wait()
}

// job passes the progress of a command to any number of clients, for none of which the command waits.
type job struct {
	cancel func() // cancel is nil for a job that is known only from the events.

	mu       sync.Mutex // mu guards the fields below.
	row      cluster.Job
	checked  bool          // checked is set once the command has passed its checks.
	recent   []string      // recent has the last maxRecentReports messages.
	reported int           // reported counts all messages.
	changed  chan struct{} // changed is closed and replaced with each change.
}

const maxRecentReports = 20

func (j *job) update(change func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change()
	close(j.changed)
	j.changed = make(chan struct{})
}

func (j *job) report(text string) {
	j.update(func() {
		j.row.Message, j.recent = text, append(lastOf(j.recent, maxRecentReports-1), text)
		j.reported++
	})
}

func lastOf(texts []string, n int) []string { return texts[max(0, len(texts)-n):] }

func (j *job) snapshot() cluster.Job {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.row
}

// milestone is the point up to which a client follows a job.
type milestone int

const (
	untilChecked milestone = iota
	untilEnded
)

// follow reports the job's recent and new messages. It returns an error only if ctx ends.
func (j *job) follow(ctx context.Context, until milestone, progress func(string)) (cluster.Job, error) {
	for seen := 0; ; {
		j.mu.Lock()
		row, checked, changed, texts := j.row, j.checked, j.changed, lastOf(j.recent, j.reported-seen)
		seen = j.reported
		j.mu.Unlock()
		for _, text := range texts {
			progress(text)
		}
		if row.State != jobRunning || (checked && until == untilChecked) {
			return row, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return row, ctx.Err()
		}
	}
}

type jobKey struct{}

// InBackground reports whether ctx belongs to a job.
func InBackground(ctx context.Context) bool { return ctx.Value(jobKey{}) != nil }

// ChecksPassed lets the command that has started a job return. It does nothing unless ctx belongs to a job.
func ChecksPassed(ctx context.Context) {
	if j, ok := ctx.Value(jobKey{}).(*job); ok {
		j.update(func() { j.checked = true })
	}
}

// afterChecks wraps the progress function of a command that reports nothing until it has passed its checks.
func afterChecks(ctx context.Context, progress func(string)) func(string) {
	return func(text string) {
		progress(text)
		ChecksPassed(ctx)
	}
}
