package failover

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/report"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestPrimaryLosesItsFiles checks that a primary whose files are gone is replaced, although its
// processes still run.
func TestPrimaryLosesItsFiles(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, 1, func(c *decide.Config) { c.StallTimeout = time.Second })
	r.write(0, 1)
	dir := r.pg.Node(0).DataDirectory
	if err := os.Rename(filepath.Join(dir, "global"), filepath.Join(dir, "gone")); err != nil {
		t.Fatal(err)
	}
	r.await("the promotion of node 1", func(s *cluster.Snapshot) bool { return s.WritableNode() == 1 })
}

// TestSynchronousStandbyHangs checks that commits stop waiting for a synchronous standby whose WAL
// receiver hangs.
func TestSynchronousStandbyHangs(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *decide.Config) { c.Synchronous, c.StallTimeout = 1, time.Second })
	var receiver int
	r.await("a synchronous standby", func(s *cluster.Snapshot) bool {
		receiver = s.Nodes[1].Stream.PID // The PID is 0 after a failed probe, and 0 would signal the test's process group.
		return s.Nodes[1].SyncState == "quorum" && receiver > 0
	})
	if err := syscall.Kill(receiver, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer r.pg.Thaw(1)
	r.write(0)
	r.await("the reason", func(s *cluster.Snapshot) bool { return strings.Contains(s.Nodes[1].Reason, "has flushed no WAL") })
}

// TestRefusedBeforeAnythingStops checks that a switchover to a standby that does not catch up is
// refused while the primary is still in service. It also checks that a standby is not restarted with
// settings that would prevent its start, and that a switchover names the unlogged tables.
func TestRefusedBeforeAnythingStops(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *decide.Config) { c.CatchupTimeout = time.Second })
	started := r.topology.Current().Nodes[0].Started
	var startup int
	if err := r.pg.Conn(1).QueryRow(t.Context(), "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'").Scan(&startup); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(startup, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	r.pg.Exec(0, "CREATE UNLOGGED TABLE web_sessions ()")
	err := r.engine.Promote(t.Context(), 1, decide.Switchover, nil)
	r.pg.Thaw(1)
	if err == nil || !strings.Contains(err.Error(), "bytes behind") || r.topology.Current().Nodes[0].Started != started {
		t.Errorf("a switchover to a standby whose replay is stuck: %v", err)
	}

	r.pg.Exec(1, "ALTER SYSTEM SET max_locks_per_transaction = 10")
	if err := r.engine.Restart(t.Context(), 1, nil); err == nil || !strings.Contains(err.Error(), "settings lower than the primary's") {
		t.Errorf("a restart with lower settings: %v", err)
	}

	relaxed := r.config
	relaxed.CatchupTimeout = time.Minute
	r.engine.Configure(t.Context(), relaxed)
	var progress []string
	if err := r.engine.Promote(t.Context(), 1, decide.Switchover, func(text string) { progress = append(progress, text) }); err != nil {
		t.Fatal(err)
	}
	if text := strings.Join(progress, "\n"); !strings.Contains(text, "public.web_sessions in bench") && !strings.Contains(text, "public.web_sessions in postgres") {
		t.Errorf("the unlogged table was not named:\n%s", text)
	}
}

// TestExamineSettings checks that Examine reports configuration problems that would prevent a failover
// from stopping a standby's WAL receiver.
func TestExamineSettings(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	finds := func(text string) bool {
		return slices.ContainsFunc(r.engine.Examine(t.Context()), func(c report.Finding) bool { return c.Node == 1 && strings.Contains(c.Problem, text) })
	}
	r.pg.Stop(1)
	dir, m := r.pg.Node(1).DataDirectory, r.pg.Instance(1).Host()
	options, err := m.ReadFile(filepath.Join(dir, "postmaster.opts"))
	if err == nil {
		options = []byte(strings.TrimSpace(string(options)) + ` "-c" "primary_slot_name="` + "\n")
		err = m.WriteFile(filepath.Join(dir, "postmaster.opts"), options, host.ServerFileMode)
	}
	if err != nil {
		t.Fatal(err)
	}
	r.pg.Start(1)
	pgtest.Await(t, 30*time.Second, "the command line being reported", func() bool { return finds("command line sets primary_slot_name") })

	file := r.pg.ConfigFile(1, "postgresql.conf")
	text, err := m.ReadFile(file)
	if err == nil {
		err = m.WriteFile(file, append(text, "work_mem = 1 2 3\n"...), host.ServerFileMode)
	}
	if err != nil {
		t.Fatal(err)
	}
	pgtest.Await(t, 30*time.Second, "the syntax error being reported", func() bool { return finds("syntax error") })
}
