package fleet

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/pgherd/pgherd/internal/cluster"
)

// entry is the payload of a Raft log entry.
type entry struct {
	// Term is the proposer's term. Apply rejects the entry in any other term, so that stale state
	// cannot overwrite a later leader's record.
	Term   uint64         `json:"Term"`
	Record cluster.Record `json:"Record"`

	Settings *agreedSettings `json:"Settings,omitempty"` // Settings is nil in entries of older versions.
	Rules    *Rules          `json:"Rules,omitempty"`    // Rules is nil until the first rule is made, and in entries of older versions.
}

// recordFSM is the Raft state machine. It holds the latest record, and the fleet's settings and rules.
type recordFSM struct {
	changed func() // changed is called after each change.

	settings        atomic.Pointer[agreedSettings]
	settingsChanged func() // settingsChanged may be nil.
	rules           atomic.Pointer[Rules]
	applied         atomic.Uint64 // applied is the index of the last command that has been handled.

	mu     sync.Mutex // mu guards the following fields.
	formed bool
	record cluster.Record
	former roster // former has the members from before the fleet's recoveries. Only snapshots carry it.
}

// loadFormer returns a copy of the former members, which is never nil.
func (r *recordFSM) loadFormer() roster {
	r.mu.Lock()
	defer r.mu.Unlock()
	former := roster{}
	maps.Copy(former, r.former)
	return former
}

// reset empties the state machine. Raft must not be running.
func (r *recordFSM) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.record, r.formed, r.former = cluster.Record{Primary: cluster.NoNode}, false, nil
	r.settings.Store(nil)
	r.rules.Store(nil)
	r.applied.Store(0)
}

func (r *recordFSM) load() (record cluster.Record, formed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.record, r.formed
}

// Apply implements raft.FSM. Its result is an error or nil.
func (r *recordFSM) Apply(l *raft.Log) any {
	defer r.applied.Store(l.Index)
	var e entry
	if err := json.Unmarshal(l.Data, &e); err != nil {
		return fmt.Errorf("fleet: could not decode a Raft log entry: %w", err)
	}
	r.mu.Lock()
	have := r.record.Epoch
	switch {
	case e.Term != l.Term:
		r.mu.Unlock()
		return errLeadershipLost
	case e.Record.Epoch < have:
		r.mu.Unlock()
		return fmt.Errorf("%w: have %d, asked to write %d", cluster.ErrStaleEpoch, have, e.Record.Epoch)
	}
	r.record, r.formed = e.Record, true
	r.mu.Unlock()
	r.adopt(e.Settings, e.Rules)
	r.changed()
	return nil
}

func (r *recordFSM) adopt(s *agreedSettings, rules *Rules) {
	if rules != nil {
		r.rules.Store(rules)
	}
	if s == nil {
		return
	}
	if before := r.settings.Swap(s); (before == nil || *before != *s) && r.settingsChanged != nil {
		r.settingsChanged()
	}
}

// Snapshot implements raft.FSM.
func (r *recordFSM) Snapshot() (raft.FSMSnapshot, error) {
	record, formed := r.load()
	data, err := json.Marshal(raftSnapshot{formed, record, r.settings.Load(), r.rules.Load(), r.applied.Load(), r.loadFormer()})
	return encodedSnapshot(data), err
}

// raftSnapshot is the JSON format of a Raft snapshot.
type raftSnapshot struct {
	Formed bool           `json:"Formed"`
	Record cluster.Record `json:"Record"`

	Settings *agreedSettings `json:"Settings,omitempty"`
	Rules    *Rules          `json:"Rules,omitempty"`
	Applied  uint64          `json:"Applied,omitempty"`
	Former   roster          `json:"Former,omitempty"`
}

// Restore implements raft.FSM.
func (r *recordFSM) Restore(from io.ReadCloser) error {
	defer from.Close()
	var s raftSnapshot
	if err := json.NewDecoder(from).Decode(&s); err != nil {
		return fmt.Errorf("fleet: could not decode a Raft snapshot: %w", err)
	}
	r.mu.Lock()
	r.record, r.formed, r.former = s.Record, s.Formed, s.Former
	r.mu.Unlock()
	r.adopt(s.Settings, s.Rules)
	r.applied.Store(s.Applied)
	r.changed()
	return nil
}

type encodedSnapshot []byte

func (s encodedSnapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		_ = sink.Cancel() // The write error is the one to report.
		return err
	}
	return sink.Close()
}

func (encodedSnapshot) Release() {}
