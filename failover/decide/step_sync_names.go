package decide

import (
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/sql"
)

// With failover.synchronous, pgherd manages the primary's synchronous_standby_names so that commits
// wait for that many streaming standbys. If fewer stream, commits wait for those. If none streams, the
// primary continues alone, and no automatic failover happens until a standby has caught up again. With
// failover.synchronous_strict, commits wait instead. Each change is saved in the record before it reaches
// the primary, so a failover never relies on a standby that may lack acknowledged commits.

// syncChange is a change of synchronous_standby_names that the primary has not reported yet.
type syncChange struct {
	Names string
	Set   cluster.Synchronous // Set holds the standbys that may acknowledge commits after the change.
	Busy  bool                // Busy is set while the setting is being written. Only one write runs at a time.
	At    time.Time           // At is when the write finished, or when it began if Busy is set.
}

// manageSyncNames updates the primary's synchronous_standby_names to the available standbys.
func (k syncKeeper) manageSyncNames(p *nodeView) {
	k.resumeSealCount(p)
	if k.config.Synchronous == 0 || k.syncNames.change.Busy || (k.op != nil && k.op.Phase != phaseRejoin) ||
		p.Status != cluster.Up {
		return
	}
	if (k.config.SyncWALStore && k.waitingForStores(p)) || (!k.config.SyncWALStore && k.waitingForStandbys(p)) {
		return
	}
	want := k.wantedSyncNames(p)
	k.recordSyncNames(want.Names)
	if want.Names == p.Last.SyncNames {
		k.syncNames.change = syncChange{}
		return
	}
	if want.Names == k.syncNames.change.Names && k.now.Before(k.syncNames.change.At.Add(operationRetryDelay)) {
		return // The change failed or has not taken effect yet.
	}
	want.Busy, want.At = true, k.now
	k.syncNames.change = want
	if !syncCovers(k.sync.set, want.Set) {
		k.sync.set, k.syncNames.widened = mergeSync(k.sync.set, want.Set), true
	}
	if k.syncNames.widened {
		k.save()
	}
	k.out.emit(Action{Kind: SetSyncNames, Node: p.ID, Options: SyncNamesOptions{Names: want.Names}})
}

// fixNewPrimarySyncNames makes sure that commits on a new primary do not wait forever.
func (k syncKeeper) fixNewPrimarySyncNames(p *nodeView) {
	if k.config.Synchronous > 0 {
		k.manageSyncNames(p)
		return
	}
	if k.resetSyncNames(p) {
		return
	}
	if names, changed := k.nodes.satisfiableSyncNames(p); changed {
		k.out.note("commits would wait forever on node %d: too few nodes match its synchronous_standby_names %s; "+
			"setting it to %s",
			p.ID, sql.Literal(p.Last.SyncNames), sql.Literal(names))
		k.out.emit(Action{Kind: SetSyncNames, Node: p.ID, Options: SyncNamesOptions{Names: names}})
	}
}

// onSyncNamesSet requests a probe, whose report shows whether the setting has taken effect.
func (k syncKeeper) onSyncNamesSet(e Done) {
	if e.Node == k.primary {
		k.syncNames.change.Busy, k.syncNames.change.At = false, k.now
		k.syncNames.widened = k.syncNames.widened && e.Err != nil
		k.out.emit(Action{Kind: Probe, Node: e.Node})
	}
}

// availableStandby is a promotable standby that streams from the primary under a name.
type availableStandby struct {
	id   cluster.NodeID
	name string
}

// availableSyncNames returns the names of the WAL stores and promotable standbys that stream from p.
func (k syncKeeper) availableSyncNames(p *nodeView) []string {
	var standbys []availableStandby
	for _, n := range k.nodes {
		promotable := n.Status.InService() && !n.Flush.Hung && k.config.priority(n.ID) > 0
		if f, ok := k.nodes.replicationRow(n, k.primary); ok && n.Link.From == p.ID && f.State == "streaming" && promotable {
			standbys = append(standbys, availableStandby{n.ID, f.Name})
		}
	}
	names := syncStoreNames(p)
	for _, n := range k.config.spanningZones(p, standbys) {
		if k.config.SyncWALStore && len(names) >= k.config.Synchronous {
			break // The WAL stores are enough.
		}
		names = append(names, n.name)
	}
	return names
}

