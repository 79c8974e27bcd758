package server

import (
	"cmp"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/routing"
	"github.com/pgherd/pgherd/server/internal/pgerr"
)

// WAL replay on a standby can wait for a lock that a transaction holds there, for as long as
// max_standby_streaming_delay. Reads of the same table queue behind replay. The poller reports
// such a stall with the backends that are involved, and their sessions leave the standby. So do reads that
// wait for a lock that replay itself holds while it lags.

// dispatchStalls passes each new report of a stall to the event loops.
func (c *pgCluster) dispatchStalls(workers []*worker, now *cluster.Snapshot) {
	for i := range now.Nodes {
		node := now.Nodes[i].ID
		sample := c.topology.Position(node).Load()
		if stall := cmp.Or(sample.Stall, sample.Blocked); stall != nil && c.stalls[node].Swap(stall) != stall {
			c.postToSessionsOn(workers, node, func(s *session) { s.leaveStalled(stall) })
		}
	}
}

// leaveStalled moves the session off a stalled standby. It closes the server connection of an idle
// transaction that can continue elsewhere, which releases its locks. It wakes a read that waits for a
// lock, so that it is retried.
func (s *session) leaveStalled(stall *cluster.Stall) {
	switch {
	case !s.Unpinned():
	case s.phase == phaseIdle && s.Tx.Movable() && slices.Contains(stall.Holders, s.server.PID):
		s.dropServer()
	case s.phase == phaseServing && slices.Contains(stall.Waiters, s.server.PID):
		s.exchange.fallback.stalledOn = s.server
		s.exchange.task.Wake()
	}
}

// escapeStall cancels a read that waits behind replay and has it routed again, if the client
// has seen nothing of its answer.
func (ex *exchange) escapeStall() {
	s, stalled := ex.session, ex.fallback.stalledOn
	ex.fallback.stalledOn = nil
	if stalled != s.server || !ex.pipeline.ClientWaiting() || !ex.retry.mode.readOnly() ||
		s.cluster.topology.Current().WritableNode() == cluster.NoNode {
		return
	}
	next := ex.spendRetry(routing.ReplayBlocks, pgerr.NotRetried(int(s.server.Node()), routing.ReplayBlocks.String()))
	if next.Runs() {
		s.cluster.pools.Cancel(s.server)
		ex.dropServerAndRetry()
	}
}
