package recovery

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

func TestRebuildBrokenStandby(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Stop(1)
	dir := r.db.Node(1).DataDirectory
	appendTo(t, r.db.ConfigFile(1, "postgresql.conf"), "work_mem = '7MB'\n")
	if err := os.RemoveAll(filepath.Join(dir, "base")); err != nil {
		t.Fatal(err)
	}
	var steps []Step
	err := r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Rebuild), func(p Progress) {
		if len(steps) == 0 || steps[len(steps)-1] != p.Step {
			steps = append(steps, p.Step)
		}
	})

	if err != nil {
		t.Fatal(err)
	}
	want := slices.Concat([]Step{StepPreflight}, stepsOf(Rebuild), []Step{StepDone})
	if !slices.Equal(steps, want) {
		t.Errorf("reported steps: %v, want %v", steps, want)
	}
	r.wantRecovered(1, 0)
	r.want(1, "SHOW work_mem", "7MB")
	r.wantDirs("node0", "node1")
	jobs := r.engine.Jobs()
	if len(jobs) != 1 || jobs[0].Err != nil || jobs[0].Step != StepDone || jobs[0].Source != 0 || jobs[0].Ended.IsZero() {
		t.Errorf("jobs %+v, want one that is done", jobs)
	}
}

func appendTo(t *testing.T, path, line string) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteString(line)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestRebuildKilledPrimary(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(c *Config) { c.KeepOld = true })
	r.db.Kill(0)
	r.db.Exec(1, "SELECT pg_promote()")
	r.setPrimary(1)
	if err := r.engine.RecoverWith(t.Context(), 0, DefaultOptions(Rebuild), nil); err != nil {
		t.Fatal(err)
	}
	r.wantRecovered(0, 1)
	r.wantDirs("node0", "node0.old-1", "node1")
}

// TestRebuildRunningExPrimary checks that a former primary that is still running is stopped before the
// rebuild.
func TestRebuildRunningExPrimary(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Exec(1, "SELECT pg_promote()")
	r.db.Exec(0, "CREATE TABLE diverged ()")
	r.setPrimary(1)
	if err := r.engine.RecoverWith(t.Context(), 0, DefaultOptions(Rebuild), nil); err != nil {
		t.Fatal(err)
	}
	r.wantRecovered(0, 1)
	r.want(0, "SELECT (to_regclass('diverged') IS NULL)::text", "true")
}

// TestRebuildMissingDirectory checks that a node whose disk was replaced gets its configuration back,
// and that its data and WAL are written to the targets of its symbolic links.
func TestRebuildMissingDirectory(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {})
	appendTo(t, r.db.ConfigFile(1, "postgresql.conf"), "work_mem = '7MB'\n")
	r.engine.tryRefreshProfile(t.Context(), r.db.Node(1))
	r.db.Stop(1)
	m, dir := r.db.Instance(1).Host(), r.db.Node(1).DataDirectory
	r.db.Stop(0)
	if _, err := m.Run(t.Context(), host.Command{Path: "chmod", Args: []string{"-R", "g+rX", r.db.Node(0).DataDirectory}}); err != nil {
		t.Fatal(err)
	}
	r.db.Start(0) // This gives group access, as initdb -g does.
	disk := filepath.Join(filepath.Dir(r.db.Dir()), "disk", "pg")
	if err := errors.Join(m.RemoveAll(dir), os.Symlink(disk, dir)); err != nil {
		t.Fatal(err)
	}
	rebuild := func(want ...string) {
		t.Helper()
		if err := r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Rebuild), nil); err != nil {
			t.Fatal(err)
		}
		if got := entries(t, filepath.Dir(disk)); !slices.Equal(got, want) {
			t.Errorf("on the disk are %v, want %v", got, want)
		}
	}
	rebuild("pg")
	r.db.Stop(1)
	walDir, wal := filepath.Join(filepath.Dir(disk), "log"), filepath.Join(dir, "pg_wal")
	if err := errors.Join(os.Rename(wal, walDir), os.Symlink(walDir, wal)); err != nil {
		t.Fatal(err)
	}
	rebuild("log", "pg")
	if to, err := os.Readlink(wal); err != nil || to != walDir {
		t.Errorf("pg_wal points to %s, %v", to, err)
	}
	for _, made := range []string{disk, walDir} {
		if info, err := os.Stat(made); err != nil || info.Mode().Perm() != 0o750 {
			t.Errorf("the copy of a server with group access has %v, %v", info, err)
		}
	}
	for _, name := range []string{"postgresql.auto.conf", "postmaster.opts", "standby.signal"} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm() != 0o640 {
			t.Errorf("%s of a server with group access has %v, %v", name, info, err)
		}
	}
	r.wantRecovered(1, 0)
	r.want(1, "SHOW work_mem", "7MB")
	r.wantDirs("node0", "node1")
}

