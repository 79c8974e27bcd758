package decide

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/pgherd/pgherd/internal/cluster"
)

// singleStore implements StoreInfo for a single pgherd instance with its own WAL store.
type singleStore struct{}

func (singleStore) Used() bool                                 { return true }
func (singleStore) HighestSeal(cluster.Timeline) uint64        { return 0 }
func (singleStore) Synchronous() bool                          { return true }
func (singleStore) Find(name string) (isStore, reachable bool) { return name == "pgherd_wal", true }

// TestRecordWithUnnamedStore checks that a stored record in which the WAL store has an ID instead of a
// name can still be read.
func TestRecordWithUnnamedStore(t *testing.T) {
	t.Parallel()
	const stored = `{"Epoch": 3, "Primary": 0, "Synchronous": {"Acks": 1, "Members": [-2, 1], "Others": 0}, "Names": ["ANY 1 (\"pgherd_wal\", \"s1\")"]}`
	for _, c := range []struct {
		stores StoreInfo
		want   cluster.Synchronous
	}{
		{singleStore{}, cluster.Synchronous{Acks: 1, Members: []cluster.NodeID{1}, WALStores: []string{"pgherd_wal"}}},
		{nil, cluster.Synchronous{Acks: 1, Members: []cluster.NodeID{1}, Others: 1}},
	} {
		var r cluster.Record
		if err := json.Unmarshal([]byte(stored), &r); err != nil {
			t.Fatal(err)
		}
		if got := WithNamedStore(r, c.stores).Synchronous; !got.Equal(c.want) {
			t.Errorf("%+v, want %+v", got, c.want)
		}
	}
}

func (singleStore) Clients() []cluster.StoreClient {
	return []cluster.StoreClient{{Store: "pgherd_wal", Port: 9997, Name: "node1"}}
}

func TestStandbyFedByStore(t *testing.T) {
	t.Parallel()
	store := []Follower{{PID: 7, Name: "pgherd_wal", State: "streaming"}}
	for what, c := range map[string]struct {
		name      string
		port      int
		followers []Follower
		trusted   bool
	}{
		"a client of the store": {"node1", 9997, store, true},
		"another server":        {"node1", 5432, store, false},
		"another store":         {"node2", 9997, store, false},
		"the store is cut off":  {"node1", 9997, nil, false},
	} {
		s := newPair()
		for i := range 4 {
			r := pairReport(i)
			if r.Role == cluster.Primary {
				r.Followers = slices.Clone(c.followers)
			} else {
				r.Receiver = Receiver{Status: "streaming", PID: 1, Name: c.name, Port: c.port}
			}
			r.MarkWALStores(singleStore{})
			s, _ = Step(s, Probed{cluster.NodeID(i % 2), r}, r.Began)
		}
		if n := s.Snapshot().At(1); (n.Status == cluster.Up) != c.trusted || (n.Stream.PID == 1) != c.trusted {
			t.Errorf("%s: the standby is %s, with the stream %v", what, n.Status, n.Stream)
		}
	}
}
