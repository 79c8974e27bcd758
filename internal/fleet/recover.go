package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/sqlstate"
)

// OfflineState is the Raft state of a stopped member. It is used to recover a fleet that has
// permanently lost its majority. The caller must call Close.
type OfflineState struct {
	Config
	Members   []string // Members has the names of the fleet's last known members.
	storage   *storage
	port      *port // port only dials.
	agreed    roster
	lastIndex uint64 // lastIndex is the index of the last Raft entry.
}

// OpenOfflineState reads the Raft state of a stopped member.
func OpenOfflineState(c Config) (*OfflineState, error) {
	c = c.withDefaults()
	tlsConfig, err := newTLSConfig(c.Secret)
	if err != nil {
		return nil, err
	}
	log := hclog.NewNullLogger()
	r := &OfflineState{Config: c, storage: newStorage(c, log), port: &port{network: c.withDefaults().network, tls: tlsConfig, log: log}}
	if err = r.storage.open(); err == nil {
		err = r.read()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("fleet: %w", err), r.Close())
	}
	return r, nil
}

// Close closes the Raft log without changing it.
func (o *OfflineState) Close() error { return o.storage.closeFiles() }

func (o *OfflineState) read() error {
	_, transport := raft.NewInmemTransport("")
	s, settings := o.storage, *o.storage.config
	c, err := raft.GetConfiguration(&settings, &recordFSM{changed: func() {}}, s.store, s.store, s.snapshots, transport)
	if err != nil {
		return err
	}
	o.agreed = rosterOf(c)
	o.Members = o.agreed.names()
	if o.lastIndex, err = s.store.LastIndex(); err != nil {
		return err
	}
	snapshots, err := s.snapshots.List()
	if len(snapshots) > 0 {
		o.lastIndex = max(o.lastIndex, snapshots[0].Index)
	}
	return err
}

// CheckRecoverable queries the other members and returns the reason why this member must not continue
// alone, or nil if it may.
func (o *OfflineState) CheckRecoverable(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, max(o.Lease, introductionTimeout))
	defer cancel()
	return o.checkRecoverable(o.port.fetchIntroductions(ctx, o.agreed))
}

func (o *OfflineState) checkRecoverable(others map[string]introduction) error {
	if _, isMember := o.agreed[o.Name]; !isMember {
		return &Error{o.Name + " is not a member of a fleet", sqlstate.NotInPrerequisiteState, "Start its pgherd and follow the advice in its log."}
	}
	if _, answered := others[o.Name]; answered { // The recovered fleet would make the original discard its state.
		return &Error{fmt.Sprintf("this state_dir is a copy of that of member %s, which is running at %s", o.Name, o.agreed[o.Name]), sqlstate.NotInPrerequisiteState,
			"For a separate fleet, empty state_dir and put a new secret into fleet.secret_file. To replace that member, stop it first."}
	}
	answering := []string{o.Name}
	for name, c := range others {
		if !c.Stateless {
			answering = append(answering, name)
		}
		switch {
		case c.Leader != "":
			return &Error{fmt.Sprintf("the fleet does not need recovery: %s follows the leader %s", name, c.Leader), sqlstate.NotInPrerequisiteState, "Start pgherd on this member to rejoin the fleet."}
		case c.Applied > o.lastIndex:
			return &Error{fmt.Sprintf("%s has newer fleet state than %s", name, o.Name), sqlstate.NotInPrerequisiteState,
				"Start pgherd on this member, stop it on the other one, and recover the fleet on " + name + "."}
		}
	}
	if 2*len(answering) > len(o.agreed) {
		slices.Sort(answering)
		return &Error{fmt.Sprintf("the fleet does not need recovery: a majority is available (%s out of %s)", strings.Join(answering, ", "), o.agreed), sqlstate.NotInPrerequisiteState,
			"Start pgherd on this member, and the fleet will resume."}
	}
	return nil
}

// Recover makes this member the only one, at the address in its file. Its record becomes the fleet's
// record, the fleet gets a new identity, and the other members can be added again.
func (o *OfflineState) Recover() error {
	_, transport := raft.NewInmemTransport("")
	only := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(o.Name), Address: raft.ServerAddress(cmp.Or(o.Config.Members[o.Name], o.agreed[o.Name]))}}}
	s := o.storage
	term, err := s.store.GetUint64([]byte(keyTerm))
	if err == nil {
		err = raft.RecoverCluster(s.config, recoveringFSM{&recordFSM{changed: func() {}}, o.agreed}, s.store, s.store, s.snapshots, transport, only)
	}
	if err == nil {
		err = s.store.SetUint64([]byte(keyTerm), recoveredTerm(term, time.Now()))
	}
	if err != nil {
		return fmt.Errorf("fleet: %w", err)
	}
	return nil
}

// recoveringFSM adds the last members to the former ones in the snapshot that a recovery writes.
type recoveringFSM struct {
	*recordFSM
	members roster
}

// Snapshot implements raft.FSM.
func (r recoveringFSM) Snapshot() (raft.FSMSnapshot, error) {
	r.former = r.loadFormer()
	maps.Copy(r.former, r.members)
	return r.recordFSM.Snapshot()
}
