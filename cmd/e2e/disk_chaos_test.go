package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// diskChaos is a chaos test with synchronous replication in which each node has a disk of its own. Another one has
// pgherd's state_dir and its temporary directory.
type diskChaos struct {
	*chaos
	disks []*pgtest.Disk
	own   *pgtest.Disk
}

func newDiskChaos(t *testing.T, fileSystem, access string, opts ...pgtest.Option) *diskChaos {
	c := &diskChaos{chaos: newChaosOf(t, chaosKind{}, append(opts, pgtest.WithDisks(fileSystem))...)}
	c.clientCount = 2 // More clients would only leave less time for faults.
	c.disks = c.cluster.Disks()
	c.own = pgtest.NewDisk(t, fileSystem, filepath.Join(c.cluster.Dir(), "..", "pgherd"))
	state := filepath.Join(c.own.Dir, "state")
	c.change(c.state, state)
	c.state = state
	if access == "ssh" {
		c.useSSH(c.config, pgtest.SSHD(t))
	}
	t.Setenv("TMPDIR", c.own.Dir)
	c.launch()
	c.heal()
	c.createTables()
	return c
}

var diskFaults = []struct {
	name  string
	cause func(*diskChaos)
}{
	{"the primary loses power", func(c *diskChaos) { pgtest.CutPower(c.disks[c.primary()]) }},
	{"a standby loses power", func(c *diskChaos) { pgtest.CutPower(c.disks[c.standby()]) }},
	{"all hosts lose power", (*diskChaos).cutAll},
	{"all hosts lose power in a failover", (*diskChaos).cutAllInFailover},
	{"the primary's disk dies", func(c *diskChaos) { c.wantFailover((*pgtest.Disk).Fail) }},
	{"the primary hangs on a dead disk while pgherd restarts", (*diskChaos).failUnwatched},
	{"the primary's disk becomes read-only", (*diskChaos).makePrimaryReadOnly},
	{"the primary's disk is full", func(c *diskChaos) { c.fillNode(c.primary()) }},
	{"a standby's disk dies", (*diskChaos).failStandby},
	{"a standby's disk is full", func(c *diskChaos) { c.fillNode(c.standby()) }},
	{"state_dir dies", (*diskChaos).failState},
	{"state_dir is full", (*diskChaos).fillState},
}

// TestDisksFail injects each of diskFaults in random order, and repeats that for the duration in PGHERD_CHAOS. It
// checks the same promises as TestChaos.
func TestDisksFail(t *testing.T) {
	pgtest.OnEachFileSystem(t, func(t *testing.T, fileSystem string) {
		for _, access := range []string{"local", "ssh"} {
			t.Run(access, func(t *testing.T) { newDiskChaos(t, fileSystem, access).run(chaosDuration(t) / 4) })
		}
	})
}

func (c *diskChaos) run(length time.Duration) {
	c.alsoAllowed = []string{"53100", "58030"} // PostgreSQL reports a full disk and an I/O error.
	defer c.startClients()()
	c.awaitRounds()
	for end, first := time.Now().Add(length), true; first || time.Now().Before(end); first = false {
		for _, i := range c.random.Perm(len(diskFaults)) {
			c.announce(diskFaults[i].name)
			diskFaults[i].cause(c)
			c.healAndVerify()
		}
	}
}

func (c *diskChaos) announce(fault string) {
	c.Log(fault)
	c.logEvent("%s", fault)
}

// healAndVerify ends the test at the first fault that has broken a promise.
func (c *diskChaos) healAndVerify() {
	c.Helper()
	for _, n := range c.cluster.Nodes() {
		pgtest.Await(c, 20*time.Second, "pgherd to notice a stopped node", func() bool {
			return len(c.cluster.Processes(n.ID)) > 0 || !c.healthy()
		})
	}
	c.heal()
	c.awaitRounds()
	c.verify()
	if left, _ := filepath.Glob(c.cluster.Dir() + "/*/data.new-*"); len(left) > 0 {
		c.Errorf("unfinished copies are left: %v", left)
	}
	if c.Failed() {
		c.FailNow()
	}
}

func (c *diskChaos) standby() cluster.NodeID { return (c.primary() + 1) % cluster.NodeID(len(c.disks)) }

