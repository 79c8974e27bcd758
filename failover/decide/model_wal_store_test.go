package decide

import (
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// modelStore simulates a WAL store of a world. Its seal and its WAL survive a crash.
type modelStore struct {
	running bool
	tl      cluster.Timeline
	history []cluster.Ancestor
	epoch   cluster.Epoch
	sealed  uint64
	wal     []int
}

func (w *world) addWALStores(count int) {
	for range count {
		w.walStores = append(w.walStores, &modelStore{running: true})
	}
	for _, n := range w.nodes {
		n.lags = true // Only the WAL stores have the latest record.
	}
	w.config = w.config.WithWALStores(fakeStores(""))
}

func storeName(i int) string { return "store." + string(rune('a'+i)) }

// replicateToStores copies the WAL of the snapshot's primary to the running WAL stores that are not
// sealed against it. It returns how many of them are synchronous.
func (w *world) replicateToStores() (have int) {
	s := w.state.Snapshot()
	if s.Primary == cluster.NoNode || !w.nodes[s.Primary].running || !w.nodes[s.Primary].primary {
		return 0
	}
	p := w.nodes[s.Primary]
	for i, k := range w.walStores {
		if !k.running || k.sealed > s.FailoverNumber {
			continue
		}
		k.wal, k.tl, k.history, k.epoch = slices.Clone(p.wal), p.tl, p.ancestors, s.Epoch
		if countSyncNames(p.names, []string{storeName(i)}) > 0 {
			have++
		}
	}
	return have
}

func (k *modelStore) end() cluster.LSN { return cluster.LSN(0x100 + len(k.wal)) }

// reportStores adds the WAL stores that stream from node id to its report.
func (w *world) reportStores(id cluster.NodeID, r *Report) {
	s := w.state.Snapshot()
	for i, k := range w.walStores {
		if s.Primary != id || !k.running || k.sealed > s.FailoverNumber {
			continue
		}
		f := Follower{PID: 90 + i, Name: storeName(i), State: "streaming", SyncState: "async", Flushed: k.end()}
		if countSyncNames(r.SyncNames, []string{f.Name}) > 0 {
			f.SyncState = "quorum"
		}
		r.Followers = append(r.Followers, f)
	}
	if len(w.walStores) > 0 {
		r.MarkWALStores(fakeStores(""))
	}
}

func (w *world) seal(number uint64) (f Result) {
	for i, k := range w.walStores {
		if k.running {
			k.sealed = max(k.sealed, number)
			f.Stores = append(f.Stores, StoredWAL{Name: storeName(i), SystemID: "7", Epoch: k.epoch, Timeline: k.tl, Begin: 0x100, End: k.end()})
		}
	}
	return f
}

// fetchFromStore gives a standby the WAL of a store, if that WAL continues the standby's own.
func (w *world) fetchFromStore(n *modelNode, from *StoredWAL) (Result, error) {
	i := slices.IndexFunc(w.walStores, func(k *modelStore) bool { return storeName(slices.Index(w.walStores, k)) == from.Name })
	k := w.walStores[i]
	if !k.running || len(k.wal) < len(n.wal) || !slices.Equal(n.wal, k.wal[:len(n.wal)]) {
		return Result{Replayed: lsn(n)}, errNoAnswer
	}
	n.wal = slices.Clone(k.wal)
	if k.tl > n.tl {
		n.tl, n.ancestors = k.tl, k.history
	}
	return n.result(), nil
}

// fetchFromStandby is like fetchFromStore. A standby that gets nothing still reports its position.
func (w *world) fetchFromStandby(n, from *modelNode) Result {
	if from.running && len(from.wal) >= len(n.wal) && slices.Equal(n.wal, from.wal[:len(n.wal)]) {
		n.wal, n.backlog = slices.Clone(from.wal), 0
	}
	return n.result()
}
