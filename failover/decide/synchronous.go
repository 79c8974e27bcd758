package decide

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgherd/pgherd/internal/cluster"
)

// syncKeeper maintains the synchronous set (this file) and synchronous_standby_names (step_sync_*.go).
type syncKeeper struct {
	// It changes these fields.
	sync      *syncState
	syncNames *syncNamesState
	stores    *storeState
	wal       *walMarks // Only acknowledged and nextAckTarget change.
	nodes     nodeList  // Only SyncNamesReset and NextResetAt change.

	// It only reads these.
	config     Config
	now        time.Time
	systemID   string
	primary    cluster.NodeID
	primaryRun primaryRun
	op         *operation

	out  *actionList
	save func() // save has the record saved ahead of the actions that follow.
}

// syncKeeper returns the keeper for the current primary and operation.
func (s *stepper) syncKeeper() syncKeeper {
	return syncKeeper{
		sync: &s.sync, syncNames: &s.syncNames, stores: &s.stores, wal: &s.wal, nodes: s.nodes,
		config: s.config, now: s.now, systemID: s.systemID, primary: s.primary, primaryRun: s.primaryRun, op: s.op,
		out: &s.out, save: s.save,
	}
}

// updateSync maintains the invariant that every acknowledged commit is on sync.set.Acks members of the
// set, even while the members change. A standby that has left stays in the set until enough of the
// remaining ones have flushed the WAL that the primary had when it left. A stranger is known only by its
// WAL sender, so each sender is counted separately.
func (k syncKeeper) updateSync(r Report) {
	now, active, flushed := k.syncFromReport(r)
	k.updateAcknowledged(r, flushed)
	if r.Acks == 0 && k.config.Synchronous > 0 {
		now, active, flushed = k.primaryOnlySync(r)
	}
	now = k.withPendingSync(now, r)
	if active < now.Acks {
		return // Commits are blocked, so none is acknowledged by fewer standbys.
	}
	before, strangers := k.sync.set, k.findUnknownSenders(r)
	both := mergeSync(before, now)
	both.Others = max(both.Others, before.Others+len(union(strangers, k.sync.unknownSenders))-len(k.sync.unknownSenders))
	switch {
	case now.Acks == 0, before.Acks == 0, syncCovers(now, both):
		k.sync.set, k.sync.barrier = now, 0
	case !syncCovers(now, k.sync.reported), !containsAll(strangers, k.sync.unknownSenders):
		// A standby has just left the set.
		k.sync.set, k.sync.barrier = both, r.Received
		// Probe soon, because a failover may be refused until the barrier is passed.
		k.out.emit(Action{Kind: Probe, Node: k.primary})
	case flushed >= k.sync.barrier:
		k.sync.set, k.sync.barrier = now, 0
	default:
		k.sync.set = both
	}
	if !containsAll(k.sync.unknownSenders, strangers) {
		k.probeUnprovenStandbys()
	}
	k.sync.reported, k.sync.unknownSenders = now, strangers
	if !k.sync.set.Equal(before) {
		k.save()
	}
}

// probeUnprovenStandbys probes the standbys that a new stranger may turn out to be. If the primary fails
// before that is known, the failover is refused.
func (k syncKeeper) probeUnprovenStandbys() {
	for _, n := range k.nodes {
		if _, linked := k.nodes.senderRow(&n); n.ID != k.primary && !n.isRemoved() && !(linked && n.Link.Proven) {
			k.out.emit(Action{Kind: Probe, Node: n.ID})
		}
	}
}

// updateAcknowledged raises wal.acknowledged to a position of the primary that enough standbys have
// flushed. The standbys' own positions cannot be used, because they may lie inside a record.
func (k syncKeeper) updateAcknowledged(r Report, flushed cluster.LSN) {
	for _, end := range []cluster.LSN{k.wal.nextAckTarget, k.wal.highWater.End} {
		if end <= flushed {
			k.wal.acknowledged, k.wal.nextAckTarget = max(k.wal.acknowledged, end), k.wal.highWater.End
		}
	}
	if k.sync.asynchronous != r.Asynchronous {
		k.sync.asynchronous = r.Asynchronous
		k.save()
	}
}

// syncFromReport derives three values from a primary's report: the synchronous set, the number of
// standbys that currently acknowledge commits, and the position that Acks of them have flushed. A
// failover queries all but Acks-1 members, so it reaches one that has this position.
func (k syncKeeper) syncFromReport(r Report) (now cluster.Synchronous, active int, flushed cluster.LSN) {
	now.Acks, now.WALStores = r.Acks, r.SyncStores
	var ends []cluster.LSN
	for _, f := range r.distinctFollowers() {
		if r.Acks == 0 || !f.isSynchronous() {
			continue
		}
		if f.SyncState != "potential" {
			active++
		}
		k.addToSyncSet(&now, f)
		ends = append(ends, f.Flushed)
	}
	slices.Sort(ends)
	if len(ends) >= r.Acks && r.Acks > 0 {
		flushed = ends[len(ends)-r.Acks]
	}
	return now, active, flushed
}

// isSynchronous reports whether commits wait for f, or would if other standbys were gone.
func (f Follower) isSynchronous() bool {
	return f.SyncState == "sync" || f.SyncState == "quorum" || f.SyncState == "potential"
}

