package e2e

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestMonitorAccount checks that check --connect, the log and CHECK report problems with the monitor
// account, which are the most common configuration errors.
func TestMonitorAccount(t *testing.T) {
	t.Parallel()
	r := &rig{T: t, cluster: pgtest.Cluster(t, 1), log: &logTail{}}
	path := r.writeConfig("")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	as := func(account string) {
		r.write(path, strings.Replace(string(text), "user: bench, password: bench", account, 1))
	}
	check := func(want string, fails bool) {
		t.Helper()
		var out strings.Builder
		err := runProgram(t.Context(), "check", []string{"--config", path, "--connect"}, &out)
		if !strings.Contains(out.String(), want) || (err != nil) != fails {
			t.Errorf("got %s, %v, want %q", out.String(), err, want)
		}
	}
	check(", standby, at ", false)
	r.cluster.Exec(0, "CREATE ROLE watcher LOGIN PASSWORD 'watcher'")
	r.cluster.AwaitCaughtUp(0, 1)
	as("user: watcher, password: watcher")
	check(`reads on standbys, failover: role "watcher" lacks pg_monitor`, true)
	as("user: bench, password: wrong")
	check("password authentication failed", true)
	r.serve(path)
	pgtest.Await(t, 10*time.Second, "the log to report the failed login", func() bool {
		return strings.Contains(r.log.String(), `no primary: node 0 rejects pgherd's health check: password authentication failed for user`)
	})
	if out, _ := r.psql("pgpool", "CHECK"); !strings.Contains(out, "Check the monitor section of the configuration") {
		t.Error(out)
	}
}
