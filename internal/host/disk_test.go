package host_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestDisksOfInstance cuts the power right after each operation that must be durable, and then lets the disk fail.
func TestDisksOfInstance(t *testing.T) {
	pgtest.OnEachFileSystem(t, func(t *testing.T, fileSystem string) {
		onLocalAndSSH(t, func(t *testing.T, on pgtest.Option) {
			shape := pgtest.Managed()
			shape.Layout = pgtest.Directory // Only postmaster.opts leads to the configuration.
			checkDiskOfInstance(t, pgtest.Cluster(t, 0, on, pgtest.WithDisks(fileSystem), pgtest.WithShape(shape)))
		})
	})
}

func checkDiskOfInstance(t *testing.T, c *pgtest.TestCluster) {
	i, disk := c.Instance(0), c.Disks()[0]
	h, marker := i.Host(), filepath.Join(disk.Dir, "marker")

	c.Exec(0, "CREATE TABLE kept AS SELECT generate_series(1, 10000)")
	c.Crash(0)
	must(t, i.FinishCrashRecovery(t.Context()))
	_, err := h.Run(t.Context(), host.Command{Path: "sync", Args: []string{i.DataDirectory() + "/global/pg_control"}})
	must(t, err) // The kernel may write any file first.
	pgtest.CutPower(disk)
	c.Start(0)
	pgtest.CutPower(disk)
	c.Start(0)
	c.Exec(0, "SELECT 1 / (count(*) = 10000)::int FROM kept")

	must(t, h.WriteFile(marker, []byte("text"), 0o600))
	pgtest.CutPower(disk)
	if text, err := h.ReadFile(marker); string(text) != "text" {
		t.Errorf("a written file has %q: %v", text, err)
	}
	must(t, h.RemoveAll(marker))
	pgtest.CutPower(disk)
	if exists, err := h.Exists(marker); exists || err != nil {
		t.Errorf("a removed file has returned: %v", err)
	}

	c.Start(0)
	linked := c.Node(0)
	linked.DataDirectory = filepath.Join(c.Dir(), "link")
	must(t, os.Symlink(i.DataDirectory(), linked.DataDirectory))
	c.Freeze(0)
	disk.Fail()
	must(t, host.Open(h, linked, c.BinDir()).Stop(t.Context(), host.Immediate))
	if left := c.Processes(0); len(left) > 0 {
		t.Errorf("processes %v are left on the failed disk", left)
	}
	disk.Reboot()
}