// addToSyncSet adds follower f of the primary to a synchronous set, as a WAL store, a node or a stranger.
func (k syncKeeper) addToSyncSet(set *cluster.Synchronous, f Follower) {
	switch n := k.nodes.reportedStandby(k.primary, f.PID); {
	case f.IsStore:
		set.WALStores = union(set.WALStores, []string{f.Name})
	case n != nil:
		set.Members = union(set.Members, []cluster.NodeID{n.ID})
	default:
		set.Others++
	}
}

// findUnknownSenders returns the WAL senders of the synchronous standbys that are strangers.
func (k syncKeeper) findUnknownSenders(r Report) (all []int) {
	for _, f := range r.Followers {
		if f.isSynchronous() && !f.IsStore && k.nodes.reportedStandby(k.primary, f.PID) == nil {
			all = append(all, f.PID)
		}
	}
	return all
}

// identifyUnknownSenders corrects the synchronous sets when a stranger turns out to be a node. That takes
// the node's own report, which may arrive after the primary's.
func (k syncKeeper) identifyUnknownSenders() {
	before := k.sync.set
	k.sync.unknownSenders = slices.DeleteFunc(slices.Clone(k.sync.unknownSenders), func(pid int) bool {
		n := k.nodes.provenStandby(k.primary, pid)
		if n != nil {
			k.sync.set, k.sync.reported = withIdentified(k.sync.set, n.ID), withIdentified(k.sync.reported, n.ID)
		}
		return n != nil
	})
	if !k.sync.set.Equal(before) {
		k.save()
	}
}

// withIdentified returns set with one of its Others replaced by a node.
func withIdentified(set cluster.Synchronous, id cluster.NodeID) cluster.Synchronous {
	set.Others = max(0, set.Others-1)
	set.Members = union(set.Members, []cluster.NodeID{id})
	return set
}

// syncCovers reports whether every commit acknowledged under b is also on enough members of a.
func syncCovers(a, b cluster.Synchronous) bool {
	return a.Acks <= b.Acks && a.Others >= b.Others && containsAll(a.Members, b.Members) &&
		containsAll(a.WALStores, b.WALStores)
}

func containsAll[T comparable](all, some []T) bool {
	return !slices.ContainsFunc(some, func(x T) bool { return !slices.Contains(all, x) })
}

// mergeSync returns a set that covers both a and b.
func mergeSync(a, b cluster.Synchronous) cluster.Synchronous {
	return cluster.Synchronous{Acks: min(a.Acks, b.Acks), Members: union(a.Members, b.Members),
		Others: max(a.Others, b.Others), WALStores: union(a.WALStores, b.WALStores)}
}

func union[T cmp.Ordered](a, b []T) []T {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

// setAfterPromotion returns the synchronous set for a newly promoted node. Until standbys are seen to
// have its WAL, it may be the only node with the commits acknowledged earlier. The exception is a node
// whose commits have waited for the WAL stores from the start (names is not empty), because the stores
// then have everything.
func (k syncKeeper) setAfterPromotion(node cluster.NodeID, names string) cluster.Synchronous {
	if names == noStandbyNames {
		names = ""
	}
	stores := cluster.Synchronous{Acks: cluster.RequiredAcks(names), WALStores: union(cluster.StandbyNames(names), nil)}
	switch {
	case k.sync.set.Acks == 0:
		return stores
	case names != "":
		return mergeSync(k.sync.set, stores)
	}
	return mergeSync(k.sync.set, cluster.Synchronous{Acks: 1, Members: []cluster.NodeID{node}})
}

// checkQuorum returns an error if an acknowledged commit may be missing from all of the given standbys
// and their WAL stores. The set that answered must intersect every set that may have acknowledged a
// commit (R + W > N).
func (e election) checkQuorum(found []candidate) error {
	var missing []string
	for _, id := range e.sync.set.Members {
		if !slices.ContainsFunc(found, func(c candidate) bool { return c.Node == id }) {
			missing = append(missing, id.Label())
		}
	}
	for _, name := range e.sync.set.WALStores {
		if !slices.ContainsFunc(found, func(c candidate) bool { return c.hasStore(name) }) {
			missing = append(missing, name+" (WAL store)")
		}
	}
	if e.sync.set.Acks == 0 || len(missing)+e.sync.set.Others < e.sync.set.Acks {
		return nil
	}
	if len(missing) == 0 {
		return Refuse("List those standbys in nodes, "+
			"or give them an application_name that synchronous_standby_names does not "+
			"match. If the primary is gone, run PROMOTE NODE n FORCE and lose the commits that only they have.",
			"commits waited for %d of the synchronous standbys, and %d of those standbys are not pgherd nodes: "+
				"they may have commits that no reachable standby has",
			e.sync.set.Acks, e.sync.set.Others)
	}
	hint := fmt.Sprintf("Start %s, or run PROMOTE NODE n FORCE and lose the commits that exist only there.",
		strings.Join(missing, " or "))
	if len(e.sync.set.WALStores) == 0 && slices.Equal(e.sync.set.Members, []cluster.NodeID{e.primary}) {
		return Refuse(hint,
			"node %d had no up-to-date synchronous standby when it failed: it may have commits that no standby has", e.primary)
	}
	return Refuse(hint,
		"commits waited for %d of %d synchronous standbys, and some commits may exist only on %s, "+
			"which did not report a WAL position",
		e.sync.set.Acks, len(e.sync.set.Members)+len(e.sync.set.WALStores)+e.sync.set.Others, strings.Join(missing, " and "))
}
