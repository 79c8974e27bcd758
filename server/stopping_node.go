package server

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/wire"
)

// A smart shutdown refuses new connections, and waits for the existing ones to end. That is how an operator stops a deleted
// Pod. pgherd closes each connection as soon as it has no transaction, so that nothing is rolled back and the server can stop.

// letFinish closes the idle connections to such a node. It does not wait.
func (c *pgCluster) letFinish(workers []*worker, n cluster.NodeState) {
	c.pools.Retire(n.ID)
	c.replications.DisconnectNode(n.ID)
	if n.Role == cluster.Primary {
		c.catalogs.Disconnect()
	}
	c.postToSessionsOn(workers, n.ID, (*session).leaveStoppingNode)
}

// leaveStoppingNode gives up a connection that the session keeps between transactions, if its node is stopping.
func (s *session) leaveStoppingNode() {
	if s.phase == phaseIdle && s.Tx.Status() == wire.TxIdle && s.cluster.topology.Current().At(s.server.Node()).Stopping {
		s.server.Socket.Abandon()
	}
}

// leaveFormerPrimary is for a node that has been removed. Reads may finish there, but once another node is the primary,
// a commit there would be lost.
func (s *session) leaveFormerPrimary() {
	if s.leasedNode.role == cluster.Primary {
		s.server.Socket.Abandon()
	}
}
