package recovery

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// refusedWith asserts that a recovery did not begin, and why.
func (r *rig) refusedWith(err error, part string) {
	r.t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		r.t.Errorf("got %v, want %q", err, part)
	}
	if r.membership.begun != 0 {
		r.t.Error("the recovery was begun")
	}
}

// TestRecoverRejectedByPrimary checks that a wrong password, or a pg_hba.conf rule that rejects
// replication, ends the recovery before anything is changed. The node keeps running.
func TestRecoverRejectedByPrimary(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, func(*Config) {})
	password := r.engine.cfg.Monitor.Password
	r.engine.cfg.Monitor.Password = "a-wrong-secret"
	err := r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Undecided), nil)
	r.refusedWith(err, "password authentication failed")
	if strings.Contains(err.Error(), "a-wrong-secret") {
		t.Errorf("the error contains the password: %v", err)
	}
	r.engine.cfg.Monitor.Password = password

	path := r.db.ConfigFile(0, "pg_hba.conf")
	rules, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	r.replaceHBA(path, "host replication all all reject\n"+string(rules))
	err = r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Undecided), nil)
	r.refusedWith(err, "refused a replication connection")
	var refused *RefusedError
	if !errors.As(err, &refused) || !strings.Contains(refused.Hint(), "pg_hba.conf") {
		t.Errorf("no hint in %v", err)
	}
	r.want(1, "SELECT pg_is_in_recovery()::text", "true")

	r.replaceHBA(path, string(rules))
	if err := r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Rebuild), nil); err != nil {
		t.Fatal(err)
	}
	r.db.AssertHealthy(0, 1)
}

// replaceHBA replaces the primary's pg_hba.conf and reloads it.
func (r *rig) replaceHBA(path, text string) {
	r.t.Helper()
	if err := r.db.Instance(0).Host().WriteFile(path, []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
	r.db.Reload(0)
}

// TestSourceDiesHalfWay checks that the node's old directory is unchanged if the primary is killed
// during the base backup, and that the node can be recovered when the primary returns.
func TestSourceDiesHalfWay(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	r := newRig(t, slowCopy)
	err := r.interruptRebuild(t.Context(), func() { r.db.Kill(0) })
	var failed *StepError
	if !errors.As(err, &failed) || failed.Step != StepBackup || !strings.Contains(failed.NodeState, "the node is stopped and its "+
		"data directory is unchanged") {
		t.Fatalf("got %v, want a StepError of the backup", err)
	}
	r.wantDirs("node0", "node1")
	r.db.Start(0)
	r.engine.cfg.MaxRate = ""
	r.wantRecovery(1, 0, Follow)
	r.db.AssertHealthy(0, 1)
}

// TestFullDisk checks that the preflight refuses a disk that is too small, and that a disk that fills
// up ends the base backup. Neither leaves files behind, and the node is recovered once there is enough
// space.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(*Config) {})
	r.db.Stop(1)
	databases, err := strconv.ParseInt(r.queryText(0, "SELECT sum(pg_database_size(oid))::text FROM pg_database"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	d, err := r.moveToDisk(spaceNeeded(databases) - 1<<20)
	if errors.Is(err, unix.EPERM) {
		t.Log("a small file system cannot be mounted here; pg_basebackup may write no large file instead")
		r.rebuildWithFileSizeLimit()
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	r.refusedWith(r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Undecided), nil), "free next to")

	d.resize(spaceNeeded(databases) + 2<<20) // This leaves no room for the WAL.
	err = r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Undecided), nil)
	var failed *StepError
	if !errors.As(err, &failed) || failed.Step != StepBackup || !strings.Contains(err.Error(), "No space left on device") {
		t.Fatalf("got %v, want a StepError of the backup", err)
	}
	if left := entries(t, d.dir); len(left) > 0 {
		t.Errorf("left on the disk: %v", left)
	}
	d.resize(1 << 30)
	if err := r.engine.RecoverWith(t.Context(), 1, DefaultOptions(Undecided), nil); err != nil {
		t.Fatal(err)
	}
	r.db.AssertHealthy(0, 1)
}

