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
func (k syncKeeper) recordSyncNames(names string) {
	isReset := func(n nodeView) bool { return n.SyncNamesReset }
	if slices.Contains(k.syncNames.written, names) && !slices.ContainsFunc(k.nodes, isReset) {
		return
	}
	others := slices.DeleteFunc(slices.Clone(k.syncNames.written), func(n string) bool { return n == names })
	k.syncNames.written = append(others[max(0, len(others)-maxWrittenSyncNames+1):], names)
	for i := range k.nodes {
		k.nodes[i].SyncNamesReset = false
	}
	k.save()
}

// resetSyncNames resets n's synchronous_standby_names if pgherd wrote it and no longer manages it. It
// reports whether it started a reset.
func (k syncKeeper) resetSyncNames(n *nodeView) bool {
	switch {
	case k.config.Synchronous > 0 || len(k.syncNames.written) == 0 || n.SyncNamesReset ||
		k.syncNames.change.Busy || n.isForeignTo(k.systemID):
	case n.Last.Outcome != Alive || n.Last.Partial || n.Status == cluster.Recovering || k.now.Before(n.NextResetAt):
	case !slices.Contains(k.syncNames.written, n.Last.SyncNames):
		k.markSyncNamesReset(n)
	default:
		k.syncNames.change, n.NextResetAt = syncChange{}, k.now.Add(ConnectTimeout+operationRetryDelay)
		k.out.emit(Action{Kind: ResetSyncNames, Node: n.ID})
		return true
	}
	return false
}

func (k syncKeeper) onSyncNamesReset(e Done) {
	n := &k.nodes[e.Node]
	switch {
	case n.isRemoved() || k.config.Synchronous > 0 || (e.Err != nil && !privilege.IsDenied(e.Err)):
		return // The reset is retried later if it is still needed.
	case e.Err != nil:
		k.out.note("could not reset the synchronous_standby_names that pgherd set on node %d: the monitor's role lacks the "+
			"privilege; on that node, run ALTER SYSTEM RESET synchronous_standby_names and SELECT pg_reload_conf()", n.ID)
	}
	k.markSyncNamesReset(n)
	k.out.emit(Action{Kind: Probe, Node: n.ID})
}

// markSyncNamesReset records that n's setting is no longer pgherd's. After the last node, the list of
// written values is cleared.
func (k syncKeeper) markSyncNamesReset(n *nodeView) {
	n.SyncNamesReset = true
	if !slices.ContainsFunc(k.nodes, func(n nodeView) bool { return !n.SyncNamesReset && !n.isRemoved() }) {
		k.syncNames.written = nil
		for i := range k.nodes {
			k.nodes[i].SyncNamesReset = false
		}
	}
	k.save()
}