// cutAll cuts the power of all hosts. Only pgherd starts again.
func (c *diskChaos) cutAll() {
	c.kill()
	pgtest.CutPower(append(c.cluster.Disks(), c.own)...)
	c.launch()
}

func (c *diskChaos) cutAllInFailover() {
	old := c.primary()
	c.crash(old)
	pgtest.Await(c, time.Minute, "the next epoch to be saved", func() bool { return c.primary() != old })
	time.Sleep(time.Duration(c.random.IntN(200)) * time.Millisecond) // The promotion is under way.
	c.cutAll()
}

// wantFailover breaks the primary's disk. Its server must be stopped and replaced before the disk is repaired.
func (c *diskChaos) wantFailover(damage func(*pgtest.Disk)) {
	old := c.primary()
	const unfenced = "could not fence old primary"
	earlierLog, earlier := c.log, strings.Count(c.log.String(), unfenced)
	damage(c.disks[old])
	if c.log != earlierLog { // pgherd was restarted.
		earlier = 0
	}
	c.awaitSuccessor(old)
	if left := c.cluster.Processes(old); len(left) > 0 || strings.Count(c.log.String(), unfenced) > earlier {
		c.Errorf("node %d was not fenced, and has the processes %v", old, left)
	}
	c.disks[old].Reboot()
}

func (c *diskChaos) awaitSuccessor(old cluster.NodeID) {
	c.Helper()
	pgtest.Await(c, 30*time.Second, "a failover", func() bool {
		out, _ := c.poll(fmt.Sprintf("SELECT count(*) FROM pool_nodes WHERE role = 'primary' AND status = 'up' AND node_id <> %d", old))
		return out == "1\n"
	})
	c.awaitCommit()
}

// awaitCommit waits until a client has been told of another commit.
func (c *diskChaos) awaitCommit() {
	c.Helper()
	before := c.acked[0].Load()
	pgtest.Await(c, 30*time.Second, "a commit", func() bool { return c.acked[0].Load() > before })
}

// failUnwatched leaves pgherd with a server that must be killed, in a directory that it has never read.
func (c *diskChaos) failUnwatched() {
	c.wantFailover(func(d *pgtest.Disk) {
		c.kill()
		c.freeze(c.primary())
		d.Fail()
		c.launch()
	})
}

func (c *diskChaos) makePrimaryReadOnly() {
	c.wantFailover(func(d *pgtest.Disk) {
		c.crash(c.primary())
		d.MakeReadOnly()
	})
}

func (c *diskChaos) failStandby() {
	id := c.standby()
	c.disks[id].Fail()
	c.writeUntilDown(id)
	c.disks[id].Reboot()
}

func (c *diskChaos) fillNode(id cluster.NodeID) {
	free := c.disks[id].Fill()
	c.writeUntilDown(id)
	free()
	c.crash(id) // A standby may still be running.
}

// writeUntilDown makes a node need more disk space until it is out of service or has stopped streaming. Commits
// must then continue.
func (c *diskChaos) writeUntilDown(id cluster.NodeID) {
	primary := c.primary()
	pgtest.Await(c, 30*time.Second, "the node to fail", func() bool {
		ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
		defer cancel()
		if conn, err := c.cluster.Connect(ctx, primary, "bench"); err == nil {
			_, _ = conn.Exec(ctx, "SELECT pg_switch_wal()") // This may crash the node.
			_ = conn.Close(ctx)
		}
		time.Sleep(500 * time.Millisecond) // The pause keeps the other disks from filling up.
		return !c.healthy()
	})
	if id == primary {
		c.awaitSuccessor(id)
	}
	c.awaitCommit()
}

func (c *diskChaos) failState() {
	old := c.primary()
	c.own.Fail()
	c.crashWithoutState(old)
	c.kill()
	c.own.Reboot()
	c.launch()
}

func (c *diskChaos) fillState() {
	old, free := c.primary(), c.own.Fill()
	c.crashWithoutState(old)
	free()
	c.awaitSuccessor(old)
}

// crashWithoutState checks that commits need no state_dir, and gives pgherd time to attempt a failover without it.
func (c *diskChaos) crashWithoutState(primary cluster.NodeID) {
	c.awaitRounds()
	c.awaitCommit()
	c.crash(primary)
	time.Sleep(time.Duration(2000+c.random.IntN(2000)) * time.Millisecond)
}
