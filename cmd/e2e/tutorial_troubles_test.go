package e2e

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/sleep"
)

// standbyTroubles are the states in which a fault of the primary may find a standby.
var standbyTroubles = map[string]struct {
	begin    func(c *tutorialChaos, primary, standby cluster.NodeID) (end func())
	stopsWAL bool // stopsWAL is set if the standby receives nothing, so that commits need the other one.
}{
	"none":           {begin: func(*tutorialChaos, cluster.NodeID, cluster.NodeID) func() { return func() {} }},
	"report":         {begin: (*tutorialChaos).blockReplay},
	"backlog":        {begin: (*tutorialChaos).slowReplay},
	"distance":       {begin: (*tutorialChaos).moveAway},
	"stalled stream": {begin: (*tutorialChaos).stallStream, stopsWAL: true},
	"maintenance":    {begin: (*tutorialChaos).stopForMaintenance, stopsWAL: true},
}

// awaitPID waits until a query returns a process ID on a node.
func (c *tutorialChaos) awaitPID(id cluster.NodeID, query string) (pid int) {
	c.Helper()
	conn := c.cluster.Conn(id)
	defer conn.Close(c.Context())
	c.await(query, func() bool { return conn.QueryRow(c.Context(), query).Scan(&pid) == nil })
	return pid
}

const startupProcess = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'"

// blockReplay runs a report directly on the standby, and empties its table on the primary.
func (c *tutorialChaos) blockReplay(primary, standby cluster.NodeID) (end func()) {
	c.cluster.AwaitCaughtUp(primary, standby)
	c.cluster.Set(standby, "max_standby_streaming_delay", "15min")
	report := c.cluster.Conn(standby)
	if _, err := report.Exec(c.Context(), "BEGIN; TABLE staging"); err != nil {
		c.Fatal(err)
	}
	c.cluster.Exec(primary, "TRUNCATE staging")
	c.awaitPID(standby, startupProcess+" AND wait_event_type = 'Lock'")
	return func() { _ = report.Close(c.Context()) } // pgherd may have terminated it.
}

// slowReplay loads 25 MB while the standby's replay gets hardly any processor time. That ends after a while in any
// case, because a failover may have to wait for this standby.
func (c *tutorialChaos) slowReplay(primary, standby cluster.NodeID) (end func()) {
	pid := c.awaitPID(standby, startupProcess)
	ctx, cancel := context.WithTimeout(c.Context(), 15*time.Second)
	var throttle sync.WaitGroup
	throttle.Go(func() {
		for sleep.For(ctx, 100*time.Microsecond) && syscall.Kill(pid, syscall.SIGSTOP) == nil {
			sleep.For(ctx, 300*time.Millisecond)
			_ = syscall.Kill(pid, syscall.SIGCONT) // The process ends with a promotion.
		}
	})
	c.cluster.Exec(primary, "TRUNCATE bulk; INSERT INTO bulk SELECT generate_series(1, 400000)")
	return func() { cancel(); throttle.Wait() }
}

// moveAway puts node 2 on another continent than the members, whichever role it has.
func (c *tutorialChaos) moveAway(_, _ cluster.NodeID) (end func()) {
	c.link.SetRoundTrip(220 * time.Millisecond)
	return func() { c.link.SetRoundTrip(0) }
}

// stallStream suspends the standby's WAL sender, so that only the other standby gets the next commits.
func (c *tutorialChaos) stallStream(primary, standby cluster.NodeID) (end func()) {
	pid := c.awaitPID(primary, fmt.Sprintf("SELECT active_pid FROM pg_replication_slots WHERE slot_name = 'pgherd_%d'", standby))
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		c.Fatal(err)
	}
	// A suspended process, unlike one that waits for the network, would block a clean shutdown forever.
	resume := time.AfterFunc(10*time.Second, func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
	return func() { resume.Stop(); c.cluster.Thaw(primary) }
}

func (c *tutorialChaos) stopForMaintenance(_, standby cluster.NodeID) (end func()) {
	c.cluster.Stop(standby)
	c.awaitSynchronous(1)
	return func() { c.startNode(standby) }
}
