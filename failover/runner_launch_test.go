package failover

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/config/sections"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// awaitReason waits until the reason of a node's status contains text.
func (r *rig) awaitReason(id cluster.NodeID, text string) {
	r.t.Helper()
	r.await(text, func(s *cluster.Snapshot) bool { return strings.Contains(s.Nodes[id].Reason, text) })
}

// TestLaunchAfterPowerLoss checks that pgherd starts the primary of a cluster that is stopped, but not
// while its data directory is being restored, and that RESTART NODE starts a stopped standby.
func TestLaunchAfterPowerLoss(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *decide.Config) { c.AutoRecover, c.RestartGrace = sections.AutoRecoverFollow, time.Second })
	r.write(0, 1)
	if err := r.engine.Detach(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	r.stop()
	r.pg.Stop(1)
	r.pg.Kill(0)
	h, signal := r.pg.Instance(0).Host(), filepath.Join(r.pg.Node(0).DataDirectory, "recovery.signal")
	if err := h.WriteFile(signal, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r.start()
	r.awaitReason(0, "is being restored from a backup")
	if err := h.RemoveAll(signal); err != nil {
		t.Fatal(err)
	}
	r.await("the primary", func(s *cluster.Snapshot) bool { return s.WritableNode() == 0 })
	if running, err := r.pg.Instance(1).Running(); err != nil || running {
		t.Fatalf("the detached node is running: %v, %v", running, err)
	}
	if err := r.engine.Restart(t.Context(), 1, nil); err != nil {
		t.Fatal(err)
	}
	r.write(0, 1)
}

// TestLaunchObeysStartConf checks that pgherd does not start a cluster that Debian's start.conf disables, and that
// the word in the file's comments does not count. Nor does it start a directory that a rebuild was to replace.
func TestLaunchObeysStartConf(t *testing.T) {
	t.Parallel()
	pg := pgtest.Cluster(t, 0, pgtest.WithShape(pgtest.Shape{Name: "debian", Layout: pgtest.Outside}))
	i := pg.Instance(0)
	pg.Stop(0)
	r := &runner{}
	for text, disabled := range map[string]bool{"# disabled: never start\n\nauto\n": false, "manual\n": false, "#auto\ndisabled # old\n": true} {
		if err := i.Host().WriteFile(pg.ConfigFile(0, "start.conf"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		err := r.checkLaunch(t.Context(), i, decide.Action{Kind: decide.Launch, Options: decide.LaunchOptions{Role: cluster.Primary}})
		if (err != nil) != disabled || (disabled && !strings.Contains(err.Error(), "start.conf disables")) {
			t.Errorf("with %q: %v", text, err)
		}
	}
	if err := errors.Join(os.Remove(pg.ConfigFile(0, "start.conf")), host.MarkForRebuild(i.Host(), pg.Node(0).DataDirectory)); err != nil {
		t.Fatal(err)
	}
	for _, force := range []bool{false, true} {
		if err := r.checkLaunch(t.Context(), i, decide.Action{Kind: decide.Launch,
			Options: decide.LaunchOptions{Role: cluster.Primary, Requested: force}}); (err == nil) != force {
			t.Errorf("after an interrupted rebuild, by command %t: %v", force, err)
		}
	}
}

// TestLaunchCreatesNoSecondPrimary checks that the recorded primary is not started if a stopped node was
// promoted while pgherd was down, and that RESTART NODE does not start that node as a standby.
func TestLaunchCreatesNoSecondPrimary(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, func(c *decide.Config) { c.AutoRecover, c.RestartGrace = sections.AutoRecoverFollow, time.Second })
	r.write(0, 1)
	r.stop()
	r.pg.Stop(0)
	r.pg.Exec(1, "SELECT pg_promote()")
	r.pg.Kill(1)
	r.start()
	r.awaitReason(0, "node 1 is on a later timeline")
	r.awaitReason(1, "would start as a second primary")
	pgtest.Await(t, time.Minute, "a refusal", func() bool {
		err := r.engine.Restart(t.Context(), 1, nil) // An automatic attempt may be running.
		if err == nil {
			t.Fatal("node 1 was started")
		}
		return strings.Contains(err.Error(), "would start as a second primary")
	})
}

// TestRestoreCommandIsResetLater checks that pgherd undoes a temporary restore_command that an earlier
// process has left.
func TestRestoreCommandIsResetLater(t *testing.T) {
	t.Parallel()
	pg := pgtest.Cluster(t, 1)
	pg.Exec(1, "ALTER SYSTEM SET restore_command = '"+disabledRestorePrefix+"false'")
	pg.Stop(1)
	pg.Start(1)
	conn := pg.Conn(1)
	wantsReset := func() bool {
		report := decide.Report{Role: cluster.Standby}
		if err := queryReplication(t.Context(), conn, &report); err != nil {
			t.Fatal(err)
		}
		return report.RestoreReplaced
	}
	if !wantsReset() {
		t.Fatal("the probe does not report the temporary restore_command")
	}
	newRigOn(t, pg)
	pgtest.Await(t, time.Minute, "the probe to ask for no further reset", func() bool { return !wantsReset() })
	if pgtest.Major(t) == 13 { // This version changes restore_command only when it starts.
		pg.Stop(1)
		pg.Start(1)
	}
	var command string
	if err := pg.Conn(1).QueryRow(t.Context(), "SHOW restore_command").Scan(&command); err != nil || command != "false" {
		t.Errorf("restore_command is %q, want the node's own: %v", command, err)
	}
}
