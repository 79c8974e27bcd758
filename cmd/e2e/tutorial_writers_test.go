package e2e

import (
	"fmt"
	"strings"

	"github.com/pgherd/pgherd/internal/cluster"
)

// The tutorial's members read without asking the primary only while the others are quiet. The chaos test therefore moves
// the writes from member to member, while the clients of all members go on reading.

// mayWrite reports whether the client's member is one of those that write at the moment.
func (x *fleetClient) mayWrite() bool {
	only := x.onlyWriter.Load()
	return only == nil || *only == x.member
}

// moveWriters lets two members write alone in turn, each until its reads have taken the shortcut. The standbys do not replay
// the first writes of the second, so the first would read stale rows if it were not warned.
func (c *tutorialChaos) moveWriters(primary cluster.NodeID, standbys []cluster.NodeID) {
	c.Helper()
	order := c.random.Perm(len(c.names))
	first, second := c.names[order[0]], c.names[order[1]]
	c.logEvent("the writers move to %s, and then to %s", first, second)
	c.onlyWriter.Store(&first)
	c.awaitQuietReads(first)
	c.onlyWriter.Store(new("none"))
	c.awaitQuietReads(first)
	for _, id := range standbys {
		c.cluster.AwaitCaughtUp(primary, id)
		c.cluster.PauseReplay(id)
	}
	c.onlyWriter.Store(&second)
	c.awaitCommits()
	for _, id := range standbys {
		c.cluster.ResumeReplay(id)
	}
	c.awaitQuietReads(second)
}

func (c *tutorialChaos) awaitQuietReads(name string) {
	c.Helper()
	goal := c.countQuietReads(name) + 100
	c.await("reads of "+name+" that do not ask the primary", func() bool { return c.countQuietReads(name) >= goal })
}

// countQuietReads updates and returns the count of a member's current process. It returns 0 if that is unknown.
func (c *tutorialChaos) countQuietReads(name string) (reads int) {
	var pid int
	row, _ := c.members[name].poll("SELECT pid, quiet_reads FROM pool_fleet WHERE name = '" + name + "'")
	if _, err := fmt.Sscan(strings.ReplaceAll(row, "|", " "), &pid, &reads); err == nil {
		c.quietReads[pid] = reads
	}
	return reads
}

func (c *tutorialChaos) reportQuietReads() {
	total := 0
	for _, reads := range c.quietReads {
		total += reads
	}
	c.Logf("at least %d of %d reads found the other members quiet", total, c.reads.Load())
}
