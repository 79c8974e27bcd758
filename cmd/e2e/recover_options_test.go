package e2e

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
	"github.com/pgherd/pgherd/recovery"
)

// TestRecoverWithOptions checks that a node in service can be rebuilt from the other standby, and that
// a rate-limited rebuild can be watched and canceled from another session.
func TestRecoverWithOptions(t *testing.T) {
	t.Parallel()
	r := startRig(t, 2, "")
	r.awaitStreaming()
	if out, err := r.psql("pgpool", "RECOVER NODE 1"); err == nil || !strings.Contains(out, "run RECOVER NODE 1 FORCE to recover it anyway") {
		t.Errorf("RECOVER of a healthy node: %v\n%s", err, out)
	}
	if out, err := r.psql("pgpool", "RECOVER NODE 1 FORCE WITH (source = 1)"); err == nil || !strings.Contains(out, "cannot be its own source") {
		t.Errorf("RECOVER from itself: %v\n%s", err, out)
	}
	r.cancelRecovery("RECOVER NODE 1 REBUILD FORCE WITH (max_rate = '32kB')")
	out := r.mustPSQL("pgpool", "RECOVER NODE 1 REBUILD FORCE WITH (source = 2, max_rate = '30MB', keep_old)")
	for _, part := range []string{"node 1 will be rebuilt from node 2", "streaming database files", "B/s", "node1.old-1", "node 1 is attached"} {
		if !strings.Contains(out, part) {
			t.Errorf("%q is not in\n%s", part, out)
		}
	}
	r.awaitStreaming()
	jobs := r.mustPSQL("pgpool", "SELECT source, step, error IS NULL FROM pool_recovery WHERE ended IS NOT NULL ORDER BY since")
	if !strings.Contains(jobs, "0|base_backup|") || !strings.HasSuffix(strings.TrimSpace(jobs), "\n2|done|t") {
		t.Errorf("pool_recovery has\n%s", jobs)
	}
}

// cancelRecovery starts a recovery in psql and cancels it with KILL RECOVERY during the copy.
func (r *rig) cancelRecovery(command string) {
	r.Helper()
	ended := make(chan string, 1)
	cmd := exec.Command("psql", "-X", "-At", "-v", "VERBOSITY=verbose", r.dsn("pgpool", ""), "-c", command)
	go func() {
		out, _ := cmd.CombinedOutput()
		ended <- string(out)
	}()
	pgtest.Await(r, 20*time.Second, "a copy under way", func() bool {
		jobs := r.app.RecoveryJobs()
		return len(jobs) > 0 && jobs[len(jobs)-1].Step == recovery.StepBackup && jobs[len(jobs)-1].Total > 0
	})
	if out, err := r.psql("pgpool", "RECOVER NODE 1 FORCE"); err == nil || !strings.Contains(out, "55006") || !strings.Contains(out, "KILL RECOVERY 1 cancels it") {
		r.Errorf("a second recovery: %v\n%s", err, out)
	}
	r.mustPSQL("pgpool", "KILL RECOVERY 1")
	if out := <-ended; !strings.Contains(out, "57014") || !strings.Contains(out, "data directory is unchanged") {
		r.Errorf("the killed recovery said\n%s", out)
	}
	if s := r.app.Topology().Current().Nodes[1].Status; s != cluster.Down {
		r.Errorf("node 1 is %s", s)
	}
}
