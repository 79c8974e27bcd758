package admin

import (
	"context"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// listJobsTimeout is how long pool_jobs waits for the fleet's leader.
const listJobsTimeout = 2 * time.Second

func poolJobs(d Deps) view {
	v := view{name: "pool_jobs", privilege: privilegeStats, help: "commands in the background, running and finished",
		notes: "A finished job is kept as long as its events."}
	fetch := func(ctx context.Context) ([]cluster.Job, error) {
		limited, cancel := context.WithTimeout(ctx, listJobsTimeout)
		defer cancel()
		if all, err := d.requestJobs(limited, JobRequest{}, nil); err == nil {
			return all, nil
		}
		return d.clusters.find(d.Name).jobs.list(), context.Cause(ctx) // The leader's jobs then have the state unknown.
	}
	return withColumns(v, fetch, []column[cluster.Job]{
		{"id", typeInt4, "Number for `WAIT JOB` and `CANCEL JOB`.", func(j *cluster.Job) any { return j.ID }},
		{"command", typeText, "The command.", func(j *cluster.Job) any { return j.Statement }},
		{"state", typeText, "`running`, `succeeded`, `failed`, `canceled`, or `unknown` if its pgherd was lost.",
			func(j *cluster.Job) any { return j.State }},
		{"username", typeText, "User who started it.", func(j *cluster.Job) any { return j.User }},
		{"member", typeText, "Member of the fleet that runs it.",
			func(j *cluster.Job) any { return nullIfZero(j.Member) }},
		{"since", typeTime, "When it started.", func(j *cluster.Job) any { return j.Since }},
		{"ended", typeTime, "When it ended.", func(j *cluster.Job) any { return nullTime(j.Ended) }},
		{"message", typeText, "Last report of progress.", func(j *cluster.Job) any { return nullIfZero(j.Message) }},
		{"error", typeText, "Why it did not succeed.", func(j *cluster.Job) any { return nullIfZero(j.Error) }},
	})
}
