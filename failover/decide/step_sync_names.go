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
func (s *stepper) manageSyncNames(p *nodeView) {
	s.resumeSealCount(p)
	if s.config.Synchronous == 0 || s.syncNames.change.Busy || (s.op != nil && s.op.Phase != phaseRejoin) || p.Status != cluster.Up {
		return
	}
	if (s.config.SyncWALStore && s.waitingForStores(p)) || (!s.config.SyncWALStore && s.waitingForStandbys(p)) {
		return
	}
	want := s.wantedSyncNames(p)
	s.recordSyncNames(want.Names)
	if want.Names == p.Last.SyncNames {
		s.syncNames.change = syncChange{}
		return
	}
	if want.Names == s.syncNames.change.Names && s.now.Before(s.syncNames.change.At.Add(operationRetryDelay)) {
		return // The change failed or has not taken effect yet.
	}
	want.Busy, want.At = true, s.now
	s.syncNames.change = want
	if !syncCovers(s.sync.set, want.Set) {
		s.sync.set, s.syncNames.widened = mergeSync(s.sync.set, want.Set), true
	}
	if s.syncNames.widened {
		s.save()
	}
	s.out.emit(Action{Kind: SetSyncNames, Node: p.ID, SyncNames: want.Names})
}

// fixNewPrimarySyncNames makes sure that commits on a new primary do not wait forever.
func (s *stepper) fixNewPrimarySyncNames(p *nodeView) {
	if s.config.Synchronous > 0 {
		s.manageSyncNames(p)
		return
	}
	if s.resetSyncNames(p) {
		return
	}
	if names, changed := s.nodes.satisfiableSyncNames(p); changed {
		s.out.note("commits would wait forever on node %d: too few nodes match its synchronous_standby_names %s; setting it to %s",
			p.ID, sql.Literal(p.Last.SyncNames), sql.Literal(names))
		s.out.emit(Action{Kind: SetSyncNames, Node: p.ID, SyncNames: names})
	}
}

// onSyncNamesSet requests a probe, whose report shows whether the setting has taken effect.
func (s *stepper) onSyncNamesSet(e Done) {
	if e.Node == s.primary {
		s.syncNames.change.Busy, s.syncNames.change.At = false, s.now
		s.syncNames.widened = s.syncNames.widened && e.Err != nil
		s.out.emit(Action{Kind: Probe, Node: e.Node})
	}
}

// availableStandby is a promotable standby that streams from the primary under a name.
type availableStandby struct {
	id   cluster.NodeID
	name string
}

// availableSyncNames returns the names of the WAL stores and promotable standbys that stream from p.
func (s *stepper) availableSyncNames(p *nodeView) []string {
	var standbys []availableStandby
	for _, n := range s.nodes {
		promotable := n.Status.InService() && !n.Flush.Hung && s.config.priority(n.ID) > 0
		if f, ok := s.nodes.replicationRow(n, s.primary); ok && n.Link.From == p.ID && f.State == "streaming" && promotable {
			standbys = append(standbys, availableStandby{n.ID, f.Name})
		}
	}
	names := syncStoreNames(p)
	for _, n := range s.config.spanningZones(p, standbys) {
		if s.config.SyncWALStore && len(names) >= s.config.Synchronous {
			break // The WAL stores are enough.
		}
		names = append(names, n.name)
	}
	return names
}

// wantedSyncNames returns the setting for the available WAL stores and standbys. Any other receiver with
// one of those names also acknowledges commits.
func (s *stepper) wantedSyncNames(p *nodeView) syncChange {
	acks := max(s.config.Synchronous, storeQuorum(len(syncStoreNames(p))))
	w := syncChange{Names: formatSyncNames(acks, s.availableSyncNames(p))}
	switch {
	case w.Names != "":
	case s.config.SynchronousStrict:
		w.Names = s.strictSyncNames(p)
	default:
		return syncChange{Set: cluster.Synchronous{Acks: 1, Members: []cluster.NodeID{p.ID}}}
	}
	w.Set.Acks = cluster.RequiredAcks(w.Names)
	for _, f := range p.Last.Followers {
		if countSyncNames(w.Names, []string{f.Name}) > 0 {
			s.addToSyncSet(&w.Set, f)
		}
	}
	return w
}

// primaryOnlySync returns the synchronous set of a primary that should wait for standbys but currently
// waits for none. The results match those of syncFromReport.
func (s *stepper) primaryOnlySync(r Report) (now cluster.Synchronous, active int, flushed cluster.LSN) {
	return cluster.Synchronous{Acks: 1, Members: []cluster.NodeID{s.primary}}, 1, r.Received
}

// withPendingSync adds the standbys that may acknowledge commits once the pending setting takes effect.
func (s *stepper) withPendingSync(now cluster.Synchronous, r Report) cluster.Synchronous {
	if s.syncNames.change.Set.Acks == 0 || (!s.syncNames.change.Busy && s.syncNames.change.Names == r.SyncNames) {
		return now
	}
	return mergeSync(now, s.syncNames.change.Set)
}

// storeReturnTimeout is how long commits may wait for a missing WAL store before they continue with the
// remaining ones. A restarted member is back sooner than that.
const storeReturnTimeout = 2 * time.Second

// waitingForStores reports whether the setting must stay as it is because too few WAL stores are
// connected and more may return soon. Commits never continue without any store, because they would be
// lost with the primary.
func (s *stepper) waitingForStores(p *nodeView) bool {
	connected := len(syncStoreNames(p))
	if connected > 0 && storeQuorum(connected) >= storeQuorum(len(p.Last.SyncStores)) {
		s.stores.quorumAt = s.now
		return false
	}
	return connected == 0 || s.now.Sub(s.stores.quorumAt) < storeReturnTimeout || s.now.Sub(s.primaryReturnedAt()) < storeReturnTimeout
}

// initialSyncNames returns the synchronous_standby_names to set on the candidate before its promotion,
// so that its commits wait for the same WAL stores as the old primary's, or for its first standby.
func (s *stepper) initialSyncNames() string {
	var names []string
	switch {
	case !s.config.SyncWALStore && s.config.Synchronous > 0 && s.config.SynchronousStrict:
		return noStandbyNames
	case !s.config.SyncWALStore:
	case s.op.Kind == OpSwitchover && s.op.From != cluster.NoNode:
		if names = syncStoreNames(&s.nodes[s.op.From]); len(names) == 0 { // Commits wait until a store is back.
			names = s.nodes[s.op.From].Last.SyncStores
		}
	case len(s.op.Stores) > 0:
		for _, k := range s.op.Stores {
			names = append(names, k.Name)
		}
	default:
		names = s.sync.set.WALStores // Another pgherd process started the operation.
	}
	return formatSyncNames(storeQuorum(len(names)), names)
}
