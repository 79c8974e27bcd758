package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/host"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// historyFaults make the nodes' WAL contradict their roles or the state file. Each starts from a
// healthy cluster, because in combination with other faults it could destroy the last copy of a commit.
var historyFaults = [...]struct {
	name  string
	cause func(c *chaos, primary, standby, other cluster.NodeID)
}{
	{"replay backlog", (*chaos).backlog},
	{"disk rolled back", (*chaos).rollBack},
	{"promotion from outside", (*chaos).promoteByHand},
	{"restore", (*chaos).restore},
	{"lost state file", (*chaos).loseState},
}

// TestHistoryFaults injects each of historyFaults once, with synchronous commits and auto_recover:
// rebuild, and checks that no acknowledged write is lost.
func TestHistoryFaults(t *testing.T) {
	pgtest.Long(t)
	t.Parallel()
	c := newChaosOf(t, chaosKind{autoRecover: true})
	c.launch()
	c.heal()
	c.createTables()
	defer c.startClients()()
	for i := range historyFaults {
		c.awaitRounds()
		c.injectHistoryFault(i)
		c.heal()
		c.awaitRounds()
		c.verify()
		if t.Failed() {
			return
		}
	}
}

func (c *chaos) injectHistoryFault(i int) {
	primary := c.primary()
	c.logEvent("%s, primary %d", historyFaults[i].name, primary)
	c.count(historyFaults[i].name)
	historyFaults[i].cause(c, primary, (primary+1)%3, (primary+2)%3)
}

// set changes a parameter of a node, or resets it to "DEFAULT". It waits while pgherd restarts the node.
func (c *chaos) set(id cluster.NodeID, name, value string) {
	pgtest.Await(c, time.Minute, "a change of "+name, func() bool {
		conn, err := c.cluster.Connect(c.Context(), id, "postgres")
		if err != nil {
			return false
		}
		defer conn.Close(c.Context())
		if _, err = conn.Exec(c.Context(), "ALTER SYSTEM SET "+name+" = "+value); err == nil {
			_, err = conn.Exec(c.Context(), "SELECT pg_reload_conf()")
		}
		return err == nil
	})
}

// backlog has one standby acknowledge commits alone and restart before it replays them.
func (c *chaos) backlog(primary, standby, other cluster.NodeID) {
	c.set(standby, "recovery_min_apply_delay", "'1h'")
	c.awaitRounds()
	c.crash(other)
	c.awaitRounds()
	// pgherd does not start a data directory that is being restored, so only a failover can end the outage.
	h, signal := c.cluster.Instance(primary).Host(), filepath.Join(c.cluster.Node(primary).DataDirectory, "recovery.signal")
	c.must(h.WriteFile(signal, nil, host.ServerFileMode))
	c.crash(primary)
	c.crash(standby)
	c.start(other)
	c.start(standby)
	pgtest.Await(c, 2*time.Minute, "a failover, or its refusal", func() bool { return c.primary() != primary || c.kind.asynchronous })
	c.must(h.RemoveAll(signal))
	c.set(standby, "recovery_min_apply_delay", "DEFAULT")
}

// copyOf takes a base backup of a node, and returns a function that replaces the node's data directory
// with it.
func (c *chaos) copyOf(id cluster.NodeID) (putBack func()) {
	i, dir := c.cluster.Instance(id), c.cluster.Node(id).DataDirectory
	c.must(i.BaseBackup(c.Context(), host.BaseBackup{Source: c.cluster.Node(id), Credentials: c.cluster.Credentials(), Target: dir + ".copy", NoSlot: true}))
	return func() {
		c.must(i.Stop(c.Context(), host.Fast))
		if options, err := i.Host().ReadFile(filepath.Join(dir, "postmaster.opts")); err == nil {
			c.must(i.Host().WriteFile(filepath.Join(dir+".copy", "postmaster.opts"), options, host.ServerFileMode))
		}
		old, err := i.Swap(dir+".copy", nil)
		c.must(err)
		c.must(os.RemoveAll(old))
	}
}

func (c *chaos) rollBack(primary, _, _ cluster.NodeID) {
	putBack := c.copyOf(primary)
	c.awaitRounds()
	c.cluster.Exec(primary, "SELECT pg_switch_wal()") // The copy ends with its segment.
	c.awaitRounds()
	putBack()
	c.start(primary)
	pgtest.Await(c, 2*time.Minute, "a standby taking over", func() bool { return c.primary() != primary })
}

// promoteByHand does a failover while pgherd and the primary are down. Then both come back.
func (c *chaos) promoteByHand(primary, standby, other cluster.NodeID) {
	c.kill()
	c.must(c.cluster.Instance(primary).Stop(c.Context(), host.Fast)) // Both standbys get all its WAL.
	c.cluster.Exec(standby, "SELECT pg_promote()")
	c.cluster.Cascade(other, standby)
	c.cluster.Exec(standby, "INSERT INTO acked VALUES (-1, $1)", c.random.Int64())
	c.recordExternalRow(standby)
	c.start(primary)
	c.launch()
	pgtest.Await(c, time.Minute, "pgherd following the promotion", func() bool { return c.primary() == standby })
}

func (c *chaos) recordExternalRow(id cluster.NodeID) {
	row := chaosRow{client: -1}
	c.must(c.cluster.Conn(id).QueryRow(c.Context(), "SELECT max(n) FROM acked WHERE client = -1").Scan(&row.n))
	c.verified[row] = true
}

// restore undoes a mistaken DELETE by restoring the primary from a backup. The clients are paused
// meanwhile, so no other write is lost.
func (c *chaos) restore(primary, standby, other cluster.NodeID) {
	c.gate.Lock()
	defer c.gate.Unlock()
	putBack := c.copyOf(primary)
	c.cluster.Exec(primary, "DELETE FROM acked")
	c.cluster.AwaitCaughtUp(primary, standby)
	c.cluster.AwaitCaughtUp(primary, other)
	_, err := c.runCommand("PAUSE FAILOVER")
	c.must(err)
	putBack()
	i := c.cluster.Instance(primary)
	c.must(i.Configure(map[string]string{"restore_command": "false"}))
	c.must(i.Host().WriteFile(filepath.Join(i.DataDirectory(), "recovery.signal"), nil, host.ServerFileMode))
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	defer cancel()
	c.must(i.Start(ctx))
	pgtest.Await(c, time.Minute, "both standbys leaving service", func() bool {
		out, _ := c.runCommand("SELECT string_agg(status, ' ' ORDER BY role) FROM pool_nodes") // An error fails the comparison.
		return strings.TrimSpace(out) == "up down down"
	})
	_, err = c.runCommand("RESUME FAILOVER")
	c.must(err)
}

func (c *chaos) loseState(_, _, _ cluster.NodeID) {
	c.kill()
	c.must(os.Remove(filepath.Join(c.state, "pgherd.state")))
	c.launch()
}
