package e2e

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestRecoveryFromTheArchive checks that a standby whose WAL the primary has removed recovers from the
// archive of pgherd receivewal, even after a switchover, and is rebuilt if the archive has a gap. It
// also checks that a base backup without WAL becomes a standby through the archive.
func TestRecoveryFromTheArchive(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	archive := filepath.Join(t.TempDir(), "it's 100% wal")
	// The test recreates node 1 manually, which needs this layout.
	r := startRig(t, 2, "recovery: {archive_dir: \""+archive+"\"}\n", pgtest.WithShape(pgtest.Managed()))
	r.awaitStreaming()
	end := r.receiveWAL(archive)
	defer end()
	r.cluster.Exec(0, "CREATE TABLE t AS SELECT g FROM generate_series(1, 100000) g")
	pgtest.Await(t, 20*time.Second, "the receiver to be shown", func() bool {
		out := r.mustPSQL("pgpool", "SELECT application_name FROM pool_replication WHERE role = 'receiver' AND lsn IS NOT NULL")
		return strings.TrimSpace(out) == "pgherd_receivewal"
	})

	r.stopAndRemoveWAL(1)
	r.awaitArchived(archive)
	r.recoverAll([]string{"RECOVER NODE 1"}, "the archive has the WAL from")
	r.assertHealthy(nil)
	r.wantNoRestoreCommand()

	needed := r.segment(r.stopAndRemoveWAL(1))
	r.awaitArchived(archive)
	hidden := filepath.Join(archive, needed)
	r.must(os.Rename(hidden, hidden+".away"))
	r.recoverAll([]string{"RECOVER NODE 1"}, "the archive lacks "+needed)
	r.assertHealthy(nil)
	r.must(os.Rename(hidden+".away", hidden))

	r.restore(archive)
	r.recoverAll([]string{"RECOVER NODE 1"}, "will follow")
	r.assertHealthy(nil)

	r.cluster.Stop(2) // Node 2 stays down until a new primary has removed the WAL that it needs.
	r.awaitDown(2)
	r.mustPSQL("pgpool", "PROMOTE NODE 1")
	r.awaitArchived(archive) // The receiver has no slot, so wait before the primary removes the WAL.
	r.removeNeededWAL(2)
	r.awaitArchived(archive)
	r.recoverAll([]string{"RECOVER NODE 2"}, "the archive has the WAL from")
	r.assertHealthy(nil)
}

// receiveWAL starts pgherd receivewal. The returned function stops it and may be called only once.
func (r *rig) receiveWAL(dir string) (end func()) {
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	config := r.writeConfig("")
	go func() { ended <- runProgram(ctx, "receivewal", []string{"--config", config, "--dir", dir}, io.Discard) }()
	pgtest.Await(r, 20*time.Second, "WAL to be received", func() bool {
		partial, err := filepath.Glob(filepath.Join(dir, "*.partial"))
		return err == nil && len(partial) == 1
	})
	return func() {
		stop()
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
			r.Error(err)
		}
	}
}

// awaitArchived waits until the archive has the primary's current WAL segment, and makes the archive
// readable for the servers.
func (r *rig) awaitArchived(dir string) {
	r.Helper()
	segment := r.segment(r.cluster.Position(r.app.Topology().Current().Primary))
	pgtest.Await(r, 20*time.Second, "segment "+segment, func() bool {
		names, err := os.ReadDir(dir)
		return err == nil && len(names) > 0 && names[len(names)-1].Name() >= segment
	})
	if out, err := exec.Command("chmod", "-R", "a+rX", filepath.Dir(filepath.Dir(dir))).CombinedOutput(); err != nil {
		r.Fatalf("%v\n%s", err, out)
	}
}

// segment returns the name of the primary's WAL segment that contains an LSN.
func (r *rig) segment(at cluster.LSN) (name string) {
	r.Helper()
	r.must(r.cluster.Conn(r.app.Topology().Current().Primary).QueryRow(r.Context(), "SELECT pg_walfile_name($1::text::pg_lsn)", at.String()).Scan(&name))
	return name
}

func (r *rig) wantNoRestoreCommand() {
	r.Helper()
	if pgtest.Major(r) == 13 { // This version changes restore_command only when it starts.
		r.mustPSQL("pgpool", "RESTART NODE 1")
	}
	var command string
	conn := r.cluster.Conn(1)
	pgtest.Await(r, 10*time.Second, "restore_command to be gone", func() bool {
		err := conn.QueryRow(r.Context(), "SELECT current_setting('restore_command')").Scan(&command)
		return err == nil && command == ""
	})
}

// restore recreates node 1 from a base backup without WAL, and starts it with the archive as its only
// source.
func (r *rig) restore(archive string) {
	r.Helper()
	r.cluster.Stop(1)
	r.awaitDown(1)
	node, m := r.cluster.Node(1), r.cluster.Instance(1).Host()
	conf, err := m.ReadFile(filepath.Join(node.DataDirectory, "postgresql.conf"))
	r.must(err)
	r.must(m.RemoveAll(node.DataDirectory))
	_, err = m.Run(r.Context(), backupWithoutWAL(r.cluster, node.DataDirectory))
	r.must(err)
	r.must(m.WriteFile(filepath.Join(node.DataDirectory, "postgresql.conf"), conf, 0o600))
	r.must(m.WriteFile(filepath.Join(node.DataDirectory, "standby.signal"), nil, 0o600))
	r.cluster.Exec(0, "CREATE TABLE after_the_backup AS SELECT 1")
	goal := r.cluster.Position(0)
	r.cluster.Exec(0, "SELECT pg_switch_wal()")
	r.cluster.Exec(0, "CHECKPOINT")
	r.awaitArchived(archive)
	quoted := strings.NewReplacer("'", `'\''`, "%", "%%").Replace(archive)
	r.must(r.cluster.Instance(1).Configure(map[string]string{"primary_conninfo": "", "primary_slot_name": "",
		"restore_command": "cp '" + quoted + "'/%f %p"}))
	r.cluster.Start(1)
	pgtest.Await(r, 20*time.Second, "the archive to be replayed", func() bool { return r.cluster.Position(1) >= goal })
}

func backupWithoutWAL(c *pgtest.TestCluster, dir string) host.Command {
	n := c.Node(0)
	return host.Command{Path: filepath.Join(c.BinDir(), "pg_basebackup"),
		Args: []string{"-D", dir, "-X", "none", "-c", "fast", "-d", n.Conninfo(c.Credentials()).String()}}
}
