package server

import (
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
)

// standbyWasReplaced reports whether another server now answers for a standby. If the standby has
// restarted, its connections are gone anyway. If its name has moved, they still work.
func standbyWasReplaced(was *cluster.NodeState, n cluster.NodeState) bool {
	return was.Role == cluster.Standby && n.Role == cluster.Standby && n.PGUp && n.Started.Differs(was.Started)
}

// onReplacedStandby reports whether the session's server connection may lead to a server that is no longer
// the node. The first test needs no lock.
func (s *session) onReplacedStandby() bool {
	return s.server != nil && s.cluster.topology.Position(s.server.Node()).ForgottenAfter(s.server.ConnectedAt()) && s.server.Outdated()
}

// finishOnReplacedStandby lets running transactions finish on the server that was the node, and closes
// their connections afterwards. pgherd no longer knows how much WAL that server has replayed, so it ends
// the transactions whose next statement would have to see the writes of other sessions.
func (c *pgCluster) finishOnReplacedStandby(workers []*worker, node cluster.NodeID) {
	c.pools.Retire(node)
	c.postToSessionsOn(workers, node, func(s *session) {
		if s.route.Consistency == config.ConsistencyGlobal && !s.KeepsSnapshot() && !c.topology.Current().OnlyStandbys {
			s.server.Socket.Shutdown()
		}
	})
}
