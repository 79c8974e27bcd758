package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestDisksLosePowerInRecovery cuts the power while a former primary is recovered over SSH, at the moments when
// certain files appear on its disk. Each cut hits that node, or by chance pgherd too. Another RECOVER must succeed.
func TestDisksLosePowerInRecovery(t *testing.T) {
	pgtest.OnEachFileSystem(t, func(t *testing.T, fileSystem string) {
		c := newDiskChaos(t, fileSystem, "ssh", pgtest.WithSetting("wal_log_hints", "on"), pgtest.WithSetting("wal_keep_size", "128MB"))
		defer c.startClients()()
		for _, cut := range []struct{ procedure, file string }{
			{"REWIND", "data.rewind.pgherd.pg_control"}, // Crash recovery has ended.
			{"REWIND", "data/backup_label"},             // pg_rewind has copied the files, but not flushed them.
			{"REWIND", "data/standby.signal"},
			{"REWIND", "data/backup_label.old"}, // The server is starting.
			{"REBUILD", "data.new-*/base"},
			{"REBUILD", "data.new-*/standby.signal"},
			{"REBUILD", "data.old-*"}, // The directories are being exchanged.
			{"REBUILD", "data/backup_label.old"},
		} {
			c.announce(cut.procedure + " loses power after creating " + cut.file)
			c.cutInRecovery(c.replacePrimary(), cut.procedure, cut.file)
			c.healAndVerify()
		}
	})
}

// replacePrimary crashes the primary when it has WAL that no standby has, and returns it after the failover.
func (c *diskChaos) replacePrimary() cluster.NodeID {
	old := c.primary()
	c.awaitRounds()
	conn := c.cluster.Conn(old)
	var senders []int
	c.must(conn.QueryRow(c.Context(), "SELECT array_agg(pid) FROM pg_stat_replication").Scan(&senders))
	for _, pid := range senders {
		c.must(syscall.Kill(pid, syscall.SIGSTOP))
	}
	c.exec(conn, "BEGIN; CREATE TABLE lost AS SELECT generate_series(1, 1000); SELECT pg_switch_wal()")
	c.crash(old)
	c.awaitSuccessor(old)
	return old
}

func (c *diskChaos) cutInRecovery(id cluster.NodeID, procedure, file string) {
	find := func(d *pgtest.Disk) []string {
		paths, _ := filepath.Glob(filepath.Join(d.Dir, file)) // The pattern is valid.
		return paths
	}
	for _, path := range append(find(c.disks[id]), find(c.disks[c.primary()])...) { // These are from earlier recoveries.
		c.must(os.RemoveAll(path))
	}
	output := c.startRecovery(fmt.Sprintf("RECOVER NODE %d %s", id, procedure))
	for len(find(c.disks[id])) == 0 {
		select {
		case out := <-output:
			c.Fatalf("the recovery has ended without creating %s:\n%s", file, out)
		case <-time.After(time.Millisecond):
		}
	}
	if c.random.IntN(2) == 0 {
		pgtest.CutPower(c.disks[id])
	} else {
		c.kill()
		pgtest.CutPower(c.disks[id], c.own)
		c.launch()
	}
	c.logEvent("the interrupted recovery printed: %s", <-output)
}

// TestDisksLosePowerInUpgrade cuts the power of all hosts after START UPGRADE, after a pg_upgrade whose result is then
// given up, and after FINISH UPGRADE. pg_upgrade flushes nothing. No acknowledged commit may be lost.
func TestDisksLosePowerInUpgrade(t *testing.T) {
	pgtest.OnEachFileSystem(t, func(t *testing.T, fileSystem string) {
		bin := laterPrograms(t)
		c := newDiskChaos(t, fileSystem, "ssh", pgtest.WithShape(pgtest.Managed()),
			pgtest.WithFile("pg_hba.conf", "local all all trust\nhost all,replication all 127.0.0.1/32 scram-sha-256\n"))
		stop := c.startClients()
		defer stop()
		for _, mode := range []string{"", "--link"} {
			c.announce("an upgrade loses power and is canceled " + mode)
			c.awaitRounds()
			old := c.primary()
			c.startUpgrade()
			if mode != "" {
				c.runPgUpgrade(old, bin, mode)
			}
			c.cutAll()
			c.awaitLog("a major upgrade of node . is in progress")
			c.startStandbys(old)
			c.mustPSQL("pgpool", "CANCEL UPGRADE")
			c.healAndVerify()
		}
		c.awaitRounds()
		stop()

		c.announce("an upgrade is finished and loses power")
		primary := c.cluster.Node(c.primary())
		c.startUpgrade()
		dir := c.runPgUpgrade(primary.ID, bin, "")
		start := fmt.Sprintf("%s/pg_ctl -D %s -l upgraded.log -o '-p %d' start", bin, dir, primary.Port)
		t.Cleanup(c.disks[primary.ID].Reboot) // This ends the new server.
		c.onHost("cp %s/postgresql.conf %s; %s", primary.DataDirectory, dir, start)
		c.change(primary.DataDirectory+",", dir+",")
		c.mustPSQL("pgpool", "FINISH UPGRADE")
		c.cutAll()
		c.onHost("rm -f %s/postmaster.pid; %s", dir, start)
		c.awaitRow("the upgraded primary", "FROM pool_nodes WHERE role = 'primary' AND status = 'up'")
		c.wantAcknowledgedRows(primary.ID)
		c.mustPSQL("pgpool", fmt.Sprintf("RECOVER NODE %d REBUILD", c.standby()))
		c.mustPSQL("bench", "UPDATE counter SET n = n + 1")
	})
}

// runPgUpgrade upgrades a stopped node without flushing anything, and returns the new data directory.
func (c *diskChaos) runPgUpgrade(id cluster.NodeID, bin, options string) string {
	control, err := c.cluster.Instance(id).Control(c.Context())
	c.must(err)
	dir := filepath.Join(c.disks[id].Dir, "upgraded")
	c.onHost("cd %s; %s; %s/pg_upgrade -b %s -d data -D upgraded -U bench -N %s",
		c.disks[id].Dir, initdbLike(control, bin, dir), bin, c.cluster.BinDir(), options)
	return dir
}

func (c *diskChaos) startStandbys(primary cluster.NodeID) {
	for _, n := range c.cluster.Nodes() {
		if n.ID != primary {
			c.cluster.Start(n.ID)
			c.awaitRow("the standby to answer", fmt.Sprintf("FROM pool_nodes WHERE node_id = %d AND pg_status = 'up'", n.ID))
		}
	}
}