// wantedSyncNames returns the setting for the available WAL stores and standbys. Any other receiver with
// one of those names also acknowledges commits.
func (k syncKeeper) wantedSyncNames(p *nodeView) syncChange {
	acks := max(k.config.Synchronous, storeQuorum(len(syncStoreNames(p))))
	w := syncChange{Names: formatSyncNames(acks, k.availableSyncNames(p))}
	switch {
	case w.Names != "":
	case k.config.SynchronousStrict:
		w.Names = k.strictSyncNames(p)
	default:
		return syncChange{Set: cluster.Synchronous{Acks: 1, Members: []cluster.NodeID{p.ID}}}
	}
	w.Set.Acks = cluster.RequiredAcks(w.Names)
	for _, f := range p.Last.Followers {
		if countSyncNames(w.Names, []string{f.Name}) > 0 {
			k.addToSyncSet(&w.Set, f)
		}
	}
	return w
}

// primaryOnlySync returns the synchronous set of a primary that should wait for standbys but currently
// waits for none. The results match those of syncFromReport.
func (k syncKeeper) primaryOnlySync(r Report) (now cluster.Synchronous, active int, flushed cluster.LSN) {
	return cluster.Synchronous{Acks: 1, Members: []cluster.NodeID{k.primary}}, 1, r.Received
}

// withPendingSync adds the standbys that may acknowledge commits once the pending setting takes effect.
func (k syncKeeper) withPendingSync(now cluster.Synchronous, r Report) cluster.Synchronous {
	if k.syncNames.change.Set.Acks == 0 || (!k.syncNames.change.Busy && k.syncNames.change.Names == r.SyncNames) {
		return now
	}
	return mergeSync(now, k.syncNames.change.Set)
}

// storeReturnTimeout is how long commits may wait for a missing WAL store before they continue with the
// remaining ones. A restarted member is back sooner than that.
const storeReturnTimeout = 2 * time.Second

// waitingForStores reports whether the setting must stay as it is because too few WAL stores are
// connected and more may return soon. Commits never continue without any store, because they would be
// lost with the primary.
func (k syncKeeper) waitingForStores(p *nodeView) bool {
	connected := len(syncStoreNames(p))
	if connected > 0 && storeQuorum(connected) >= storeQuorum(len(p.Last.SyncStores)) {
		k.stores.quorumAt = k.now
		return false
	}
	return connected == 0 || k.now.Sub(k.stores.quorumAt) < storeReturnTimeout ||
		k.now.Sub(k.primaryReturnedAt()) < storeReturnTimeout
}

// initialSyncNames returns the synchronous_standby_names to set on the candidate before its promotion,
// so that its commits wait for the same WAL stores as the old primary's, or for its first standby.
func (k syncKeeper) initialSyncNames() string {
	var names []string
	switch {
	case !k.config.SyncWALStore && k.config.Synchronous > 0 && k.config.SynchronousStrict:
		return noStandbyNames
	case !k.config.SyncWALStore:
	case k.op.Kind == OpSwitchover && k.op.From != cluster.NoNode:
		names = syncStoreNames(&k.nodes[k.op.From])
		if len(names) == 0 { // Commits wait until a store is back.
			names = k.nodes[k.op.From].Last.SyncStores
		}
	case len(k.op.Stores) > 0:
		for _, store := range k.op.Stores {
			names = append(names, store.Name)
		}
	default:
		names = k.sync.set.WALStores // Another pgherd process started the operation.
	}
	return formatSyncNames(storeQuorum(len(names)), names)
}
