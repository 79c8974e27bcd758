package decide

import (
	"cmp"
	"slices"

	"github.com/pgherd/pgherd/internal/cluster"
)

// StoreInfo answers questions about the WAL stores from memory. It is nil if there are none.
type StoreInfo interface {
	Used() bool        // Used reports whether any WAL store is configured. The answer may change with a fleet's settings.
	Synchronous() bool // Synchronous reports whether commits are to wait for the stores.
	// HighestSeal returns the highest number that a store was sealed with. It returns 0 if a store has
	// WAL of a later timeline than the given one, because such a store must not follow that primary.
	HighestSeal(cluster.Timeline) uint64
	// Find reports whether the receiver with this application_name is a WAL store, and whether this
	// instance can reach that store.
	Find(name string) (isStore, reachable bool)
	Clients() []cluster.StoreClient // Clients lists the replication clients of all stores.
}

// StoredWAL describes the WAL in one store.
type StoredWAL struct {
	Name     string           `json:"Name"` // Name is the application_name with which the store streams from the primary.
	SystemID string           `json:"SystemID"`
	Epoch    cluster.Epoch    `json:"Epoch"` // Epoch is that of the primary from which the store last received WAL.
	Timeline cluster.Timeline `json:"Timeline"`
	Begin    cluster.LSN      `json:"Begin"` // Begin is the start of the stored WAL, at a segment boundary.
	End      cluster.LSN      `json:"End"`
	// Host is where nodes fetch the WAL. "" means the address from which they see pgherd connect.
	Host string `json:"Host"`
	Port string `json:"Port"`
}

// WithWALStores returns c with the WAL store settings of l. Synchronous stores imply Synchronous >= 1.
func (c Config) WithWALStores(l StoreInfo) Config {
	c.WALStore, c.SyncWALStore = l != nil && l.Used(), l != nil && l.Synchronous()
	if c.SyncWALStore {
		c.Synchronous = max(1, c.Synchronous)
	}
	return c
}

// MarkWALStores identifies the WAL stores among a node's followers, in its
// synchronous_standby_names and as its upstream.
func (r *Report) MarkWALStores(l StoreInfo) {
	if l == nil || !l.Used() {
		return
	}
	for i := range r.Followers {
		f := &r.Followers[i]
		var reachable bool
		f.IsStore, reachable = l.Find(f.Name)
		f.IsSyncStore = f.IsStore && reachable && l.Synchronous()
	}
	for _, c := range l.Clients() {
		sender := Follower{Name: c.Name, User: c.User, Slot: c.Slot}
		if r.Receiver.Status == "streaming" && r.Receiver.Port == c.Port && sender.agreesWith(r.Receiver) {
			r.Receiver.Store = c.Store
		}
	}
	if r.Role == cluster.Primary && !r.Partial {
		r.SyncStores = slices.DeleteFunc(cluster.StandbyNames(r.SyncNames), func(name string) bool {
			isStore, _ := l.Find(name)
			return !isStore
		})
		slices.Sort(r.SyncStores)
		r.HighestSeal = l.HighestSeal(r.Timeline)
	}
}

// resumeSealCount continues the seal count from what the WAL stores remember. The record is saved
// before any store is sealed, so it is behind only if state_dir was lost. The stores would then never
// receive WAL again.
func (k syncKeeper) resumeSealCount(p *nodeView) {
	if p.Last.HighestSeal > k.stores.sealCount && k.op == nil && p.Status == cluster.Up {
		k.stores.sealCount = p.Last.HighestSeal
		k.save()
	}
}

// distinctFollowers returns the followers with each WAL store listed once. A store that has reconnected
// may still have its old connection.
func (r Report) distinctFollowers() (all []Follower) {
	for _, f := range r.Followers {
		i := slices.IndexFunc(all, func(o Follower) bool { return f.IsStore && o.IsStore && o.Name == f.Name })
		if i < 0 {
			all = append(all, f)
			continue
		}
		all[i].Flushed = max(all[i].Flushed, f.Flushed)
	}
	return all
}

// lastKnownStores returns the WAL stores' positions as of the primary's last report. Only the failover
// itself finds out whether they are reachable.
func (s *State) lastKnownStores() (all []StoredWAL) {
	for _, name := range s.sync.set.WALStores {
		all = append(all, StoredWAL{Name: name, End: s.wal.acknowledged})
	}
	if s.primary == cluster.NoNode {
		return all
	}
	for _, f := range s.nodes[s.primary].Last.Followers {
		if f.IsStore {
			all = append(all, StoredWAL{Name: f.Name, End: f.Flushed})
		}
	}
	return all
}

// syncStoreNames returns the names of the synchronous WAL stores that stream from p.
func syncStoreNames(p *nodeView) (names []string) {
	for _, f := range p.Last.distinctFollowers() {
		if f.IsSyncStore && f.State == "streaming" {
			names = append(names, f.Name)
		}
	}
	return names
}

// storeQuorum returns how many WAL stores a commit waits for, which is a majority. With three or more
// stores, both commits and failovers tolerate the loss of any one. With two, each store has every
// commit, so either is enough for a failover.
func storeQuorum(stores int) int { return stores/2 + 1 }

// withStores returns r with the WAL stores that can continue its WAL without a gap. A store and a
// standby on the same timeline have received the same stream, so their WAL agrees where it overlaps.
func (r Result) withStores(stores []StoredWAL) Result {
	r.Stores = slices.DeleteFunc(slices.Clone(stores), func(k StoredWAL) bool {
		return k.SystemID != r.SystemID || k.Begin > r.Received
	})
	return r
}

// hasStore reports whether the named WAL store has reported its contents and can supply the node.
func (r Result) hasStore(name string) bool {
	return slices.ContainsFunc(r.Stores, func(k StoredWAL) bool { return k.Name == name })
}

// bestStore returns the WAL store with the most WAL beyond the node's, or nil if none has any. Two
// primaries may have started the same timeline, in which case the later epoch wins.
func (r Result) bestStore() *StoredWAL {
	if len(r.Stores) == 0 {
		return nil
	}
	best := slices.MaxFunc(r.Stores, func(a, b StoredWAL) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Timeline, b.Timeline), cmp.Compare(a.End, b.End))
	})
	if best.Timeline < r.Timeline || best.End <= r.Received {
		return nil
	}
	return &best
}

// legacyStoreID represents the WAL store among the members of a cluster.Synchronous in an older record
// format, which allowed only one store.
const legacyStoreID cluster.NodeID = -2

// WithNamedStore returns r with legacyStoreID replaced by the store's application_name.
func WithNamedStore(r cluster.Record, l StoreInfo) cluster.Record {
	i := slices.Index(r.Synchronous.Members, legacyStoreID)
	if i < 0 {
		return r
	}
	r.Synchronous.Members = slices.Delete(slices.Clone(r.Synchronous.Members), i, i+1)
	for _, setting := range r.WrittenSyncNames {
		for _, name := range cluster.StandbyNames(setting) {
			if l == nil {
				continue
			}
			if isStore, _ := l.Find(name); isStore {
				r.Synchronous.WALStores = union(r.Synchronous.WALStores, []string{name})
			}
		}
	}
	if len(r.Synchronous.WALStores) == 0 {
		r.Synchronous.Others++ // The store is no longer configured.
	}
	return r
}
