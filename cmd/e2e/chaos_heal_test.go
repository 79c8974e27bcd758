package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// heal repairs the cluster as an operator would, and returns when all nodes are in service and the
// standbys are streaming.
func (c *chaos) heal() {
	c.Helper()
	c.logEvent("healing")
	for _, n := range c.cluster.Nodes() {
		c.cluster.Thaw(n.ID)
	}
	c.commands.Wait()
	_, _ = c.runCommand("RESUME") // This fails if pgherd is not paused.
	began := time.Now()
	for deadline := began.Add(2 * longestCommand); !c.healthy(); {
		if time.Now().After(deadline) {
			c.Fatalf("the cluster is still unhealthy after %s", time.Since(began).Round(time.Second))
		}
		c.repair(time.Since(began))
		time.Sleep(200 * time.Millisecond)
	}
	c.logEvent("healed after %s", time.Since(began).Round(time.Millisecond))
	c.Logf("healed after %s", time.Since(began).Round(time.Millisecond))
}

// repair intervenes if the cluster has not healed itself within a few seconds. It starts stopped
// servers if there is no primary, and otherwise recovers the nodes that are down.
func (c *chaos) repair(since time.Duration) {
	lines := c.nodes()
	primary := slices.ContainsFunc(lines, func(n []string) bool { return n[1] == "up" && n[2] == "primary" })
	switch {
	case since < 3*time.Second:
	case !primary:
		for _, n := range c.cluster.Nodes() {
			c.start(n.ID)
		}
	default:
		for _, n := range lines {
			if n[1] == "down" {
				_, _ = c.runCommand("RECOVER NODE " + n[0]) // The next round checks the result.
			}
		}
	}
}

// nodes returns the number, status, role and replication state of each node.
func (c *chaos) nodes() (lines [][]string) {
	out, err := c.runCommand("SELECT node_id, status, role, replication_state FROM pool_nodes ORDER BY 1")
	if err != nil {
		return nil
	}
	for line := range strings.Lines(out) {
		if f := strings.Split(strings.TrimSpace(line), "|"); len(f) == 4 {
			lines = append(lines, f)
		}
	}
	return lines
}

func (c *chaos) healthy() bool {
	lines := c.nodes()
	for _, n := range lines {
		if n[1] != "up" || n[2] == "standby" && n[3] != "streaming" {
			return false
		}
	}
	return len(lines) == len(c.cluster.Nodes())
}

// verify pauses the clients and checks the data, the standbys and the absence of leftovers.
func (c *chaos) verify() {
	c.Helper()
	c.gate.Lock()
	defer c.gate.Unlock()
	primary := c.primary()
	if !c.kind.asynchronous {
		c.wantAcknowledgedRows(primary)
	}
	for _, n := range c.cluster.Nodes() {
		if n.ID != primary {
			c.cluster.AssertHealthy(primary, n.ID)
		}
	}
	c.wantNoLeftovers(primary)
}

// awaitRounds waits until every client has completed a few more rounds.
func (c *chaos) awaitRounds() {
	c.Helper()
	for _, x := range c.clients {
		before := x.rounds.Load()
		pgtest.Await(c, time.Minute, fmt.Sprintf("client %d", x.id), func() bool { return x.rounds.Load() > before+2 })
	}
}

// wantAcknowledgedRows asserts that the primary has every acknowledged write.
func (c *chaos) wantAcknowledgedRows(primary cluster.NodeID) {
	c.Helper()
	conn := c.cluster.Conn(primary)
	rows, err := conn.Query(c.Context(), "SELECT client, n FROM acked")
	c.must(err)
	present := map[chaosRow]bool{}
	var row chaosRow
	_, err = pgx.ForEachRow(rows, []any{&row.client, &row.n}, func() error { present[row] = true; return nil })
	c.must(err)
	for _, x := range c.clients {
		for _, r := range x.rows {
			c.verified[r] = true
			if !present[r] {
				c.Errorf("acknowledged row %v is missing", r)
			}
		}
		x.rows = nil
		var n int64
		c.must(conn.QueryRow(c.Context(), "SELECT n FROM counter WHERE id = $1", x.id).Scan(&n))
		if acked := c.acked[x.id].Load(); n < acked {
			c.Errorf("counter %d is %d, %d was acknowledged", x.id, n, acked)
		}
	}
	for r := range c.verified {
		if !present[r] {
			c.Errorf("previously verified row %v is missing", r)
		}
	}
}