// disk is a separate, small file system.
type disk struct {
	r   *rig
	dir string
}

// moveToDisk configures node 1 with a data directory, not yet created, on a new disk of the given size.
func (r *rig) moveToDisk(bytes int64) (disk, error) {
	r.t.Helper()
	d := disk{r, filepath.Join(r.db.Dir(), "disk")}
	m := r.db.Instance(1).Host()
	if err := m.MkdirAll(d.dir, 0o700); err != nil {
		r.t.Fatal(err)
	}
	owner, err := os.Stat(d.dir)
	if err != nil {
		r.t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", d.dir, "tmpfs", 0, "size="+strconv.FormatInt(bytes, 10)); err != nil {
		return d, errors.Join(err, os.Remove(d.dir))
	}
	s := owner.Sys().(*syscall.Stat_t)
	if err := os.Chown(d.dir, int(s.Uid), int(s.Gid)); err != nil {
		r.t.Fatal(err)
	}
	node := r.db.Node(1)
	node.DataDirectory = filepath.Join(d.dir, "node1")
	d.use(node, host.Open(m, node, r.db.BinDir()))
	return d, nil
}

// use makes the rig's engine use the node on this disk.
func (d disk) use(node cluster.Node, instance *host.Instance) {
	r := d.r
	r.t.Cleanup(func() {
		if err := instance.Stop(context.Background(), host.Immediate); err != nil { // The test's context has ended.
			r.t.Error(err)
		}
		if err := unix.Unmount(d.dir, 0); err != nil {
			r.t.Error(err)
		}
	})
	next := r.topology.Current().Clone()
	next.Nodes[1].Node = node
	r.topology.Publish(next)
	r.useInstance(instance)
}

func (r *rig) useInstance(i Instance) {
	r.engine = New(r.engine.cfg, r.topology, func(cluster.NodeID) (Instance, error) { return i, nil }, r.membership, hclog.NewNullLogger())
	r.t.Cleanup(r.engine.Close)
}

// rebuildWithFileSizeLimit rebuilds node 1 with a pg_basebackup that is limited to files of 4 MB, which
// is less than a WAL segment. After that fails, it recovers the node with the real programs.
func (r *rig) rebuildWithFileSizeLimit() {
	r.t.Helper()
	bin := filepath.Join(r.db.Dir(), "bin")
	programs, err := filepath.Glob(filepath.Join(r.db.BinDir(), "*"))
	if err == nil {
		err = os.Mkdir(bin, 0o755)
	}
	for _, program := range programs {
		err = errors.Join(err, os.Symlink(program, filepath.Join(bin, filepath.Base(program))))
	}
	limited := filepath.Join(bin, "pg_basebackup")
	text := "#!/bin/sh\nulimit -f 8192\nexec " + r.db.BinDir() + "/pg_basebackup \"$@\"\n"
	if err := errors.Join(err, os.Remove(limited), os.WriteFile(limited, []byte(text), 0o755)); err != nil {
		r.t.Fatal(err)
	}
	r.useInstance(host.Open(r.db.Instance(1).Host(), r.db.Node(1), bin))
	var failed *StepError
	if err := r.engine.RecoverWith(r.t.Context(), 1, DefaultOptions(Rebuild), nil); !errors.As(err, &failed) || failed.Step != StepBackup {
		r.t.Fatalf("got %v, want a StepError of the backup", err)
	}
	if err := os.RemoveAll(bin); err != nil {
		r.t.Fatal(err)
	}
	r.wantDirs("node0", "node1")
	r.useInstance(r.db.Instance(1))
	r.wantRecovery(1, 0, Follow)
	r.db.AssertHealthy(0, 1)
}

func (d disk) resize(bytes int64) {
	d.r.t.Helper()
	if err := unix.Mount("", d.dir, "tmpfs", unix.MS_REMOUNT, "size="+strconv.FormatInt(bytes, 10)); err != nil {
		d.r.t.Fatal(err)
	}
}
