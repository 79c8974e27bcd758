package admin

import (
	"context"
	"fmt"
	"strconv"

	"github.com/pgherd/pgherd/admin/internal/livesql"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sqlstate"
	"github.com/pgherd/pgherd/internal/wire"
)

const (
	backgroundUsage = " [WITH (background)]"
	hintJobs        = "SHOW POOL_JOBS lists the jobs"
)

// JobRequest starts, awaits or cancels a job. Its zero value lists the jobs. Other versions read its JSON.
type JobRequest struct {
	Start string `json:"Start,omitempty"` // Start is the statement that Caller wants to run.
	Caller
	Wait   int `json:"Wait,omitempty"`
	Cancel int `json:"Cancel,omitempty"`
}

// backgroundOption returns the option that withBackground acts on.
func (a *args) backgroundOption() option {
	return option{"background", "", func(token) error { a.background = true; return nil }}
}

// endWithBackground is like end for a command whose only option is background.
func (a *args) endWithBackground() error {
	if err := a.options([]option{a.backgroundOption()}); err != nil {
		return err
	}
	return a.end()
}

// withBackground makes c start a job if it has the option background. That does not suit commands such as PROMOTE NODE
// and PAUSE, whose return tells the administrator that the next step is safe.
func withBackground(d Deps, c command) command {
	parsePlain := c.parse
	starter := command{words: c.words, jobs: startsJob, columns: []livesql.Column{{Name: "job", Type: livesql.Int4}}}
	c.parse = func(a *args) (runFunc, error) {
		text := c.name() + " " + joinWords(a.tokens)
		run, err := parsePlain(a)
		if err != nil || !a.background || a.fromMember {
			return run, err
		}
		a.override = &starter
		return func(ctx context.Context, progress func(string)) (rows [][]any, _ error) {
			started, err := d.requestJobs(ctx, JobRequest{Start: text, Caller: callerOf(ctx)}, progress)
			for _, j := range started {
				rows = append(rows, []any{j.ID})
			}
			return rows, err
		}, nil
	}
	return c
}

func waitJob(d Deps) command {
	return command{words: []string{"WAIT", "JOB"}, usage: "id", tag: "WAIT JOB", jobs: awaitsJob,
		help:  "show the progress of a command in the background, and return its result; Ctrl-C ends only the wait",
		parse: withJobArg(d, func(id int) JobRequest { return JobRequest{Wait: id} })}
}

func cancelJob(d Deps) command {
	return command{words: []string{"CANCEL", "JOB"}, usage: "id", tag: "CANCEL JOB",
		help:  "cancel a command that runs in the background, and wait until it has ended",
		parse: withJobArg(d, func(id int) JobRequest { return JobRequest{Cancel: id} })}
}

func withJobArg(d Deps, request func(id int) JobRequest) func(*args) (runFunc, error) {
	return func(a *args) (runFunc, error) {
		number, err := a.number("the id of a job in SHOW POOL_JOBS")
		if err != nil {
			return nil, err
		}
		id, err := strconv.Atoi(number.text)
		if err != nil || id == 0 {
			return nil, number.invalid("%s is not the id of a job", number.text).WithHint(hintJobs)
		}
		return func(ctx context.Context, progress func(string)) ([][]any, error) {
			_, err := d.requestJobs(ctx, request(id), progress)
			return nil, err
		}, a.end()
	}
}

// requestJobs executes a request in the process that runs the cluster's engines.
func (d Deps) requestJobs(ctx context.Context, r JobRequest, progress func(string)) ([]cluster.Job, error) {
	if d.Fleet != nil {
		return d.Fleet.RequestJobs(ctx, r, progress)
	}
	return d.clusters.find(d.Name).ServeJobs(ctx, r, progress)
}

// ServeJobs executes a request in this process, and returns the jobs that it has started or listed. The sender has
// checked the user's privileges.
func (c *Console) ServeJobs(ctx context.Context, r JobRequest, progress func(string)) ([]cluster.Job, error) {
	switch {
	case r.Start != "":
		return c.startJob(ctx, r, progress)
	case r.Wait != 0:
		return nil, c.awaitJob(ctx, r.Wait, progress)
	case r.Cancel != 0:
		return nil, c.cancelJob(ctx, r.Cancel, progress)
	}
	return c.jobs.list(), nil
}

// startJob returns when the command has passed its checks. Until then, the job ends with ctx.
func (c *Console) startJob(ctx context.Context, r JobRequest, progress func(string)) ([]cluster.Job, error) {
	stmt, err := c.parseMemberCommand(MemberCommand{Text: r.Start})
	if err != nil {
		return nil, err
	}
	j, err := c.jobs.start(r.Caller, stmt)
	if err != nil {
		return nil, err
	}
	row, err := j.follow(ctx, untilChecked, progress)
	if err != nil {
		j.cancel()
		row, _ = j.follow(context.WithoutCancel(ctx), untilEnded, func(string) {})
	}
	if row.State != jobRunning {
		return []cluster.Job{row}, resultOf(row)
	}
	progress(fmt.Sprintf("the command continues in the background: SHOW POOL_JOBS shows its progress, "+
		"WAIT JOB %d returns its result, and CANCEL JOB %[1]d cancels it", row.ID))
	return []cluster.Job{row}, nil
}

func (c *Console) awaitJob(ctx context.Context, id int, progress func(string)) error {
	j, err := c.jobs.find(id)
	if err != nil {
		return err
	}
	row, err := j.follow(ctx, untilEnded, progress)
	if err != nil {
		return fmt.Errorf("stopped waiting for job %d, which does not cancel it: %w", id, err)
	}
	return resultOf(row)
}

func (c *Console) cancelJob(ctx context.Context, id int, progress func(string)) error {
	j, err := c.jobs.find(id)
	if err != nil {
		return err
	}
	if j.cancel != nil {
		j.cancel()
	}
	switch row, err := j.follow(ctx, untilEnded, func(string) {}); {
	case err != nil:
		return fmt.Errorf("stopped waiting for the end of job %d: %w", id, err)
	case j.cancel == nil || row.State == string(cluster.Succeeded):
		return wire.NewError(sqlstate.NotInPrerequisiteState, "could not cancel job %d: its state is %q", id, row.State).
			WithHint(hintJobs)
	default:
		progress(row.Error)
		return nil
	}
}

// resultOf returns the error of a job that is not running.
func resultOf(j cluster.Job) error {
	switch j.State {
	case string(cluster.Succeeded):
		return nil
	case jobUnknown:
		return wire.NewError(sqlstate.NotInPrerequisiteState,
			"the result of job %d is unknown: the pgherd that ran it has stopped or no longer leads the fleet", j.ID).
			WithHintf("run CHECK, and if necessary repeat %s", j.Statement)
	}
	return wire.NewError(j.Code, "%s", j.Error).WithHint(j.Hint)
}

// RunningJob describes a job that runs in this process, or returns "".
func (c *Console) RunningJob() string {
	for _, each := range c.deps.clusters.consoles {
		for _, j := range each.jobs.list() {
			if j.State == jobRunning {
				return fmt.Sprintf("job %d runs %s; use WAIT JOB or CANCEL JOB first", j.ID, j.Statement)
			}
		}
	}
	return ""
}

// Close cancels the jobs of all clusters and waits for them. The engines must still be running.
func (c *Console) Close() {
	for _, each := range c.deps.clusters.consoles {
		each.jobs.close()
	}
}
