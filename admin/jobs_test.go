package admin

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// TestJobAndItsClient checks that a client that leaves cancels a job during its checks, but not afterward.
func TestJobAndItsClient(t *testing.T) {
	for passes, want := range map[bool]string{false: "canceled", true: jobRunning} {
		ctx, leave := context.WithCancel(t.Context())
		c := testConsole(&fakeEngines{recover: func(ctx context.Context, _ cluster.NodeID, progress func(string)) error {
			for i := range 10 * maxRecentReports {
				progress(fmt.Sprint(i))
			}
			if passes {
				ChecksPassed(ctx)
			} else {
				leave()
			}
			<-ctx.Done()
			return ctx.Err()
		}})
		var last string
		progress := func(text string) { last = text }
		jobs, err := c.ServeJobs(ctx, JobRequest{Start: "RECOVER NODE 2 WITH (background)"}, progress)
		if leave(); (err == nil) != passes {
			t.Fatalf("start: %v", err)
		}
		_, err = c.ServeJobs(ctx, JobRequest{Wait: jobs[0].ID}, progress)
		if passes && (!errors.Is(err, context.Canceled) || last != "199") {
			t.Errorf("the wait ended with %v after the message %q", err, last)
		}
		if got := c.jobs.list()[0].State; got != want || (c.RunningJob() != "") != passes {
			t.Errorf("the job is %s, want %s; a takeover is told %q", got, want, c.RunningJob())
		}
		if next := newJobRunner(c.deps).list()[0]; resultOf(next) == nil || (next.State == jobUnknown) != passes {
			t.Errorf("the next process sees %+v", next)
		}
		c.Close()
	}
}
