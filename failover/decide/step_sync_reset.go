package decide

import (
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/node/privilege"
)

// When failover.synchronous returns to 0, pgherd resets the synchronous_standby_names values that it
// wrote. Any node may have one, from its time as the primary or from being copied. Values that pgherd
// did not write are left alone.

// maxWrittenSyncNames is how many of the most recently written values are remembered.
const maxWrittenSyncNames = 32

// recordSyncNames saves a value of synchronous_standby_names before it is written to any node.
func (s *stepper) recordSyncNames(names string) {
	isReset := func(n nodeView) bool { return n.SyncNamesReset }
	if slices.Contains(s.syncNames.written, names) && !slices.ContainsFunc(s.nodes, isReset) {
		return
	}
	others := slices.DeleteFunc(slices.Clone(s.syncNames.written), func(n string) bool { return n == names })
	s.syncNames.written = append(others[max(0, len(others)-maxWrittenSyncNames+1):], names)
	for i := range s.nodes {
		s.nodes[i].SyncNamesReset = false
	}
	s.save()
}

// resetSyncNames resets n's synchronous_standby_names if pgherd wrote it and no longer manages it. It
// reports whether it started a reset.
func (s *stepper) resetSyncNames(n *nodeView) bool {
	switch {
	case s.config.Synchronous > 0 || len(s.syncNames.written) == 0 || n.SyncNamesReset || s.syncNames.change.Busy || s.isForeign(n):
	case n.Last.Outcome != Alive || n.Last.Partial || n.Status == cluster.Recovering || s.now.Before(n.NextResetAt):
	case !slices.Contains(s.syncNames.written, n.Last.SyncNames):
		s.markSyncNamesReset(n)
	default:
		s.syncNames.change, n.NextResetAt = syncChange{}, s.now.Add(ConnectTimeout+operationRetryDelay)
		s.out.emit(Action{Kind: ResetSyncNames, Node: n.ID})
		return true
	}
	return false
}

func (s *stepper) onSyncNamesReset(e Done) {
	n := &s.nodes[e.Node]
	switch {
	case n.isRemoved() || s.config.Synchronous > 0 || (e.Err != nil && !privilege.IsDenied(e.Err)):
		return // The reset is retried later if it is still needed.
	case e.Err != nil:
		s.out.note("could not reset the synchronous_standby_names that pgherd set on node %d: the monitor's role lacks the "+
			"privilege; on that node, run ALTER SYSTEM RESET synchronous_standby_names and SELECT pg_reload_conf()", n.ID)
	}
	s.markSyncNamesReset(n)
	s.out.emit(Action{Kind: Probe, Node: n.ID})
}

// markSyncNamesReset records that n's setting is no longer pgherd's. After the last node, the list of
// written values is cleared.
func (s *stepper) markSyncNamesReset(n *nodeView) {
	n.SyncNamesReset = true
	if !slices.ContainsFunc(s.nodes, func(n nodeView) bool { return !n.SyncNamesReset && !n.isRemoved() }) {
		s.syncNames.written = nil
		for i := range s.nodes {
			s.nodes[i].SyncNamesReset = false
		}
	}
	s.save()
}
