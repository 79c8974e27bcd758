package walstore

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/pgherd/pgherd/failover"
	"github.com/pgherd/pgherd/failover/decide"
	"github.com/pgherd/pgherd/internal/cluster"
	"github.com/pgherd/pgherd/internal/config"
	"github.com/pgherd/pgherd/internal/fleet"
	"github.com/pgherd/pgherd/recovery"
)

// Stores gives the failover engine access to all WAL stores: the local one and those of the other
// fleet members.
type Stores struct {
	cfg     config.WAL
	monitor cluster.Credentials
	local   *Service // local is nil without wal.dir.
	member  string   // member is the name of this process in its fleet.
	fleet   Peers    // fleet is nil outside a fleet.
	log     hclog.Logger
}

var _ failover.WALStores = Stores{}

// NewStores returns the stores that a failover can use. local and peers may be nil.
func NewStores(c Config, local *Service, peers Peers, log hclog.Logger) Stores {
	return Stores{c.WAL, c.Monitor, local, c.Member, peers, log}
}

// ForRecovery returns the WAL source for recoveries, or nil if no store can serve a node.
func (st Stores) ForRecovery() recovery.WALStore {
	switch {
	case st.fleet != nil && st.Used():
		return &fleetWAL{fleet: st.fleet, monitor: st.monitor}
	case st.local != nil && st.cfg.Listen != "":
		return st.local
	}
	return nil
}

// Used implements failover.WALStores.
func (st Stores) Used() bool { return st.cfg.Listen != "" || st.Synchronous() }

// Synchronous implements failover.WALStores.
func (st Stores) Synchronous() bool { return synchronous(st.fleet, st.cfg) }

// HighestSeal implements failover.WALStores.
func (st Stores) HighestSeal(timeline cluster.Timeline) (sealed uint64) {
	stores := []fleet.WALInfo{st.local.info()}
	if st.fleet != nil {
		for _, s := range st.fleet.Statuses() {
			stores = append(stores, s.WAL)
		}
	}
	for _, s := range stores {
		if s.Timeline > timeline {
			return 0
		}
		sealed = max(sealed, s.Sealed)
	}
	return sealed
}

// Find implements failover.WALStores. For a new leader, every member counts as reachable.
func (st Stores) Find(name string) (isStore, reachable bool) {
	if st.fleet == nil {
		isStore = name == st.cfg.Name
		return isStore, isStore
	}
	if !strings.HasPrefix(name, st.cfg.Name+"_") {
		return false, false
	}
	newLeader := st.fleet.IsNewLeader()
	return true, slices.ContainsFunc(st.fleet.Statuses(), func(s fleet.Status) bool {
		return MemberName(st.cfg.Name, s.Name) == name && (s.Reachable || newLeader)
	})
}

// Clients implements failover.WALStores.
func (st Stores) Clients() []cluster.StoreClient {
	all := st.local.clients()
	if st.fleet == nil {
		return all
	}
	for _, s := range st.fleet.Statuses() {
		if s.Name != st.member && s.Reachable {
			all = append(all, s.WAL.Clients...)
		}
	}
	return all
}

// Seal implements failover.WALStores.
func (st Stores) Seal(ctx context.Context, number uint64) (all []decide.StoredWAL) {
	var group sync.WaitGroup
	var mu sync.Mutex
	collect := func(name string, stored decide.StoredWAL, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			st.log.Warn("could not seal a WAL store; the failover cannot use its WAL", "name", name, "error", err)
			return
		}
		all = append(all, stored)
	}
	if st.local != nil {
		group.Go(func() {
			stored, err := st.local.seal(ctx, number)
			collect(st.local.cfg.Name, stored, err)
		})
	}
	if st.fleet != nil {
		for _, s := range st.fleet.Statuses() {
			if s.Name != st.member {
				group.Go(func() {
					var stored decide.StoredWAL
					err := st.fleet.CallStore(ctx, s.Name, Request{Seal: number}, &stored)
					collect(MemberName(st.cfg.Name, s.Name), stored, err)
				})
			}
		}
	}
	group.Wait()
	return all
}

// Fleet provides the members of a fleet, and the settings that they have agreed on.
type Fleet interface {
	Settings() (s fleet.Settings, agreed bool)
	Statuses() []fleet.Status // Statuses returns all members, including this one.
}

// Peers gives access to the stores of a fleet's members.
type Peers interface {
	Fleet
	// IsNewLeader reports whether this member has led for less than one lease, so that it may not have
	// heard from all members yet.
	IsNewLeader() bool
	// CallStore passes r to Service.Execute on a member and decodes the answer into result.
	CallStore(ctx context.Context, member string, r Request, result any) error
}

// Request is a request to a member's store from a failover or a recovery. One field is set.
type Request struct {
	// Seal, if not zero, asks the member to seal its WAL store with this failover number.
	Seal uint64 `json:"Seal,omitempty"`
	// List asks for the stored WAL files of the cluster with this system identifier.
	List string `json:"List,omitempty"`
}

// Execute answers a request from a member of the fleet. It ignores an empty request.
func (s *Service) Execute(ctx context.Context, r Request) (any, error) {
	switch {
	case r.Seal > 0:
		return s.seal(ctx, r.Seal)
	case r.List != "":
		return s.listWAL(r.List)
	}
	return nil, nil
}

// synchronous returns the fleet's value of wal.synchronous. It returns the file's value if f is nil or
// has no settings yet.
func synchronous(f Fleet, file config.WAL) bool {
	if f != nil {
		if s, agreed := f.Settings(); agreed {
			return s.WALSynchronous
		}
	}
	return file.Synchronous
}

var (
	invalidNameChars = regexp.MustCompile(`[^A-Za-z0-9_.-]`) // PostgreSQL might alter these characters in application_name.
	invalidSlotChars = regexp.MustCompile(`[^a-z0-9_]`)
)

// MemberName returns the application_name of a member's WAL store. It appends the member's name,
// because all members have the same wal.name.
func MemberName(name, member string) string {
	return name + "_" + invalidNameChars.ReplaceAllString(member, "_")
}

// MemberSlot returns the name of a member's replication slot, or "" if wal.slot is not set.
func MemberSlot(slot, member string) string {
	if slot == "" {
		return ""
	}
	return slot + "_" + invalidSlotChars.ReplaceAllString(strings.ToLower(member), "_")
}