// slowCopy makes a base backup last longer than any test.
func slowCopy(c *Config) { c.MaxRate = "32k" }

// interruptRebuild rebuilds node 1 and calls act once the base backup is in progress.
func (r *rig) interruptRebuild(ctx context.Context, act func()) error {
	r.t.Helper()
	r.db.Stop(1)
	r.dropSlots()
	write(r.t, filepath.Join(r.db.Node(1).DataDirectory, "sentinel"), "still here")
	acted := sync.OnceFunc(act)
	return r.engine.RecoverWith(ctx, 1, DefaultOptions(Rebuild), func(p Progress) {
		if p.Step == StepBackup && p.Total > 0 {
			acted()
		}
	})

}

// wantUntouched asserts that an interrupted base backup has left nothing behind.
func (r *rig) wantUntouched(err error, cause error) {
	r.t.Helper()
	var failed *StepError
	if !errors.As(err, &failed) || failed.Step != StepBackup || !errors.Is(err, cause) {
		r.t.Fatalf("got %v, want a StepError of the backup for %v", err, cause)
	}
	r.wantDirs("node0", "node1")
	r.want(0, "SELECT count(*)::text FROM pg_replication_slots", "0")
	if len(r.membership.ended) != 1 || !errors.Is(r.membership.ended[0], cause) {
		r.t.Errorf("EndRecovery was called with %v, want %v once", r.membership.ended, cause)
	}
	if _, err := os.Stat(filepath.Join(r.db.Node(1).DataDirectory, "sentinel")); err != nil {
		r.t.Error(err)
	}
	r.db.Start(1) // The old directory must still be usable.
}

func TestCancelLeavesTheOldDirectory(t *testing.T) {
	t.Parallel()
	r := newRig(t, slowCopy)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var second error
	err := r.interruptRebuild(ctx, func() {
		second = r.engine.RecoverWith(ctx, 1, DefaultOptions(Rebuild), nil)
		if jobs := r.engine.Jobs(); len(jobs) != 1 || jobs[0].Step != StepBackup || jobs[0].Total == 0 {
			t.Errorf("jobs %+v, want a running copy", jobs)
		}
		cancel()
	})
	r.wantUntouched(err, context.Canceled)
	if !errors.Is(second, ErrBusy) {
		t.Errorf("a second recovery: %v, want %v", second, ErrBusy)
	}
}

func TestPrimaryChangeEndsTheJob(t *testing.T) {
	t.Parallel()
	r := newRig(t, slowCopy)
	err := r.interruptRebuild(t.Context(), func() { r.setPrimary(cluster.NoNode) })
	r.wantUntouched(err, ErrPrimaryChanged)
}

func TestCloseEndsTheJob(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, slowCopy)
	closed := make(chan struct{})
	err := r.interruptRebuild(t.Context(), func() {
		go func() { r.engine.Close(); close(closed) }()
	})
	<-closed
	r.wantUntouched(err, ErrClosed)
	if err := r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Rebuild), nil); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: %v, want %v", err, ErrClosed)
	}
}

// TestFailureAfterTheSwap checks that a completed swap is not undone, and that the error names the old
// directory.
func TestFailureAfterTheSwap(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Stop(1)
	conf := r.db.ConfigFile(1, "postgresql.conf")
	good, err := os.ReadFile(conf)
	if err != nil {
		t.Fatal(err)
	}
	appendTo(t, conf, "no_such_parameter = 1\n")
	if err := r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Rebuild), nil); !errors.As(err, new(*RefusedError)) || !strings.Contains(err.Error(), "no_such_parameter") {
		t.Errorf("got %v, want a refusal that names the parameter", err)
	}
	write(t, conf, string(good)+"shared_preload_libraries = 'no_such_library'\n")
	err = r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Rebuild), nil)
	var failed *StepError
	if !errors.As(err, &failed) || failed.Step != StepStart {
		t.Fatalf("got %v, want a StepError of the start", err)
	}
	for _, part := range []string{"no_such_library", r.db.Node(1).DataDirectory + ".old-1"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q lacks %q", err, part)
		}
	}
	if strings.Contains(err.Error(), "password") {
		t.Errorf("%q contains a password", err)
	}
	r.wantDirs("node0", "node1", "node1.old-1")
	r.want(0, "SELECT count(*)::text FROM pg_replication_slots", "0")
	write(t, conf, string(good))
	r.recoverDamaged()
}

