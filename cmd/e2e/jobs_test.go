package e2e

import (
	"strings"
	"testing"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

const slowRebuild = "RECOVER NODE 1 REBUILD FORCE WITH (background, max_rate = '32kB')"

// startJob runs a command with the option background, disconnects, and returns the job's id.
func (r *rig) startJob(command string) string {
	r.Helper()
	words := strings.Fields(r.mustPSQL("pgpool", command))
	return words[len(words)-1]
}

func (r *rig) expectConsoleError(command, part string) {
	r.Helper()
	if out, err := r.psql("pgpool", command); err == nil || !strings.Contains(out, part) {
		r.Errorf("%s: %v, want an error with %q\n%s", command, err, part, out)
	}
}

// TestJobs checks that commands outlive their connection, and that other connections control them.
func TestJobs(t *testing.T) {
	t.Parallel()
	r := startRig(t, 1, "")
	r.awaitStreaming()
	r.expectConsoleError("RECOVER NODE 1 WITH (background)", "needs no recovery")
	id := r.startJob(slowRebuild)
	r.expectConsoleError(slowRebuild, "already running")
	r.expect("pgpool", "SELECT state FROM pool_jobs WHERE id = "+id, "running\n")
	r.mustPSQL("pgpool", "CANCEL JOB "+id)
	r.expectConsoleError("WAIT JOB "+id, "57014")

	id = r.startJob("RECOVER NODE 1 WITH (background)")
	r.mustPSQL("pgpool", "WAIT JOB "+id)
	r.expect("pgpool", "SELECT status FROM pool_nodes WHERE node_id = 1", "up\n")
	r.expectConsoleError("CANCEL JOB "+id, "succeeded")
	r.expect("pgpool", `SELECT outcome FROM pool_events WHERE event LIKE '%)' AND client LIKE '127.0.0.1:%' ORDER BY id`,
		"failed\ncanceled\nfailed\nsucceeded\n")
	r.startJob(slowRebuild) // The shutdown must end it.
}

// TestJobsInFleet checks that a job outlives the member that has started it, and that a new leader knows the results,
// but claims none for the job that the old one was running.
func TestJobsInFleet(t *testing.T) {
	t.Parallel()
	pgtest.Long(t)
	f := startFleet(t, 1, "local", "a", "b", "c")
	f.awaitHealthy()
	leader := f.leader()
	followers := f.without(leader)
	first, second := f.members[followers[0]], f.members[followers[1]]
	restart := first.startJob("RESTART CLUSTER ALL WITH (background)")
	second.mustPSQL("pgpool", "WAIT JOB "+restart)

	id := first.startJob(slowRebuild)
	f.kill(followers[0])
	f.launch(followers[0])
	second.expect("pgpool", "SELECT state, member FROM pool_jobs WHERE id = "+id, "running|"+leader+"\n")
	second.mustPSQL("pgpool", "CANCEL JOB "+id)

	id = second.startJob(slowRebuild)
	for _, p := range f.members {
		f.await("the job's event", func() bool {
			out, _ := p.psql("pgpool", "SELECT count(*) FROM pool_events WHERE kind = 'command' AND outcome IS NULL"+
				" AND at >= (SELECT since FROM pool_jobs WHERE id = "+id+")")
			return out == "1\n"
		})
	}
	f.kill(leader)
	f.leader()
	second.expectConsoleError("WAIT JOB "+id, "is unknown")
	second.mustPSQL("pgpool", "WAIT JOB "+restart)
	second.mustPSQL("pgpool", "WAIT JOB "+second.startJob("RECOVER NODE 1 WITH (background)"))
}
