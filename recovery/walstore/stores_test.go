package walstore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/internal/testsupport/pgtest"
)

// TestFleetMessageFormats checks that the answers of a store are compatible with earlier versions.
func TestFleetMessageFormats(t *testing.T) {
	t.Parallel()
	pgtest.AssertJSONCompatible(t, "testdata/messages.txt", map[string]any{"listing": walListing{}, "promise": promise{}})
}

// fakePeers is a fleet in which the stores of the reachable members answer.
type fakePeers struct {
	statuses  []fleet.Status
	settings  *fleet.Settings
	newLeader bool
}

func (p fakePeers) Statuses() []fleet.Status { return p.statuses }
func (p fakePeers) IsNewLeader() bool        { return p.newLeader }

func (p fakePeers) Settings() (fleet.Settings, bool) {
	return *cmp.Or(p.settings, &fleet.Settings{}), p.settings != nil
}

func (p fakePeers) CallStore(_ context.Context, member string, r Request, result any) error {
	if r.Seal == 0 || !slices.ContainsFunc(p.statuses, func(s fleet.Status) bool { return s.Name == member && s.Reachable }) {
		return errors.New("no answer")
	}
	*result.(*decide.StoredWAL) = decide.StoredWAL{Name: member}
	return nil
}

// TestStoresOfAFleet checks what member a, which has no store, tells a failover about the stores of b
// and the unreachable c.
func TestStoresOfAFleet(t *testing.T) {
	t.Parallel()
	peers := &fakePeers{statuses: []fleet.Status{{Name: "a", Reachable: true},
		{Name: "b", Reachable: true, Info: fleet.Info{WAL: fleet.WALInfo{Sealed: 4, Timeline: 2}}}, {Name: "c"}}}
	stores := NewStores(Config{WAL: config.WAL{Name: "wal"}, Member: "a"}, nil, peers, hclog.NewNullLogger())
	if stores.Used() || stores.ForRecovery() != nil {
		t.Error("the stores are used without wal.listen and wal.synchronous")
	}
	peers.settings = &fleet.Settings{WALSynchronous: true}
	if !stores.Synchronous() || stores.ForRecovery() == nil {
		t.Error("the fleet's value of wal.synchronous is ignored")
	}
	for name, want := range map[string][2]bool{"wal_b": {true, true}, "wal_c": {true, false}, "node1": {false, false}} {
		if isStore, reachable := stores.Find(name); [2]bool{isStore, reachable} != want {
			t.Errorf("Find(%q) = %v, %v, want %v", name, isStore, reachable, want)
		}
	}
	peers.newLeader = true
	if _, reachable := stores.Find("wal_c"); !reachable {
		t.Error("a new leader counts a member as unreachable")
	}
	if same, older := stores.HighestSeal(2), stores.HighestSeal(1); same != 4 || older != 0 {
		t.Errorf("HighestSeal is %d on the store's timeline and %d on an older one, want 4 and 0", same, older)
	}
	if sealed := stores.Seal(t.Context(), 5); len(sealed) != 1 || sealed[0].Name != "b" {
		t.Errorf("sealed %+v, want only b", sealed)
	}
}