// recoverDamaged runs the recovery again without the directory's control file. The directory cannot be
// identified, so it must be kept.
func (r *rig) recoverDamaged() {
	r.t.Helper()
	if err := os.Remove(filepath.Join(r.db.Node(1).DataDirectory, "global", "pg_control")); err != nil {
		r.t.Fatal(err)
	}
	if err := r.engine.RecoverWith(r.t.Context(), 1, DefaultOptions(Rebuild), nil); err != nil {
		r.t.Fatal(err)
	}
	r.wantRecovered(1, 0)
	r.wantDirs("node0", "node1", "node1.old-1", "node1.old-2")
}

func TestRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.wantMembershipRefusal()
	cases := []struct {
		name  string
		node  cluster.NodeID
		setUp func()
		want  string
	}{
		{"unknown", 7, func() {}, "node 7 does not exist"},
		{"primary", 0, func() {}, "node 0 is the primary"},
		{"no primary", 1, func() { r.setPrimary(cluster.NoNode) }, "no primary"},
		{"healthy", 1, r.markHealthy, "needs no recovery"},
		{"healthy by the end of the preflight checks", 1, func() {
			open := r.engine.instances
			r.engine.instances = func(id cluster.NodeID) (Instance, error) {
				r.engine.instances = open
				r.markHealthy()
				return open(id)
			}
		}, "needs no recovery"},
		{"access none", 1, func() { r.changeNodeState(func(n *cluster.NodeState) { n.Access = cluster.AccessNone }) }, "access none"},
		{"standby as primary", 0, func() { r.setPrimary(1) }, "node 1 is in recovery"},
		{"foreign", 1, r.makeForeign, "belongs to another cluster"},
	}
	for _, c := range cases {
		pgtest.Step(t, c.name, func(t *testing.T) {
			start := r.topology.Current().Clone()
			defer r.topology.Publish(start) // Publish assigns a new number, so it needs a clone.
			c.setUp()
			err := r.engine.RecoverWith(t.Context(), c.node, DefaultOptions(Undecided), nil)
			var refused *RefusedError
			if !errors.As(err, &refused) || !strings.Contains(err.Error(), c.want) || refused.Hint() == "" {
				t.Errorf("got %v, want a refusal with %q and a hint", err, c.want)
			}
		})
	}
	if r.membership.begun != 0 {
		t.Errorf("%d recoveries begun, want none", r.membership.begun)
	}
}

func (r *rig) markHealthy() {
	r.changeNodeState(func(n *cluster.NodeState) {
		n.Status, n.PGUp, n.ReplicationState, n.Upstream = cluster.Up, true, "streaming", 0
	})
}

// wantMembershipRefusal asserts that nothing happens if BeginRecovery refuses the recovery.
func (r *rig) wantMembershipRefusal() {
	r.t.Helper()
	r.membership.refuse = errors.New("a failover is running")
	if err := r.engine.RecoverWith(r.t.Context(), 1, DefaultOptions(Undecided), nil); !errors.Is(err, r.membership.refuse) {
		r.t.Errorf("got %v, want the error of BeginRecovery", err)
	}
	if len(r.membership.ended) != 0 {
		r.t.Errorf("EndRecovery was called %d times without a begin", len(r.membership.ended))
	}
	r.membership.refuse = nil
}

func (r *rig) changeNodeState(change func(*cluster.NodeState)) {
	next := r.topology.Current().Clone()
	change(&next.Nodes[1])
	r.topology.Publish(next)
}

// makeForeign gives node 1 the data directory of another cluster.
func (r *rig) makeForeign() {
	r.t.Helper()
	r.db.Stop(1)
	dir := r.db.Node(1).DataDirectory
	if err := os.Rename(dir, dir+".away"); err != nil {
		r.t.Fatal(err)
	}
	err := r.db.Instance(1).InitDB(r.t.Context(), host.InitDB{Superuser: "other", Password: "other"})
	if err != nil {
		r.t.Fatal(err)
	}
}
