package decide

import "github.com/pgherd/pgherd/internal/cluster"

// serveDemotedSingleNode makes a single node that was the primary and is now in recovery a configuration
// with only standbys, and reports whether it did. No other node can become the primary, so there is nothing
// to wait for, and a driver with target_session_attrs must move on to another host. The flag ALWAYS_PRIMARY
// says that the address will lead to the primary again.
func (s *stepper) serveDemotedSingleNode() bool {
	if s.primary == cluster.NoNode || s.listedCount() != 1 || s.op != nil || s.isPromotionPending(s.primary) {
		return false
	}
	p := &s.nodes[s.primary]
	if !p.isLiveStandby() || p.Flag == cluster.AlwaysPrimary || s.isForeign(p) {
		return false
	}
	s.note("node %d, the only node, is now a standby: serving reads and refusing writes", p.ID)
	s.primary, s.onlyStandbys, s.wal.highWater = cluster.NoNode, true, cluster.History{}
	s.setStatus(p.ID, cluster.Up, "")
	return true
}