// wantNoLeftovers asserts that recoveries and failovers left no files, processes, slots or jobs behind.
func (c *chaos) wantNoLeftovers(primary cluster.NodeID) {
	c.Helper()
	if !c.kind.autoRecover { // auto_recover keeps the old directories.
		c.wantOnlyFiles("node0", "node1", "node2")
	}
	for _, name := range []string{"pg_basebackup", "pg_rewind", "pg_ctl"} {
		pgtest.Await(c, 20*time.Second, name+" to end", func() bool { return len(c.programs(name)) == 0 })
	}
	for _, n := range c.cluster.Nodes() {
		c.wantSlots(n.ID, primary)
	}
	for _, from := range []string{"pool_recovery WHERE ended IS NULL", "pool_sessions WHERE state <> 'idle'"} {
		pgtest.Await(c, 20*time.Second, "no rows of "+from, func() bool {
			out, err := c.runCommand("SELECT count(*) FROM " + from)
			return err == nil && strings.TrimSpace(out) == "0"
		})
	}
	c.wantFewStateFiles()
}

// wantFewStateFiles asserts that files do not accumulate in state_dir.
func (c *chaos) wantFewStateFiles() {
	c.Helper()
	const maxFiles = 7 // This allows for the state file, the events, the lock and temporary files.
	files, err := os.ReadDir(c.state)
	c.must(err)
	if len(files) > maxFiles {
		c.Errorf("too many files in state_dir: %v", files)
	}
}

// wantSlots waits until a standby has no replication slots, or until all slots of the primary are
// active. Any other slot would retain WAL forever.
func (c *chaos) wantSlots(id, primary cluster.NodeID) {
	c.Helper()
	conn, slots := c.cluster.Conn(id), ""
	defer func() {
		if c.Failed() {
			c.Logf("node %d has the slots %s", id, slots)
		}
	}()
	pgtest.Await(c, 20*time.Second, fmt.Sprintf("node %d to have no unused replication slots", id), func() bool {
		var idle int
		err := conn.QueryRow(c.Context(), `SELECT count(*) FILTER (WHERE NOT active OR $1), coalesce(string_agg(slot_name || ' ' || active, ', '), '')
			FROM pg_replication_slots`, id != primary).Scan(&idle, &slots)
		return err == nil && idle == 0
	})
}

// wantNoLeaks checks for leaked file descriptors and goroutines after all clients have disconnected.
func (c *chaos) wantNoLeaks() {
	c.Helper()
	fds := filepath.Join("/proc", fmt.Sprint(c.cmd.Process.Pid), "fd")
	const maxDescriptors = 3*2*20 + 40 // This allows for the server connections and pgherd's own descriptors.
	pgtest.Await(c, 20*time.Second, "descriptors to be closed", func() bool {
		list, err := os.ReadDir(fds)
		return err == nil && len(list) <= maxDescriptors
	})
	c.signal(syscall.SIGQUIT) // The Go runtime prints every goroutine.
	<-c.ended
	text := c.log.String()
	// Event loops keep idle coroutines for reuse.
	if n := strings.Count(text, "\ngoroutine ") - strings.Count(text, "[coroutine]"); n < 5 || n > 100 {
		c.Errorf("%d goroutines are left", n)
	}
	c.launch()
	c.signal(syscall.SIGTERM)
	if code := c.awaitExit(); code != 0 {
		c.Errorf("exit status %d", code)
	}
}
